//! Requests are written as JSON, converted to protobuf, and decoded in both encodings.

mod ancestry;
mod causes;
mod frameworks;
mod losses;
mod sampling;
mod workers;

use crate::wire::{bytes_field, varint_field};
use crate::{AppTemplate, Code, Encoding, Malformed, PartialSuccess, Rules, Status, grpc, read_traces};
use bytes::Bytes;
use hourmark_ingest::intake::{CALLS_DROPPED, TOO_MANY_CALLERS};
use hourmark_model::domain::OutcomeKind;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::{Batches, Field, Reason, Rejections, Sink};
use proptest::prelude::*;
use serde_json::{Value, json};

const START_NS: u64 = 1_795_348_800_000_000_000;

/// Converts a message. The fields are in the order of their names, or in the reverse order, with an unknown field after each.
fn protobuf(message: &Value, is_reversed: bool) -> Vec<u8> {
    let mut fields = Vec::new();
    for (name, value) in message.as_object().unwrap() {
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let mut field: Vec<u8> = values.iter().flat_map(|value| protobuf_field(name, value, is_reversed)).collect();
        field.extend([varint_field(99, u64::MAX), bytes_field(98, b"\xff"), b"\x8d\x01abcd".to_vec()].concat());
        fields.push(field);
    }
    if is_reversed {
        fields.reverse();
    }
    fields.concat()
}

fn protobuf_field(name: &str, value: &Value, is_reversed: bool) -> Vec<u8> {
    let text = value.as_str().unwrap_or_default();
    let message = |number| bytes_field(number, &protobuf(value, is_reversed));
    let fixed = |number: u8, bits: u64| [&[(number << 3) | 1][..], &bits.to_le_bytes()].concat();
    let id = |number| {
        let bytes = (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap());
        bytes_field(number, &bytes.collect::<Vec<_>>())
    };
    match name {
        "resourceSpans" | "resource" => message(1),
        "scopeSpans" | "spans" | "value" => message(2),
        "attributes" => message(9),
        "status" => message(15),
        "scope" => message(1),
        "message" => bytes_field(2, text.as_bytes()),
        "traceId" => id(1),
        "spanId" => id(2),
        "links" => message(13),
        "flags" => [&b"\x85\x01"[..], &(value.as_u64().unwrap() as u32).to_le_bytes()].concat(),
        "parentSpanId" => id(4),
        "key" | "stringValue" => bytes_field(1, text.as_bytes()),
        "traceState" => bytes_field(3, text.as_bytes()),
        "name" => bytes_field(5, text.as_bytes()),
        "boolValue" => varint_field(2, value.as_bool().unwrap().into()),
        "intValue" => varint_field(3, text.parse::<i64>().unwrap().cast_unsigned()),
        "code" => varint_field(3, value.as_u64().unwrap()),
        "kind" => varint_field(6, value.as_u64().unwrap()),
        "doubleValue" => fixed(4, value.as_f64().unwrap().to_bits()),
        "startTimeUnixNano" => fixed(7, text.parse().unwrap()),
        "endTimeUnixNano" => fixed(8, text.parse().unwrap()),
        // The attributes of a resource have another number than those of a span.
        "resourceAttributes" => message(1),
        _ => panic!("unknown field {name}"),
    }
}

fn attribute(key: &str, value: &Value) -> Value {
    let value = match value {
        Value::String(_) => json!({"stringValue": value}),
        Value::Bool(_) => json!({"boolValue": value}),
        _ if value.is_f64() => json!({"doubleValue": value}),
        _ => json!({"intValue": value.to_string()}),
    };
    json!({"key": key, "value": value})
}

fn attributes(pairs: &Value) -> Vec<Value> {
    pairs.as_object().unwrap().iter().map(|(key, value)| attribute(key, value)).collect()
}

/// A server span of 5 ms, with `changes` to its fields.
fn span(id: u64, pairs: &Value, changes: &Value) -> Value {
    let mut span = json!({
        "traceId": "0af7651916cd43dd8448eb211c80319c", "spanId": format!("{id:016x}"), "name": "work", "kind": 2,
        "startTimeUnixNano": START_NS.to_string(), "endTimeUnixNano": (START_NS + 5_000_000).to_string(),
        "attributes": attributes(pairs),
    });
    span.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    span
}

