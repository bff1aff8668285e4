//! How responses say that they lack requests, or their outcomes.

use super::{Router as _, get_with_tag, tag};
use axum::body::Body;
use axum::http::Request;
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::{Details, Event, Hour, Loss, LossReason, Minute, Outcome, ResponseTime};
use hourmark_query_testing::{Fake, app};
use hourmark_server_testing::{Seen, ask, send};
use serde_json::{Value, json};
use std::sync::Arc;

/// 2026-11-22T18. The tests count minutes from its start.
const FIRST: Hour = Hour(498_714);
const HOUR_19: &str = "from=2026-11-22T19&to=2026-11-22T20";
const ALL_HOURS: &str = "from=2026-11-22T18&to=2026-11-22T21";

fn minute(number: u32) -> Minute {
    Minute(Minute::of(FIRST).0 + number)
}

fn record(fake: &Fake, name: &str, at: u32, status: Option<u64>) {
    let details = Details { route: "/pay", outcome: Outcome::new(status, None), ..Details::default() };
    fake.record_event(&Event::new(name, minute(at).start(), ResponseTime(2_000_000), details));
}

fn lose(fake: &Fake, name: &str, at: u32, requests: u64) {
    let details = Details { route: LossReason::Invalid.as_str(), ..Details::default() };
    let companion = app(name).losses();
    fake.record_event(&Event::new(companion.as_str(), minute(at).start(), Loss::value_of(requests), details));
}

/// A cluster at 21:00, in which `shop` and `mail` have 10 good requests at 18:10 and at 19:10.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = minute(180).start();
    fake.minutes_from = Some(FIRST);
    for (name, at) in [("shop", 10), ("shop", 70), ("mail", 10), ("mail", 70)] {
        (0..10).for_each(|_| record(&fake, name, at, Some(200)));
    }
    fake
}

fn lost(requests: u64) -> Value {
    json!({"lost": requests, "lost_by_reason": {"invalid": requests}})
}

async fn get(fake: &Fake, path: &str) -> Seen {
    ask(&fake.router(), &format!("/v1/{path}")).await
}

fn in_header(seen: &Seen, name: &str) -> Value {
    seen.headers.get(name).map_or(Value::Null, |value| serde_json::from_slice(value.as_bytes()).unwrap())
}

/// The queries for the hour 19:00 of `shop`, without the exports.
fn paths() -> Vec<String> {
    let routes = ["hours?", "summary?", "summary?route=/pay&", "series?", "top?", "top?group_by=route&", "labels?"];
    let routes = routes.into_iter().chain(["labels/values?name=version&", "deploys?"]);
    let mut paths = Vec::from_iter(routes.map(|route| format!("{route}app_id=shop&{HOUR_19}")));
    paths.push("hours/2026-11-22T19?app_id=shop".to_owned());
    paths
}

#[tokio::test]
async fn a_loss_changes_each_result_of_its_app_and_hour_and_its_tag() {
    for consistency in ["linearizable", "local"] {
        for path in paths().into_iter().map(|path| format!("/v1/{path}&consistency={consistency}")) {
            let fake = fake();
            let routes = fake.router();
            let csv = format!("{path}&format=csv");
            let (complete, complete_csv) = (ask(&routes, &path).await, ask(&routes, &csv).await);
            assert_eq!((complete.status.as_u16(), complete.json().get("coverage")), (200, None), "{path}");

            lose(&fake, "mail", 75, 1);
            lose(&fake, "shop", 15, 2);
            assert_eq!(get_with_tag(&routes, &path, &tag(&complete)).await.status, 304, "{path}");
            assert_eq!(get_with_tag(&routes, &csv, &tag(&complete_csv)).await.status, 304, "{csv}");

            lose(&fake, "shop", 75, 3);
            assert_eq!(get_with_tag(&routes, &path, &tag(&complete)).await.json()["coverage"], lost(3), "{path}");
            let table = get_with_tag(&routes, &csv, &tag(&complete_csv)).await;
            assert_eq!((in_header(&table, "hourmark-coverage"), table.body), (lost(3), complete_csv.body), "{csv}");
        }
    }
}

#[tokio::test]
async fn a_complete_hour_takes_one_read_and_its_cached_response_does_not_hide_a_loss() {
    let fake = fake();
    lose(&fake, "mail", 75, 1);
    let routes = fake.router();
    let path = "/v1/apps/shop/hours/2026-11-22T19";
    assert_eq!(ask(&routes, path).await.json().get("coverage"), None);
    assert_eq!(fake.response_count(), 1);
    for total in [3, 6] {
        lose(&fake, "shop", 75, 3);
        assert_eq!(ask(&routes, path).await.json()["coverage"], lost(total));
    }
}

