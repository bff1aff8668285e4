//! The request metrics: `rate` and `increase` by minute, outcome, status and route.

use super::{HOUR, check, post, short};
use crate::tests::Router as _;
use hourmark_model::domain::{Details, Event, EventTime, Hour, NS_PER_MS, Outcome, ResponseTime, Route, Weight};
use hourmark_query_testing::Fake;
use hourmark_server_testing::ask;
use serde_json::{Value, json};

const TOTAL: &str = "sum(increase(hourmark_requests_total[5m]))";

fn record(fake: &Fake, app_id: &str, minute: u64, route: &str, status: Option<u64>, ms: u64) {
    let details = Details { route, outcome: Outcome::new(status, None), ..Details::default() };
    let time = EventTime(minute * 60_000);
    fake.record_event(&Event::new(app_id, time, ResponseTime(ms * NS_PER_MS), details));
}

/// It is 10:30:20 on the first day. `a` has failures, `b` has none, and `c` has no outcomes.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = EventTime((10 * HOUR + 1820) * 1000);
    fake.minutes_from = Some(Hour(0));
    fake.stored_rows_max = 1;
    record(&fake, "a", 550, "/old", Some(200), 900);
    record(&fake, "a", 624, "/cart", Some(200), 900);
    record(&fake, "a", 625, "/cart", Some(200), 100);
    record(&fake, "a", 627, "/cart", Some(404), 300);
    record(&fake, "a", 629, "/pay", Some(500), 10);
    record(&fake, "a", 629, "", Some(200), 200);
    record(&fake, "a", 630, "/cart", Some(503), 900);
    record(&fake, "b", 628, "/cart", Some(200), 500);
    record(&fake, "c", 628, "", None, 700);
    fake
}

async fn with_warning(fake: &Fake, path: &str, query: &str) -> (String, String) {
    let seen = post(fake, path, query).await;
    (short(&seen), seen.json()["warnings"][0].as_str().unwrap_or_default().to_owned())
}