fn resource(pairs: &Value, spans: &[Value]) -> Value {
    json!({"resource": {"resourceAttributes": attributes(pairs)}, "scopeSpans": [{"spans": spans}]})
}

fn shop(spans: &[Value]) -> Value {
    resource(&json!({"service.name": "shop"}), spans)
}

#[derive(Debug, PartialEq)]
struct Decoded {
    batches: Batches,
    rejections: Rejections,
    ignored: u64,
}

impl Decoded {
    /// The app, the route, the outcome and the weight of each event, sorted.
    fn events(&self) -> Vec<(String, u16)> {
        let mut events = Vec::new();
        for (_, _, bytes) in &self.batches {
            let batch = Batch::decode(bytes).unwrap();
            batch.for_each_app_with_details(|app, _, details| {
                for detail in details {
                    let route = (detail.route as usize).checked_sub(1).map_or("", |index| batch.routes()[index]);
                    let outcome = if detail.outcome.kind() == Some(OutcomeKind::Error) { "error" } else { "ok" };
                    let status = detail.outcome.status().unwrap_or(0);
                    events.push((format!("{app}|{route}|{status}|{outcome}"), detail.weight.get()));
                }
            });
        }
        events.sort();
        events
    }

    /// The labels of each event. They must be of one app.
    fn labels(&self) -> Vec<String> {
        let batch = Batch::decode(&self.batches[0].2).unwrap();
        let mut all = Vec::new();
        batch.for_each_app_with_labels(|_, _, _, sets| {
            for set in sets {
                let labels: Vec<_> = batch.labels().of(*set).map(|(name, value)| format!("{name}:{value}")).collect();
                all.push(labels.join(" "));
            }
        });
        all
    }

    fn names(&self) -> Vec<String> {
        self.events().into_iter().map(|(name, _)| name).collect()
    }
}

fn decode(body: &[u8], encoding: Encoding, rules: &Rules) -> Result<Decoded, Malformed> {
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    sink.keep_calls(&|app| app.ends_with("caller"), &|app| app.starts_with("known"));
    let ignored = read_traces(body, encoding, rules, &mut sink)?.ignored;
    let (batches, rejections) = sink.finish();
    Ok(Decoded { batches, rejections, ignored })
}

/// Asserts that both encodings, and both orders of fields, have the same result, and returns it.
fn read(resources: &[Value], rules: &Rules) -> Decoded {
    let request = json!({"resourceSpans": resources});
    let text = format!("{request:#}").replace("resourceAttributes", "attributes");
    let decoded = decode(text.as_bytes(), Encoding::Json, rules).unwrap();
    for is_reversed in [false, true] {
        assert_eq!(decode(&protobuf(&request, is_reversed), Encoding::Protobuf, rules).unwrap(), decoded, "{text}");
    }
    decoded
}

/// A binary request with these spans and no resource.
fn with_spans(spans: &[Vec<u8>]) -> Vec<u8> {
    let spans: Vec<u8> = spans.iter().flat_map(|span| bytes_field(2, span)).collect();
    bytes_field(1, &bytes_field(2, &spans))
}

