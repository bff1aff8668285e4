//! `/v1/attention` as clients see it. The rules are tested in `hourmark-detect`.

use super::Router as _;
use axum::body::Body;
use axum::http::{Request, header};
use hourmark_model::domain::{Details, Event, Hour, Minute, Outcome, ResponseTime};
use hourmark_query_testing::{Fake, app};
use hourmark_server_testing::{ask, send};
use serde_json::json;

/// 2026-11-22T20.
const HOUR: Hour = Hour(498_716);

/// A cluster at 20:30 in which two new apps have failed every request of 20:28.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = Minute(Minute::of(HOUR).0 + 30).start();
    fake.minutes_from = Some(HOUR);
    for (app_id, count) in [("=cart", 30), ("mail", 20)] {
        for _ in 0..count {
            let details = Details { route: "/pay", outcome: Outcome::new(Some(500), None), ..Details::default() };
            let time = Minute(Minute::of(HOUR).0 + 28).start();
            fake.record_event(&Event::new(app_id, time, ResponseTime(2_000_000), details));
        }
    }
    fake
}

#[tokio::test]
async fn the_most_severe_app_comes_first_in_json_and_csv() {
    let router = fake().router();
    let cart = json!({"app_id": "=cart", "problem": "failing", "since": "2026-11-22T20:28:00Z", "began_earlier": false, "origin": null,
        "route": "/pay", "of_route": false, "usual": null, "id": null, "measured_at": "2026-11-22T20:30:00Z", "cause": null, "on_all_routes": false, "deploy": null,
        "current": {"count": 30, "error_rate": 1.0, "p95_ms": 2.0, "p99_ms": 2.0, "rejection_rate": 0.0}, "detail": "100% errors (mostly 500)",
        "summary": "=cart has been failing since 20:28 UTC, on /pay: 100% errors (mostly 500)."});
    assert_eq!(
        ask(&router, "/v1/attention?limit=1").await.json(),
        json!({"at": "2026-11-22T20:30:00Z", "app_count": 2, "flagged_count": 2, "all_silent": false, "apps": [cart]})
    );
    let request = Request::get("/v1/attention?limit=1").header(header::ACCEPT, "text/csv").body(Body::empty()).unwrap();
    let seen = send(&router, request).await;
    let csv = std::str::from_utf8(&seen.body).unwrap();
    let row = csv.lines().nth(1).unwrap();
    assert!(
        row.starts_with("'=cart,failing,") && row.contains(",false,/pay,false,30,1.0,2.0,,,,,,,\"'=cart has"),
        "{csv}"
    );
}

#[tokio::test]
async fn parameters_select_the_apps_and_the_time() {
    let router = fake().router();
    for (parameters, flagged_count) in [
        ("prefix=m", 1),
        ("contains=CART", 1),
        ("app_id=other", 0),
        ("at=-5m", 0),
        ("at=2026-11-22T21:29&tz=Europe/Paris", 2),
        ("at=2030-01-01", 2),
        ("consistency=local", 2),
    ] {
        let list = ask(&router, &format!("/v1/attention?{parameters}")).await.json();
        assert_eq!(list["flagged_count"], flagged_count, "{parameters}: {list}");
    }
    for parameters in ["at=soon", "limit=1001", "app_id=a&prefix=a", "last=1h"] {
        let seen = ask(&router, &format!("/v1/attention?{parameters}")).await;
        assert_eq!(seen.refusal(), (400, "bad_parameter".to_owned()), "{parameters}");
    }
}

#[tokio::test]
async fn the_apps_of_a_lagging_source_are_unchecked() {
    let mut fake = fake();
    let read_until = |minute| Minute(Minute::of(HOUR).0 + minute).start();
    fake.sources = vec![(app("shop"), read_until(20)), (app("mail"), read_until(29))];
    let router = fake.router();
    assert_eq!(ask(&router, "/v1/attention").await.json()["unchecked"]["apps"], json!(["shop"]));
    for checked in ["app_id=mail", "at=-9m"] {
        assert_eq!(ask(&router, &format!("/v1/attention?{checked}")).await.json().get("unchecked"), None, "{checked}");
    }
}

#[tokio::test]
async fn without_minutes_the_response_says_why() {
    let mut turned_off = fake();
    turned_off.minutes_from = None;
    let upgraded = fake();
    for app_id in ["old", "=cart", "mail"] {
        upgraded.record(app_id, HOUR.0, 1);
    }
    upgraded.checkpoint();
    for (fake, at) in [(turned_off, "now"), (upgraded, "now"), (fake(), "-1h"), (fake(), "1970-01-01")] {
        let list = ask(&fake.router(), &format!("/v1/attention?at={at}")).await.json();
        assert!(list["unavailable"].is_string() && list["apps"] == json!([]), "{at}: {list}");
    }
}
