//! Properties of all queries and selectors. Results are tested in `prometheus` of `hourmark-query-routes`, and against Prometheus in
//! `tests/clients`.

mod labels;

use super::limits::{OPERATORS_MAX, QUERY_BYTES_MAX};
use super::*;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, EventTime, Hour, Minute, Resolution, ResponseTime, Rollup, Route, SketchConfig};
use hourmark_scan::SeriesRollups;
use promql_parser::label::Matcher;
use promql_parser::parser::token::T_EQL_REGEX;
use proptest::prelude::*;
use proptest::sample::{Index, select};

const QUERIES: &[&str] = &[
    r#"topk(3, hourmark_response_time_quantile_seconds{quantile="0.99", app_id=~"a.*"} offset 1h) * 1000"#,
    r#"histogram_fraction(0, 0.3, sum by (app_id) (sum_over_time(hourmark_response_time_seconds[1d] @ end())))"#,
    "hourmark_responses / on () group_left sum(hourmark_responses offset -60) > bool 0.5 # share\n",
    "clamp(round(quantile_over_time(0.5, hourmark_responses[7200]), 5), 1, 9) or absent(x) unless vector(time())",
    r#"sort(quantile without (limit) (0.9, {__name__=~".+", limit!='1'})) and on () hour() < scalar(count(x))"#,
    "hourmark_responses[3h] offset 1",
    r#"sum by (status) (rate(hourmark_route_requests_total{route=~"/.*", outcome!="ok"}[90s] offset -5m))"#,
    r#"histogram_sum(sum by (route) (increase(hourmark_route_request_duration_seconds{outcome="ok"}[1d] @ end())))"#,
    r#"sum(rate(hourmark_request_duration_seconds_sum[5m])) / sum(rate(hourmark_call_duration_seconds_count{status="0"}[5m]))"#,
];

#[rustfmt::skip]
const PIECES: &[&str] = &[
    "", "(", ")", "[", "]", "{", "}", ":", ",", "\"", "'", "`", "\\", "#", "\n", " ", "-", "+", ".", "@", "0", "9", "e30", "0x", "ä",
    "inf", "NaN", "1e+30", "99999999999999999999", "999999999y", "ms", " offset ", " or ", " bool ", "[1e30]", "[1h:1m]", "ln(0)",
];

fn rejection(query: &str) -> String {
    match Plan::parse(query) {
        Err(PromqlError::BadData(why)) => why,
        _ => panic!("{query} is not refused"),
    }
}

/// Carries a plan out on two apps that have an event in every period.
fn run(plan: &Plan, steps: Steps, shape: Shape) -> Result<String, PromqlError> {
    let (sketch, mut rollup, mut read) = (SketchConfig::default(), Rollup::default(), Vec::new());
    rollup.record(ResponseTime(5), false, &sketch);
    shape.check(plan)?;
    let minutes = Minutes { from: Some(Hour(500_001)), now: EventTime(1_800_007_000_000) };
    let columns = Columns::new(plan, steps, Resolution::Hour, minutes)?;
    for one in &plan.reads {
        let (mut reading, scan) = Reading::begin(one, &columns, None, &sketch, Budget::default())?;
        let periods = scan.map(|scan| scan.periods.0).unwrap_or_default();
        assert!(periods.iter().all(|period| !period.is_empty()));
        assert!(periods.windows(2).all(|pair| pair[0].end <= pair[1].start));
        for app in ["a", "b"] {
            let rollups = (0..periods.len()).map(|place| (place, rollup.clone())).collect();
            reading.add(&SeriesRollups { app: AppId::new(app).unwrap(), route: Route::new("/"), rollups })?;
        }
        read.push(reading.finish()?.0);
    }
    render(plan, &columns, (read, Budget::default()), shape, Vec::new(), None)
}