#[tokio::test]
async fn counters_count_each_event_once_by_outcome_status_and_route() {
    let error_rate = r#"sum by (app_id) (increase(hourmark_requests_total{outcome="error"}[5m]))
                        / sum by (app_id) (increase(hourmark_requests_total[5m]))"#;
    let cases = [
        (
            "increase(hourmark_requests_total[5m])",
            "a/error=0 a/error/500=1 a/ok/200=2 a/ok/404=1 b/error=0 b/ok/200=1 c/unknown=1",
        ),
        (error_rate, "a=0.25 b=0"),
        (r#"sum by (status) (increase(hourmark_requests_total{status=~"[24].."}[5m]))"#, "200=3 404=1"),
        (r#"sum(increase(hourmark_requests_total{app_id!="b"}[5m]))"#, "=5"),
        ("sum by (route) (increase(hourmark_route_requests_total[5m]))", "/cart=3 /pay=1"),
        (r#"sum by (pod, version) (increase(hourmark_requests_total{instance=~".*", job=""}[5m]))"#, "=6"),
        (r#"sum by (route) (increase(hourmark_route_requests_total{route="/cart"}[5m]))"#, "/cart=3"),
        (r#"sum by (app_id) (increase(hourmark_route_requests_total{route!="/cart"}[10h]))"#, "a=2"),
        (r#"increase(hourmark_route_requests_total{route=""}[5m])"#, ""),
        (r#"increase(hourmark_requests_total{route="/cart"}[5m])"#, ""),
        (r#"absent_over_time(hourmark_requests_total{app_id="b"}[1m])"#, "b=1"),
        (r#"count({app_id="c", __name__=~".*(total|responses)"})"#, "=1"),
    ];
    check(&fake(), "query", &cases).await;
}

/// Like [`check`] for instant queries, in which `ALL`, `ROUTES` and `TIMES` stand for metrics.
async fn check_abbreviated(fake: &Fake, cases: &[(&str, &str)]) {
    for (query, expected) in cases {
        let query = query.replace("ALL", "hourmark_requests_total").replace("ROUTES", "hourmark_route_requests_total");
        check(fake, "query", &[(&query.replace("TIMES", "hourmark_request_duration_seconds"), expected)]).await;
    }
}

/// Adds `down`, whose only request has failed, and `flags`, which has outcomes but no statuses.
fn fake_with_outage() -> Fake {
    let fake = fake();
    record(&fake, "down", 629, "/cart", Some(503), 100);
    let details = Details { outcome: Outcome::new(None, Some(false)), ..Details::default() };
    let time = EventTime(629 * 60_000);
    fake.record_event(&Event::new("flags", time, ResponseTime(1), details));
    fake
}

#[tokio::test]
async fn a_share_is_zero_when_no_request_has_its_outcome_or_status() {
    let fake = fake_with_outage();
    for (matcher, expected) in [
        ("outcome='ok'", "a=0.75 b=1 down=0 flags=1"),
        ("outcome!='error'", "a=0.75 b=1 c=1 down=0 flags=1"),
        ("status=~'5..'", "a=0.25 b=0 down=1"),
        ("status='404'", "a=0.25 b=0 down=0"),
        ("status='5xx'", ""),
        ("outcome='success'", ""),
    ] {
        for metric in ["ALL", "TIMES_count"] {
            let part = format!("sum by (app_id) (increase({metric}{{{matcher}}}[5m]))");
            check_abbreviated(&fake, &[(&format!("{part} / sum by (app_id) (increase({metric}[5m]))"), expected)])
                .await;
        }
    }
    let cases = [
        ("sum(rate(ALL{app_id='down', outcome='ok'}[5m]))", "=0"),
        ("sum(rate(ALL{app_id='down', outcome='ok'}[5m] offset 1m))", ""),
        ("sum by (route) (increase(ROUTES{status='500'}[5m]))", "/cart=0 /pay=1"),
        ("sum without (status) (rate(ALL{app_id='down', outcome='ok'}[5m]))", "down/ok=0"),
        ("sum by (status) (increase(ALL{status='429'}[5m]))", "429=0"),
        ("sum by (status) (increase(ALL{status=~'5..'}[5m]))", "500=1 503=1"),
    ];
    check_abbreviated(&fake, &cases).await;
}

#[tokio::test]
async fn tests_of_presence_find_only_series_with_events() {
    let cases = [
        ("absent_over_time(ALL{app_id='down', outcome='ok'}[5m])", "down/ok=1"),
        ("absent(sum(rate(ALL{app_id='down', outcome='ok'}[5m])))", "=1"),
        ("sum by (app_id) (increase(ALL[5m])) unless sum by (app_id) (rate(ALL{outcome='ok'}[5m]))", "c=1 down=1"),
        ("sum by (app_id) (increase(ALL[5m])) and sum by (app_id) (rate(ALL{status='503'}[5m]))", "down=1"),
        ("sum by (app_id) (increase(ALL[5m])) and sum by (app_id) (rate(ALL{outcome='ok'}[5m])) == 0", "down=1"),
        ("count(sum by (app_id) (rate(ALL{status=~'5..'}[5m])))", "=2"),
    ];
    check_abbreviated(&fake_with_outage(), &cases).await;
}

#[tokio::test]
async fn histograms_have_the_suffixes_of_classic_histograms() {
    let cases = [
        ("histogram_quantile(1, sum by (le, app_id) (rate(TIMES_bucket[5m])))", "a=0.3 b=0.5 c=0.7"),
        ("increase(TIMES_count[5m])", "a=4 b=1 c=1"),
        ("increase(TIMES_sum[5m]) / increase(TIMES_count[5m])", "a=0.1525 b=0.5 c=0.7"),
        ("increase(TIMES_sum{outcome='ok'}[5m]) / increase(TIMES_count{outcome='ok'}[5m]) > 0.3", "b/ok=0.5"),
        ("sum(increase(TIMES_sum[5m]))", "=1.81"),
        ("sum(rate(TIMES_count[5m]))", "=0.02"),
        ("sum by (status) (increase(TIMES_count{app_id=~'a|c'}[5m]))", "=1 200=2 404=1 500=1"),
        ("sum by (route) (increase(hourmark_route_request_duration_seconds_count[5m]))", "/cart=3 /pay=1"),
        ("increase(hourmark_route_request_duration_seconds_sum{route='/pay'}[5m])", "a//pay=0.01"),
    ];
    check_abbreviated(&fake(), &cases).await;
}

#[tokio::test]
async fn histograms_merge_apps_and_routes() {
    let cases = [
        ("histogram_quantile(1, sum by (app_id) (rate(hourmark_request_duration_seconds[5m])))", "a=0.3 b=0.5 c=0.7"),
        (r#"histogram_avg(rate(hourmark_request_duration_seconds{outcome="ok"}[5m]))"#, "a/ok=0.2 b/ok=0.5"),
        (r#"histogram_avg(sum(rate(hourmark_request_duration_seconds{outcome="error"}[5m])))"#, "=0.01"),
        ("histogram_count(sum(rate(hourmark_request_duration_seconds[5m])))", "=0.02"),
        ("histogram_avg(sum by (route) (rate(hourmark_route_request_duration_seconds[5m])))", "/cart=0.3 /pay=0.01"),
        ("histogram_count(sum by (app_id) (increase(hourmark_route_request_duration_seconds[5m])))", "a=3 b=1"),
        (r#"histogram_avg(rate(hourmark_route_request_duration_seconds{route="/pay"}[5m]))"#, "a//pay=0.01"),
    ];
    check(&fake(), "query", &cases).await;
}

#[tokio::test]
async fn a_rate_does_not_dip_in_the_running_minute() {
    let fake = fake();
    (600..=630).for_each(|minute| (0..15).for_each(|_| record(&fake, "steady", minute, "", None, 1)));
    let rate = |range| format!(r#"sum(rate(hourmark_requests_total{{app_id="steady"}}{range}))"#);
    for range in ["[1m]", "[1m15s]", "[5m]", "[5m] offset -3m"] {
        assert_eq!(with_warning(&fake, "query", &rate(range)).await, ("=0.25".to_owned(), String::new()), "{range}");
    }
    check(&fake, "query", &[(&rate("[5m] offset -5m"), "")]).await;
    let overlapping = [(r#"sum(increase(hourmark_requests_total{app_id="a"}[3m]))"#, "=1,2,2,2,1,3")];
    check(&fake, "query_range?start=37500&end=37800&step=60", &overlapping).await;
}

#[tokio::test]
async fn ranges_use_hours_where_minutes_are_missing_and_say_so() {
    let mut fake = fake();
    assert_eq!(with_warning(&fake, "query?time=34200", TOTAL).await, (String::new(), String::new()));
    // This event has no minute, which only the scan finds out.
    fake.record("old", 9, 1);
    let half_hour = TOTAL.replace("5m", "30m");
    let (result, warning) = with_warning(&fake, "query?time=34200", &half_hour).await;
    assert_eq!((result.as_str(), warning.contains("whole hours")), ("=1", true));
    // Two thirds of the requests from 09:00 to 10:30.
    check(&fake, "query", &[("round(sum(increase(hourmark_requests_total[1h])))", "=6"), (TOTAL, "=6")]).await;
    check(
        &fake,
        "query",
        &[("histogram_count(sum(rate(hourmark_request_duration_seconds[1h]))) == bool 9 / 5400", "=1")],
    )
    .await;
    fake.minutes_from = None;
    let (result, warning) = with_warning(&fake, "query", &half_hour).await;
    assert_eq!((result.as_str(), warning.contains("whole hours")), ("=1", true));
}

#[tokio::test]
async fn weights_and_too_many_routes_cause_warnings() {
    let fake = fake();
    let details = Details { weight: Weight(4.try_into().unwrap()), ..Details::default() };
    let time = EventTime(628 * 60_000);
    fake.record_event(&Event::new("sampled", time, ResponseTime(1), details));
    record(&fake, "wide", 628, Route::OTHER, None, 1);
    for (query, expected) in [
        (TOTAL, "estimates"),
        ("histogram_avg(sum(rate(hourmark_request_duration_seconds[5m])))", "estimates"),
        (r#"rate(hourmark_route_requests_total{app_id="wide",route="/lost"}[5m])"#, "too many routes"),
        (r#"rate(hourmark_requests_total{app_id="wide"}[5m])"#, ""),
    ] {
        let (_, warning) = with_warning(&fake, "query", query).await;
        assert!(warning.contains(expected) && warning.is_empty() == expected.is_empty(), "{query}: {warning}");
    }
}

#[tokio::test]
async fn leaders_add_up_all_routes_with_the_result_of_adding_them_one_by_one() {
    let mut fake = fake();
    // Only an event without a route shows that this app marks its failures, and that it has weights.
    let failure = Details { outcome: Outcome::new(None, Some(true)), ..Details::default() };
    let failure = Details { weight: Weight(4.try_into().unwrap()), ..failure };
    fake.record_event(&Event::new("flagged", EventTime(628 * 60_000), ResponseTime(1), failure));
    (0..9).for_each(|ms| record(&fake, "flagged", 628, "/cart", None, ms));
    record(&fake, "wide", 628, Route::OTHER, None, 1);
    for query in [
        r#"sum(increase(hourmark_route_requests_total{route=~".*"}[5m]))"#,
        "sum by (outcome, status) (rate(hourmark_route_requests_total[10h]))",
        r#"sum by (outcome) (rate(hourmark_route_requests_total{app_id="flagged"}[5m]))"#,
        r#"sum(rate(hourmark_route_requests_total{app_id="c"}[5m]))"#,
        r#"sum(rate(hourmark_route_requests_total{route=~"/c.*"}[5m]))"#,
        "histogram_quantile(0.5, sum(rate(hourmark_route_request_duration_seconds[5m])))",
    ] {
        for minutes_from in [Some(Hour(0)), None] {
            fake.minutes_from = minutes_from;
            // A factor within the sum, or a matcher that could leave out a route, makes the node read each route.
            let one_by_one = match query.starts_with("histogram_") {
                true => query.replace("[5m]", r#"{route!="/absent"}[5m]"#),
                false => query.replace("(increase(", "(1 * increase(").replace("(rate(", "(1 * rate("),
            };
            let expected = post(&fake, "query", &one_by_one).await.json();
            assert_eq!(expected["status"], "success", "{expected}");
            assert_eq!(post(&fake, "query", query).await.json(), expected, "{query}");
        }
    }

    fake.minutes_from = Some(Hour(0));
    (0..100).for_each(|number| record(&fake, "shop", 628, &format!("={number}"), Some(200), 1));
    check(&fake, "query", &[(r#"sum(increase(hourmark_route_requests_total{app_id="shop"}[5m]))"#, "=100")]).await;
    assert!(fake.response_bytes() < 1000, "{} bytes", fake.response_bytes());
}

#[tokio::test]
async fn a_long_chart_uses_hours() {
    let mut fake = fake();
    fake.now = EventTime(30 * 24 * HOUR * 1000);
    let (result, warning) =
        with_warning(&fake, "query_range?start=0&end=2592000&step=30m", &TOTAL.replace("5m", "15m")).await;
    assert_eq!((result.as_str(), warning.contains("whole hours")), ("=0.25,0.25,2,2", true));
    let days = with_warning(&fake, "query_range?start=0&end=2592000&step=1d", &TOTAL.replace("5m", "3d")).await;
    assert_eq!(days, ("=9,9,9".to_owned(), String::new()));
}

#[tokio::test]
async fn an_increase_has_the_length_of_its_range_at_every_zoom() {
    let mut fake = Fake::new(1);
    fake.now = EventTime(8 * 24 * HOUR * 1000);
    fake.minutes_from = Some(Hour(0));
    (0..8 * 24 * 60).for_each(|minute| record(&fake, "steady", minute, "", None, 1));
    for (function, range, hours, step, expected) in [
        ("sum(increase(hourmark_requests_total[]))", "[5m]", 7 * 24, "10m", "5"),
        ("sum(increase(hourmark_requests_total[]))", "[5m]", 6, "10m", "5"),
        ("sum(increase(hourmark_requests_total[]))", "[90s]", 1, "30s", "1.5"),
        ("sum(increase(hourmark_requests_total[]))", "[90m]", 7 * 24, "20m", "90"),
        ("histogram_count(increase(hourmark_request_duration_seconds[]))", "[5m]", 7 * 24, "10m", "5"),
    ] {
        let path = format!("query_range?start={}&end={}&step={step}", 2 * HOUR, (2 + hours) * HOUR);
        let result = short(&post(&fake, &path, &function.replace("[]", range)).await);
        assert!(
            result.split_once('=').unwrap().1.split(',').all(|value| value == expected),
            "{range} {step}: {result}"
        );
    }
    for time in ["7229", "7230", "7259.5", "691200.5", "691229"] {
        fake.now = EventTime(691_230_000);
        check(&fake, &format!("query?time={time}"), &[(&TOTAL.replace("5m", "90s"), "=1.5"), (TOTAL, "=5")]).await;
    }
    let path = format!("query_range?start=600&end={}&step=10m", 7 * 24 * HOUR);
    let bars = short(&post(&fake, &path, &TOTAL.replace("5m", "10m")).await);
    assert_eq!(bars[1..].split(',').map(|bar| bar.parse::<u64>().unwrap()).sum::<u64>(), 7 * 24 * 60);
}

#[tokio::test]
async fn the_last_point_of_a_chart_that_ends_now_counts_no_more_than_its_range() {
    let mut fake = Fake::new(1);
    let (week, now) = (7 * 24 * HOUR, 7 * 24 * HOUR + 7 * HOUR + 1200);
    fake.now = EventTime((now + 20) * 1000);
    fake.minutes_from = Some(Hour(0));
    (now / 60 - 25 * 60..now / 60).for_each(|minute| record(&fake, "steady", minute, "", None, 1));
    let query = TOTAL.replace("5m", "1h");
    let until = |end: u64| format!("query_range?start={}&end={end}&step=1h", end - week);
    let whole_hours = format!("=40{}", ",60".repeat(24));

    let (result, warning) = with_warning(&fake, &until(now), &query).await;
    assert_eq!(result, whole_hours);
    assert!(warning.contains("do not end on a whole hour") && !warning.contains("use a step"), "{warning}");

    let next_hour = until(now + 2400);
    assert_eq!(with_warning(&fake, &next_hour, &query).await, (format!("{whole_hours},20"), String::new()));
    fake.minutes_from = None;
    let (result, warning) = with_warning(&fake, &next_hour, &query).await;
    assert_eq!(result, whole_hours);
    assert!(warning.ends_with("the current hour counts only when it is over"), "{warning}");
}

#[tokio::test]
async fn a_range_that_begins_on_a_whole_minute_keeps_its_start() {
    let mut fake = Fake::new(1);
    let (midnight, day) = (24 * 60, 24 * HOUR);
    [50, 30, 1].into_iter().for_each(|ago| record(&fake, "shop", midnight - ago, "", Some(500), 1));
    [(0, 200), (1, 200), (2, 200), (2, 502)]
        .into_iter()
        .for_each(|(minute, status)| record(&fake, "shop", midnight + minute, "", Some(status), 1));
    // Grafana's "This month so far", "Today" and "Today so far". The times are seconds since midnight.
    for (minutes_from, now, range, time) in [
        (24 * 13, 1_684_830, 1_684_830, 1_684_830.0),
        (24 * 13, 1_684_831, 1_684_830, 1_684_830.4),
        (24 * 13, 1_684_831, 1_684_831, 1_684_830.6),
        (0, 6 * HOUR, 86_400, 86_399.999),
        (0, 6 * HOUR, 86_399, 86_399.0),
        (0, 200, 200, 200.0),
        (0, 6 * HOUR, 200, 200.0),
    ] {
        fake.now = EventTime((day + now) * 1000);
        fake.minutes_from = Some(Hour(minutes_from));
        let query = format!("sum by (outcome) (increase(hourmark_requests_total[{range}s]))");
        let found = with_warning(&fake, &format!("query?time={}", day as f64 + time), &query).await;
        assert_eq!(found, ("error=1 ok=3".to_owned(), String::new()), "[{range}s] at {time}");
    }
}

#[tokio::test]
async fn an_increase_of_whole_minutes_up_to_now_is_a_count_in_every_second() {
    let mut fake = Fake::new(1);
    fake.minutes_from = Some(Hour(0));
    record(&fake, "shop", 47 * 60 + 55, "", Some(200), 1);
    for now_ms in (0..60_000).step_by(250) {
        fake.now = EventTime(48 * HOUR * 1000 + now_ms);
        for range in ["5m", "1d"] {
            let found = with_warning(&fake, "query", &TOTAL.replace("5m", range)).await;
            assert_eq!(found, ("=1".to_owned(), String::new()), "[{range}] after {now_ms} ms");
        }
    }
}

#[tokio::test]
async fn only_a_matcher_that_forgets_the_method_gets_a_warning() {
    let fake = fake();
    for route in ["GET /cart", "POST /pay", "GET /healthz"] {
        record(&fake, "shop", 628, route, Some(200), 1);
    }
    for (matchers, is_wrong) in [
        ("app_id='shop', route!~'/health.*'", true),
        ("app_id='shop', route='/pay'", true),
        ("app_id='shop', route!='/metrics'", true),
        ("app_id='shop', route=~'(GET /cart|/pay)'", true),
        ("app_id='shop', route!~'.* /health.*'", false),
        ("app_id='shop', route!~'/health.*|GET /health.*'", false),
        ("app_id='shop', route='POST /pay'", false),
        ("app_id='shop', route=~'GET (/cart|/none)'", false),
        ("app_id='shop', method=~'.*'", false),
        ("app_id='a', route='/pay'", false),
        ("app_id='a', route!~'/health.*'", false),
    ] {
        let query = format!("sum(increase(hourmark_route_requests_total{{{matchers}}}[1h]))");
        let (_, warning) = with_warning(&fake, "query", &query).await;
        assert!(
            warning.contains("begins with its method") == is_wrong && warning.is_empty() != is_wrong,
            "{query}: {warning}"
        );
    }
}

#[tokio::test]
async fn lists_have_routes_outcomes_and_statuses() {
    let router = fake().router();
    let list = async |path: &str| -> Value {
        ask(&router, &format!("/api/v1/{}", path.replace('"', "%22"))).await.json()["data"].clone()
    };
    for (path, data) in [
        ("label/route/values", json!(["/cart", "/old", "/pay"])),
        ("label/route/values?start=36000", json!(["/cart", "/pay"])),
        (r#"label/route/values?match[]=hourmark_route_requests_total{app_id=~".*b"}"#, json!(["/cart"])),
        ("label/route/values?match[]=hourmark_requests_total", json!([])),
        ("label/route/values?match[]=hourmark_route_request_duration_seconds_bucket", json!(["/cart", "/old", "/pay"])),
        ("label/outcome/values?match[]=hourmark_request_duration_seconds_count", json!(["error", "ok", "unknown"])),
        ("label/status/values", json!(["200", "404", "500", "503"])),
        ("label/outcome/values", json!(["error", "ok", "unknown"])),
        (r#"label/app_id/values?match[]={route="/pay"}"#, json!(["a"])),
        ("labels?match[]=hourmark_route_request_duration_seconds", json!(["__name__", "app_id", "route"])),
        (
            r#"series?match[]=hourmark_requests_total{status="404"}"#,
            json!([{"__name__": "hourmark_requests_total", "app_id": "a", "outcome": "ok", "status": "404"}]),
        ),
    ] {
        assert_eq!(list(path).await, data, "{path}");
    }
    assert_eq!(list("metadata").await["hourmark_requests_total"][0]["type"], "counter");
}