#[tokio::test]
async fn rows_have_their_own_losses_and_a_step_with_only_losses_is_named() {
    let fake = fake();
    lose(&fake, "shop", 75, 3);
    lose(&fake, "shop", 130, 4);
    let series = get(&fake, &format!("series?app_id=shop&{ALL_HOURS}")).await.json();
    let hours = get(&fake, &format!("hours?app_id=shop&{ALL_HOURS}")).await.json();
    for (result, rows) in [(&series, "points"), (&hours, "hours")] {
        let found = [&result["coverage"], &result[rows][0]["coverage"], &result[rows][1]["coverage"]];
        assert_eq!(found, [&lost(7), &Value::Null, &lost(3)], "{result}");
    }
    let step = json!({"from": "2026-11-22T20:00:00Z", "to": "2026-11-22T21:00:00Z", "coverage": lost(4)});
    assert_eq!(series["missing_points"], json!([step]));

    let first = get(&fake, "hours?app_id=shop&limit=1").await.json();
    let second = get(&fake, &format!("hours?app_id=shop&cursor={}", first["next"].as_str().unwrap())).await.json();
    assert_eq!([&first["coverage"], &second["coverage"]], [&Value::Null, &lost(7)], "each loss is on one page");
}

#[tokio::test]
async fn a_ranking_names_the_apps_with_losses_even_if_they_have_no_row() {
    let fake = fake();
    lose(&fake, "shop", 75, 3);
    lose(&fake, "new", 75, 4);
    let top = get(&fake, &format!("top?by=name&{HOUR_19}")).await.json();
    assert_eq!(top["coverage"]["lost_by_app"], json!({"new": 4, "shop": 3}));
    assert_eq!([&top["apps"][0]["coverage"], &top["apps"][1]["coverage"]], [&Value::Null, &lost(3)]);
    let empty = get(&fake, &format!("top?prefix=ne&{HOUR_19}")).await.json();
    assert_eq!([&empty["total"], &empty["coverage"]["lost"]], [&Value::Null, &json!(4)]);

    (1..=20).for_each(|number| lose(&fake, &format!("job-{number}"), 75, number));
    let many = get(&fake, &format!("top?prefix=job&{HOUR_19}")).await.json()["coverage"].take();
    let most = json!({"job-16": 16, "job-17": 17, "job-18": 18, "job-19": 19, "job-20": 20});
    assert_eq!([&many["lost"], &many["lost_by_app"]], [&json!(210), &most]);
}

#[tokio::test]
async fn an_export_has_its_losses_in_a_header() {
    let fake = fake();
    let path = format!("export?format=ndjson&prefix=sh&{HOUR_19}");
    assert_eq!(in_header(&get(&fake, &path).await, "hourmark-coverage"), Value::Null);
    lose(&fake, "shop", 75, 3);
    let export = get(&fake, &path).await;
    assert_eq!([in_header(&export, "hourmark-coverage"), export.json()["coverage"].take()], [lost(3), lost(3)]);
}

#[tokio::test]
async fn the_earlier_range_and_the_selected_hours_have_only_their_own_losses() {
    let fake = fake();
    lose(&fake, "shop", 15, 2);
    for route in ["summary", "top"] {
        let path = format!("{route}?app_id=shop&compare=hour&{HOUR_19}");
        let result = get(&fake, &path).await.json();
        assert_eq!([&result["coverage"], &result["compared_coverage"]], [&Value::Null, &lost(2)], "{route}");
        assert_eq!(in_header(&get(&fake, &format!("{path}&format=csv")).await, "hourmark-compared-coverage"), lost(2));
    }
    for route in ["summary", "top", "series"] {
        for (hours, expected) in [("18-19", lost(2)), ("19-20", Value::Null)] {
            let result = get(&fake, &format!("{route}?app_id=shop&hours={hours}&{ALL_HOURS}")).await.json();
            assert_eq!(result["coverage"], expected, "{route} {hours}");
        }
    }
}

#[tokio::test]
async fn an_objective_is_undecided_if_the_lost_requests_of_its_row_could_miss_it() {
    let fake = fake();
    lose(&fake, "shop", 75, 3);
    for (route, pointer) in [
        ("summary?", "/slo"),
        ("series?", "/points/0/slo"),
        ("top?", "/apps/0/slo"),
        ("top?", "/total/slo"),
        ("top?group_by=route&", "/routes/0/slo"),
        ("export?format=ndjson&", "/slo"),
    ] {
        for (name, state) in [("shop", "within_bounds"), ("mail", "met")] {
            let result = get(&fake, &format!("{route}app_id={name}&below=300&slo=99&{HOUR_19}")).await.json();
            assert_eq!(result.pointer(pointer).unwrap()["state"], state, "{route} {result}");
        }
    }
}

