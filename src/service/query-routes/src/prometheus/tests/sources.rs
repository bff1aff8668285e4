//! Apps that lack requests, because a source reads them or because some were lost.

use super::{HOUR, check, post, short};
use crate::tests::Router as _;
use axum::body::Body;
use axum::http::Request;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::{Details, Event, EventTime, Hour, Loss, LossReason, Minute, Outcome, ResponseTime};
use hourmark_query_testing::{Fake, app};
use hourmark_server_testing::{Seen, send};
use std::sync::Arc;

const SHOP: &str = "hourmark_requests_total{app_id='shop'}";

fn record(fake: &Fake, app_id: &str, minute: u32, count: u32) {
    for _ in 0..count {
        fake.record_event(&Event::new(app_id, Minute(minute).start(), ResponseTime(1), Details::default()));
    }
}

fn lose(fake: &Fake, app_id: &str, minute: u32, requests: u64) {
    let details = Details { route: LossReason::Invalid.as_str(), ..Details::default() };
    let companion = app(app_id).losses();
    fake.record_event(&Event::new(companion.as_str(), Minute(minute).start(), Loss::value_of(requests), details));
}

/// It is 10:30:20. Since 10:00, `web` has sent two requests a second. `shop` has had one, and its source has read a part of `incomplete`.
fn fake(incomplete: u32) -> Fake {
    let mut fake = Fake::new(3);
    fake.now = EventTime((10 * HOUR + 1820) * 1000);
    fake.minutes_from = Some(Hour(0));
    fake.sources = vec![(app("shop"), EventTime(Minute(incomplete).start().0 + 10_000))];
    (600..630).for_each(|minute| record(&fake, "web", minute, 120));
    (600..incomplete).for_each(|minute| record(&fake, "shop", minute, 60));
    record(&fake, "shop", incomplete, 23);
    fake
}

/// Returns the warnings about lacking requests.
fn lacking(seen: &Seen) -> Vec<String> {
    let all: Option<Vec<String>> = serde_json::from_value(seen.json()["warnings"].clone()).unwrap();
    all.into_iter().flatten().filter(|text| text.starts_with("app ") || text.starts_with("further apps")).collect()
}

#[tokio::test]
async fn a_steady_source_has_a_steady_rate_over_any_range() {
    for incomplete in 627..=630 {
        let fake = fake(incomplete);
        for range in ["1m", "75s", "80s", "2m", "5m", "20m"] {
            for (query, expected) in [
                ("sum(rate(hourmark_requests_total{app_id='shop'}[]))", "=1"),
                ("sum(rate(hourmark_requests_total[]))", "=3"),
                ("sum by (app_id) (rate(hourmark_requests_total[]))", "shop=1 web=2"),
                ("histogram_count(rate(hourmark_request_duration_seconds[]))", "shop=1 web=2"),
                ("histogram_count(sum(rate(hourmark_request_duration_seconds[])))", "=3"),
            ] {
                let query = query.replace("[]", &format!("[{range}]"));
                let seen = post(&fake, "query", &query).await;
                assert_eq!((short(&seen).as_str(), lacking(&seen)), (expected, vec![]), "{query} at {incomplete}");
            }
        }
        check(&fake, "query", &[(&format!("sum(increase({SHOP}[5m]))"), "=300")]).await;
        let chart = [("sum by (app_id) (rate(hourmark_requests_total[2m]))", "shop=1,1,1,1,1 web=2,2,2,2,2")];
        check(&fake, "query_range?start=37560&end=37800&step=60", &chart).await;
    }
}

#[tokio::test]
async fn totals_and_bars_count_each_read_minute_once() {
    let fake = fake(628);
    let since_ten = "sum by (app_id) (increase(hourmark_requests_total[1820s]))";
    check(&fake, "query", &[(since_ten, "shop=1680 web=3600")]).await;
    let bars = [("sum by (app_id) (increase(hourmark_requests_total[1m]))", "shop=60,60 web=120,120,120,120")];
    check(&fake, "query_range?start=37620&end=37800&step=60", &bars).await;
}

#[tokio::test]
async fn a_source_does_not_delay_the_series_of_other_apps() {
    let fake = fake(628);
    record(&fake, "web", 629, 1);
    let cases = [
        ("sum by (app_id) (increase(hourmark_requests_total[1m]))", "shop=60 web=121"),
        ("sum(increase(hourmark_requests_total{app_id='web'}[1m]))", "=121"),
    ];
    check(&fake, "query", &cases).await;
}

