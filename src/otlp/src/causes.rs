//! Explains a failed request by its descendants in the same export. Express, for example, records an exception only on the handler's span.

use crate::span::Span;
use std::collections::BTreeMap;
use std::collections::VecDeque;
use std::collections::btree_map::Entry;
use std::rc::Rc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// More than is kept of a message. Many requests can share one, and each of them hashes it.
const MESSAGE_BYTES_MAX: usize = 2048;

/// The parents and failures of an export's spans. A message never passes to another app, whose readers may not see it.
#[derive(Default)]
pub struct Family {
    parents: BTreeMap<u64, u64>,
    failures: VecDeque<(u64, Rc<str>)>,
}

/// The message of the nearest descendant of each span that has one.
pub struct Causes(BTreeMap<u64, Rc<str>>);

impl Family {
    pub fn add(&mut self, app: &str, span: &Span<'_>) {
        if span.parent_id.is_empty() {
            return;
        }
        let parent = key(app, span, span.parent_id);
        self.parents.insert(key(app, span, span.span_id), parent);
        if !span.failure.is_empty() {
            // Spans are exported as they end. Earlier failures were more likely handled, so the last one goes first.
            self.failures
                .push_front((parent, span.failure[..span.failure.ceil_char_boundary(MESSAGE_BYTES_MAX)].into()));
        }
    }

    /// Passes the messages upward, breadth first. Each span is visited once, even if the parents form a cycle.
    pub fn causes(mut self) -> Causes {
        let mut causes = BTreeMap::new();
        while let Some((span, message)) = self.failures.pop_front() {
            if let Entry::Vacant(entry) = causes.entry(span) {
                entry.insert(message.clone());
                self.failures.extend(self.parents.get(&span).map(|parent| (*parent, message)));
            }
        }
        Causes(causes)
    }
}

impl Causes {
    pub fn of(&self, app: &str, span: &Span<'_>) -> &str {
        self.0.get(&key(app, span, span.span_id)).map_or("", |message| message)
    }
}

fn key(app: &str, span: &Span<'_>, id: &[u8]) -> u64 {
    [app.as_bytes(), span.trace_id, id].iter().fold(0, |hash, part| xxh3_64_with_seed(part, hash))
}

#[cfg(test)]
mod tests {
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
                ["Error: no stock", "", "its own", "round"]
            );
            assert_eq!(batch.annotation(0).0.to_string(), "ab".repeat(16));
        }
    }
}
