//! A rejected span is a lost request of its app.

use super::{START_NS, resource, shop, span};
use crate::{Encoding, Rules, read_traces};
use hourmark_model::domain::{EventTime, Loss, LossReason, Minute, NS_PER_MS};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::Sink;
use serde_json::json;

#[test]
fn a_rejected_request_is_lost_with_its_own_app_time_and_weight() {
    let later_ns = START_NS + 3_600_000_000_000;
    let changed = |id, changes| span(id, &json!({}), &changes);
    let broken = [
        changed(2, json!({"startTimeUnixNano": later_ns.to_string(), "traceState": "ot=th:c"})),
        changed(3, json!({"startTimeUnixNano": "0", "endTimeUnixNano": later_ns.to_string()})),
        changed(4, json!({"startTimeUnixNano": later_ns.to_string(), "kind": 3})),
    ];
    let mail = resource(&json!({"service.name": "mail", "deployment.environment.name": "prod"}), &broken);
    let body = json!({"resourceSpans": [shop(&[changed(1, json!({}))]), mail]}).to_string();
    let body = body.replace("resourceAttributes", "attributes");

    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    sink.keep_losses(EventTime(0), &|_| true);
    sink.split_environments();
    let rules = Rules { weights: Some(true), splits_environments: true, ..Rules::default() };
    read_traces(body.as_bytes(), Encoding::Json, &rules, &mut sink).unwrap();
    let loss = Loss::new("prod/mail", Minute::at(EventTime(later_ns / NS_PER_MS)), LossReason::Invalid);
    assert_eq!(sink.take_losses(), [(loss, 5)].into());
}
