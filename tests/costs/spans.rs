//! The stages that read OTLP exports into batches. An event is a span here, and each request has a query and an HTTP call.

use crate::{EVENTS, START_MS};
use hourmark_model::format::BatchBuilder;
use hourmark_model::format::codec::{put_bytes, put_varint};
use hourmark_otlp::{Encoding, Rules, read_traces};
use hourmark_readers::Sink;
use std::hint::black_box;

const EXPORT_SPANS: usize = 500;
const SERVER: u8 = 2;
const CLIENT: u8 = 3;

/// Whether the attributes of a kind of span are always the same, or have IDs and ports as most real ones do.
#[derive(Clone, Copy)]
pub enum Attributes {
    Repeated,
    Unique,
}

pub fn read(attributes: Attributes, rounds: u64) {
    let exports: Vec<Vec<u8>> = (0..EVENTS / EXPORT_SPANS).map(|number| export(number, attributes)).collect();
    let (rules, mut builder) = (Rules::default(), BatchBuilder::default());
    for export in (0..rounds).flat_map(|_| &exports) {
        let mut sink = Sink::unlimited(&mut builder);
        sink.keep_calls(&|_| true, &|_| true);
        assert!(read_traces(black_box(export), Encoding::Protobuf, &rules, &mut sink).is_ok());
        assert_eq!(black_box(sink.finish()).0[0].1 as usize, EXPORT_SPANS);
    }
}

fn export(number: usize, attributes: Attributes) -> Vec<u8> {
    let instance = format!("pod-{number}");
    let pairs = [("service.name", "shop"), ("service.version", "1.4.0"), ("service.instance.id", &instance)];
    let spans = (0..EXPORT_SPANS).flat_map(|index| field(2, &span(number * EXPORT_SPANS + index, attributes)));
    field(1, &[field(1, &attribute_fields(1, &pairs)), field(2, &Vec::from_iter(spans))].concat())
}

fn span(index: usize, attributes: Attributes) -> Vec<u8> {
    let request = index as u64 / 3 + 1;
    let id = if matches!(attributes, Attributes::Unique) { request } else { 7 };
    let route = format!("/api/{}/{{id}}", "x".repeat(1 + index % 10));
    let [path, url] = [route.replace("{id}", &id.to_string()), format!("http://stock:8080/items/{id}")];
    let statement = format!("SELECT id, total FROM orders WHERE id = {id}");
    let (name, kind, pairs) = match index % 3 {
        0 => (
            "SELECT",
            CLIENT,
            [("db.system.name", "postgresql"), ("server.address", "db"), ("db.query.text", &statement)],
        ),
        1 => {
            ("GET", CLIENT, [("http.request.method", "GET"), ("url.full", &url), ("http.response.status_code", "200")])
        }
        _ => {
            ("GET", SERVER, [("http.route", route.as_str()), ("url.path", &path), ("http.response.status_code", "200")])
        }
    };
    let span_id = |place: usize| (3 * request + place as u64).to_be_bytes();
    let start_ns = (START_MS + request) * 1_000_000;
    let mut span = [field(1, &u128::from(request).to_be_bytes()), field(2, &span_id(index % 3))].concat();
    span.extend(field(4, &span_id(if kind == SERVER { 3 } else { 2 })));
    span.extend(field(5, name.as_bytes()).into_iter().chain([6 << 3, kind]));
    for (number, time_ns) in [(7, start_ns), (8, start_ns + 1_000_000 + request * 7919 % 1000 * 10_000)] {
        span.extend([number << 3 | 1].into_iter().chain(time_ns.to_le_bytes()));
    }
    span.extend(attribute_fields(9, &pairs));
    span
}

fn attribute_fields(number: u8, pairs: &[(&str, &str)]) -> Vec<u8> {
    let pair = |(key, value): &(&str, &str)| [field(1, key.as_bytes()), field(2, &field(1, value.as_bytes()))].concat();
    pairs.iter().flat_map(|one| field(number, &pair(one))).collect()
}

fn field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    put_varint(&mut field, u128::from(number) << 3 | 2);
    put_bytes(&mut field, bytes);
    field
}
