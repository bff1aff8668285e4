//! Errors, routes, minutes and weights as clients see them, through the router.

use super::Router as _;
use axum::body::Body;
use axum::http::{Request, header};
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::{Details, Event, Hour, Minute, Outcome, ResponseTime, Route, Weight};
use hourmark_query_testing::Fake;
use hourmark_server_testing::{Seen, ask, send};
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::Field;
use serde_json::{Value, json};
use std::num::NonZeroU16;
use std::sync::Arc;

/// 2026-11-22T19. The tests count minutes from its start.
const FIRST: Hour = Hour(498_715);
const MS: u64 = 1_000_000;

fn event<'a>(app_id: &'a str, minute: u32, ms: u64, route: &'a str, status: Option<u64>) -> Event<'a> {
    let details = Details { route, outcome: Outcome::new(status, None), ..Details::default() };
    Event::new(app_id, Minute(Minute::of(FIRST).0 + minute).start(), ResponseTime(ms * MS), details)
}

/// A cluster at 20:30 that has minutes since 19:00.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = Minute(Minute::of(FIRST).0 + 90).start();
    fake.minutes_from = Some(FIRST);
    for event in [
        event("shop", 10, 100, "GET /cart/7", Some(200)),
        event("shop", 40, 200, "GET /cart/8", Some(200)),
        event("shop", 80, 2, "GET /cart/9", Some(500)),
        event("shop", 81, 4, "=pay", Some(503)),
        event("shop", 87, 50, "", None),
        event("good", 80, 20, "", Some(200)),
        event("blind", 80, 10, "", None),
    ] {
        fake.record_event(&event);
    }
    fake
}

async fn get(fake: &Fake, path: &str) -> Seen {
    let seen = ask(&fake.router(), path).await;
    assert_eq!(seen.status, 200, "{path}: {seen:?}");
    seen
}

async fn json_of(fake: &Fake, path: &str) -> Value {
    get(fake, path).await.json()
}

/// Returns these fields of an object, which must have them.
fn fields(object: &Value, names: &str) -> Value {
    names.split(' ').map(|name| object.get(name).expect(name).clone()).collect()
}

/// Returns one field of each object in a list.
fn each(list: &Value, name: &str) -> Value {
    list.as_array().unwrap().iter().map(|object| object[name].clone()).collect()
}

fn lines(seen: &Seen) -> Vec<&str> {
    std::str::from_utf8(&seen.body).unwrap().lines().collect()
}

#[tokio::test]
async fn errors_are_counted_among_known_outcomes_and_unknown_is_not_zero() {
    let fake = fake();
    for (app_id, status) in [("flagged", None), ("mixed", Some(200))] {
        let mut failed = event(app_id, 0, 1, "", status);
        fake.record_event(&failed);
        failed.details.outcome = Outcome::new(status, Some(true));
        fake.record_event(&failed);
    }
    for (app, expected) in [
        ("blind", json!([1, null, null, null, null])),
        ("good", json!([1, 0, 0.0, 1, {"200": 1}])),
        ("shop", json!([5, 2, 0.5, 4, {"200": 2, "500": 1, "503": 1}])),
        ("flagged", json!([2, 1, 0.5, 2, {}])),
        ("mixed", json!([2, 1, 0.5, 2, {"200": 2}])),
    ] {
        let summary = json_of(&fake, &format!("/v1/apps/{app}/summary")).await;
        assert_eq!(fields(&summary, "count error_count error_rate outcome_count statuses"), expected, "{app}");
        assert!(["estimated", "sample_count", "overflowed"].iter().all(|name| summary.get(*name).is_none()));
    }
}

#[tokio::test]
async fn an_outcome_selects_its_latency_and_is_cached_separately() {
    let fake = fake();
    let router = fake.router();
    let hour = "/v1/apps/shop/hours/2026-11-22T20";
    for _ in 0..2 {
        assert_eq!(ask(&router, &format!("{hour}?outcome=error")).await.json()["sum_ms"], 6.0);
        assert_eq!(ask(&router, hour).await.json()["sum_ms"], 56.0);
        // This hour marks only failures, so its other event is a success.
        assert_eq!(ask(&router, &format!("{hour}?outcome=ok")).await.json()["sum_ms"], 50.0);
    }
    for (outcome, sum_ms) in [("ok", 300.0), ("error", 6.0)] {
        for (path, pointer) in [
            ("hours?", "/hours/0/sum_ms"),
            ("summary?", "/sum_ms"),
            ("summary?consistency=local&", "/sum_ms"),
            ("series?step=day&", "/points/0/sum_ms"),
            ("top?", "/apps/0/sum_ms"),
            ("export?format=ndjson&", "/sum_ms"),
        ] {
            let found = json_of(&fake, &format!("/v1/{path}app_id=shop&from=2026-11-22&outcome={outcome}")).await;
            assert_eq!(found.pointer(pointer), Some(&json!(sum_ms)), "{path} {outcome}");
        }
    }
    let none = ask(&router, "/v1/apps/good/summary?outcome=error").await.json();
    assert_eq!(none["detail"], "no failed events for app \"good\" in this time range");
}

