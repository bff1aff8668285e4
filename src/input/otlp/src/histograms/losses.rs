//! The requests of a switched app either count, or their sender is named with a reason.

use super::collected::collect;
use super::point::{Flaw, Point};
use super::protobuf::for_each_point;
use super::survey::{Survey, survey};
use super::tests::{events_of, switched};
use crate::wire::{bytes_field, varint_field};
use crate::{Encoding, Instance, RejectedSender, Rules, Unreported, read_traces};
use hourmark_model::domain::{HistogramPeriod, Minute, PeriodSource};
use hourmark_model::format::{BatchBuilder, SourceId};
use hourmark_readers::Sink;
use serde_json::{Value, json};

const START_NS: u64 = 1_795_348_800_000_000_000;
const END_NS: u64 = START_NS + 15_000_000_000;
const NEW: &str = "http.server.request.duration";
const OLD: &str = "http.server.duration";

fn rules() -> Rules {
    switched(Minute(29_000_000))
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn point(count: u64, route: &str, status: &str) -> Value {
    json!({
        "startTimeUnixNano": START_NS, "timeUnixNano": END_NS, "count": count, "sum": count * 15,
        "explicitBounds": [10, 25], "bucketCounts": [0, count, 0],
        "attributes": attributes(&[("http.route", route), ("http.response.status_code", status)]),
    })
}

fn scope(scope: &str, name: &str, points: &[Value]) -> Value {
    let histogram = json!({"aggregationTemporality": 1, "dataPoints": points});
    json!({"scope": {"name": scope}, "metrics": [{"name": name, "unit": "ms", "histogram": histogram}]})
}

fn resource(app: &str) -> Value {
    json!({"attributes": attributes(&[("service.name", app), ("service.instance.id", "pod-1")])})
}

fn export(app: &str, scopes: &[Value]) -> Vec<u8> {
    json!({"resourceMetrics": [{"resource": resource(app), "scopeMetrics": scopes}]}).to_string().into()
}

fn surveyed(body: &[u8]) -> Survey {
    survey(body, Encoding::Json, &rules()).unwrap()
}

fn pod() -> Instance {
    Instance { app: "shop".to_owned(), name: Some("pod-1".to_owned()) }
}

#[test]
fn a_point_without_a_usable_time_or_with_a_negative_duration_is_rejected() {
    let changed = |changes: Value| {
        let mut point = point(6, "/a", "200");
        point.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        scope("x", NEW, &[point])
    };
    let in_ms = changed(json!({"startTimeUnixNano": START_NS / 1_000_000, "timeUnixNano": END_NS / 1_000_000}));
    let buckets = changed(json!({"positive": {"offset": 3, "bucketCounts": [5]}, "negative": {"bucketCounts": [1]}}));
    let negative = buckets.to_string().replace(r#""histogram""#, r#""exponentialHistogram""#).parse().unwrap();
    for (scope, flaw) in
        [(in_ms, Flaw::NoTime), (changed(json!({"timeUnixNano": null})), Flaw::NoTime), (negative, Flaw::Negative)]
    {
        let survey = surveyed(&export("shop", &[scope]));
        assert!(survey.rejected == 1 && survey.rejection.contains(&flaw.to_string()), "{survey:?}");
        assert_eq!(survey.rejected_senders["shop"], RejectedSender { instance: Some("pod-1".to_owned()), flaw });
    }
}

#[test]
fn negative_buckets_are_found_in_protobuf() {
    for count in [0, 1] {
        let histogram = bytes_field(1, &bytes_field(9, &varint_field(2, count)));
        let mut found = Vec::new();
        for_each_point(&histogram, true, &mut |point| found.push(point.unwrap().has_negatives)).unwrap();
        assert_eq!(found, [count > 0]);
    }
}

#[test]
fn the_points_of_an_invalid_app_are_rejected_while_any_app_is_switched() {
    let body = export(&"n".repeat(302), &[scope("x", NEW, &[point(10, "/a", "200")])]);
    let found = surveyed(&body);
    assert!(found.rejected == 1 && found.rejection.contains("1 to 256 bytes"), "{found:?}");
    assert!(found.histogram_senders.is_empty() && found.counted_apps.is_empty());
    assert!(!survey(&body, Encoding::Json, &Rules::default()).unwrap().has_switched_points());
}

#[test]
fn a_second_metric_counts_if_it_has_other_requests_and_is_rejected_if_that_is_unclear() {
    let first = |count| scope("flask", NEW, &[point(count, "/a", "200")]);
    let second = |count, route, status| scope("aiohttp", OLD, &[point(count, route, status)]);
    let same_scope = scope("flask", OLD, &[point(10, "/b", "200")]);
    for (scopes, expected, flaw) in [
        ([first(10), second(33, "/other", "500")], 43, None),
        ([first(10), second(10, "/a", "200")], 10, None),
        ([first(10), second(11, "/context/a", "200")], 10, None),
        ([first(10), second(7, "", "200")], 10, None),
        ([first(10), same_scope.clone()], 10, None),
        ([first(0), same_scope.clone()], 10, None),
        ([scope("flask", NEW, &[]), same_scope], 10, None),
        ([first(100), second(33, "", "500")], 100, Some(Flaw::SecondMetric)),
    ] {
        let body = export("shop", &scopes);
        let count: u64 = events_of(&body, &rules()).0.iter().map(|(_, weight)| weight).sum();
        let found = surveyed(&body).rejected_senders.get("shop").map(|sender| sender.flaw);
        assert_eq!((count, found), (expected, flaw), "{scopes:?}");
    }
}

#[test]
fn an_instance_with_only_another_request_histogram_is_noted() {
    let named = |name| scope("x", name, &[point(10, "/a", "200")]);
    let found = surveyed(&export("shop", &[named("http_request_latency_seconds")]));
    assert_eq!(found.unreported, [Unreported { instance: pod(), flaw: Flaw::OtherMetric }].into());
    assert!(found.reporters.is_empty());

    let found = surveyed(&export("shop", &[named("http_request_latency_seconds"), named(NEW)]));
    assert!(found.unreported.is_empty() && found.reporters.first().unwrap().instance == pod());
    assert!(surveyed(&export("shop", &[named("http.client.request.duration")])).unreported.is_empty());
    assert!(surveyed(&export("mail", &[named("http_request_latency_seconds")])).unreported.is_empty());
}

#[test]
fn discarded_spans_name_their_instance() {
    let span = json!({
        "name": "GET /a", "kind": 2, "startTimeUnixNano": START_NS, "endTimeUnixNano": END_NS,
        "attributes": attributes(&[("http.request.method", "GET"), ("http.route", "/a")]),
    });
    let resources = ["shop", "mail"].map(|app| json!({"resource": resource(app), "scopeSpans": [{"spans": [span]}]}));
    let body = json!({"resourceSpans": resources}).to_string();
    let mut builder = BatchBuilder::default();
    let remarks = read_traces(body.as_bytes(), Encoding::Json, &rules(), &mut Sink::unlimited(&mut builder)).unwrap();
    assert_eq!(remarks.switched_instances, [pod()].into());
}

#[test]
fn a_sum_that_does_not_fit_the_buckets_is_marked_as_lacking() {
    for (sum, max, is_lacking) in
        [(150.0, None, false), (250.0, None, false), (5e4, None, true), (101.0, Some(25.0), true)]
    {
        let (counts, bounds) = (vec![0, 10, 0], vec![10.0, 25.0]);
        let point =
            Point { start_ns: 1, end_ns: 2, count: 10, sum: Some(sum), max, counts, bounds, ..Point::default() };
        assert_eq!(point.distribution(1e6).unwrap().1.lacks_sum(), is_lacking, "{sum}");
    }
}

#[test]
fn an_export_does_not_count_while_a_source_counts_its_app() {
    let body = export("shop", &[scope("x", NEW, &[point(10, "/a", "200")])]);
    let minute = Minute((START_NS / 60_000_000_000) as u32);
    for (to, expected) in [(None, 0), (Some(minute), 1)] {
        let mut rules = rules();
        let periods = &mut std::sync::Arc::make_mut(&mut rules.cluster).histograms;
        let source = Some(PeriodSource::new(SourceId(1), "metrics"));
        periods.push(HistogramPeriod { to, source, ..periods[0].clone() });
        periods[0].apps = "*".to_owned();
        assert_eq!(collect(&body, Encoding::Json, &rules).unwrap().points.len(), expected);
    }
}
