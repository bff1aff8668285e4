//! Tests the Prometheus API against a cluster in memory.

mod requests;
mod sources;

use super::form::Form;
use crate::tests::Router as _;
use axum::body::Body;
use axum::http::{Request, header};
use hourmark_auth::key::Key;
use hourmark_auth::quota::Quota;
use hourmark_auth::{Account, Scope};
use hourmark_model::domain::{EventTime, Hour, NS_PER_MS, QuarterHour, ResponseTime, Rollup, Window};
use hourmark_query::promql::{DISTRIBUTION, Selector};
use hourmark_query_testing::{Fake, Leaders};
use hourmark_server_testing::{Seen, ask, send};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use proptest::prelude::*;
use serde_json::{Value, json};
use std::sync::Arc;

const HOUR: u64 = 3600;

/// It is half past 10 on the first day. `a` has events in the hours 8 to 10, `b` in 10, and `c.d` in 9.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    (fake.now, fake.stored_rows_max) = (EventTime(10_500 * HOUR), 1);
    let record = |app, hour, all: &[u64]| all.iter().for_each(|ms| fake.record(app, hour, ms * NS_PER_MS));
    record("a", 8, &[1000]);
    record("a", 9, &[100, 200]);
    record("c.d", 9, &[50]);
    fake.checkpoint();
    record("a", 10, &[100, 200, 600]);
    record("b", 10, &[2000]);
    fake
}

/// Posts a query, in which `rt_` stands for the long beginning of most names.
async fn post(fake: &Fake, path: &str, query: &str) -> Seen {
    let query = query.replace("rt_", "hourmark_response_time_");
    let body = format!("query={}", utf8_percent_encode(&query, NON_ALPHANUMERIC));
    let request = Request::post(format!("/api/v1/{path}"));
    let request = request.header(header::CONTENT_TYPE, "application/x-www-form-urlencoded; charset=utf-8");
    send(&fake.router(), request.body(Body::from(body)).unwrap()).await
}

/// The series of a response, each as the values of its labels but the name, and its samples.
fn short(seen: &Seen) -> String {
    assert_eq!(seen.status, 200, "{seen:?}");
    let of_series = |series: &Value| {
        let labels = series["metric"].as_object().unwrap().iter().filter(|(name, _)| *name != "__name__");
        let labels: Vec<_> = labels.map(|(_, value)| value.as_str().unwrap()).collect();
        let samples = series["values"].as_array().cloned().unwrap_or_else(|| vec![series["value"].clone()]);
        let samples: Vec<_> = samples.iter().map(|sample| sample[1].as_str().unwrap()).collect();
        format!("{}={}", labels.join("/"), samples.join(","))
    };
    seen.json()["data"]["result"].as_array().unwrap().iter().map(of_series).collect::<Vec<_>>().join(" ")
}

async fn check(fake: &Fake, path: &str, cases: &[(&str, &str)]) {
    for (query, expected) in cases {
        assert_eq!(short(&post(fake, path, query).await), *expected, "{query}");
    }
}

fn rejected(seen: &Seen, status: u16, kind: &str, words: &str) {
    let body = seen.json();
    assert_eq!((seen.status.as_u16(), &body["status"], &body["errorType"]), (status, &json!("error"), &json!(kind)));
    assert!(body["error"].as_str().unwrap().contains(words), "{body}");
}

#[tokio::test]
async fn an_empty_result_names_the_scope_of_the_key_whether_or_not_it_hides_anything() {
    let router = fake().router();
    for path in ["query?query", "series?match%5B%5D"] {
        let body = async |scope: &str, app: &str| {
            let hash = cluster::SecretHash::of(b"reader");
            let apps = Scope::parse(&[scope.to_owned()]).unwrap();
            let key =
                Key { hash, permissions: [].into(), apps, created_ms: 0, expires_ms: None, quota: Quota::default() };
            let request = Request::get(format!("/api/v1/{path}=hourmark_responses%7Bapp_id=%22{app}%22%7D"));
            let request = request.extension(Arc::new(Account::new("reader", key)));
            send(&router, request.body(Body::empty()).unwrap()).await.json()
        };
        let hidden = body("a", "b").await;
        assert!(hidden["warnings"].to_string().contains("may read only some apps"), "{hidden}");
        assert_eq!(hidden, body("a", "absent").await);
        for complete in [body("b", "b").await, body("*", "absent").await] {
            assert_eq!((&complete["status"], &complete["warnings"]), (&json!("success"), &Value::Null), "{path}");
        }
    }
}

