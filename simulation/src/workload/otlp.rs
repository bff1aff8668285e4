//! Encodes events as the body of an OTLP trace export. It shares no code with the decoder that it tests.
//!
//! An export is built in OTLP's JSON form, and [`FIELDS`] translates that to protobuf. Source: opentelemetry-proto, `trace.proto`.

use crate::counts::Kind;
use crate::oracle::{Details, Events, Labels};
use bytes::Bytes;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const KIND_SERVER: u64 = 2;
const KIND_CLIENT: u64 = 3;
const STATUS_ERROR: u64 = 2;

/// The protobuf number and type of each JSON field.
const FIELDS: [(&str, u64, Type); 18] = [
    ("resourceSpans", 1, Type::Message),
    ("resource", 1, Type::Message),
    ("scopeSpans", 2, Type::Message),
    ("spans", 2, Type::Message),
    ("traceId", 1, Type::Hex),
    ("spanId", 2, Type::Hex),
    ("parentSpanId", 4, Type::Hex),
    ("name", 5, Type::Text),
    ("kind", 6, Type::Varint),
    ("startTimeUnixNano", 7, Type::Fixed64),
    ("endTimeUnixNano", 8, Type::Fixed64),
    ("attributes", 9, Type::Message),
    ("status", 15, Type::Message),
    ("code", 3, Type::Varint),
    ("key", 1, Type::Text),
    ("value", 2, Type::Message),
    ("stringValue", 1, Type::Text),
    ("intValue", 3, Type::Varint),
];

#[derive(Clone, Copy)]
enum Type {
    Message,
    Text,
    Hex,
    Varint,
    Fixed64,
}

/// An encoding of OTLP over HTTP.
#[derive(Clone, Copy)]
pub(super) enum Encoding {
    Protobuf,
    Json,
}

/// A request to `/v1/traces`.
pub(super) struct Export {
    pub(super) content_type: &'static str,
    pub(super) body: Bytes,
}

impl Export {
    /// Encodes each event as a server span, and adds client spans that must not count. All events must pass [`can_be_span`].
    /// A new `trace_id` makes the body differ from all earlier ones.
    pub(super) fn new(encoding: Encoding, trace_id: u128, events: &Events) -> Export {
        let mut services: BTreeMap<(&str, Labels), Vec<Value>> = BTreeMap::new();
        for (number, (app, time_ms, value_ns)) in (1u64..).zip(events) {
            let details = Details::of(app, *time_ms, *value_ns);
            let server = server_span(trace_id, number, details, *time_ms, *value_ns);
            let spans = services.entry((app.as_str(), details.labels())).or_default();
            if number.is_multiple_of(3) {
                let mut client = server.clone();
                client["kind"] = json!(KIND_CLIENT);
                client["parentSpanId"] = server["spanId"].clone();
                client["spanId"] = json!(format!("{:016x}", number << 32));
                spans.push(client);
            }
            spans.push(server);
        }
        let resource_spans = |((app, labels), spans): ((&str, Labels), Vec<Value>)| {
            let mut attributes = vec![text("service.name", app)];
            attributes.extend(labels.version.map(|version| text("service.version", version)));
            attributes.extend(labels.instance.map(|instance| text("service.instance.id", instance)));
            attributes.extend(labels.instance.map(|instance| text("cloud.region", instance)));
            let resource = json!({"attributes": attributes});
            json!({"resource": resource, "scopeSpans": [{"spans": spans}]})
        };
        let resources: Vec<Value> = services.into_iter().map(resource_spans).collect();
        let export = json!({"resourceSpans": resources});
        match encoding {
            Encoding::Protobuf => Export { content_type: "application/x-protobuf", body: protobuf("", &export).into() },
            Encoding::Json => Export { content_type: "application/json", body: export.to_string().into() },
        }
    }
}