#[tokio::test]
async fn pages_of_an_outcome_are_full_and_skip_hours_without_it() {
    let mut fake = fake();
    for (hour, status) in (0..).zip([200, 500, 500, 200, 200, 500, 200]) {
        fake.record_event(&event("rare", 60 * hour, 1, "", Some(status)));
    }
    for stored_rows_max in [usize::MAX, 1] {
        fake.stored_rows_max = stored_rows_max;
        let path = "/v1/apps/rare/hours?outcome=error&limit=2";
        let first = json_of(&fake, path).await;
        assert_eq!(each(&first["hours"], "hour"), json!(["2026-11-22T20:00:00Z", "2026-11-22T21:00:00Z"]));
        let second = json_of(&fake, &format!("{path}&cursor={}", first["next"].as_str().unwrap())).await;
        assert_eq!(each(&second["hours"], "hour"), json!(["2026-11-23T00:00:00Z"]));
        assert_eq!(second["next"], Value::Null);
    }
}

#[tokio::test]
async fn quick_failures_spend_the_error_budget_but_count_as_below_the_limit() {
    let fake = fake();
    // In the first case, one event has no outcome.
    for (filter, below, spent, high) in [("", 4, 1.2, 1.6), ("&route=%3Dpay", 1, 2.0, 2.0)] {
        let summary = json_of(&fake, &format!("/v1/apps/shop/summary?below=150&slo=0.5{filter}")).await;
        assert_eq!(summary["below"]["count"], below);
        assert_eq!(fields(&summary["slo"], "state spent spent_low spent_high"), json!(["missed", spent, spent, high]));
    }
}

#[tokio::test]
async fn apps_without_outcomes_rank_last_by_errors() {
    let fake = fake();
    for (parameters, expected) in [
        ("by=error_rate", ["shop", "good", "blind"]),
        ("by=error_count&order=asc", ["good", "shop", "blind"]),
        ("by=error_rate_change&compare=hour", ["shop", "blind", "good"]),
    ] {
        let top = json_of(&fake, &format!("/v1/top?last=1h&{parameters}")).await;
        assert_eq!(each(&top["apps"], "app_id"), json!(expected), "{parameters}");
        assert!(top.get("routes").is_none() && top.get("overflowed").is_none());
    }
    let summary = json_of(&fake, "/v1/apps/shop/summary?last=1h&compare=hour").await;
    assert_eq!(
        summary["change"]["error_rate"],
        json!({"ratio": null, "direction": "higher", "is_significant": false, "verdict": "undecided_few_requests"})
    );
    for path in ["/v1/apps/shop/summary?", "/v1/top?by=error_rate_change&"] {
        let seen = get(&fake, &format!("{path}last=1h&compare=hour&q=0.95&format=csv")).await;
        let header = lines(&seen)[0].to_string();
        assert!(header.contains(",sample_count,before_count,") && header.contains(",change_q0.95,"), "{header}");
        assert!(header.ends_with(",change_error_rate,verdict_error_rate,verdict,before_from,before_to"), "{header}");
    }
}

#[tokio::test]
async fn the_routes_of_an_app_are_ranked_and_one_scan_reads_all_their_curves() {
    let fake = fake();
    let top = json_of(&fake, "/v1/top?app_id=shop&group_by=route&last=2h&by=error_rate&curve=error_rate").await;
    assert_eq!(fake.response_count(), 2);
    assert_eq!(each(&top["routes"], "route"), json!(["=pay", "GET /cart/{id}"]));
    assert_eq!(each(&top["routes"], "count"), json!([1, 3]));
    let others = fields(&top, "app_id route_count count_without_route overflowed apps app_count");
    assert_eq!(others, json!(["shop", 2, 1, false, [], 0]));
    assert_eq!(top["total"]["count"], 5);
    assert_eq!(top["routes"][1]["curve"].as_array().unwrap()[21..], [Value::Null, json!(0.0), json!(1.0)]);
}