#[tokio::test]
async fn responses_have_the_shapes_of_prometheus() {
    let (router, b) = (fake().router(), json!({"__name__": "hourmark_responses", "app_id": "b"}));
    let only_b = "query=hourmark_responses%7Bapp_id=%22b%22%7D";
    for (path, kind, result) in [
        ("query?query=1%2B1&time=4.5&timeout=9".to_owned(), "scalar", json!([4.5, "2"])),
        ("query?query=-1/0&time=1970-01-01T01:00:00%2B01:00".to_owned(), "scalar", json!([0, "-Inf"])),
        (format!("query?{only_b}"), "vector", json!([{"metric": b, "value": [37800, "1"]}])),
        (format!("query?{only_b}[2h]"), "matrix", json!([{"metric": b, "values": [[36000, "1"]]}])),
        (
            format!("query_range?{only_b}&start=35999&end=39600&step=30m"),
            "matrix",
            json!([{"metric": b, "values": [[37799, "1"], [39599, "1"]]}]),
        ),
    ] {
        let expected = json!({"status": "success", "data": {"resultType": kind, "result": result}});
        assert_eq!(ask(&router, &format!("/api/v1/{path}")).await.json(), expected, "{path}");
    }
    for path in ["rules", "alerts", "query_exemplars?query=x", "status/buildinfo", "metadata?limit=-1"] {
        assert_eq!(ask(&router, &format!("/api/v1/{path}")).await.json()["status"], "success", "{path}");
    }
}