/// Returns whether a span can have the details of this event. A span always has a route and an outcome, and fails with a 5xx status.
pub(super) fn can_be_span(app: &str, time_ms: u64, value_ns: u64) -> bool {
    let details = Details::of(app, time_ms, value_ns);
    let has_outcome = match details.kind() {
        Kind::Success => details.status().is_some_and(|status| status < 500),
        Kind::Failure => true,
        Kind::Unknown => false,
    };
    has_outcome && details.route().is_some()
}

fn server_span(trace_id: u128, span_id: u64, details: Details, time_ms: u64, value_ns: u64) -> Value {
    let start_ns = time_ms * 1_000_000;
    let mut span = json!({
        "traceId": format!("{trace_id:032x}"),
        "spanId": format!("{span_id:016x}"),
        "name": "request",
        "kind": KIND_SERVER,
        "startTimeUnixNano": start_ns.to_string(),
        "endTimeUnixNano": (start_ns + value_ns).to_string(),
        "attributes": attributes(details),
    });
    // A 5xx status is a failure without it.
    if details.kind() == Kind::Failure && details.status().is_none_or(|status| status < 500) {
        span["status"] = json!({"code": STATUS_ERROR});
    }
    span
}

/// Uses the current semantic conventions for events with an even ID, and the older ones for the others.
fn attributes(details: Details) -> Vec<Value> {
    let [method_key, path_key, status_key] = if details.id().is_multiple_of(2) {
        ["http.request.method", "url.path", "http.response.status_code"]
    } else {
        ["http.method", "http.target", "http.status_code"]
    };
    let route = details.route().expect("the event can be a span");
    // Without `http.route`, the route of a 404 response would be `(unmatched)`.
    let is_not_found = details.status() == Some(404);
    let mut attributes = match route.split_once(' ') {
        Some((method, template)) if is_not_found => vec![text(method_key, method), text("http.route", template)],
        Some((method, template)) => {
            vec![text(method_key, method), text(path_key, &template.replace("{id}", &details.id().to_string()))]
        }
        None if is_not_found => vec![text("http.route", route)],
        None => vec![text("rpc.method", route)],
    };
    if let Some(status) = details.status() {
        attributes.push(json!({"key": status_key, "value": {"intValue": status.to_string()}}));
    }
    attributes
}

fn text(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

/// Encodes a message, which is the value of the field `parent`.
fn protobuf(parent: &str, message: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    for (name, number, field_type) in FIELDS {
        // The only name whose number depends on its message.
        let number = if (parent, name) == ("resource", "attributes") { 1 } else { number };
        let values = match message.get(name) {
            Some(Value::Array(values)) => values.as_slice(),
            Some(value) => std::slice::from_ref(value),
            None => continue,
        };
        for value in values {
            let string = value.as_str().unwrap_or_default();
            let integer = || value.as_u64().or_else(|| string.parse().ok()).expect("the field is an integer");
            match field_type {
                Type::Message => put_delimited(&mut bytes, number, &protobuf(name, value)),
                Type::Text => put_delimited(&mut bytes, number, string.as_bytes()),
                Type::Hex => put_delimited(&mut bytes, number, &from_hex(string)),
                Type::Varint => {
                    put_varint(&mut bytes, number << 3);
                    put_varint(&mut bytes, integer());
                }
                Type::Fixed64 => {
                    put_varint(&mut bytes, (number << 3) | 1);
                    bytes.extend_from_slice(&integer().to_le_bytes());
                }
            }
        }
    }
    bytes
}

fn put_delimited(bytes: &mut Vec<u8>, number: u64, content: &[u8]) {
    put_varint(bytes, (number << 3) | 2);
    put_varint(bytes, content.len() as u64);
    bytes.extend_from_slice(content);
}

fn put_varint(bytes: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        bytes.push(value as u8 | 0x80);
        value >>= 7;
    }
    bytes.push(value as u8);
}

fn from_hex(hex: &str) -> Vec<u8> {
    let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("IDs are hexadecimal");
    (0..hex.len()).step_by(2).map(byte).collect()
}
