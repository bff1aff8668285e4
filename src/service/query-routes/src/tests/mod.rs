//! Responses and errors as clients see them, through the router.

mod attention;
mod breakdowns;
mod coverage;
mod description;
mod limits;
mod overviews;
mod quarantine;
mod ranges;
mod scans;
mod schedules;

use super::endpoints;
use axum::body::Body;
use axum::http::{Request, header};
use bytes::Bytes;
use cluster::PartitionId;
use cluster::environment::{TaskRunner, Tasks, Work};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all, ready};
use hourmark_attention::Attention;
use hourmark_model::domain::{Hour, MS_PER_HOUR, ResponseTime, Rollup, SketchConfig};
use hourmark_query::{HourState, LeaderResponse, Progress, ReadError, ResponseRow, Version, encode_response};
use hourmark_query_testing::{Fake, LATENESS, Leaders, app};
use hourmark_result_rows::Numbers;
use hourmark_scan::HourSelection;
use hourmark_server::http::Routes;
use hourmark_server_testing::{Seen, ask, send};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Serves the query routes of an in-memory cluster.
pub trait Router {
    fn router(&self) -> Routes;
}

impl Router for Fake {
    fn router(&self) -> Routes {
        hourmark_server::api::assemble([endpoints(self.query(), Attention::new(self.query()))])
    }
}

/// 2026-11-22T20.
const HOUR: u32 = 498_716;
const MS: u64 = 1_000_000;

async fn get_with_tag(router: &Routes, path: &str, tag: &str) -> Seen {
    let request = Request::get(path).header(header::IF_NONE_MATCH, tag).body(Body::empty()).unwrap();
    send(router, request).await
}

fn tag(seen: &Seen) -> String {
    seen.headers[header::ETAG].to_str().unwrap().to_owned()
}

#[tokio::test]
async fn an_open_hours_response_includes_stored_and_open_events() {
    let fake = Fake::new(3);
    fake.record("checkout", HOUR, 12 * MS);
    fake.record("checkout", HOUR, 750_000);
    fake.checkpoint();
    fake.record("checkout", HOUR, 812_003_000);
    let seen = ask(&fake.router(), "/v1/apps/checkout/hours/2026-11-22T20?q=0,1").await;
    assert_eq!(seen.status, 200);
    assert_eq!(seen.headers[header::CACHE_CONTROL], "no-cache");
    assert_eq!(
        seen.json(),
        json!({
            "app_id": "checkout", "hour": "2026-11-22T20:00:00Z", "state": "open", "revision": 1, "count": 3, "late": 0,
            "average_ms": 824.753 / 3.0, "min_ms": 0.75, "max_ms": 812.003, "median_ms": 12.0, "sum_ms": 824.753,
            "quantiles": [
                {"q": 0.0, "value_ms": 0.75, "low_ms": 0.75, "high_ms": 0.75},
                {"q": 1.0, "value_ms": 812.003, "low_ms": 812.003, "high_ms": 812.003}
            ],
            "relative_accuracy": 0.01, "error_count": null, "error_rate": null, "outcome_count": null, "statuses": null
        })
    );
    let default = ask(&fake.router(), "/v1/apps/checkout/hours/2026-11-22T20").await.json();
    let quantiles: Vec<&Value> = default["quantiles"].as_array().unwrap().iter().map(|one| &one["q"]).collect();
    assert_eq!(quantiles, [0.5, 0.9, 0.95, 0.99]);
}

#[tokio::test]
async fn an_hour_is_sealed_by_the_watermark_and_amended_by_a_late_event() {
    let fake = Fake::new(1);
    let state = async || ask(&fake.router(), "/v1/apps/a/hours/2026-11-22T20").await.json()["state"].clone();
    fake.record("a", HOUR, MS);
    assert_eq!(state().await, "open");
    let end_ms = u64::from(HOUR + 1) * MS_PER_HOUR + u64::try_from(LATENESS.as_millis()).unwrap();
    fake.store_watermark(end_ms);
    assert_eq!(state().await, "sealed", "as any replica says");
    fake.set_watermark(end_ms);
    assert_eq!(state().await, "sealed");
    fake.record("a", HOUR, MS);
    assert_eq!(state().await, "amended");
}

