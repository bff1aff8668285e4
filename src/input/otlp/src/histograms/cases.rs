//! What the exports in `tests/data/histograms/cases` mean, and variations of them.

use super::attributes::Shown;
use super::flaw::Flaw;
use super::point::{Exponential, Point};
use super::survey::survey;
use super::tests::{events_of, switched};
use crate::{Encoding, Rules};
use hourmark_model::domain::Minute;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

const FOUR_REQUESTS: &str = "3 GET /cart/{id}|200|Ok, 1 POST /pay|502|Error";
const SCOPES: &str = "/resourceMetrics/0/scopeMetrics";

fn case(name: &str) -> String {
    let path = format!("{}/../../../tests/data/histograms/cases/{name}.json", env!("CARGO_MANIFEST_DIR"));
    // Without spaces, the tests can replace parts of the text.
    serde_json::from_str::<Value>(&std::fs::read_to_string(path).unwrap()).unwrap().to_string()
}

fn rules() -> Rules {
    let mut rules = switched(Minute(0));
    Arc::make_mut(&mut rules.cluster).histograms[0].metric = Some("traces.span.metrics.duration".to_owned());
    rules
}

fn counts(body: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for (name, weight) in events_of(body.as_bytes(), &rules()).0 {
        *counts.entry(name).or_insert(0) += weight;
    }
    counts
}

fn listed(body: &str) -> String {
    Vec::from_iter(counts(body).iter().map(|(name, count)| format!("{count} {name}"))).join(", ")
}

/// Returns an export with the second scope of `two-instrumentations`, before and after replacements.
fn beside_copy(replacements: &[(&str, &str)]) -> String {
    let mut export: Value = serde_json::from_str(&case("two-instrumentations")).unwrap();
    let scopes = export.pointer_mut(SCOPES).unwrap();
    let copy = replacements.iter().fold(scopes[1].to_string(), |text, (old, new)| {
        assert!(text.contains(old), "{old}");
        text.replace(old, new)
    });
    scopes[0] = serde_json::from_str(&copy).unwrap();
    export.to_string()
}

#[test]
fn each_case_has_its_routes_and_outcomes() {
    let without_statuses = "3 GET /cart/{id}|0|Ok, 1 POST /pay|0|Error";
    for (name, expected) in [
        ("histogram-without-a-status.none", "3 GET /cart/{id}|0|Unknown, 1 POST /pay|0|Unknown"),
        ("histogram-without-a-status.word", without_statuses),
        ("usual-labels-are-not-read", FOUR_REQUESTS),
        ("path-is-cut-at-a-placeholder", "1 POST /cart/{id}/pay|502|Error, 3 POST /cart/{id}|200|Ok"),
        ("two-instrumentations", FOUR_REQUESTS),
        ("span-metrics", without_statuses),
        ("websocket-in-a-histogram", FOUR_REQUESTS),
    ] {
        assert_eq!(listed(&case(name)), expected, "{name}");
    }
}

#[test]
fn the_survey_notes_points_without_an_outcome() {
    for (name, has_unknown_outcome) in [("histogram-without-a-status.none", true), ("two-instrumentations", false)] {
        let survey = survey(case(name).as_bytes(), Encoding::Json, &Rules::default()).unwrap();
        assert_eq!(survey.shown["shop"], Shown { has_unknown_outcome, has_route: true }, "{name}");
    }
}

#[test]
fn two_instrumentations_count_once_and_two_servers_count_both() {
    let other = ("otelgin", "other");
    let older_names =
        [other, ("http.request.method", "http.method"), ("http.response.status_code", "http.status_code")];
    let later = [other, ("1797970515", "1797970530"), ("1797970500", "1797970515")];
    for (replacements, expected) in [
        (&older_names[..], 4),
        (&[other, ("/cart/{id}", "/cart/:id")], 4),
        (&[other, ("/cart/{id}", "/"), ("/pay", "/")], 4),
        (&[other, ("/cart/{id}", "/users/{id}"), ("/pay", "/login")], 8),
        (&[other, (r#""502""#, r#""201""#)], 8),
        (&[other, (r#""unit":"s""#, r#""unit":"ms""#)], 8),
        (&later, 8),
        (&[], 8),
    ] {
        assert_eq!(counts(&beside_copy(replacements)).values().sum::<u64>(), expected, "{replacements:?}");
    }
}

#[test]
fn a_summary_is_rejected_for_its_lack_of_buckets_unless_there_is_a_histogram() {
    let point = json!({"startTimeUnixNano": "1797970500000000000", "timeUnixNano": "1797970515000000000", "count": 4});
    let summary = json!({"name": "http.server.requests", "unit": "milliseconds", "summary": {"dataPoints": [point]}});
    let mut export: Value = serde_json::from_str(&case("usual-labels-are-not-read")).unwrap();
    let metrics = format!("{SCOPES}/0/metrics");
    export.pointer_mut(&metrics).unwrap().as_array_mut().unwrap().push(summary.clone());
    assert_eq!(listed(&export.to_string()), FOUR_REQUESTS);

    *export.pointer_mut(&metrics).unwrap() = json!([summary]);
    let survey = survey(export.to_string().as_bytes(), Encoding::Json, &rules()).unwrap();
    assert!(survey.rejection.contains(&Flaw::NoBuckets.to_string()), "{}", survey.rejection);
}

#[test]
fn zeros_without_a_threshold_may_be_as_slow_as_a_millisecond() {
    let zeros_end_ns = |offset, counts: &[u64], min| {
        let exponential = Some(Exponential { scale: 0, offset, zero_count: 9, zero_threshold: 0.0 });
        let count = 9 + counts.iter().sum::<u64>();
        let point =
            Point { start_ns: 1, end_ns: 2, count, min, counts: counts.to_vec(), exponential, ..Point::default() };
        point.distribution(1e6).unwrap().0.buckets[0].high_ns
    };
    assert_eq!(zeros_end_ns(0, &[], None), 1_000_000);
    assert_eq!(zeros_end_ns(3, &[1], None), 1_000_000);
    assert_eq!(zeros_end_ns(-3, &[0, 1], None), 250_000);
    assert_eq!(zeros_end_ns(3, &[1], Some(0.0)), 0);
}