#[test]
fn each_request_is_one_event() {
    let none = json!({});
    let child = |kind: u64, parent: u64| json!({"kind": kind, "parentSpanId": format!("{parent:016x}")});
    let current = json!({"http.request.method": "GET", "http.route": "/cart/{id}", "http.response.status_code": 200});
    let spans = [
        span(1, &json!({"http.route": "/nested"}), &child(2, 3)),
        span(2, &json!({"http.route": "/client"}), &child(3, 3)),
        span(3, &current, &child(2, 999)),
        span(4, &json!({"http.method": "PUT", "http.target": "/orders/7?a=1", "http.status_code": 503}), &none),
        span(5, &json!({"rpc.service": "Cart", "rpc.method": "Add", "rpc.grpc.status_code": 14}), &none),
        span(6, &json!({"messaging.destination.name": "orders"}), &child(5, 3)),
        span(7, &none, &json!({"status": {"code": 2}})),
        span(8, &json!({"http.route": "/socket", "http.status_code": 101}), &none),
        span(9, &json!({"http.method": "GET", "url.path": "/healthz"}), &none),
        span(11, &none, &json!({"kind": 0})),
        span(12, &none, &json!({"kind": 1})),
        span(13, &none, &json!({"kind": 3, "name": "dns.lookup"})),
        span(14, &none, &json!({"kind": 4})),
    ];
    let other = resource(&json!({"service.name": "stock"}), &[span(10, &none, &child(2, 3))]);
    let rules = Rules { exclude: vec!["/health*".parse().unwrap()], ..Rules::default() };
    let decoded = read(&[shop(&spans), other], &rules);
    let expected = [
        "shop|Cart/Add|0|error",
        "shop|GET /cart/{id}|200|ok",
        "shop|PUT /orders/{id}|503|error",
        "shop|orders|0|ok",
        "shop|work|0|error",
        "stock|work|0|ok",
    ];
    assert_eq!(decoded.names(), expected);
    assert_eq!((decoded.ignored, decoded.rejections.count), (8, 0));
    Batch::decode(&decoded.batches[0].2).unwrap().for_each_app(|_, events| {
        assert!(events.iter().all(|(time, value)| (time.0, value.0) == (START_NS / 1_000_000, 5_000_000)));
    });
}

#[test]
fn a_template_names_the_app() {
    let text = "{env}/{service.name}.{shard}!";
    let rules = Rules { app: text.parse().unwrap(), ..Rules::default() };
    assert_eq!(rules.app.to_string(), text);
    let spans = [span(1, &json!({}), &json!({}))];
    let resources = [json!({"env": "prod", "service.name": "shop", "shard": 7}), json!({"service.name": ""})];
    let decoded = read(&resources.map(|pairs| resource(&pairs, &spans)), &rules);
    assert_eq!(decoded.names(), ["prod/shop.7!|work|0|ok", "unknown/unknown_service.unknown!|work|0|ok"]);
    for invalid in ["", "{", "}", "{}", "{a{b}}", "a}{b}", "{a b}", "a\n", "{a}{b}{c}{d}{e}{f}{g}{h}{i}"] {
        assert!(invalid.parse::<AppTemplate>().is_err(), "{invalid:?}");
    }
}

#[test]
fn each_resource_gives_its_spans_the_standard_labels() {
    let uuid = "627cc493-f310-47de-96bd-71410b7dec09";
    let cases = [
        (json!({"service.version": 2, "cloud.region": "eu"}), "region:eu version:2"),
        (json!({}), ""),
        (json!({"service.instance.id": "blue", "k8s.pod.name": "pod"}), "instance:blue"),
        (json!({"service.instance.id": uuid, "k8s.pod.name": "pod", "host.name": "host"}), "instance:pod"),
        (json!({"service.instance.id": uuid, "host.name": "host"}), "instance:host"),
        (json!({"service.instance.id": uuid}), "instance:627cc493-f310-47de-96bd-71410b7dec09"),
        (json!({"deployment.environment.name": "new", "deployment.environment": "old"}), "environment:new"),
        (json!({"deployment.environment.name": "", "deployment.environment": "old"}), "environment:old"),
        (json!({"service.version": "x".repeat(257)}), "version:(other)"),
    ];
    let spans = [span(1, &json!({}), &json!({}))];
    let resources = cases.each_ref().map(|(pairs, _)| resource(pairs, &spans));
    assert_eq!(read(&resources, &Rules::default()).labels(), cases.map(|(_, labels)| labels));
}