#[tokio::test]
async fn an_unknown_app_and_an_empty_hour_are_told_apart() {
    let fake = Fake::new(3);
    fake.record("a", HOUR, MS);
    let router = fake.router();
    let unknown = (404, "unknown_app".to_owned());
    let none = (404, "no_events".to_owned());
    assert_eq!(ask(&router, "/v1/apps/b/hours/2026-11-22T20").await.refusal(), unknown);
    assert_eq!(ask(&router, "/v1/apps/b/hours").await.refusal(), unknown);
    assert_eq!(ask(&router, "/v1/apps/b/summary").await.refusal(), unknown);
    for _ in 0..2 {
        assert_eq!(ask(&router, "/v1/apps/a/hours/2026-11-22T21").await.refusal(), none);
        assert_eq!(ask(&router, "/v1/apps/a/summary?to=2026-11-22").await.refusal(), none);
        let empty = ask(&router, "/v1/apps/a/hours?to=2026-11-22").await.json();
        assert_eq!(empty, json!({"app_id": "a", "hours": [], "next": null}));
        fake.checkpoint();
    }
}

#[tokio::test]
async fn every_bad_parameter_is_rejected_by_name() {
    let fake = Fake::new(3);
    fake.record("a", HOUR, MS);
    let router = fake.router();
    for (path, name) in [
        ("/v1/apps/a/hours/2026-11-22T24", "hour"),
        ("/v1/apps/a/hours/yesterday", "hour"),
        ("/v1/apps/a%0A/hours/2026-11-22T20", "app_id"),
        ("/v1/apps/%FF/hours/2026-11-22T20", "app_id"),
        ("/v1/apps/%FF/summary", "app_id"),
        ("/v1/apps/a/hours/2026-11-22T20?q=2", "q"),
        ("/v1/apps/a/hours/2026-11-22T20?q=0.5&q=0.9", "q"),
        ("/v1/apps/a/hours/2026-11-22T20?quantiles=0.5", "quantiles"),
        ("/v1/apps/a/hours/2026-11-22T20?consistency=eventual", "consistency"),
        ("/v1/apps/a/hours/2026-11-22T20?after=soon", "after"),
        ("/v1/apps/a/hours/2026-11-22T20?consistency=local&after=9.1", "after"),
        ("/v1/apps/a/hours?from=x", "from"),
        ("/v1/apps/a/hours?to=x", "to"),
        ("/v1/apps/a/hours?from=2026-11-23&to=2026-11-22", "to"),
        ("/v1/apps/a/hours?limit=0", "limit"),
        ("/v1/apps/a/hours?limit=10001", "limit"),
        ("/v1/apps/a/hours?cursor=x", "cursor"),
        ("/v1/apps/a/summary?q=x", "q"),
        ("/v1/apps/a/summary?limit=3", "limit"),
        ("/v1/apps?limit=1001", "limit"),
        ("/v1/apps?cursor=x", "cursor"),
        ("/v1/apps?prefix=a%00", "prefix"),
        ("/v1/apps?from=2026-11-22", "from"),
        ("/v1/apps?from=", "from"),
        ("/v1/apps?prefix=%E4", "prefix"),
        ("/v1/hours?app_id=%E4", "app_id"),
        ("/v1/hours?app_id=", "app_id"),
    ] {
        let seen = ask(&router, path).await;
        assert_eq!(seen.refusal(), (400, "bad_parameter".to_owned()), "{path}");
        assert_eq!(seen.json()["parameter"], name, "{path}");
    }
    let long = format!("/v1/apps/{}/hours/2026-11-22T20", "x".repeat(257));
    assert_eq!(ask(&router, &long).await.json()["parameter"], "app_id");
}