#[tokio::test]
async fn a_route_is_found_by_any_of_its_paths_and_an_overflow_is_reported() {
    let fake = fake();
    for overflowed in [false, true] {
        let parameters = "app_id=shop&from=2026-11-22&route=GET%20/cart/42";
        for (path, pointer) in
            [("summary?", "/count"), ("series?step=day&", "/points/0/count"), ("top?", "/apps/0/count")]
        {
            let found = json_of(&fake, &format!("/v1/{path}{parameters}")).await;
            assert_eq!((found.pointer(pointer), &found["overflowed"]), (Some(&json!(3)), &json!(overflowed)), "{path}");
        }
        let export = get(&fake, &format!("/v1/export?format=ndjson&{parameters}")).await;
        assert_eq!(export.json()["count"], 3);
        assert_eq!(export.headers["hourmark-overflowed"], overflowed.to_string().as_str());
        fake.record_event(&event("shop", 85, 1, Route::OTHER, None));
    }
    let missing = ask(&fake.router(), "/v1/apps/shop/summary?route=/new").await;
    assert_eq!(missing.refusal(), (404, "no_events".to_owned()));
    assert!(missing.json()["detail"].as_str().unwrap().contains(Route::OTHER));
}

#[tokio::test]
async fn a_url_alone_gets_csv_with_the_local_time_of_each_row() {
    let fake = fake();
    for path in ["/v1/hours?app_id=shop&", "/v1/series?app_id=shop&step=hour&"] {
        let utc = get(&fake, &format!("{path}format=csv")).await;
        let local = get(&fake, &format!("{path}format=csv&tz=-05:00")).await;
        let (utc, local) = (lines(&utc), lines(&local));
        assert_eq!(local[0], format!("{},local_time", utc[0]));
        let row = utc.iter().position(|line| line.starts_with("2026-11-22 20:00:00,")).unwrap();
        assert_eq!(local[row], format!("{},2026-11-22 15:00:00", utc[row]));
    }
    assert_eq!(ask(&fake.router(), "/v1/top?format=xml").await.refusal(), (400, "bad_parameter".to_owned()));
}

#[tokio::test]
async fn csv_has_errors_last_and_route_names_as_text() {
    let fake = fake();
    let numbers = "count,late,average_ms,min_ms,max_ms,median_ms,sum_ms,q1,error_count,error_rate,outcome_count,statuses,sample_count";
    let pay = "1,0,4.0,4.0,4.0,4.0,4.0,4.0,1,1.0,1,503=1,";
    let request =
        Request::get("/v1/top?app_id=shop&group_by=route&by=name&limit=1&q=1").header(header::ACCEPT, "text/csv");
    let top = send(&fake.router(), request.body(Body::empty()).unwrap()).await;
    assert_eq!(lines(&top), [format!("route,{numbers}"), format!("'=pay,{pay}")]);
    assert_eq!(top.headers["hourmark-overflowed"], "false");

    let export = get(&fake, "/v1/export?group_by=route&last=15m&q=1").await;
    let rows = lines(&export);
    assert_eq!(rows.len(), 3, "no row for an app as a whole");
    assert_eq!(rows[0], format!("app_id,from,to,{numbers},route"));
    assert_eq!(rows[1], format!("shop,2026-11-22 20:15:00,2026-11-22 20:30:00,{pay},'=pay"));
}

#[tokio::test]
async fn parquet_has_nulls_for_unknown_outcomes_across_pages() {
    let mut fake = fake();
    fake.stored_rows_max = 1;
    fake.record_event(&event("blind", 80, 1, "/a", None));
    fake.record_event(&event("zoo", 80, 1, "/b", None));
    let file = SerializedFileReader::new(get(&fake, "/v1/export?format=parquet&group_by=route").await.body).unwrap();
    let mut rows = Vec::new();
    for row in file.get_row_iter(None).unwrap().map(Result::unwrap) {
        let field = |name: &str| row.get_column_iter().find(|column| column.0 == name).unwrap().1.clone();
        rows.push(["route", "error_count", "error_rate", "statuses"].map(field));
    }
    rows.sort_by_key(|row| row[0].to_string());
    let text = |text: &str| Field::Str(text.to_owned());
    let expected = [
        [text("/a"), Field::Null, Field::Null, Field::Null],
        [text("/b"), Field::Null, Field::Null, Field::Null],
        [text("=pay"), Field::Long(1), Field::Double(1.0), text("503=1")],
        [text("GET /cart/{id}"), Field::Long(1), Field::Double(1.0 / 3.0), text("200=2 500=1")],
    ];
    assert_eq!(rows, expected);
}