#[test]
fn what_is_not_supported_says_what_to_write() {
    for (query, instead) in [
        ("rate(hourmark_responses[5m])", "sum_over_time(hourmark_responses[1h]) / 3600"),
        (r#"avg(hourmark_response_time_quantile_seconds{quantile="0.99"} * 1000)"#, "histogram_quantile(0.99, sum("),
        ("avg_over_time(hourmark_response_time_average_seconds[1d])", "histogram_avg(sum_over_time("),
        (r#"avg(hourmark_responses_below_ratio{limit="0.25"})"#, "histogram_fraction(0, 0.25, sum("),
        (r#"sum(hourmark_apdex_ratio{limit="0.25"})"#, "+ histogram_fraction(0, 1, sum("),
        ("histogram_quantile(0.9, sum by (le) (rate(x_bucket[5m])))", "unknown metric x_bucket"),
        ("histogram_quantile(0.9, hourmark_responses)", "sum(sum_over_time("),
        ("sum(rate(http_requests_total[5m]))", "unknown metric http_requests_total; the available metrics are"),
        ("rate(hourmark_requests_total_count[5m])", "unknown metric"),
        (r#"rate({__name__=~".*requests_total"}[5m])"#, "exact names"),
        ("hourmark_request_duration_seconds_count", "rate(hourmark_request_duration_seconds_count[5m])"),
        ("sum by (le) (rate(hourmark_request_duration_seconds_bucket[5m]))", "histogram_fraction(0, 0.3, sum("),
        ("histogram_avg(rate(hourmark_request_duration_seconds_bucket[5m]))", "no separate buckets"),
        ("histogram_quantile(0.9, rate(hourmark_request_duration_seconds_bucket{le='1'}[5m]))", "matcher on le"),
        ("histogram_quantile(0.9, rate(hourmark_request_duration_seconds_sum[5m]))", "not a histogram"),
        ("sum by (status) (rate(hourmark_request_duration_seconds_sum[5m]))", r#"outcome="ok""#),
        ("histogram_quantile(99, hourmark_response_time_seconds)", "0.99"),
        ("histogram_fraction(0.3, Inf, hourmark_response_time_seconds)", "1 - histogram_fraction"),
        ("sum(hourmark_response_time_seconds)", "histogram_quantile"),
        (r#"hourmark_response_time_quantile_seconds{quantile="99"}"#, "0 to 1"),
        (r#"hourmark_apdex_ratio{limit="300ms"}"#, "seconds"),
        ("max_over_time((x > 1)[1d:1h])", "put the range on the selector"),
        ("topk(scalar(x), x)", "use a number"),
        ("clamp_max(x, time())", "use a number"),
        (r#"label_replace(x, "a", "b", "c", "d")"#, "legend"),
        (r#"count_values("a", x)"#, "count"),
        (r#"x{a="1" or a="2"}"#, "between two selectors"),
        ("hourmark_requests_total", "rate(hourmark_requests_total[5m])"),
        ("irate(hourmark_requests_total[5m])", "use rate("),
        ("rate(hourmark_request_duration_seconds[5m])", "histogram_quantile(0.99, sum by"),
        ("histogram_avg(rate(hourmark_requests_total[5m]))", "hourmark_request_duration_seconds"),
        ("avg(histogram_avg(rate(hourmark_request_duration_seconds[5m])))", "histogram_avg(sum(rate("),
        ("histogram_avg(sum by (outcome) (rate(hourmark_request_duration_seconds[5m])))", r#"outcome="ok""#),
        (r#"histogram_avg(rate(hourmark_request_duration_seconds{status="500"}[5m]))"#, r#"outcome="error""#),
        ("sin(x)", "the supported functions are abs"),
    ] {
        assert!(rejection(query).contains(instead), "{query}: {}", rejection(query));
    }
}

#[test]
fn the_parser_is_spared_what_it_cannot_take() {
    for query in
        ["x[1e30]", "x offset Inf", "x OFFSET -nan", "x[1h:1e+30]", "x[4294967296s1ms]", "x offset # a\n .1e99"]
    {
        assert!(rejection(query).contains("duration"), "{query}");
    }
    assert!(rejection(&"1".repeat(QUERY_BYTES_MAX + 1)).contains("bytes"));
    assert!(rejection(&["x"; 17].join("+")).contains("selectors"));
    assert!(rejection(&format!("x{{{}}}", ["a=~'b'"; 17].join(","))).contains("regular expressions"));
    assert!(Plan::parse(&format!("x{{a='[1e30 {}'}}", "(~".repeat(500))).is_ok());
}

#[test]
fn regular_expressions_are_rejected_by_their_cost_before_they_are_compiled() {
    let query = |regex: &str| format!("x{{app_id=~ # any\n \"{}\"}}", regex.replace('\\', r"\\"));
    let names: Vec<String> = (0..700).map(|number| format!(r"service\.{number:04}-eu-west")).collect();
    for usual in [r"\w{1,200}", r"(?i)[\w-]+\.shop.*", r"[0-9a-f]{8}(-[0-9a-f]{4}){3}", "a{b}", &names.join("|")] {
        assert!(Plan::parse(&query(usual)).is_ok(), "{usual}");
    }
    for expensive in [
        format!("(?i){}", r"[\S]".repeat(3000)),
        format!("(?i:{})", r"\p{Any}".repeat(100)),
        format!(r"(?i){}\S{}", "[".repeat(100), "]".repeat(100)),
        format!("(?i){}", "[ -\u{10ffff}]".repeat(100)),
        r"((\w{9}){9}){9}".to_owned(),
        r"{x}\w{999}".to_owned(),
        "(.{4294967295}){4294967295}".to_owned(),
    ] {
        assert!(rejection(&query(&expensive)).contains("too expensive"), "{expensive}");
    }
    let two = [query(r"\w{200}"), query(r"\w{200}")];
    assert!(rejection(&two.join("+")).contains("too expensive"));
    assert!(check_regexes(two.iter().map(String::as_str)).is_err());
}

#[test]
fn the_deepest_queries_fit_the_stack() {
    for (before, after) in [("(", ")"), ("abs(", ")"), ("-", ""), ("topk(1,", ")"), ("", "*2"), ("2^", "")] {
        let nested = |depth: usize| format!("{}hourmark_responses{}", before.repeat(depth), after.repeat(depth));
        run(&Plan::parse(&nested(OPERATORS_MAX)).unwrap(), Steps::instant(0), Shape::Instant).unwrap();
        assert!(rejection(&nested(OPERATORS_MAX + 1)).contains("operators"));
    }
}

#[test]
fn names_and_prefixes_narrow_the_scan() {
    for (matchers, filters, is_exact) in [
        ("", "*", true),
        (r#"app_id="a.b""#, "a.b", true),
        (r#"app_id=~"(b\\.c|a)""#, "a b.c", true),
        (r#"app_id=~"shop-.*|shop-a""#, "shop-*", true),
        (r#"app_id=~".+""#, "*", true),
        (r#"app_id=~"shop-(a|b)""#, "shop-a shop-b", true),
        (r#"app_id=~"shop-(a|b).*""#, "shop-a* shop-b*", true),
        (r#"app_id=~"shop-.+""#, "shop-*", false),
        (r#"app_id=~"shop-.*x""#, "shop-*", false),
        (r#"app_id=~"a\\bb""#, "ab", false),
        (r#"app_id=~"a|""#, "a", true),
        (r#"app_id=~"a)|(b""#, "*", false),
        (r#"app_id=~"s.*", app_id=~"shop.*", app_id!="shop""#, "shop*", false),
        (r#"app_id=~"(?i)a""#, "A a", true),
        (r#"app_id="""#, "", true),
    ] {
        let narrowed = Selector::parse(&format!("x{{{matchers}}}")).unwrap().apps.narrow(None);
        let texts = narrowed.filters.iter().map(|one| format!("{}{}", one.text, if one.is_prefix { "*" } else { "" }));
        assert_eq!(
            (texts.collect::<Vec<_>>().join(" ").as_str(), narrowed.is_exact),
            (filters, is_exact),
            "{matchers}"
        );
    }
}

#[test]
fn a_literal_that_is_cut_inside_a_character_still_covers_its_apps() {
    // 256 names are too many, so the extractor keeps the first four bytes of each: `a`, one `ä` or `ö`, and half of another.
    let names: Vec<String> = (0..256).map(|number| format!("a{}ö{number}", ['ä', 'ö'][number / 128])).collect();
    let matcher = Matcher::new_matcher(T_EQL_REGEX, APP.to_owned(), format!("({})x", names.join("|"))).unwrap();
    let narrowed = Apps(vec![matcher]).narrow(None);
    assert!(!narrowed.is_exact);
    let prefixes: Vec<&str> = narrowed.filters.iter().map(|filter| filter.text.as_str()).collect();
    assert_eq!(prefixes, ["aä", "aö"]);
    for name in names {
        let app = format!("{name}x");
        assert_eq!(narrowed.filters.iter().filter(|filter| filter.has(&app)).count(), 1, "{app} {narrowed:?}");
    }
}

/// Pieces of regular expressions. `K` also matches the Kelvin sign if case is ignored, and `)|(` escapes from the anchors.
#[rustfmt::skip]
const REGEX_PIECES: &[&str] = &[
    "a", "b", "a", "b", "ä", "K", "|", "|", ".", ".*", ".*", ".+", ".*?", "*", "+", "?", "??", "{0}", "{2}", "{1,2}", "{", "(", ")",
    ")|(", "()", r"\.", r"\b", r"\B", "[a|]", "[^a]", "[aä]", "(a|b)", "(a|)", "(a.*|ab)", "(?i)", "(?i:ä)", "(?s)", "(?m)", "^", "$",
];

proptest! {
    #![proptest_config(ProptestConfig { cases: if std::env::var_os("EXHAUSTIVE").is_some() { 2000 } else { 200 }, ..ProptestConfig::default() })]

    #[test]
    fn a_mutated_query_is_rejected_or_served_with_json(
        query in select(QUERIES),
        changes in prop::collection::vec((any::<Index>(), 0..3_usize, select(PIECES)), 0..3),
        start in select(&[-TIME_MS_MAX, -1, 0, 1_800_000_000_000, TIME_MS_MAX][..]),
    ) {
        let mut letters: Vec<char> = query.chars().collect();
        for (place, length, piece) in &changes {
            let place = place.index(letters.len() + 1);
            letters.splice(place..letters.len().min(place + length), piece.chars());
        }
        let query = String::from_iter(letters);
        if syntax::check(&query).is_ok() {
            // Without the net that `syntax::parse` has.
            let _ = promql_parser::parser::parse(&query);
        }
        let plan = Plan::parse(&query);
        prop_assert!(plan.is_ok() || !changes.is_empty());
        let range = Steps::range(start, start + 8_000_000, 2_000_000).unwrap();
        for (steps, shape) in [(Steps::instant(start), Shape::Instant), (range, Shape::Range)] {
            if let Some(body) = plan.as_ref().ok().and_then(|plan| run(plan, steps, shape).ok()) {
                prop_assert!(serde_json::from_str::<serde_json::Value>(&body).is_ok(), "{body}");
            }
        }
    }

    /// `Columns::periods` relies on the order.
    #[test]
    fn ranges_of_requests_have_complete_windows_and_never_move_back(
        from in prop::option::of(0..6_u32),
        now in 120..300_i64,
        length in 1..150_i64,
        data_end in prop::option::of((110..300_u32, any::<bool>())),
    ) {
        let data_end = data_end.map(|(minute, is_lagging)| DataEnd { minute: Minute(minute), is_lagging });
        let incomplete = data_end.map_or(now, |data| now.min(data.minute.0.into()));
        let minutes = Minutes { from: from.map(Hour), now: EventTime(now.unsigned_abs() * 60_000 + 1) };
        let is_border = |minute: i64| minute % 60 == 0 || from.is_some_and(|from| minute >= i64::from(from) * 60);
        let asked = |end: i64| super::minutes::Asked { end_ms: end * 60_000, range_ms: length * 60_000, is_fixed: false, data_end };
        let ranges: Vec<_> = (0..500).map(|end| (end, minutes.covered(asked(end)))).collect();
        for pair in ranges.windows(2) {
            let ((end, range), (_, next)) = (&pair[0], &pair[1]);
            prop_assert!(range.start <= next.start && range.end <= next.end, "{pair:?}");
            prop_assert!(is_border(range.start) && is_border(range.end) && range.end <= incomplete, "{pair:?}");
            let last_answered = if data_end.is_some_and(|data| data.is_lagging) { incomplete } else { now };
            prop_assert!(*end > last_answered || !range.is_empty(), "{pair:?}");
        }
    }

    #[test]
    fn a_scan_has_each_app_that_matches_once_and_none_outside_the_scope(
        pieces in prop::collection::vec(select(REGEX_PIECES), 0..7),
        scope in prop_oneof![Just(vec!["*".to_owned()]), prop::collection::vec("[ab]{1,2}\\*?|\\*", 1..3)],
        apps in prop::collection::vec("[ab]{1,3}|[abAäÄkK\u{212a}.|{]{1,3}", 120),
    ) {
        let Ok(matcher) = Matcher::new_matcher(T_EQL_REGEX, APP.to_owned(), pieces.concat()) else { return Ok(()) };
        let selected = Apps(vec![matcher]);
        let scope = Scope::parse(&scope).unwrap();
        let narrowed = selected.narrow(Some(&scope));
        for app in &apps {
            let times = narrowed.filters.iter().filter(|filter| filter.has(app)).count();
            let is_wanted = scope.has(app) && selected.has(app);
            let may_be_read = is_wanted || (scope.has(app) && !narrowed.is_exact);
            prop_assert!((usize::from(is_wanted)..=usize::from(may_be_read)).contains(&times), "{app} {narrowed:?}");
        }
    }
}