#[tokio::test]
async fn an_empty_parameter_counts_as_not_given() {
    let fake = Fake::new(3);
    fake.record("a", HOUR, MS);
    let router = fake.router();
    for (path, parameters) in [
        ("/v1/apps", "prefix=&limit=&cursor=&consistency=&after="),
        ("/v1/apps/a/hours", "app_id=&from=&to=&limit=&cursor=&q=&consistency=&after="),
        ("/v1/apps/a/hours/2026-11-22T20", "q=&consistency=&after="),
        ("/v1/apps/a/summary", "from=&to=&q=&consistency=&after="),
    ] {
        let seen = ask(&router, &format!("{path}?{parameters}")).await;
        assert_eq!((seen.status.as_u16(), &seen.body), (200, &ask(&router, path).await.body), "{path}");
    }
}

#[tokio::test]
async fn any_app_id_can_be_in_a_url() {
    let fake = Fake::new(3);
    for (name, encoded) in [
        ("a/b", "a%2Fb"),
        ("what?", "what%3F"),
        ("100%", "100%25"),
        ("%2F", "%252F"),
        ("a b+c", "a%20b+c"),
        ("zürich", "z%C3%BCrich"),
        ("#;&=", "%23;&="),
    ] {
        fake.record(name, HOUR, MS);
        let seen = ask(&fake.router(), &format!("/v1/apps/{encoded}/hours/2026-11-22T20")).await;
        assert_eq!(seen.json()["app_id"], name);
    }
}

#[tokio::test]
async fn a_tag_stays_the_same_until_a_number_changes() {
    let fake = Fake::new(1);
    let router = fake.router();
    fake.record("a", HOUR, MS);
    for path in ["/v1/apps/a/hours/2026-11-22T20", "/v1/apps/a/hours", "/v1/apps/a/summary"] {
        let first = tag(&ask(&router, path).await);
        for shown in [first.clone(), format!("\"other\", {first}"), format!("W/{first}"), "*".to_owned()] {
            let seen = get_with_tag(&router, path, &shown).await;
            assert_eq!((seen.status.as_u16(), seen.body.len()), (304, 0), "{path} {shown}");
            assert_eq!(tag(&seen), first);
        }
        fake.record("a", HOUR, MS);
        let seen = get_with_tag(&router, path, &first).await;
        assert_eq!(seen.status, 200);
        assert_ne!(tag(&seen), first);
    }
    let (default, other) = ("/v1/apps/a/hours/2026-11-22T20", "/v1/apps/a/hours/2026-11-22T20?q=0.1");
    assert_ne!(tag(&ask(&router, default).await), tag(&ask(&router, other).await));
    assert_eq!(fake.metrics.query.not_modified.get(), 12);
}

#[tokio::test]
async fn a_cached_rollup_is_not_sent_again_and_is_never_stale() {
    let fake = Fake::new(1);
    let router = fake.router();
    let path = "/v1/apps/a/hours/2026-11-22T20";
    (0..1000).for_each(|value| fake.record("a", HOUR, value * value * MS));
    fake.checkpoint();
    let first = ask(&router, path).await;
    let whole_bytes = fake.response_bytes();
    let second = ask(&router, path).await;
    assert_eq!(first.body, second.body);
    assert!(fake.response_bytes() * 10 < whole_bytes, "{} of {whole_bytes}", fake.response_bytes());
    assert_eq!((fake.metrics.query.cache_hits.get(), fake.metrics.query.cache_misses.get()), (1, 1));

    fake.record("a", HOUR, 1);
    assert_eq!(ask(&router, path).await.json()["count"], 1001);
    fake.checkpoint();
    assert_eq!(ask(&router, path).await.json()["revision"], 2);
    assert_eq!((fake.metrics.query.cache_hits.get(), fake.metrics.query.cache_misses.get()), (1, 3));
}

