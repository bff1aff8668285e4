//! Which responses say that they may lack quarantined events.

use super::Router as _;
use axum::body::Body;
use axum::http::Request;
use hourmark_admin_api::LACKS_QUARANTINED_HEADER;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::Hour;
use hourmark_query_testing::Fake;
use hourmark_scan::QuarantinedHours;
use hourmark_server_testing::{ask, send};
use std::sync::Arc;

/// 2026-11-22T19.
const HOUR: Hour = Hour(498_715);

fn fake(has_unreadable: bool) -> Fake {
    let mut fake = Fake::new(3);
    fake.now = Hour(HOUR.0 + 2).start();
    for (app, hour) in [("shop", HOUR.0), ("shop", HOUR.0 + 1), ("sho", HOUR.0), ("mail", HOUR.0)] {
        fake.record(app, hour, 7);
    }
    fake.checkpoint();
    let apps = [("shop".to_owned(), [HOUR].into()), ("new".to_owned(), [HOUR].into())].into();
    fake.quarantined = Some(Arc::new(QuarantinedHours { apps, has_unreadable }));
    fake
}

#[tokio::test]
async fn only_results_with_a_quarantined_app_and_hour_are_marked_unless_these_are_unknown() {
    for has_unreadable in [false, true] {
        let routes = fake(has_unreadable).router();
        for (path, is_affected) in [
            ("apps/shop/hours/2026-11-22T19?", true),
            ("apps/shop/hours/2026-11-22T20?", false),
            ("apps/sho/hours/2026-11-22T19?", false),
            ("apps/new/hours/2026-11-22T19?", true),
            ("apps/new/hours/2026-11-22T20?", true),
            ("apps/other/hours/2026-11-22T19?", false),
            ("apps/shop/hours?", true),
            ("summary?app_id=shop&last=2h&", true),
            ("summary?app_id=shop&last=1h&", false),
            ("series?app_id=shop&step=hour&", true),
            ("top?last=2h&", true),
            ("top?last=1h&", false),
            ("top?last=1h&compare=hour&", true),
            ("top?last=1h&compare=week&", false),
            ("top?last=2h&prefix=ma&", false),
            ("apps?", true),
            ("apps?prefix=ma&", false),
        ] {
            for consistency in ["linearizable", "local"] {
                let path = format!("/v1/{path}consistency={consistency}");
                let seen = ask(&routes, &path).await;
                assert!(matches!(seen.status.as_u16(), 200 | 404), "{path}: {seen:?}");
                let marks =
                    [seen.headers.contains_key(LACKS_QUARANTINED_HEADER), seen.json()["lacks_quarantined"] == true];
                assert_eq!(marks, [is_affected || has_unreadable; 2], "{path}");
            }
        }
    }
}

#[tokio::test]
async fn the_mark_changes_the_tag_of_a_result() {
    let mut fake = fake(false);
    let path = "/v1/apps/shop/hours/2026-11-22T19";
    let marked = ask(&fake.router(), path).await;
    fake.quarantined = None;
    assert_ne!(ask(&fake.router(), path).await.headers["etag"], marked.headers["etag"]);
}

#[tokio::test]
async fn a_key_does_not_learn_that_other_apps_are_affected() {
    let routes = fake(false).router();
    for (app, expected) in [("mail", false), ("shop", true)] {
        for path in ["/v1/top?last=2h&format=csv", "/v1/apps", "/v1/export"] {
            let hash = cluster::SecretHash::of(b"reader");
            let apps = Scope::parse(&[app.to_owned()]).unwrap();
            let key =
                Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
            let request = Request::get(path).extension(Arc::new(Account::new("reader", key)));
            let seen = send(&routes, request.body(Body::empty()).unwrap()).await;
            assert_eq!(seen.status, 200, "{path}");
            assert_eq!(seen.headers.contains_key(LACKS_QUARANTINED_HEADER), expected, "{app} {path}");
        }
    }
}