#[tokio::test]
async fn ranges_are_exact_to_the_minute_until_minutes_expire() {
    let mut fake = fake();
    let recent = json_of(&fake, "/v1/apps/shop/summary?last=570s").await;
    assert_eq!(fields(&recent, "from count"), json!(["2026-11-22T20:20:00Z", 3]));
    assert!(recent.get("cut").is_none());
    let parameters = "app_id=shop&from=2026-11-22T19:31&to=2026-11-22T20:21";
    for (minutes_from, sum_ms, window) in [(FIRST, 202.0, Value::Null), (Hour(FIRST.0 + 1), 2.0, json!("1h"))] {
        fake.minutes_from = Some(minutes_from);
        for (path, pointer) in [("summary", "/sum_ms"), ("top", "/total/sum_ms")] {
            let found = json_of(&fake, &format!("/v1/{path}?{parameters}")).await;
            assert_eq!((found.pointer(pointer), &found["cut"]["window"]), (Some(&json!(sum_ms)), &window), "{path}");
        }
        let export = get(&fake, &format!("/v1/export?format=ndjson&{parameters}")).await;
        assert_eq!(export.json()["sum_ms"], sum_ms);
        assert_eq!(export.headers.contains_key("hourmark-cut"), !window.is_null());
    }
}

#[tokio::test]
async fn steps_of_minutes_begin_after_the_last_hour_without_minutes() {
    let fake = fake();
    let range = "app_id=shop&from=2026-11-22T19";
    for (step, counts) in [("1m", json!([1, 1, 1, 1, 1])), ("5m", json!([1, 1, 2, 1])), ("15m", json!([1, 1, 3]))] {
        let series = json_of(&fake, &format!("/v1/series?{range}&step={step}")).await;
        assert_eq!((each(&series["points"], "count"), series.get("cut")), (counts, None), "{step}");
    }
    for (short, long) in [("1h", "hour"), ("1d", "day")] {
        let path = |step| format!("/v1/series?{range}&to=2026-11-23&step={step}");
        assert_eq!(json_of(&fake, &path(short)).await, json_of(&fake, &path(long)).await);
    }
    // This event has no minute.
    fake.record("shop", FIRST.0, MS);
    fake.checkpoint();
    let series = json_of(&fake, &format!("/v1/series?{range}&step=5m")).await;
    assert_eq!(each(&series["points"], "count"), json!([2, 1]));
    assert_eq!((&series["from"], &series["cut"]["window"]), (&json!("2026-11-22T20:00:00Z"), &json!("5m")));
    let export = get(&fake, &format!("/v1/export?{range}&step=5m")).await;
    assert_eq!(lines(&export).len(), 3);
    assert_eq!(export.headers["hourmark-cut"].to_str().unwrap().parse::<Value>().unwrap(), series["cut"]);
    for path in ["series", "export"] {
        let seen = ask(&fake.router(), &format!("/v1/{path}?{range}&to=2026-11-22T20&step=1m")).await;
        assert_eq!((seen.status.as_u16(), &seen.json()["parameter"]), (400, &json!("step")), "{path}");
    }
    let summary = json_of(&fake, "/v1/apps/shop/summary?last=1h").await;
    assert_eq!((&summary["count"], &summary["cut"]["window"]), (&json!(6), &json!("1h")));
}

#[tokio::test]
async fn weights_mark_a_response_as_estimated() {
    let fake = fake();
    let mut sampled = event("good", 80, 30, "", Some(500));
    sampled.details.weight = Weight(NonZeroU16::new(99).unwrap());
    fake.record_event(&sampled);
    let hour = json_of(&fake, "/v1/apps/good/hours/2026-11-22T20").await;
    assert_eq!(fields(&hour, "count error_rate estimated sample_count"), json!([100, 0.99, true, 2]));
    assert!(lines(&get(&fake, "/v1/export?app_id=good").await)[1].ends_with(",2"));
}

#[tokio::test]
async fn invalid_selections_are_rejected_by_name() {
    let router = fake().router();
    for (path, parameter) in [
        ("hours?app_id=shop&outcome=failed", "outcome"),
        ("hours?app_id=shop&route=/a", "route"),
        ("series?route=%20", "route"),
        ("series?outcome=ok&outcome=ok", "outcome"),
        ("series?group_by=route", "group_by"),
        ("top?app_id=shop&group_by=status:500", "group_by"),
        ("export?group_by=version&label=version:1", "group_by"),
        ("series?label=version", "label"),
        ("labels?name=version", "name"),
        ("labels/values", "name"),
        ("labels/values?name=version&limit=10001", "limit"),
        ("top?app_id=shop&prefix=s", "app_id"),
        ("export?group_by=route&route=/a", "group_by"),
    ] {
        let seen = ask(&router, &format!("/v1/{path}")).await;
        assert_eq!((seen.status.as_u16(), &seen.json()["parameter"]), (400, &json!(parameter)), "{path}");
    }
}