#[tokio::test]
async fn a_range_comes_in_pages_oldest_first() {
    let fake = Fake::new(1);
    (0..2500).for_each(|hour| fake.record("a", HOUR + hour, MS));
    fake.checkpoint();
    fake.record("a", HOUR + 1, MS);
    let router = fake.router();
    let mut seen_hours = Vec::new();
    let mut path = "/v1/apps/a/hours?limit=1100".to_owned();
    loop {
        let page = ask(&router, &path).await.json();
        let hours = page["hours"].as_array().unwrap();
        seen_hours.extend(hours.iter().map(|hour| (hour["hour"].as_str().unwrap().to_owned(), hour["count"].clone())));
        let Some(next) = page["next"].as_str() else { break };
        assert_eq!(hours.len(), 1100);
        path = format!("/v1/apps/a/hours?limit=1100&cursor={next}");
    }
    assert_eq!(seen_hours.len(), 2500);
    assert!(seen_hours.is_sorted_by_key(|(hour, _)| hour.clone()));
    assert_eq!(seen_hours[0], ("2026-11-22T20:00:00Z".to_owned(), json!(1)));
    assert_eq!(seen_hours[1].1, 2);

    let part = ask(&router, "/v1/apps/a/hours?from=2026-11-22T21&to=2026-11-22T23:00:00Z").await.json();
    let part: Vec<&Value> = part["hours"].as_array().unwrap().iter().map(|hour| &hour["hour"]).collect();
    assert_eq!(part, ["2026-11-22T21:00:00Z", "2026-11-22T22:00:00Z"]);
}

/// Runs blocking work at once, and counts it.
#[derive(Default)]
struct Counted(AtomicUsize);

impl TaskRunner for Counted {
    fn run(&self, work: Work) -> BoxFuture<'static, ()> {
        self.0.fetch_add(1, Ordering::Relaxed);
        work();
        ready(()).boxed()
    }
}

#[tokio::test]
async fn more_than_a_days_hours_are_written_off_the_async_threads() {
    let mut fake = Fake::new(1);
    (0..1500).for_each(|hour| fake.record("a", HOUR + hour, MS));
    let works = Arc::new(Counted::default());
    fake.tasks = Tasks::new(works.clone());
    for (hours, expected) in [(24, 0), (25, 1), (1500, 2)] {
        works.0.store(0, Ordering::Relaxed);
        let page = ask(&fake.router(), &format!("/v1/apps/a/hours?limit={hours}")).await.json();
        assert_eq!(page["hours"].as_array().unwrap().len(), hours);
        assert_eq!(works.0.load(Ordering::Relaxed), expected, "{hours} hours");
    }
}

#[tokio::test]
async fn a_response_that_would_be_too_large_is_fetched_in_parts() {
    let fake = Fake::new(1);
    let sketch = SketchConfig::default();
    let mut wide = Rollup::default();
    (0..1900).for_each(|step| wide.record(ResponseTime(1.0202f64.powi(step) as u64), false, &sketch));
    for _ in 0..20 {
        wide.merge(&wide.clone(), &sketch);
    }
    fake.store("a", HOUR, 3000, &wide);
    let page = ask(&fake.router(), "/v1/apps/a/hours?limit=3000").await.json();
    assert_eq!(page["hours"].as_array().unwrap().len(), 3000);
    assert_eq!(page["next"], Value::Null);
    assert!(fake.response_count() > 3, "3000 rows fit into {} answers", fake.response_count());
}

#[tokio::test]
async fn a_summary_is_the_rollup_of_all_events_in_the_range() {
    let fake = Fake::new(2);
    let (mut all, sketch) = (Rollup::default(), SketchConfig::default());
    for value in 0..1500u64 {
        fake.record("a", HOUR + u32::try_from(value % 30).unwrap(), value * 977_123);
        all.record(ResponseTime(value * 977_123), false, &sketch);
        if value == 700 {
            fake.checkpoint();
        }
    }
    let path = "/v1/apps/a/summary?from=2026-11-22T20&to=2026-12-01&q=0.25";
    let summary = ask(&fake.router(), path).await.json();
    let quantiles = [hourmark_model::domain::Quantile::new(0.25).unwrap()];
    let numbers = Numbers::new(&all, &quantiles, &sketch);
    let mut expected = serde_json::to_value(numbers).unwrap();
    expected["app_id"] = json!("a");
    expected["from"] = json!("2026-11-22T20:00:00Z");
    expected["to"] = json!("2026-12-01T00:00:00Z");
    expected["hours"] = json!(30);
    assert_eq!(summary, expected);
}