#[tokio::test]
async fn a_stuck_source_warns_and_has_no_rate_for_the_time_that_it_has_not_read() {
    let fake = fake(620);
    for (query, expected) in [
        (format!("sum(rate({SHOP}[5m]))"), ""),
        (format!("sum(rate({SHOP}[15m]))"), "=1"),
        (format!("sum(increase({SHOP}[15m]))"), "=300"),
        ("sum by (app_id) (rate(hourmark_requests_total[15m]))".to_owned(), "shop=1 web=2"),
        ("sum(rate(hourmark_requests_total[5m]))".to_owned(), "=2"),
        ("hourmark_responses{app_id='shop'}".to_owned(), "shop=1223"),
    ] {
        let seen = post(&fake, "query", &query).await;
        let warnings = lacking(&seen);
        assert_eq!((short(&seen).as_str(), warnings.len()), (expected, 1), "{query}");
        assert!(warnings[0].starts_with(r#"app "shop""#) && warnings[0].contains("10:20:10"), "{warnings:?}");
    }
    for query in [format!("rate({SHOP}[5m] offset 10m)"), "rate(hourmark_requests_total{app_id!='shop'}[5m])".into()] {
        assert!(lacking(&post(&fake, "query", &query).await).is_empty(), "{query}");
    }
}

#[tokio::test]
async fn a_source_that_has_not_reported_its_position_hides_no_requests() {
    let mut fake = fake(620);
    fake.sources[0].1 = EventTime(0);
    let seen = post(&fake, "query", &format!("sum(rate({SHOP}[5m] offset 15m))")).await;
    assert_eq!((short(&seen).as_str(), lacking(&seen).len()), ("=1", 1));
}

#[tokio::test]
async fn lost_requests_warn_for_their_app_and_time_also_in_an_empty_result() {
    let fake = fake(630);
    lose(&fake, "mail", 627, 7);
    let seen = post(&fake, "query", "rate(hourmark_requests_total{app_id='mail'}[5m])").await;
    assert_eq!(short(&seen), "");
    assert!(lacking(&seen)[0].starts_with(r#"app "mail": Hourmark could not count 7 requests"#), "{seen:?}");
    for query in [
        "rate(hourmark_requests_total[2m])",
        "rate(hourmark_requests_total{app_id!='mail'}[5m])",
        "rate(hourmark_calls_total[5m])",
    ] {
        assert!(lacking(&post(&fake, "query", query).await).is_empty(), "{query}");
    }

    (0..20).for_each(|number| lose(&fake, &format!("job-{number}"), 627, 1));
    let warnings = lacking(&post(&fake, "query", "sum(hourmark_responses)").await);
    assert!(warnings.len() == 6 && warnings[5].starts_with("further apps"), "{warnings:?}");
}

#[tokio::test]
async fn a_key_learns_nothing_about_the_sources_and_losses_of_other_apps() {
    for incomplete in [620, 628] {
        let fake = fake(incomplete);
        record(&fake, "web", 629, 1);
        lose(&fake, "mail", 629, 7);
        let hash = cluster::SecretHash::of(b"reader");
        let apps = Scope::parse(&["w*".to_owned()]).unwrap();
        let key = Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
        let request = Request::get("/api/v1/query?query=sum(increase(hourmark_requests_total%5B1m%5D))");
        let request = request.extension(Arc::new(Account::new("reader", key)));
        let seen = send(&fake.router(), request.body(Body::empty()).unwrap()).await;
        assert_eq!((short(&seen).as_str(), lacking(&seen)), ("=121", vec![]));
    }
}

#[tokio::test]
async fn a_query_for_errors_warns_of_requests_without_an_outcome() {
    let fake = fake(630);
    let details = Details { outcome: Outcome::new(Some(200), None), ..Details::default() };
    fake.record_event(&Event::new("web", Minute(628).start(), ResponseTime(1), details));
    record(&fake, "mail", 628, 1);
    for (query, is_warned) in [
        ("sum(increase(hourmark_requests_total{app_id='web',outcome='error'}[5m]))", true),
        ("sum(increase(hourmark_requests_total{app_id=~'w.b',status=~'5..'}[5m]))", true),
        ("histogram_count(rate(hourmark_request_duration_seconds{app_id='web',outcome='error'}[5m]))", true),
        ("sum(increase(hourmark_requests_total{app_id='web'}[5m]))", false),
        // A histogram should have outcomes. A sender of events may choose to have none.
        ("sum(increase(hourmark_requests_total{app_id='shop',outcome='error'}[5m]))", true),
        ("sum(increase(hourmark_requests_total{app_id='mail',outcome='error'}[5m]))", false),
    ] {
        let warnings = post(&fake, "query", query).await.json()["warnings"].to_string();
        assert_eq!(warnings.contains("errors may be missing"), is_warned, "{query}: {warnings}");
    }
}
