//! The ranking of the routes of all apps, and comparisons with an incomplete range, through the router.

use super::Router as _;
use axum::body::Body;
use axum::http::{Request, header};
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::{Details, Event, Hour, Minute, NS_PER_MS, Outcome, ResponseTime, Retention};
use hourmark_query_testing::Fake;
use hourmark_server_testing::{ask, send};
use serde_json::{Value, json};
use std::sync::Arc;

/// 2026-11-22T19. The tests count minutes from its start.
const FIRST: Hour = Hour(498_715);

/// A cluster without events at 21:00.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = Hour(FIRST.0 + 2).start();
    fake.minutes_from = Some(FIRST);
    fake
}

/// Records `count` equal requests of a series that is written as `APP ROUTE`.
fn record(fake: &Fake, series: &str, minute: u32, count: usize, ms: u64, status: u64) {
    let (app_id, route) = series.split_once(' ').unwrap();
    let details = Details { route, outcome: Outcome::new(Some(status), None), ..Details::default() };
    let time = Minute(Minute::of(FIRST).0 + minute).start();
    let event = Event::new(app_id, time, ResponseTime(ms * NS_PER_MS), details);
    (0..count).for_each(|_| fake.record_event(&event));
}

fn shop() -> Fake {
    let fake = fake();
    for (series, ms) in [("shop-a /cart", 40), ("shop-b /cart", 30), ("shop-a /pay", 20), ("mail /send", 10)] {
        record(&fake, series, 70, 1, ms, 200);
    }
    fake
}

async fn get(fake: &Fake, path: &str) -> Value {
    let seen = ask(&fake.router(), path).await;
    assert_eq!(seen.status, 200, "{path}: {seen:?}");
    seen.json()
}

fn ranked(top: &Value) -> Vec<String> {
    let name = |row: &Value| format!("{} {}", row["app_id"].as_str().unwrap(), row["route"].as_str().unwrap());
    top["routes"].as_array().unwrap().iter().map(name).collect()
}

#[tokio::test]
async fn the_routes_of_all_selected_apps_are_ranked_each_with_its_own_curve() {
    let fake = shop();
    let top = get(&fake, "/v1/top?group_by=route&limit=3&curve=count&curve_step=hour").await;
    assert_eq!(ranked(&top), ["shop-a /cart", "shop-b /cart", "shop-a /pay"]);
    assert_eq!((&top["route_count"], &top["total"]["count"], top.get("app_id")), (&json!(4), &json!(4), None));
    let top = get(&fake, "/v1/top?group_by=route&curve=max&curve_step=hour").await;
    for route in top["routes"].as_array().unwrap() {
        assert_eq!(route["curve"], json!([route["max_ms"]]));
    }
    assert_eq!(ranked(&get(&fake, "/v1/top?group_by=route&prefix=m").await), ["mail /send"]);
    assert_eq!(ranked(&get(&fake, "/v1/top?group_by=route&contains=-B").await), ["shop-b /cart"]);
}

#[tokio::test]
async fn a_route_names_its_app_only_if_the_query_does_not() {
    let fake = shop();
    assert_eq!(get(&fake, "/v1/top?group_by=route&app_id=mail").await["routes"][0].get("app_id"), None);
    for (selection, start) in [
        ("prefix=mail", ["app_id,route,count,", "mail,/send,1,"].as_slice()),
        ("prefix=none", &["app_id,route,count,"]),
        ("app_id=mail", &["route,count,", "/send,1,"]),
    ] {
        let request = Request::get(format!("/v1/top?group_by=route&{selection}")).header(header::ACCEPT, "text/csv");
        let seen = send(&fake.router(), request.body(Body::empty()).unwrap()).await;
        let lines: Vec<_> = std::str::from_utf8(&seen.body).unwrap().trim_start_matches('\u{feff}').lines().collect();
        assert_eq!(lines.len(), start.len(), "{lines:?}");
        assert!(lines.iter().zip(start).all(|(line, start)| line.starts_with(start)), "{lines:?}");
    }
}

#[tokio::test]
async fn a_key_learns_nothing_about_the_routes_or_the_age_of_other_apps() {
    let fake = shop();
    record(&fake, "shop-a /cart", 0, 1, 1, 200);
    let hash = cluster::SecretHash::of(b"reader");
    let apps = Scope::parse(&["mail".to_owned(), "shop-b*".to_owned()]).unwrap();
    let key = Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
    let request = Request::get("/v1/top?group_by=route&compare=hour").extension(Arc::new(Account::new("reader", key)));
    let top = send(&fake.router(), request.body(Body::empty()).unwrap()).await.json();
    assert_eq!(ranked(&top), ["shop-b /cart", "mail /send"]);
    assert_eq!((&top["route_count"], &top["total"]["count"]), (&json!(2), &json!(2)));
    assert_eq!(top["compared_incomplete"]["data_from"], "2026-11-22T20:10:00Z");
}