#[tokio::test]
async fn a_summary_of_too_many_hours_is_rejected() {
    let mut fake = Fake::new(1);
    fake.settings.summary_hours_max = 9;
    (0..10).for_each(|hour| fake.record("a", HOUR + hour, MS));
    let router = fake.router();
    assert_eq!(ask(&router, "/v1/apps/a/summary").await.refusal(), (400, "bad_parameter".to_owned()));
    assert_eq!(ask(&router, "/v1/apps/a/summary?from=2026-11-22T21").await.json()["hours"], 9);
    fake.checkpoint();
    assert_eq!(ask(&router, "/v1/apps/a/summary?consistency=local").await.refusal().0, 400);
}

#[tokio::test]
async fn apps_of_all_partitions_come_sorted_in_pages() {
    let fake = Fake::new(5);
    for number in 0..40 {
        fake.record(&format!("app-{number:02}"), HOUR + number, MS);
        if number == 20 {
            fake.checkpoint();
        }
    }
    fake.record("app-07", HOUR - 3, MS);
    fake.record("other/ü", HOUR, MS);
    let router = fake.router();
    let mut seen = Vec::new();
    let mut path = "/v1/apps?prefix=app-&limit=7".to_owned();
    loop {
        let page = ask(&router, &path).await.json();
        seen.extend(page["apps"].as_array().unwrap().clone());
        let Some(next) = page["next"].as_str() else { break };
        path = format!("/v1/apps?prefix=app-&limit=7&cursor={next}");
    }
    assert_eq!(seen.len(), 40);
    assert!(seen.is_sorted_by_key(|app| app["app_id"].as_str().unwrap().to_owned()));
    let expected = json!({"app_id": "app-07", "first_hour": "2026-11-22T17:00:00Z", "last_hour": "2026-11-23T03:00:00Z",
        "partition": seen[7]["partition"].as_u64().unwrap(), "leader": null});
    assert_eq!(seen[7], expected);
    let all = ask(&router, "/v1/apps").await.json();
    assert_eq!((all["apps"].as_array().unwrap().len(), &all["next"]), (41, &Value::Null));
    assert_eq!(ask(&router, "/v1/apps?prefix=none").await.json(), json!({"apps": [], "next": null}));
}

#[tokio::test(start_paused = true)]
async fn a_local_response_is_what_is_stored_and_needs_no_leader() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    fake.checkpoint();
    fake.record("a", HOUR, MS);
    fake.set_leaders(Leaders::Missing);
    let router = fake.router();
    let as_of = json!({"partition": 0, "offset": 0, "age_ms": 250});
    for path in ["/v1/apps/a/hours/2026-11-22T20", "/v1/apps/a/summary"] {
        let seen = ask(&router, &format!("{path}?consistency=local")).await;
        assert_eq!((&seen.json()["count"], &seen.json()["as_of"]), (&json!(1), &as_of), "{path}");
        assert!(tag(&seen).starts_with("W/"));
        assert_eq!(get_with_tag(&router, &format!("{path}?consistency=local"), &tag(&seen)).await.status, 304);
    }
    let hours = ask(&router, "/v1/apps/a/hours?consistency=local").await.json();
    assert_eq!((hours["hours"].as_array().unwrap().len(), &hours["as_of"]), (1, &as_of));
    assert_eq!(ask(&router, "/v1/apps?consistency=local").await.json()["as_of"], json!([as_of]));
    let unknown = ask(&router, "/v1/apps/b/hours/2026-11-22T20?consistency=local").await;
    assert_eq!(unknown.refusal().1, "unknown_app");
    fake.lose_replica();
    let elsewhere = ask(&router, "/v1/apps?consistency=local").await.json();
    assert_eq!(elsewhere, json!({"apps": [], "next": null, "as_of": []}), "of the partitions that the node holds");
}

#[tokio::test(start_paused = true)]
async fn after_waits_until_the_write_is_in_the_response() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    let router = fake.router();
    let path = "/v1/apps/a/hours/2026-11-22T20?consistency=local&after=0.1";
    let begin = Instant::now();
    let checkpoints = async {
        for _ in 0..2 {
            tokio::time::sleep(Duration::from_secs(2)).await;
            fake.checkpoint();
        }
    };
    let (seen, ()) = tokio::join!(ask(&router, path), checkpoints);
    assert_eq!((&seen.json()["count"], &seen.json()["as_of"]["offset"]), (&json!(1), &json!(1)));
    assert_eq!(begin.elapsed().as_secs(), 4);

    let never = ask(&router, "/v1/apps/a/hours/2026-11-22T20?consistency=local&after=0.2").await;
    assert_eq!(never.refusal(), (503, "unavailable".to_owned()));
    assert_eq!(never.headers[header::RETRY_AFTER], "1");
    assert_eq!(begin.elapsed().as_secs(), 14);
}

