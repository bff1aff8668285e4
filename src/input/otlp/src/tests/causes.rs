//! The error messages of requests.

use crate::protocol::Encoding;
use crate::rules::Rules;
use crate::traces::read_traces;
use crate::wire::{bytes_field, varint_field};
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::Sink;
use serde_json::json;

/// The app, ID, parent, kind, status message and exception message of failed spans.
type Failed = (&'static str, u8, u8, u64, &'static str, &'static str);
const START: u64 = 1_800_000_000_000_000_000;

fn protobuf((app, id, parent, kind, status, exception): Failed) -> Vec<u8> {
    let pair = |number, key: &str, value: &str| {
        bytes_field(
            number,
            &[bytes_field(1, key.as_bytes()), bytes_field(2, &bytes_field(1, value.as_bytes()))].concat(),
        )
    };
    let name: &[u8] = if exception.is_empty() { b"log" } else { b"exception" };
    let event = [bytes_field(2, name), pair(3, "exception.type", "Error"), pair(3, "exception.message", exception)];
    let span = [
        bytes_field(1, &[0xab; 16]),
        bytes_field(2, &[id; 8]),
        bytes_field(4, &[parent; 8]),
        varint_field(6, kind),
        [&[0x39][..], &START.to_le_bytes(), &[0x41], &START.to_le_bytes()].concat(),
        bytes_field(11, &event.concat()),
        bytes_field(15, &[bytes_field(2, status.as_bytes()), varint_field(3, 2)].concat()),
    ];
    bytes_field(
        1,
        &[bytes_field(1, &pair(1, "service.name", app)), bytes_field(2, &bytes_field(2, &span.concat()))].concat(),
    )
}

fn json((app, id, parent, kind, status, exception): Failed) -> serde_json::Value {
    let pair = |key, value| json!({"key": key, "value": {"stringValue": value}});
    let name = if exception.is_empty() { "log" } else { "exception" };
    let span = json!({
        "traceId": "AB".repeat(16), "spanId": format!("{id:016x}"), "parentSpanId": format!("{parent:016x}"), "kind": kind,
        "startTimeUnixNano": START, "endTimeUnixNano": START, "status": {"code": 2, "message": status},
        "events": [{"name": name, "attributes": [pair("exception.type", "Error"), pair("exception.message", exception)]}],
    });
    json!({"resource": {"attributes": [pair("service.name", app)]}, "scopeSpans": [{"spans": [span]}]})
}

#[test]
fn a_request_has_its_own_message_or_that_of_its_nearest_descendant_in_the_same_app() {
    let spans: [Failed; 9] = [
        ("express", 4, 3, 3, "too deep", ""),
        ("express", 3, 2, 1, "no stock", "no stock"),
        ("express", 2, 1, 1, "", ""),
        ("express", 1, 9, 2, "", ""),
        ("gateway", 9, 99, 2, "", ""),
        ("flask", 6, 5, 1, "handled", ""),
        ("flask", 5, 4, 2, "its own", "another"),
        ("cycle", 7, 8, 1, "round", ""),
        ("cycle", 8, 7, 2, "", ""),
    ];
    let json = json!({"resourceSpans": spans.map(json)}).to_string().into_bytes();
    for (encoding, body) in [(Encoding::Protobuf, spans.map(protobuf).concat()), (Encoding::Json, json)] {
        let mut builder = BatchBuilder::default();
        read_traces(&body, encoding, &Rules::default(), &mut Sink::unlimited(&mut builder)).unwrap();
        let bytes = builder.finish();
        let batch = Batch::decode(&bytes).unwrap();
        assert_eq!(
            [0, 1, 2, 3].map(|event| batch.annotation(event).1),
            ["Error: no stock", "", "its own Caused by: Error: another", "round"]
        );
        assert_eq!(batch.annotation(0).0.to_string(), "ab".repeat(16));
    }
}