#[tokio::test]
async fn a_combination_that_is_not_stored_is_rejected_even_without_events() {
    let router = Fake::new(1).router();
    let filters = [
        ("label=tier:a&label=tier:b", "only one value"),
        ("label=version:1,region:eu", "repeat `label`"),
        ("route=/a&label=version:1&label=region:eu", "routes are stored only"),
    ];
    let groups = [
        ("group_by=version,region", "must be one name"),
        ("group_by=version&group_by=region", "must be one name"),
        ("group_by=region&label=tier:a&label=region:eu", "the same label"),
        ("group_by=region&route=/a", "routes are stored only"),
        ("group_by=route&label=region:eu", "routes are stored only"),
    ];
    let all = [&filters[..], &groups[..]].concat();
    for (path, cases) in [("summary", &filters[..]), ("series", &filters[..]), ("top", &all[..]), ("export", &all[..])]
    {
        for (case, why) in cases {
            let seen = ask(&router, &format!("/v1/{path}?app_id=new&{case}")).await;
            assert_eq!(seen.status.as_u16(), 400, "{path}?{case}");
            assert!(seen.json()["detail"].as_str().unwrap().contains(why), "{path}?{case}");
        }
    }
}

#[tokio::test]
async fn a_key_ranks_only_the_routes_of_its_own_apps() {
    let router = fake().router();
    for (app, status) in [("good", 200), ("shop", 403)] {
        let hash = cluster::SecretHash::of(b"reader");
        let apps = Scope::parse(&["good".to_owned()]).unwrap();
        let key = Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
        let request = Request::get(format!("/v1/top?app_id={app}&group_by=route"));
        let request = request.extension(Arc::new(Account::new("reader", key)));
        assert_eq!(send(&router, request.body(Body::empty()).unwrap()).await.status.as_u16(), status, "{app}");
    }
}

#[tokio::test]
async fn fields_that_can_be_null_are_described_as_such() {
    let api = json_of(&fake(), "/openapi.json").await;
    let properties = &api["components"]["schemas"]["Numbers"]["properties"];
    for (name, kind) in
        [("error_count", "integer"), ("error_rate", "number"), ("outcome_count", "integer"), ("statuses", "object")]
    {
        assert_eq!(properties[name]["type"], json!([kind, "null"]), "{name}");
    }
}

#[tokio::test]
async fn curves_follow_the_range_in_the_requested_steps() {
    let top = json_of(&fake(), "/v1/top?last=15m&app_id=shop&curve=max&curve_step=5m").await;
    assert_eq!(top["apps"][0]["curve"], json!([null, 4.0, 50.0]));
    assert_eq!(top["curves"], json!({"from": "2026-11-22T20:15:00Z", "to": "2026-11-22T20:30:00Z"}));
}

#[tokio::test]
async fn histograms_are_added_on_request() {
    let fake = fake();
    for (path, numbers) in [("summary", ""), ("top", "/apps/0"), ("top", "/total"), ("series", "/points/0")] {
        let path = format!("/v1/{path}?app_id=good&last=1h");
        assert_eq!(json_of(&fake, &path).await.pointer(numbers).unwrap().get("histogram"), None);
        let response = json_of(&fake, &format!("{path}&histogram=true")).await;
        let histogram = &response.pointer(numbers).unwrap()["histogram"];
        assert_eq!(each(histogram, "count"), json!([1]), "{path}");
        let bounds = ["low_ms", "high_ms"].map(|name| histogram[0][name].as_f64().unwrap().round());
        assert_eq!(bounds, [19.0, 23.0], "{path}");
    }
}

#[tokio::test]
async fn invalid_or_too_many_curves_and_histograms_are_rejected() {
    let router = fake().router();
    for (path, parameter) in [
        ("top?curve_step=1m", "curve_step"),
        ("top?curve=p95&curve_step=2m", "curve_step"),
        ("top?curve=p95&curve_step=1m&last=401m", "curve_step"),
        ("top?histogram=true&limit=201", "limit"),
        ("series?histogram=yes", "histogram"),
        ("series?histogram=true&step=1m&last=1501m", "histogram"),
        ("export?histogram=true", "histogram"),
    ] {
        let seen = ask(&router, &format!("/v1/{path}")).await;
        assert_eq!(seen.status, 400, "{path}");
        assert!(seen.json()["detail"].as_str().unwrap().contains(parameter), "{path}: {seen:?}");
    }
}