#[tokio::test(start_paused = true)]
async fn without_a_leader_the_error_comes_in_bounded_time() {
    let fake = Fake::new(2);
    fake.set_leaders(Leaders::Missing);
    let router = fake.router();
    for path in ["/v1/apps/a/hours/2026-11-22T20", "/v1/apps/a/hours", "/v1/apps/a/summary", "/v1/apps"] {
        let begin = Instant::now();
        let seen = ask(&router, path).await;
        assert_eq!(seen.refusal(), (503, "unavailable".to_owned()));
        assert_eq!(seen.headers[header::RETRY_AFTER], "1");
        assert!(seen.json().to_string().contains("--from-data-dir"), "{path}");
        assert!(begin.elapsed() <= fake.settings.read_timeout);
    }
    assert_eq!(fake.metrics.query.unavailable.get(), 4);
}

#[tokio::test]
async fn concurrent_queries_for_an_hour_share_a_read() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    let router = fake.router();
    let path = |hour: u32| format!("/v1/apps/a/hours/2026-11-22T{hour}");
    for seen in join_all((0..64).map(async |_| ask(&router, &path(20)).await)).await {
        assert_eq!(seen.json()["count"], 1);
    }
    assert_eq!(fake.response_count(), 2, "the first one's read, and the next one for all others");
    for seen in join_all((0..64).map(async |_| ask(&router, &path(21)).await)).await {
        assert_eq!(seen.refusal(), (404, "no_events".to_owned()));
    }
    assert_eq!(fake.response_count(), 4);
}

#[tokio::test(start_paused = true)]
async fn queries_that_wait_for_others_keep_to_the_timeout_and_recover_with_the_leader() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    fake.set_leaders(Leaders::Missing);
    let (router, timeout) = (fake.router(), fake.settings.read_timeout);
    let leader_returns = Duration::from_secs(6);
    let query_at = async |after: Duration| {
        tokio::time::sleep(after).await;
        let begin = Instant::now();
        let seen = ask(&router, "/v1/apps/a/hours/2026-11-22T20").await;
        let (is_served, waited) = (seen.status == 200, begin.elapsed());
        if after > leader_returns {
            assert!(is_served && waited < timeout / 10, "asked after {after:?}: {}, {waited:?}", seen.status);
        }
        assert!(waited <= timeout, "asked after {after:?}: {waited:?}");
        is_served
    };
    let returns = async {
        tokio::time::sleep(leader_returns).await;
        // Longer than the time between two queries: if the oldest query always read first, no read would ever end in time.
        fake.set_leaders(Leaders::RespondAfter(Duration::from_millis(30)));
    };
    let queries = (0..400).map(|index| query_at(Duration::from_millis(25 * index + 7)));
    let ((), served) = tokio::join!(returns, join_all(queries));
    assert!(!served[0]);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_leaders_is_waited_out() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    fake.set_leaders(Leaders::Moved(5));
    assert_eq!(ask(&fake.router(), "/v1/apps/a/hours/2026-11-22T20").await.status, 200);
}

#[tokio::test]
async fn a_node_without_the_replica_says_so() {
    let fake = Fake::new(1);
    fake.lose_replica();
    for tail in ["", "&after=0.1"] {
        let seen = ask(&fake.router(), &format!("/v1/apps/a/hours/2026-11-22T20?consistency=local{tail}")).await;
        assert_eq!(seen.refusal(), (503, "unavailable".to_owned()));
    }
}

