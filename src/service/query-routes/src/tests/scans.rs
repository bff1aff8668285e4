//! Queries over many apps, shares, changes and 15-minute windows as clients see them, through the router.

use super::Router as _;
use axum::body::Body;
use axum::http::{Request, header};
use hourmark_model::domain::{Details, Event, EventTime, Hour, Outcome, QuarterHour, ResponseTime, Window};
use hourmark_query_testing::{Fake, Leaders};
use hourmark_server_testing::{ask, send};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// 2026-11-22T20.
const HOUR: u32 = 498_716;
const WEEK: u32 = 7 * 24;
const MS: u64 = 1_000_000;

/// A cluster at half past that hour.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = EventTime(Hour(HOUR).start().0 + 1_800_000);
    fake
}

async fn get_json(fake: &Fake, path: &str) -> Value {
    let seen = ask(&fake.router(), path).await;
    assert_eq!(seen.status, 200, "{path}: {}", seen.json());
    seen.json()
}

async fn names(fake: &Fake, parameters: &str) -> String {
    let top = get_json(fake, &format!("/v1/top?{parameters}")).await;
    top["apps"].as_array().unwrap().iter().map(|app| app["app_id"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

fn record(fake: &Fake, hour: u32, apps: &[(&str, &[u64])]) {
    apps.iter().for_each(|(app, values)| values.iter().for_each(|ms| fake.record(app, hour, ms * MS)));
}

#[tokio::test]
async fn apps_are_ranked_by_any_statistic_and_the_worst_comes_first() {
    let fake = fake();
    record(&fake, HOUR - 1, &[("cart", &[1, 1, 1, 400]), ("Checkout", &[90, 100])]);
    record(&fake, HOUR - 2, &[("old", &[9000])]);
    fake.checkpoint();
    record(&fake, HOUR, &[("search", &[200]), ("cart", &[1])]);
    for (parameters, expected) in [
        ("", "cart search Checkout"),
        ("by=median", "search Checkout cart"),
        ("by=count&limit=2", "cart Checkout"),
        ("by=min&order=asc", "cart Checkout search"),
        ("by=name&last=1d", "Checkout cart old search"),
        ("by=below&below=100", "search Checkout cart"),
        ("by=apdex&apdex=0.1s&count_min=2", "cart Checkout"),
        ("prefix=c", "cart"),
        ("contains=CH", "search Checkout"),
        ("consistency=local", "cart Checkout"),
    ] {
        assert_eq!(names(&fake, parameters).await, expected, "{parameters}");
    }
    let top = get_json(&fake, "/v1/top?limit=1&by=p75&q=0.5&curve=max").await;
    assert_eq!(
        (&top["app_count"], &top["total"]["count"], &top["total"]["median_ms"]),
        (&json!(3), &json!(8), &json!(45.5))
    );
    assert_eq!(
        (&top["from"], &top["cut"]["asked"]["from"]),
        (&json!("2026-11-22T19:00:00Z"), &json!("2026-11-22T19:30:00.000Z"))
    );
    assert_eq!(top["apps"][0]["quantiles"][1]["q"], 0.75);
    assert_eq!(top["apps"][0]["curve"].as_array().unwrap()[21..], [Value::Null, Value::Null, json!(200.0)]);
}

#[tokio::test]
async fn a_change_is_told_from_what_lies_within_the_bounds() {
    let fake = fake();
    let many = |ms: u64| (0..100).map(|step| ms + step).collect::<Vec<_>>();
    record(&fake, HOUR - WEEK, &[("slower", &[10]), ("faster", &[10]), ("alike", &many(1000)), ("gone", &[10])]);
    record(&fake, HOUR, &[("slower", &[30]), ("faster", &[5]), ("alike", &many(1010)), ("new", &[999])]);
    let parameters = "last=1d&compare=week&by=median_change&count_min=1";
    assert_eq!(names(&fake, parameters).await, "slower alike faster new");
    let top = get_json(&fake, &format!("/v1/top?{parameters}")).await;
    let of = |place: usize, field: &str| top["apps"][place]["change"][field]["direction"].clone();
    assert_eq!(
        [0, 1, 2, 3].map(|place| of(place, "median")),
        [json!("higher"), json!("within_bounds"), json!("lower"), Value::Null]
    );
    assert_eq!(of(1, "average"), "higher", "the average is exact");
    let summary = get_json(&fake, "/v1/apps/slower/summary?last=1d&compare=week").await;
    assert_eq!((&summary["change"], &summary["compared"]), (&top["apps"][0]["change"], &top["compared"]));
    assert_eq!(summary["change"]["median"]["ratio"], 3.0);
}

#[tokio::test]
async fn steady_traffic_and_few_events_are_no_significant_change() {
    let fake = fake();
    for hour in [HOUR - WEEK - 1, HOUR - WEEK, HOUR - 3, HOUR - 2] {
        record(&fake, hour, &[("steady", &[10; 400]), ("worse", &[10; 400]), ("rare", &[10])]);
    }
    record(&fake, HOUR - 1, &[("steady", &[10; 400]), ("worse", &[60; 100]), ("rare", &[60])]);
    record(&fake, HOUR, &[("steady", &[10; 200]), ("worse", &[60; 50])]);
    for compare in ["week", "previous"] {
        let top = get_json(&fake, &format!("/v1/top?last=1h&by=name&compare={compare}")).await;
        for (place, (app, is_significant)) in [("rare", false), ("steady", false), ("worse", true)].iter().enumerate() {
            let summary = get_json(&fake, &format!("/v1/apps/{app}/summary?last=1h&compare={compare}")).await;
            assert_eq!(summary["change"], top["apps"][place]["change"]);
            for statistic in ["count", "median"] {
                assert_eq!(summary["change"][statistic]["is_significant"], *is_significant, "{app} {statistic}");
            }
        }
        assert_eq!(top["apps"][1]["change"]["count"]["ratio"], 1.0, "90 minutes are compared with 120");
    }
}

#[tokio::test]
async fn shares_apdex_and_the_error_budget_are_those_of_the_events() {
    let fake = fake();
    record(&fake, HOUR, &[("a", &[[100; 6].as_slice(), &[299, 300, 1200, 1201]].concat())]);
    for ms in [10; 999].into_iter().chain([500]) {
        let succeeded = Details { outcome: Outcome::new(Some(200), None), ..Details::default() };
        fake.record_event(&Event::new("b", Hour(HOUR).start(), ResponseTime(ms * MS), succeeded));
    }
    let few = get_json(&fake, "/v1/apps/a/summary?last=30d&below=300&apdex=300&slo=90").await;
    assert_eq!(
        (&few["below"]["count"], &few["below"]["share_low"], &few["apdex"]["value"]),
        (&json!(7), &json!(0.7), &json!(0.85))
    );
    assert_eq!(
        few["slo"],
        json!({"objective": 0.9, "state": "missed", "budget": 1.0, "spent": 3.0, "spent_low": 3.0, "spent_high": 10.0})
    );
    // The events of `a` are fast enough, but have no outcome.
    let blind = &get_json(&fake, "/v1/apps/a/summary?below=2s&slo=90").await["slo"];
    assert_eq!([&blind["state"], &blind["undecided_reason"]], ["within_bounds", "unknown_outcomes"]);
    for (below, state) in [("300", "met"), ("10.001", "within_bounds"), ("10", "missed")] {
        assert_eq!(
            get_json(&fake, &format!("/v1/apps/b/summary?below={below}&slo=0.999")).await["slo"]["state"],
            state
        );
    }
    let request = Request::get("/v1/top?q=1&below=300&by=name&limit=1").header(header::ACCEPT, "text/csv");
    let csv = send(&fake.router(), request.body(Body::empty()).unwrap()).await.body;
    let expected = "app_id,count,late,average_ms,min_ms,max_ms,median_ms,sum_ms,q1,below_count,below_share,\
                    error_count,error_rate,outcome_count,statuses,sample_count\r\n\
                    a,10,0,360.0,100.0,1201.0,100.0,3600.0,1201.0,7,0.7,,,,,\r\n";
    assert_eq!(std::str::from_utf8(&csv).unwrap(), expected);
}

#[tokio::test]
async fn quarters_cover_parts_of_hours_and_hours_without_them_say_so() {
    let mut fake = fake();
    fake.window = Window::Quarter;
    fake.record("a", HOUR - 2, MS);
    (0..8).for_each(|step| fake.record_in("a", QuarterHour(QuarterHour::of(Hour(HOUR - 1)).0 + step), MS << step));
    for path in ["/v1/apps/a/summary?", "/v1/top?", "/v1/series?step=day&app_id=a&"] {
        for (range, sum_ms, is_cut) in [
            ("from=2026-11-22T19:30&to=2026-11-22T20:15", 28.0, false),
            ("from=2026-11-22T20:15&to=2026-11-22T20:45", 96.0, false),
            ("from=2026-11-22T18&to=2026-11-22T20:15", 32.0, false),
            ("from=2026-11-22T19:20&to=2026-11-22T20", 12.0, true),
            ("from=2026-11-22T18:30&to=2026-11-22T20", 15.0, true),
        ] {
            let found = get_json(&fake, &format!("{path}{range}")).await;
            let numbers =
                [&found, &found["total"], &found["points"][0]].into_iter().find(|at| at["sum_ms"].is_number());
            assert_eq!(
                (&numbers.unwrap()["sum_ms"], found["cut"].is_object()),
                (&json!(sum_ms), is_cut),
                "{path}{range}"
            );
        }
        fake.checkpoint();
    }
    let series = get_json(&fake, "/v1/series?step=15m&last=45m").await;
    assert_eq!(
        series["points"].as_array().unwrap().iter().map(|point| &point["max_ms"]).collect::<Vec<_>>(),
        [8.0, 16.0, 32.0]
    );
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_served_whole_is_rejected() {
    let fake = fake();
    for (path, parameter) in [
        ("top?by=p101", "by"),
        ("top?by=below", "by"),
        ("top?by=p99_change", "by"),
        ("top?curve=p95&limit=201", "limit"),
        ("top?slo=99", "slo"),
        ("top?below=1&slo=1", "slo"),
        ("top?below=-1", "below"),
        ("series?step=15m", "step"),
        ("series?from=1970-01-01", "step"),
        ("series?app_id=a&prefix=a", "app_id"),
    ] {
        let seen = ask(&fake.router(), &format!("/v1/{path}")).await;
        assert_eq!((seen.status.as_u16(), &seen.json()["parameter"]), (400, &json!(parameter)), "{path}");
    }
    fake.set_leaders(Leaders::Missing);
    fake.lose_replica();
    for path in ["/v1/top", "/v1/top?consistency=local"] {
        assert_eq!(ask(&fake.router(), path).await.status, 503, "{path}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn each_event_counts_once_wherever_it_is_and_pages_end(
        tables in prop::array::uniform3(prop::collection::vec(("[a-c]{1,2}", 0u32..3, 1u64..9), 0..40)),
        page_apps in 1usize..4,
        is_stored_meanwhile: bool,
    ) {
        let (mut fake, mut sums) = (fake(), BTreeMap::<&str, u64>::new());
        fake.stored_rows_max = page_apps;
        for (table, then) in tables.iter().zip([Fake::checkpoint, Fake::begin_checkpoint, |_: &Fake| ()]) {
            for (app, ago, ms) in table {
                fake.record(app, HOUR - ago, ms * MS);
                if *ago < 2 {
                    *sums.entry(app).or_default() += ms;
                }
            }
            then(&fake);
        }
        if is_stored_meanwhile {
            fake.checkpoint_between();
        }
        fake.set_leaders(Leaders::Moved(2));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
        let top = runtime.block_on(get_json(&fake, "/v1/top?by=sum&limit=5"));
        prop_assert_eq!((&top["app_count"], top["total"]["sum_ms"].as_f64().unwrap_or(0.0)), (&json!(sums.len()), sums.values().sum::<u64>() as f64));
        let mut expected: Vec<_> = sums.into_iter().map(|(app, sum)| (app, sum as f64)).collect();
        expected.sort_by(|one, other| other.1.total_cmp(&one.1));
        expected.truncate(5);
        let found = top["apps"].as_array().unwrap().iter().map(|app| (app["app_id"].as_str().unwrap(), app["sum_ms"].as_f64().unwrap()));
        prop_assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}