#[test]
fn selected_attributes_of_spans_and_then_of_resources_take_precedence() {
    let labels = ["version=commit", "tier=tier", "region=absent"].map(|text| text.parse().unwrap()).to_vec();
    let pairs = json!({"service.version": "1", "commit": "abc", "tier": "free", "cloud.region": "eu"});
    let spans = [json!({"tier": 7}), json!({}), json!({"tier": true})].map(|pairs| span(1, &pairs, &json!({})));
    let decoded = read(&[resource(&pairs, &spans)], &Rules { labels, ..Rules::default() });
    assert_eq!(decoded.labels(), ["7", "free", "true"].map(|tier| format!("region:eu tier:{tier} version:abc")));
}

#[test]
fn a_malformed_label_rejects_no_span() {
    let attribute = [bytes_field(1, b"host.name"), bytes_field(2, b"\xff")].concat();
    let span = [protobuf(&span(1, &json!({}), &json!({})), false), bytes_field(9, &attribute)].concat();
    let fields = [bytes_field(1, &bytes_field(1, &attribute)), bytes_field(2, &bytes_field(2, &span))];
    let rules = Rules { labels: vec!["host=host.name".parse().unwrap()], ..Rules::default() };
    assert_eq!(decode(&bytes_field(1, &fields.concat()), Encoding::Protobuf, &rules).unwrap().names().len(), 1);
}

#[test]
fn a_failed_span_needs_no_end_and_may_take_no_time() {
    let failed =
        |id, end_ns: u64| span(id, &json!({}), &json!({"endTimeUnixNano": end_ns.to_string(), "status": {"code": 2}}));
    let decoded = read(&[shop(&[failed(1, 0), failed(2, START_NS)])], &Rules::default());
    let batch = Batch::decode(&decoded.batches[0].2).unwrap();
    assert_eq!(Vec::from_iter(batch.sent_rows().map(|(.., stored)| stored.0)), [0, 1]);
}

#[test]
fn a_bad_span_does_not_affect_its_neighbours() {
    let none = json!({});
    let spans = [
        span(1, &none, &json!({"startTimeUnixNano": "0"})),
        span(2, &none, &none),
        span(3, &none, &json!({"endTimeUnixNano": "0"})),
        span(4, &none, &json!({"endTimeUnixNano": "1"})),
    ];
    let long_name = resource(&json!({"service.name": "x".repeat(257)}), &spans[1..2]);
    let decoded = read(&[shop(&spans), long_name], &Rules::default());
    assert_eq!(decoded.names(), ["shop|work|0|ok"]);
    let expected = [
        (1, Reason::MissingField(Field::Timestamp)),
        (3, Reason::MissingField(Field::ResponseTime)),
        (4, Reason::Negative),
        (5, Reason::BadAppId),
    ];
    assert_eq!(decoded.rejections.listed, expected);

    let good = protobuf(&spans[1], false);
    let other = span(5, &none, &none);
    let binary = with_spans(&[good.clone(), good[..good.len() - 1].to_vec(), protobuf(&other, false)]);
    let text = json!({"resource_spans": [{"scope_spans": [{"spans": [spans[1], 7, other]}]}]}).to_string();
    for (body, encoding) in [(binary, Encoding::Protobuf), (text.into_bytes(), Encoding::Json)] {
        let decoded = decode(&body, encoding, &Rules::default()).unwrap();
        assert_eq!(decoded.names(), ["unknown_service|work|0|ok"; 2]);
        assert_eq!(decoded.rejections.listed, [(2, Reason::InvalidRow)]);
    }
}

#[test]
fn an_error_counts_in_any_part_of_a_status() {
    let good = protobuf(&span(1, &json!({}), &json!({})), false);
    let error = varint_field(3, 2);
    for other in [Vec::new(), bytes_field(2, b"no stock"), varint_field(3, 1)] {
        for [first, second] in [[&error, &other], [&other, &error]] {
            let span = [good.clone(), bytes_field(15, first), bytes_field(15, second)].concat();
            let decoded = decode(&with_spans(&[span]), Encoding::Protobuf, &Rules::default()).unwrap();
            assert_eq!(decoded.names(), ["unknown_service|work|0|error"]);
        }
    }
}

