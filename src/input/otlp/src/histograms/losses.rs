//! The requests of a switched app either count, or are lost with their sender and a reason.

use super::collected::{Collected, collect};
use super::export::Piece;
use super::flaw::Flaw;
use super::point::Point;
use super::protobuf::for_each_point;
use super::survey::{Survey, survey};
use super::tests::{events_of, switched};
use crate::wire::{bytes_field, varint_field};
use crate::{Encoding, Instance, Losses, Rules, read_traces};
use hourmark_model::domain::{EventTime, HistogramPeriod, Loss, LossReason, Minute, PeriodSource, TimeLimits};
use hourmark_model::format::{BatchBuilder, SourceId};
use hourmark_readers::{Expired, Sink};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const START_NS: u64 = 1_795_348_800_000_000_000;
const END_NS: u64 = START_NS + 15_000_000_000;
const START: Minute = Minute((START_NS / 60_000_000_000) as u32);
const NOW: Minute = Minute(START.0 + 5);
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

fn cumulative(body: &[u8]) -> Vec<u8> {
    str::from_utf8(body).unwrap().replace(r#"Temporality":1"#, r#"Temporality":2"#).into()
}

/// Returns the flaw and the number of requests of each loss, all of which must be those of [`pod`].
fn listed(losses: &Losses) -> Vec<(Flaw, u64)> {
    assert!(
        losses.iter().all(|(lost, _)| *lost.instance == pod() && Flaw::of_code(lost.flaw.code()) == Some(lost.flaw))
    );
    losses.iter().map(|(lost, requests)| (lost.flaw, requests)).collect()
}

/// Returns the losses that the pieces of an export store.
fn stored(body: &[u8], rules: &Rules, limits: TimeLimits) -> BTreeMap<Loss, u64> {
    let losses = survey(body, Encoding::Json, rules).unwrap().losses;
    let collected = Arc::new(Collected { losses, ..collect(body, Encoding::Json, rules).unwrap() });
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::new(&mut builder, limits, Expired::default(), &|_| 0);
    sink.keep_losses(NOW.start(), &|_| true);
    for piece in Piece::all_of(&collected) {
        piece.write(&mut sink);
    }
    sink.take_losses()
}

fn loss(minute: Minute, flaw: Flaw) -> Loss {
    Loss { cause: Some(flaw.code()), instance: pod().name, ..Loss::new("shop", minute, LossReason::Histogram) }
}

#[test]
fn flawed_points_are_lost_at_their_own_time_or_else_at_the_present_unless_they_are_excluded() {
    let rules = Rules { exclude: vec!["/health".parse().unwrap()], ..rules() };
    let mut timeless = point(7, "/b", "200");
    timeless["timeUnixNano"] = Value::Null;
    let body = export("shop", &[scope("x", NEW, &[point(10, "/a", "500"), point(99, "/health", "200"), timeless])]);
    let expected = [(loss(START, Flaw::Cumulative), 10), (loss(NOW, Flaw::NoTime), 7)];
    assert_eq!(stored(&cumulative(&body), &rules, TimeLimits::NONE), expected.into());
}

#[test]
fn events_beyond_the_time_limits_are_lost_once_with_their_repetitions() {
    let too_old = TimeLimits { earliest: NOW.start(), ..TimeLimits::NONE };
    let too_new = TimeLimits { latest: EventTime(START.start().0 - 1), ..TimeLimits::NONE };
    for requests in [10, 1_000_000] {
        let body = export("shop", &[scope("x", NEW, &[point(requests, "/a", "200")])]);
        assert_eq!(stored(&body, &rules(), too_old), [(loss(START, Flaw::TimeOutOfRange), requests)].into());
        assert_eq!(stored(&body, &rules(), too_new), [(loss(NOW, Flaw::TimeOutOfRange), requests)].into());
        assert!(stored(&body, &rules(), TimeLimits::NONE).is_empty());
    }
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
        assert_eq!(listed(&survey.losses), [(flaw, 6)]);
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
        let found = listed(&surveyed(&body).losses).first().map(|(flaw, _)| *flaw);
        assert_eq!((count, found), (expected, flaw), "{scopes:?}");
    }
}

#[test]
fn an_instance_with_only_another_request_histogram_is_noted() {
    let named = |name| scope("x", name, &[point(10, "/a", "200")]);
    let found = surveyed(&export("shop", &[named("http_request_latency_seconds")]));
    assert_eq!(listed(&found.unreported.losses), [(Flaw::OtherMetric, 10)]);
    assert!(found.reporters.is_empty());

    let found = surveyed(&export("shop", &[named("http_request_latency_seconds"), named(NEW)]));
    assert!(found.unreported.losses.is_empty() && found.reporters.first().unwrap().instance == pod());
    assert!(surveyed(&export("shop", &[named("http.client.request.duration")])).unreported.losses.is_empty());
    assert!(surveyed(&export("mail", &[named("http_request_latency_seconds")])).unreported.losses.is_empty());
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
    assert_eq!(listed(&remarks.unreported.losses), [(Flaw::OnlySpans, 1)]);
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
    for (to, expected) in [(None, 0), (Some(START), 1)] {
        let mut rules = rules();
        let periods = &mut Arc::make_mut(&mut rules.cluster).histograms;
        let source = Some(PeriodSource::new(SourceId(1), "metrics", START, []));
        periods.push(HistogramPeriod { to, source, ..periods[0].clone() });
        periods[0].apps = "*".to_owned();
        assert_eq!(collect(&body, Encoding::Json, &rules).unwrap().points.len(), expected);
        assert_eq!(survey(&cumulative(&body), Encoding::Json, &rules).unwrap().losses.len(), expected);
    }
}