#[tokio::test]
async fn tiny_routes_do_not_bury_a_real_change() {
    let fake = fake();
    record(&fake, "shop /real", 10, 200, 100, 200);
    record(&fake, "shop /real", 70, 180, 268, 200);
    record(&fake, "shop /real", 70, 120, 268, 500);
    for (series, before, now) in [("shop /rare", 1, 3), ("shop /was-rare", 1, 2), ("mail /rare", 10, 10)] {
        record(&fake, series, 10, before, 1, 200);
        record(&fake, series, 70, now, 5000, 500);
    }
    for by in ["average", "median", "p95", "p99", "max", "sum", "count", "error_rate", "error_count"] {
        let top = get(&fake, &format!("/v1/top?group_by=route&compare=hour&by={by}_change&limit=1")).await;
        assert_eq!(ranked(&top), ["shop /real"], "{by}");
    }
    for plain in ["count_min=1", "app_id=shop"] {
        let top = get(&fake, &format!("/v1/top?group_by=route&compare=hour&by=p95_change&{plain}")).await;
        assert_eq!(top["routes"][0]["route"], "/rare", "{plain}");
    }
}

#[tokio::test]
async fn a_new_route_is_ranked_against_the_earlier_time_of_its_app() {
    let fake = fake();
    for (series, before_ms, now_ms) in [("shop /slower", 40, 80), ("shop /faster", 40, 20), ("batch /run", 5000, 5000)]
    {
        record(&fake, series, 10, 200, before_ms, 200);
        record(&fake, series, 70, 200, now_ms, 200);
    }
    for (series, ms) in [("shop /new", 900), ("batch /new", 4000), ("young /new", 9000)] {
        record(&fake, series, 70, 200, ms, 200);
    }
    let all = ["shop /new", "shop /slower", "batch /run", "batch /new", "shop /faster", "young /new"];
    for (limit, more) in [(6, ""), (3, ""), (3, "&count_min=1")] {
        let top = get(&fake, &format!("/v1/top?group_by=route&compare=hour&by=p95_change&limit={limit}{more}")).await;
        assert_eq!(ranked(&top), all[..limit]);
        assert_eq!((&top["route_count"], top["routes"][0].get("change")), (&json!(6), None));
    }
}

#[tokio::test]
async fn a_comparison_says_when_its_earlier_range_begins_before_the_first_data() {
    let fake = shop();
    record(&fake, "shop-a /cart", 25, 1, 1, 200);
    let incomplete = json!({"reason": "first_data", "data_from": "2026-11-22T19:25:00Z"});
    for path in ["top?", "top?group_by=route&", "top?consistency=local&", "summary?app_id=shop-a&"] {
        for (range, expected) in [
            ("last=1h&compare=week", Some(&incomplete)),
            ("last=1h&compare=hour", Some(&incomplete)),
            ("from=2026-11-22T20:05&to=2026-11-22T20:45&compare=previous", None),
            ("last=1h", None),
        ] {
            let found = get(&fake, &format!("/v1/{path}{range}")).await;
            assert_eq!(found.get("compared_incomplete"), expected, "{path}{range}");
        }
    }
}

#[tokio::test]
async fn one_old_app_among_many_new_ones_makes_the_range_complete() {
    let fake = fake();
    (0..100).for_each(|number| record(&fake, &format!("new-{number} /"), 70, 1, 1, 200));
    record(&fake, "old /", 0, 1, 1, 200);
    assert_eq!(get(&fake, "/v1/top?compare=hour").await.get("compared_incomplete"), None);
    assert_eq!(get(&fake, "/v1/top?compare=hour&contains=new").await["compared_incomplete"]["reason"], "first_data");
}

#[tokio::test]
async fn a_comparison_says_when_the_retention_of_a_selected_app_cuts_its_earlier_range() {
    let mut fake = shop();
    record(&fake, "mail /send", 0, 1, 1, 200);
    fake.retention = Retention([("shop-".to_owned(), Some(1))].into());
    let incomplete = json!({"reason": "retention", "data_from": "2026-11-22T20:00:00Z"});
    for (path, expected) in
        [("top?", Some(&incomplete)), ("summary?app_id=shop-a&", Some(&incomplete)), ("top?prefix=mail&", None)]
    {
        let found = get(&fake, &format!("/v1/{path}last=1h&compare=hour")).await;
        assert_eq!(found.get("compared_incomplete"), expected, "{path}");
    }
}

#[tokio::test]
async fn a_ranking_of_apps_by_change_discounts_those_with_few_events() {
    let fake = fake();
    for (series, count, ms) in [("tiny /", 3, 100), ("busy /", 300, 15)] {
        record(&fake, series, 10, count, 10, 200);
        record(&fake, series, 70, count, ms, 200);
    }
    for (more, first) in [("", "busy"), ("&count_min=1", "tiny")] {
        let top = get(&fake, &format!("/v1/top?from=2026-11-22T20&compare=hour&by=p95_change{more}")).await;
        assert_eq!(top["apps"][0]["app_id"], first, "{top}");
    }
}