#[test]
fn a_body_whose_spans_cannot_be_found_is_rejected() {
    let huge_length = b"\x0a\xff\xff\xff\xff\xff\xff\xff\xff\x7f";
    for body in [&huge_length[..], b"\x0a\x02\x12\x01", b"\x00\x00", b"\x0b", &[0x80; 11], b"{}"] {
        assert_eq!(decode(body, Encoding::Protobuf, &Rules::default()), Err(Malformed::Protobuf), "{body:?}");
    }
    for body in [&b""[..], b"[]", b"{\"resourceSpans\":[", b"{} {}", b"{\"a\":\"\xff\"}"] {
        assert_eq!(decode(body, Encoding::Json, &Rules::default()), Err(Malformed::Json), "{body:?}");
    }
}

#[test]
fn deeply_nested_values_are_skipped() {
    let good = span(1, &json!({}), &json!({}));
    let nested = (0..2000).fold(Vec::new(), |inner, _| bytes_field(5, &bytes_field(1, &inner)));
    let attribute = bytes_field(9, &[bytes_field(1, b"http.route"), bytes_field(2, &nested)].concat());
    let binary = with_spans(&[[protobuf(&good, false), attribute].concat()]);
    let events = format!("{{\"events\":{}{},", "[".repeat(50_000), "]".repeat(50_000));
    let text = format!(r#"{{"resourceSpans":[{{"scopeSpans":[{{"spans":[{events}{}]}}]}}]}}"#, &good.to_string()[1..]);
    for (body, encoding) in [(binary, Encoding::Protobuf), (text.into_bytes(), Encoding::Json)] {
        assert_eq!(decode(&body, encoding, &Rules::default()).unwrap().names(), ["unknown_service|work|0|ok"]);
    }
}

#[test]
fn a_grpc_body_has_exactly_one_message() {
    let unframe = |body: &[u8]| grpc::unframe(&Bytes::copy_from_slice(body));
    assert_eq!(unframe(&grpc::frame(b"ab")), Ok(grpc::Message { is_compressed: false, bytes: "ab".into() }));
    assert!(unframe(b"\x01\0\0\0\0").unwrap().is_compressed);
    for body in [&b""[..], b"\x02\0\0\0\0", b"\0\xff\xff\xff\xffa", b"\0\0\0\0\0\0\0\0\0\0"] {
        assert_eq!(unframe(body), Err(Malformed::Frame), "{body:?}");
    }
}

#[test]
fn a_response_says_that_calls_were_dropped() {
    for warning in [TOO_MANY_CALLERS, CALLS_DROPPED] {
        let rejections = Rejections { warnings: vec![warning.to_owned()], ..Rejections::default() };
        let response = String::from_utf8(PartialSuccess::of(&rejections).encode(Encoding::Json)).unwrap();
        assert!(response.contains(warning), "{response}");
    }
}

#[test]
fn responses_have_the_layout_of_the_protocol() {
    assert_eq!(PartialSuccess::default().encode(Encoding::Protobuf), b"");
    let mut rejections = Rejections::default();
    rejections.add(7, Reason::Negative, "shop");
    let expected = b"\x0a\x40\x08\x01\x12\x3cspan 7 of the request was rejected: it ends before it starts";
    assert_eq!(PartialSuccess::of(&rejections).encode(Encoding::Protobuf), expected);
    let status = Status { code: Code::Unavailable, message: "no".to_owned(), retry_after_seconds: Some(2) };
    let expected =
        b"\x08\x0e\x12\x02no\x1a\x30\x0a\x28type.googleapis.com/google.rpc.RetryInfo\x12\x04\x0a\x02\x08\x02";
    assert_eq!(status.encode(Encoding::Protobuf), expected);
}

fn any_span() -> impl Strategy<Value = Value> {
    let keys =
        "http.method http.route url.path http.status_code rpc.service rpc.method rpc.status_code error error.type peer";
    let key = prop::sample::select(keys.split(' ').collect::<Vec<_>>());
    let values = json!(["", "GET", "/a/7", "\"é\n", "404", 14, 503, -1, 200.0, 0.5, true, false]);
    let value = prop::sample::select(values.as_array().unwrap().clone());
    let pairs = prop::collection::vec((key, value), 0..6);
    let state = prop::sample::select(vec!["", "ot=th:4", "ot=th:e666"]);
    (1..5_u64, 0..5_u64, 0..6_u64, 0..3_u64, 0..9_u64, state, pairs).prop_map(
        |(id, parent, kind, code, end, state, pairs)| {
            let parent = if parent == 0 { String::new() } else { format!("{parent:016x}") };
            let attributes: Vec<_> = pairs.iter().map(|(key, value)| attribute(key, value)).collect();
            let changes = json!({
                "parentSpanId": parent, "kind": kind, "status": {"code": code}, "traceState": state,
                "endTimeUnixNano": (START_NS - 1 + end).to_string(), "attributes": attributes,
            });
            span(id, &json!({}), &changes)
        },
    )
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

    #[test]
    fn both_encodings_give_the_same_events(spans in prop::collection::vec(any_span(), 0..6)) {
        let decoded = read(&[shop(&spans)], &Rules::default());
        assert_eq!(decoded.events().len() as u64 + decoded.rejections.count + decoded.ignored, spans.len() as u64);
    }

    #[test]
    fn a_damaged_body_never_panics(span in any_span(), at in any::<prop::sample::Index>(), byte in any::<u8>()) {
        let mut body = protobuf(&json!({"resourceSpans": [shop(&[span])]}), false);
        let at = at.index(body.len());
        body[at] = byte;
        let _ = decode(&body, Encoding::Protobuf, &Rules::default());
        let _ = decode(&body[..at], Encoding::Protobuf, &Rules::default());
    }
}

#[test]
fn nested_client_spans_are_one_call_with_the_link_of_the_request_that_it_causes() {
    let child = |kind: u64, parent: u64| json!({"kind": kind, "parentSpanId": format!("{parent:016x}")});
    let mut later = child(3, 1);
    later["startTimeUnixNano"] = (START_NS + 5_000_000).to_string().into();
    let calls = [
        span(2, &json!({"http.url": "http://10.0.0.1/add"}), &child(3, 1)),
        span(1, &json!({"rpc.service": "Cart"}), &child(3, 9)),
        span(3, &json!({"server.address": "bank", "server.port": 81, "http.status_code": 503}), &later),
        span(4, &json!({"messaging.system": "kafka"}), &child(4, 5)),
        span(5, &json!({}), &child(3, 9)),
        span(10, &json!({"messaging.operation": "receive"}), &child(3, 9)),
        span(11, &json!({"http.url": "http://queue"}), &child(3, 10)),
        span(6, &json!({"db.system": "redis"}), &json!({"kind": 3, "endTimeUnixNano": "1"})),
    ];
    let resources = [resource(&json!({"service.name": "caller"}), &calls), shop(&[span(7, &json!({}), &child(2, 2))])];
    let decoded = read(&resources, &Rules::default());
    assert_eq!(
        decoded.names(),
        ["caller\x1f|Cart|0|ok", "caller\x1f|bank:81|503|error", "caller\x1f|kafka|0|ok", "shop|work|0|ok"]
    );
    assert_eq!((decoded.ignored, decoded.rejections.count), (8, 0));
    let bytes = &decoded.batches[0].2;
    hourmark_model::format::golden::check("batch-v3-with-instant-call", bytes);
    let batch = Batch::decode(bytes).unwrap();
    // 0.8.0 has stored the failed call of 0 ms as one without a duration.
    let released = hourmark_model::format::golden::read("batch-v3-with-calls");
    let released = Batch::decode(&released).unwrap();
    assert!(released.times().eq(batch.times()) && released.routes() == batch.routes());
    assert!((0..batch.rows()).all(|row| released.link(row) == batch.link(row)));
    assert_eq!(batch.link(0).unwrap(), batch.link(1).unwrap());

    let mut builder = BatchBuilder::default();
    let mut of_client = Sink::unlimited(&mut builder);
    of_client.push_batch(bytes);
    assert_eq!(of_client.finish().1.listed, [(1, Reason::InvalidBatch)]);
}