#[tokio::test]
async fn a_sample_is_the_statistic_of_its_window() {
    let cases = [
        ("hourmark_responses", "a=3 b=1"),
        ("hourmark_responses offset 30m", "a=3 b=1"),
        ("hourmark_responses offset 30m1ms", "a=2 c.d=1"),
        ("hourmark_responses @ 28800", "a=1"),
        ("hourmark_responses offset 1y", ""),
        (r#"{__name__=~"rt_(average|max|min|sum)_seconds", app_id="a"}"#, "a=0.3 a=0.6 a=0.1 a=0.9"),
        (r#"rt_quantile_seconds{quantile=~"0.25|0.5", app_id!="b"}"#, "a/0.25=0.15 a/0.5=0.2"),
        (r#"hourmark_responses_below_ratio{limit="0.601"}"#, "a/0.601=1 b/0.601=0"),
        (r#"hourmark_apdex_ratio{limit="0.5", app_id="b"}"#, "b/0.5=0.5"),
        (r#"hourmark_responses{job="other"}"#, ""),
        ("sum_over_time(hourmark_responses[2h])", "a=5 b=1 c.d=1"),
        ("max_over_time(rt_average_seconds[3h])", "a=1 b=2 c.d=0.05"),
        ("sum(count_over_time(rt_average_seconds[3h]))", "=5"),
        (r#"absent(hourmark_responses{app_id="c.d"})"#, "c.d=1"),
        (r#"absent_over_time(hourmark_responses{app_id="c.d"}[2h])"#, ""),
    ];
    check(&fake(), "query", &cases).await;
}

#[tokio::test]
async fn distributions_merge_over_apps_and_windows() {
    let cases = [
        ("histogram_quantile(0.5, rt_seconds)", "a=0.2 b=2"),
        ("histogram_quantile(1 / 2, sum(rt_seconds))", "=0.4"),
        ("histogram_avg(sum by (app_id) (sum_over_time(rt_seconds[2h])))", "a=0.24 b=2 c.d=0.05"),
        ("histogram_fraction(0, 0.2, sum(sum_over_time(rt_seconds[1d])))", "=0.375"),
        (r#"histogram_count(sum(sum_over_time(rt_seconds{app_id!="b"}[1d])))"#, "=7"),
        (r#"histogram_sum(sum without (app_id) (rt_seconds{app_id=~"a|b"}))"#, "=2.9"),
    ];
    check(&fake(), "query", &cases).await;
}

#[tokio::test]
async fn each_step_of_a_range_is_evaluated_by_itself() {
    let cases = [
        (r#"hourmark_responses{app_id="a"}"#, "a=1,1,2,2,3,3"),
        ("sum(hourmark_responses)", "=1,1,3,3,4,4"),
        ("histogram_count(sum(sum_over_time(rt_seconds[2h])))", "=1,1,4,4,7"),
        ("bottomk(1, hourmark_responses)", "a=1,1 b=1,1 c.d=1,1"),
        ("hourmark_responses and topk(1, rt_max_seconds @ end())", "b=1,1"),
        ("hourmark_responses / on () group_left sum(hourmark_responses) < 0.3", "b=0.25,0.25"),
        (r#"sum(hourmark_responses{app_id="b"}) or vector(0)"#, "=0,0,0,0,1,1"),
        (r#"hourmark_responses{app_id="a"} unless on () minute() < 10"#, "a=1,2,3"),
        ("time() / 3600", "=8,8.5,9,9.5,10,10.5"),
    ];
    check(&fake(), "query_range?start=28800&end=37800&step=1800", &cases).await;
}

#[tokio::test]
async fn a_range_ends_at_its_evaluation_time() {
    let total = "sum(sum_over_time(hourmark_responses[3600s]))";
    for (time, events) in [("35999.999", "=3"), ("36000", "=3"), ("36000.001", "=4")] {
        check(&fake(), &format!("query?time={time}"), &[(total, events)]).await;
    }
    let cases = [
        (r#"hourmark_responses{app_id="a"}[2h]"#, "a=1,2"),
        (r#"max_over_time(hourmark_responses{app_id="a"}[1h])"#, "a=2"),
        (r#"hourmark_responses{app_id="a"}"#, "a=3"),
    ];
    check(&fake(), "query?time=36000", &cases).await;
}

#[tokio::test]
async fn the_points_of_a_chart_count_each_event_once_in_the_step_that_follows() {
    for (step, expected) in [(3600, "=1,3,4"), (5400, "=1,7"), (7200, "=4,4"), (43_200, "=8")] {
        // Grafana rounds both ends down to a multiple of the step.
        let path = format!("query_range?start=0&end={}&step={step}", 37_800 / step * step);
        let query = format!("histogram_count(sum(sum_over_time(rt_seconds[{step}s] offset -{step}s)))");
        check(&fake(), &path, &[(&query, expected)]).await;
    }
}

#[tokio::test]
async fn quarters_are_the_windows_where_all_hours_have_them() {
    let mut fake = fake();
    (fake.window, fake.now) = (Window::Quarter, EventTime(11_300 * HOUR));
    [0, 1, 1].iter().for_each(|place| fake.record_in("a", QuarterHour(QuarterHour::of(Hour(11)).0 + place), 1));
    check(&fake, "query", &[("hourmark_responses", "a=2"), ("sum_over_time(hourmark_responses[30m])", "a=3")]).await;
    let seen = post(&fake, "query_range?start=36000&end=39600&step=3600", r#"hourmark_responses{app_id="a"}"#).await;
    assert_eq!(short(&seen), "a=3,3");
    assert!(seen.json()["warnings"][0].as_str().unwrap().contains("whole hours"));
}

#[tokio::test]
async fn what_is_read_otherwise_than_written_has_a_warning() {
    let warning = async |query| post(&fake(), "query", query).await.json()["warnings"][0].clone();
    assert_eq!(
        warning("sum_over_time(hourmark_responses[90m])").await,
        "[1h30m] was rounded to [2h], because the resolution is 1h"
    );
    assert!(warning("hourmark_response").await.as_str().unwrap().contains("hourmark_responses"));
    assert_eq!(warning("sum_over_time(hourmark_responses[2h])").await, Value::Null);
    assert_eq!(warning(r#"hourmark_responses{__ignore_usage__=""}"#).await, Value::Null);
    for (query, expected) in [
        (r#"hourmark_responses{version!="7"}"#, "no label version, so its matcher excludes no events"),
        (r#"hourmark_responses{version="7"}"#, "no label version, so its matcher selects nothing"),
        (r#"histogram_quantile(0.5, hourmark_response_time_seconds{status!="500"})"#, "no label status"),
        (r#"increase(hourmark_requests_total{route!="/ping"}[1h])"#, "hourmark_route_requests_total"),
        ("sum by (route) (rate(hourmark_requests_total[1h]))", "no effect; use a metric such as hourmark_route_"),
        ("histogram_avg(sum by (route) (rate(hourmark_request_duration_seconds[1h])))", "no label route, so grouping"),
        ("max by (outcome) (histogram_avg(rate(hourmark_request_duration_seconds[1h])))", "no label outcome"),
        ("histogram_avg(sum by (version) (rt_seconds))", "no label version, so grouping"),
        ("topk by (status) (1, 2 * hourmark_responses)", "no label status, so grouping"),
        ("sum by (version) (rate(hourmark_calls_total[1h]))", "no label version, so grouping"),
        ("sum by (operation) (rate(hourmark_calls_total[1h]))", "no effect; GET /v1/calls has"),
        (r#"rate(hourmark_calls_total{route="/a"}[1h])"#, "selects nothing; GET /v1/calls has"),
        ("max by (status) (histogram_avg(rate(hourmark_call_duration_seconds[1h])))", "such as hourmark_calls_total"),
        (r#"rate(hourmark_calls_total{version="7"}[1h])"#, "no label version, so its matcher selects nothing"),
        (r#"sum by (route) ({__name__=~".*requests_total"})"#, "exact names"),
    ] {
        assert!(post(&fake(), "query", query).await.json()["warnings"].to_string().contains(expected), "{query}");
    }
    for query in [
        r#"hourmark_apdex_ratio{limit="1", app_id!="a", version=~".*"}"#,
        "max by (app_id, quantile) (hourmark_responses * on (app_id) group_right rt_quantile_seconds)",
        "histogram_quantile(0.5, sum by (le, version) (rate(hourmark_request_duration_seconds_bucket[1h] @ 36000)))",
    ] {
        assert_eq!(warning(query).await, Value::Null, "{query}");
    }
}

#[tokio::test]
async fn errors_have_the_kinds_of_prometheus() {
    let fake = fake();
    for (path, query, words) in [
        ("query", "", "query: is missing"),
        ("query", "sum(", "parse error"),
        ("query?time=noon", "1", "not a time"),
        ("query?time=1e99", "1", "not a time"),
        ("query_range?start=0&end=1", "1", "step: is missing"),
        ("query_range?start=1&end=0&step=1", "1", "before start"),
        ("query_range?start=0&end=1&step=0", "1", "step"),
        ("query_range?start=0&end=11001&step=1", "1", "11000 steps"),
        ("query_range?start=0&end=1&step=1w", "x[1h]", "brackets"),
        ("series", "", "match[]"),
        ("series?match[]=1", "", "selector"),
    ] {
        rejected(&post(&fake, path, query).await, 400, "bad_data", words);
    }
    for (query, words) in [
        ("rt_quantile_seconds / ignoring (quantile) hourmark_responses", "multiple series match"),
        ("hourmark_responses / ignoring (quantile) rt_quantile_seconds", "multiple series match"),
        (r#"abs({__name__=~"rt_m.*"})"#, "multiple series have"),
        ("max_over_time(hourmark_responses[1y] offset -1y)", "2500 separate windows"),
    ] {
        rejected(&post(&fake, "query", query).await, 422, "execution", words);
    }
    let as_json = Request::post("/api/v1/query").body(Body::from(r#"{"query": "1"}"#)).unwrap();
    rejected(&send(&fake.router(), as_json).await, 400, "bad_data", "urlencoded");
    rejected(&post(&fake, "query", &" ".repeat(30_000)).await, 400, "bad_data", "64 KiB");
}

#[tokio::test]
async fn many_apps_are_aggregated_as_they_come_and_otherwise_rejected() {
    let (fake, mut rollup) = (Fake::new(2), Rollup::default());
    for app in 0..900 {
        rollup.record(ResponseTime(1), false, &fake.settings.sketch);
        fake.store(&format!("{app:03}"), 0, 1, &rollup);
    }
    // 2,400 columns, in which 900 series are more samples than a query may hold.
    let path = "query_range?start=0&end=8636400&step=1h";
    let cases = [("topk(2, hourmark_responses)", "898=899 899=900"), ("count(hourmark_responses)", "=900")];
    check(&fake, path, &cases).await;
    rejected(&post(&fake, path, "hourmark_responses").await, 422, "execution", "2000000 samples");
}

#[tokio::test]
async fn lists_have_the_apps_that_reach_into_the_range() {
    let router = fake().router();
    let list = async |path: &str| ask(&router, &format!("/api/v1/{}", path.replace('"', "%22"))).await.json();
    for (path, data) in [
        ("labels", json!(["__name__", "app_id", "limit", "outcome", "quantile", "route", "status"])),
        ("labels?match[]=hourmark_responses", json!(["__name__", "app_id"])),
        ("labels?end=100", json!([])),
        ("label/app_id/values", json!(["a", "b", "c.d"])),
        ("label/app_id/values?start=36000", json!(["a", "b"])),
        ("label/app_id/values?end=35999", json!(["a", "c.d"])),
        (r#"label/app_id/values?match[]={app_id="c"}&match[]={app_id=~"b.*"}"#, json!(["b"])),
        ("label/quantile/values", json!(["0.5", "0.9", "0.95", "0.99"])),
        ("label/job/values", json!([])),
        (
            r#"series?match[]=hourmark_responses{app_id="b"}"#,
            json!([{"__name__": "hourmark_responses", "app_id": "b"}]),
        ),
    ] {
        assert_eq!(list(path).await, json!({"status": "success", "data": data}), "{path}");
    }
    let unknown = list("label/app_id/values?match[]=up").await;
    assert!(unknown["warnings"][0].as_str().unwrap().starts_with("unknown metric up;"), "{unknown}");
    let cut = list("label/app_id/values?limit=2").await;
    assert_eq!((&cut["data"], cut["warnings"].is_array()), (&json!(["a", "b"]), true));
    let mut described: Vec<_> = list("metadata").await["data"].as_object().unwrap().keys().cloned().collect();
    // Calls are listed only by name.
    described.retain(|name| !name.starts_with("hourmark_call"));
    assert_eq!(list("label/__name__/values").await["data"], json!(described));
}

#[tokio::test]
async fn a_scrape_has_the_busiest_apps() {
    let fake = fake();
    (0..2).for_each(|_| fake.record(r#"q"\"#, 10, 1));
    let text = fake.query().scrape("", 2).await;
    let samples: Vec<_> = text.lines().filter(|line| !line.starts_with('#')).collect();
    assert_eq!((&samples[..2], samples.len()), (&["hourmark_apps_up 1", "hourmark_apps_left_out 1"][..], 2 + 2 * 15));
    assert!(samples.contains(&r#"hourmark_response_time_quantile_seconds{app_id="a",quantile="0.5"} 0.2"#));
    assert!(samples.contains(&r#"hourmark_responses{app_id="q\"\\"} 2"#));
    assert_eq!(fake.query().scrape("b", 2).await.matches("app_id").count(), 15);
}

#[tokio::test]
async fn metrics_of_apps_that_the_documentation_names_exist() {
    let names = |text: &str| -> Vec<String> {
        let words = text.split(|letter: char| letter != '_' && !letter.is_ascii_alphanumeric());
        words.filter(|word| word.starts_with("hourmark_") && *word != DISTRIBUTION).map(String::from).collect()
    };
    let pages = [
        include_str!("../../../../../../docs/guides/grafana.md"),
        include_str!("../../../../../../docs/guides/alerting.md"),
    ];
    let (scraped, named) = (names(&fake().query().scrape("", 2).await), names(&pages.concat()));
    assert!(!named.is_empty());
    let can_be_queried = |name: &str| Selector::parse(name).unwrap().unknown_metric().is_none();
    assert_eq!(named.iter().find(|name| !scraped.contains(name) && !can_be_queried(name)), None);
}

#[tokio::test(start_paused = true)]
async fn a_scrape_does_without_leaders() {
    let fake = fake();
    fake.set_leaders(Leaders::Missing);
    assert!(fake.query().scrape("", 2).await.ends_with("\nhourmark_apps_up 0\n"));
}

#[tokio::test]
async fn without_leaders_only_local_queries_are_served() {
    let mut fake = fake();
    fake.settings.read_timeout = std::time::Duration::from_millis(10);
    fake.set_leaders(Leaders::Missing);
    let seen = post(&fake, "query", "hourmark_responses").await;
    rejected(&seen, 503, "unavailable", "");
    assert_eq!(seen.headers[header::RETRY_AFTER], "1");
    check(&fake, "query?consistency=local", &[("hourmark_responses offset 1h", "a=2 c.d=1")]).await;
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn any_form_is_read_or_rejected(text in "t=(t=|&|=|%|%FF|%2B|[+]|-|[.]|0|9|9999|e|inf|nan|ms|h|w|y|2026-11-22T20:00:00|Z){0,6}") {
        if let Ok(form) = Form::parse(text.as_bytes()) {
            for ms in [form.time("t"), form.duration("t")].into_iter().flatten().flatten() {
                prop_assert!(ms.abs() <= hourmark_query::promql::TIME_MS_MAX);
            }
        }
    }
}