#[tokio::test]
async fn a_response_that_makes_no_sense_is_not_passed_on() {
    let fake = Fake::new(1);
    let row = ResponseRow { hour: Hour(HOUR), version: version(), row: None };
    let damaged = ResponseRow { row: Some(Bytes::from_static(b"no row")), ..row.clone() };
    for bytes in [
        Bytes::from_static(b"\x01zzz"),
        Bytes::new(),
        encode_response(&Ok(LeaderResponse::TooManyHours)),
        encode_response(&Ok(LeaderResponse::Hours { is_known: true, rows: vec![row], has_more: false })),
        encode_response(&Ok(LeaderResponse::Hours { is_known: true, rows: vec![damaged], has_more: false })),
        encode_response(&Err(ReadError::Failed("a row's checksum does not fit".to_owned()))),
    ] {
        fake.set_leaders(Leaders::Send(bytes));
        let seen = ask(&fake.router(), "/v1/apps/a/hours/2026-11-22T20").await;
        assert_eq!(seen.refusal(), (500, "internal".to_owned()));
    }
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_is_far_behind_is_not_called_again() {
    let (fake, begin) = (Fake::new(1), tokio::time::Instant::now());
    let behind = ReadError::behind(PartitionId(0), 7_000_000, std::time::Duration::from_secs(40));
    fake.set_leaders(Leaders::Send(encode_response(&Err(behind))));
    let seen = ask(&fake.router(), "/v1/apps/a/hours/2026-11-22T20").await;
    assert_eq!((seen.refusal().0, begin.elapsed().as_millis()), (503, 0));
    assert!(seen.json().to_string().contains("needs about 40 s to aggregate 7000000 more events"));
}

#[tokio::test(start_paused = true)]
async fn a_query_fails_immediately_during_a_restore() {
    let (fake, begin) = (Fake::new(1), tokio::time::Instant::now());
    fake.set_leaders(Leaders::Send(encode_response(&Err(ReadError::restoring()))));
    let seen = ask(&fake.router(), "/v1/apps/a/hours/2026-11-22T20").await;
    assert_eq!((seen.refusal().0, begin.elapsed().as_millis()), (503, 0));
    assert!(seen.json().to_string().contains("is being restored"));
}

fn version() -> Version {
    Version { revision: 1, count: 1, late: 0, state: HourState::Open }
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_between_the_two_reads_is_seen() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    fake.checkpoint_between();
    let deadline = Instant::now() + Duration::from_secs(1);
    let selection = HourSelection { app: app("a"), hours: Hour(0)..Hour(u32::MAX), hours_max: 10 };
    let (page, _) = fake.leader().hours(PartitionId(0), &selection, deadline).await.unwrap();
    assert_eq!((page.rows[0].version.count, page.rows[0].version.revision), (1, 1));
}

#[tokio::test]
async fn every_response_is_described() {
    let api = ask(&Fake::new(1).router(), "/openapi.json").await.json();
    for (path, schema) in [
        ("/v1/apps/{app_id}/hours/{hour}", "HourAnswer"),
        ("/v1/apps/{app_id}/hours", "HoursAnswer"),
        ("/v1/apps/{app_id}/summary", "SummaryAnswer"),
        ("/v1/apps", "AppsAnswer"),
    ] {
        let responses = &api["paths"][path]["get"]["responses"];
        let body = &responses["200"]["content"]["application/json"]["schema"]["$ref"];
        assert_eq!(body, &format!("#/components/schemas/{schema}"));
        assert!(responses["503"]["content"]["application/problem+json"].is_object());
        assert!(api["components"]["schemas"][schema].is_object());
    }
}

#[tokio::test(start_paused = true)]
async fn progress_is_this_nodes_or_else_the_leaders() {
    let fake = Fake::new(1);
    fake.record("a", HOUR, MS);
    fake.checkpoint();
    fake.record("a", HOUR, MS);
    let expected = Progress { consumed: Some(cluster::Offset(0)), lag_events: 1 };
    assert_eq!(fake.query().progress(PartitionId(0)).await, Some(expected));
    assert!(fake.response_count() == 0);

    fake.lose_replica();
    fake.set_leaders(Leaders::Send(encode_response(&Ok(LeaderResponse::Progress(expected)))));
    assert_eq!(fake.query().progress(PartitionId(0)).await, Some(expected));
    fake.set_leaders(Leaders::Missing);
    assert_eq!(fake.query().progress(PartitionId(0)).await, None);
}
