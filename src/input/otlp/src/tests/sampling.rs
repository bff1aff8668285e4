//! The weights of spans that record a sampling rate.

use super::{protobuf, read, resource, shop, span};
use crate::{Encoding, Rules, read_exports, read_traces};
use hourmark_model::domain::{EventTime, Hour, LossReason, WeightLimit};
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::Sink;
use serde_json::{Value, json};

const TENTH: &str = "ot=th:e6666666666666";
const FORGED: &str = "ot=th:ffff";

fn root(state: &str) -> Value {
    shop(&[span(1, &json!({}), &json!({"traceState": state}))])
}

/// A span of another app, in another trace.
fn child(state: &str) -> Value {
    let changes = json!({"traceId": "2".repeat(32), "parentSpanId": "00000000000000ff", "traceState": state});
    resource(&json!({"service.name": "cart"}), &[span(2, &json!({}), &changes)])
}

fn export(resources: &[Value]) -> Vec<u8> {
    protobuf(&json!({"resourceSpans": resources}), false)
}

/// Returns the requests that are counted and lost in what `read` gives to a sink.
fn counted_and_lost(read: impl FnOnce(&mut Sink<'_>)) -> [u64; 2] {
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    sink.keep_losses(EventTime(0), &|_| false);
    read(&mut sink);
    let losses = sink.take_losses();
    assert!(losses.keys().all(|loss| loss.app == "cart" && loss.reason == LossReason::Sampled), "{losses:?}");
    let mut counted = 0;
    for (_, _, bytes) in sink.finish().0 {
        Batch::decode(&bytes).unwrap().for_each_app_with_details(|_, _, details| {
            counted += details.iter().map(|detail| u64::from(detail.weight.get())).sum::<u64>();
        });
    }
    [counted, losses.values().sum()]
}

/// Reads exports one after the other, and lets the roots of each vouch as a node does.
fn one_by_one(exports: &[&[Value]], mut rules: Rules) -> [u64; 2] {
    counted_and_lost(|sink| {
        for resources in exports {
            if let Some(limit) = read_traces(&export(resources), Encoding::Protobuf, &rules, sink).unwrap().root_limit {
                rules.trusted_weights.vouch(limit, None, Hour(0));
            }
        }
    })
}

#[test]
fn a_sampling_threshold_becomes_an_unbiased_weight() {
    let weights = |state: &str, count: u64| {
        let spans: Vec<_> = (1..=count).map(|id| span(id, &json!({}), &json!({"traceState": state}))).collect();
        let rules = Rules { weights: Some(true), ..Rules::default() };
        read(&[shop(&spans)], &rules).events().iter().map(|(_, weight)| u64::from(*weight)).sum::<u64>()
    };
    for (state, weight) in [("ot=th:0", 1), ("ot=th:8", 2), ("a=b, ot=rv:1;th:c", 4), ("ot=th:ffffffffffffff", 65_535)]
    {
        assert_eq!(weights(state, 1), weight, "{state}");
    }
    for invalid in ["", "ot=th:", "ot=th:+8", "ot=th:800000000000000", "not=th:8"] {
        assert_eq!(weights(invalid, 1), 1, "{invalid}");
    }
    // Each of these stands for 4/3 requests.
    assert!((370..430).contains(&weights("ot=th:4", 300)));
}

#[test]
fn a_root_vouches_for_other_services_however_the_spans_are_batched() {
    let rules = Rules::default;
    assert_eq!(one_by_one(&[&[root(TENTH)], &[child(TENTH)]], rules()), [20, 0]);
    assert_eq!(one_by_one(&[&[root(TENTH), child(TENTH)]], rules()), [20, 0]);
    assert_eq!(one_by_one(&[&[child(TENTH), root(TENTH)]], rules()), [20, 0]);
    assert_eq!(read(&[child(TENTH), root(TENTH)], &rules()).events()[0].1, 10);

    let records = [export(&[child(TENTH)]), export(&[root(TENTH)])];
    let records = (1..).zip(&records).map(|(number, body)| (number, &body[..], Encoding::Protobuf));
    let read = |sink: &mut Sink<'_>| assert_eq!(read_exports(records, &rules(), sink), Some(WeightLimit::of(10.0)));
    assert_eq!(counted_and_lost(read), [20, 0]);
}

#[test]
fn a_span_that_no_root_vouches_for_counts_once_and_adds_one_lost_request() {
    let rules = Rules::default;
    assert_eq!(one_by_one(&[&[child(TENTH)], &[root(TENTH)]], rules()), [11, 1]);
    assert_eq!(one_by_one(&[&[root(""), child(TENTH)]], rules()), [2, 1]);
    assert_eq!(one_by_one(&[&[root(TENTH), child(FORGED)]], rules()), [11, 1]);
    assert_eq!(one_by_one(&[&[root(TENTH)], &[child(FORGED)], &[child(FORGED)]], rules()), [12, 2]);
    assert_eq!(one_by_one(&[&[child("ot=th:0")]], rules()), [1, 0]);
}

#[test]
fn a_sender_can_decide_for_its_own_spans_only() {
    let deciding = |weights| Rules { weights: Some(weights), ..Rules::default() };
    assert_eq!(one_by_one(&[&[child(TENTH)]], deciding(true)), [10, 0]);
    assert_eq!(one_by_one(&[&[root(TENTH), child(FORGED)]], deciding(false)), [2, 0]);
    for (resource, weights) in [(child(FORGED), true), (root(TENTH), false)] {
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        let remarks = read_traces(&export(&[resource]), Encoding::Protobuf, &deciding(weights), &mut sink);
        assert_eq!(remarks.unwrap().root_limit, None);
    }
}