#[tokio::test]
async fn an_app_whose_requests_were_all_lost_does_not_look_empty() {
    let fake = fake();
    lose(&fake, "shop", 130, 4);
    lose(&fake, "new", 75, 4);
    for (path, code) in [
        ("apps/shop/hours/2026-11-22T20", "no_events"),
        ("summary?app_id=shop&from=2026-11-22T20", "no_events"),
        ("apps/new/hours/2026-11-22T19", "unknown_app"),
        ("apps/new/hours/2026-11-22T10", "unknown_app"),
        ("hours?app_id=new", "unknown_app"),
        ("summary?app_id=new&last=1h", "unknown_app"),
    ] {
        let seen = get(&fake, path).await;
        assert_eq!((seen.refusal(), seen.json()["coverage"].take()), ((404, code.to_owned()), lost(4)), "{path}");
        assert!(seen.json()["detail"].as_str().unwrap().contains("could not count 4 requests"), "{path}");
    }
    assert_eq!(get(&fake, "apps/shop/hours/2026-11-22T10").await.json().get("coverage"), None);
}

#[tokio::test]
async fn requests_without_an_outcome_are_counted_also_if_no_failure_is_found() {
    let fake = fake();
    (0..2).for_each(|_| record(&fake, "shop", 70, None));
    record(&fake, "blind", 70, None);
    for route in ["hours?", "summary?", "summary?outcome=error&", "series?", "top?"] {
        for (name, expected) in [("shop", json!({"without_outcome": 2})), ("blind", Value::Null)] {
            let result = get(&fake, &format!("{route}app_id={name}&{HOUR_19}")).await.json();
            assert_eq!(result["coverage"], expected, "{route} {name}");
        }
    }
    for path in ["apps/shop/hours/2026-11-22T19", "apps/shop/hours/2026-11-22T19?outcome=error"] {
        assert_eq!(get(&fake, path).await.json()["coverage"], json!({"without_outcome": 2}), "{path}");
    }
}

#[tokio::test]
async fn the_time_that_a_source_has_not_read_is_marked() {
    let mut fake = fake();
    fake.sources = vec![(app("shop"), minute(90).start())];
    let unread = json!({"read_until": "2026-11-22T19:30:00.000Z"});
    for path in paths() {
        assert_eq!(get(&fake, &path).await.json()["coverage"], unread, "{path}");
    }
    let series = get(&fake, &format!("series?app_id=shop&{ALL_HOURS}")).await.json();
    let steps = [&series["points"][0], &series["points"][1], &series["missing_points"][0]];
    assert_eq!(steps.map(|step| &step["coverage"]), [&Value::Null, &unread, &unread]);
    assert_eq!(get(&fake, "apps/shop/hours/2026-11-22T18").await.json().get("coverage"), None);
}

#[tokio::test]
async fn history_that_is_not_imported_yet_is_marked() {
    let mut fake = fake();
    fake.sources = vec![(app("shop"), minute(600).start())];
    fake.unread_history = minute(90)..minute(120);
    let coverage = async |range: &str| get(&fake, &format!("top?{range}")).await.json()["coverage"].clone();
    assert_eq!(coverage(HOUR_19).await, json!({"read_until": "2026-11-22T19:30:00.000Z"}));
    for complete in ["from=2026-11-22T18&to=2026-11-22T19", "from=2026-11-22T20&to=2026-11-22T21"] {
        assert_eq!(coverage(complete).await, Value::Null, "{complete}");
    }
}

#[tokio::test]
async fn a_key_does_not_learn_what_other_apps_lack() {
    let mut fake = fake();
    fake.sources = vec![(app("shop"), minute(90).start())];
    lose(&fake, "shop", 75, 3);
    let routes = fake.router();
    for (name, is_told) in [("m*", false), ("s*", true)] {
        for route in ["top", "series", "labels", "export"] {
            let hash = cluster::SecretHash::of(b"reader");
            let apps = Scope::parse(&[name.to_owned()]).unwrap();
            let key =
                Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
            let request = Request::get(format!("/v1/{route}?{HOUR_19}&format=csv"));
            let request = request.extension(Arc::new(Account::new("reader", key))).body(Body::empty());
            let seen = send(&routes, request.unwrap()).await;
            assert_eq!(seen.status, 200, "{route}");
            assert_eq!(seen.headers.contains_key("hourmark-coverage"), is_told, "{name} {route}");
        }
    }
}
