//! Which spans of workers count, and what links them to their producers.

use super::{Decoded, START_NS, read, resource, span};
use crate::Rules;
use hourmark_model::domain::Link;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::{Options, Sink};
use serde_json::{Value, json};
use std::io::Read as _;

const TRACE_ID: u128 = 0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c;
const IS_LOCAL: u64 = 0x100;
const IS_REMOTE: u64 = 0x300;

/// A span with a kind, a parent unless that is 0, flags and links.
pub(super) fn child(id: u64, (kind, parent, flags, links): (u64, u64, u64, &[u64]), pairs: &Value) -> Value {
    let parent = if parent == 0 { String::new() } else { format!("{parent:016x}") };
    let link = |id: &u64| json!({"traceId": format!("{TRACE_ID:032x}"), "spanId": format!("{id:016x}")});
    let links = Value::from_iter(links.iter().map(link));
    span(id, pairs, &json!({"kind": kind, "parentSpanId": parent, "flags": flags, "links": links}))
}

pub(super) fn of(service: &str, spans: &[Value]) -> Decoded {
    read(&[resource(&json!({"service.name": service}), spans)], &Rules::default())
}

pub(super) fn of_file(service: &str, spans: &[Value]) -> Decoded {
    let export = json!({"resourceSpans": [resource(&json!({"service.name": service}), spans)]});
    let text = export.to_string().replace("resourceAttributes", "attributes");
    let plan = Options::default().recognise(text.as_bytes(), true).unwrap();
    let mut lines = Vec::new();
    plan.lines(text.as_bytes()).read_to_end(&mut lines).unwrap();
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::unlimited(&mut builder);
    plan.layout.read(&lines, &mut sink);
    let (batches, rejections) = sink.finish();
    Decoded { batches, rejections, ignored: 0 }
}

fn link(id: u64) -> Option<u64> {
    Link::hash_of(TRACE_ID, id)
}

/// Returns the link of the only event.
fn only_link(decoded: &Decoded) -> Option<u64> {
    assert_eq!(decoded.names().len(), 1, "{:?}", decoded.names());
    Batch::decode(&decoded.batches[0].2).unwrap().link(0)
}

#[test]
fn a_receive_span_is_a_request_only_if_it_has_a_message() {
    for (parent, flags, key, value, is_request) in [
        (0, 0, "messaging.system", json!("rabbitmq"), false),
        (9, IS_LOCAL, "messaging.system", json!("rabbitmq"), false),
        (9, IS_REMOTE, "messaging.batch.message_count", json!(0), false),
        (9, 0, "messaging.system", json!("aws_sqs"), false),
        (9, IS_REMOTE, "messaging.system", json!("rabbitmq"), true),
        (9, 0, "messaging.system", json!("rabbitmq"), true),
        (0, 0, "messaging.message.id", json!("m1"), true),
    ] {
        let receive = child(1, (5, parent, flags, &[]), &json!({"messaging.operation": "receive", key: value}));
        assert_eq!(of("worker", &[receive]).names().len(), usize::from(is_request), "{parent} {flags} {key}");
    }
}

#[test]
fn nested_spans_lose_no_work_and_no_failure_in_an_export_or_in_a_file() {
    let operation = |name: &str| json!({"messaging.operation": name, "messaging.destination": "jobs"});
    let invocation = child(1, (2, 0, 0, &[]), &json!({"faas.invocation_id": "a"}));
    let batch = child(1, (5, 0, 0, &[]), &operation("process"));
    let message = child(2, (5, 1, IS_LOCAL, &[]), &operation("process"));
    let with = |span: &Value, field: &str, value: Value| {
        let mut span = span.clone();
        span[field] = value;
        span
    };
    let failed = |span: &Value| with(span, "status", json!({"code": 2}));
    let resolver = child(2, (2, 1, IS_LOCAL, &[]), &json!({"gql.resolver.field": "a"}));
    for (spans, expected) in [
        ([invocation.clone(), child(2, (5, 1, IS_LOCAL, &[]), &operation("receive"))], vec!["work|0|ok"]),
        ([failed(&invocation), message.clone()], vec!["jobs|0|error"]),
        ([batch.clone(), failed(&message)], vec!["jobs|0|error"]),
        (
            [batch.clone(), failed(&with(&message, "startTimeUnixNano", batch["endTimeUnixNano"].clone()))],
            vec!["jobs|0|error", "jobs|0|ok"],
        ),
        ([child(1, (2, 0, 0, &[]), &json!({})), failed(&resolver)], vec!["work|0|error"]),
    ] {
        for spans in [spans.clone(), [spans[1].clone(), spans[0].clone()]] {
            let decoded = of("worker", &spans);
            assert_eq!(
                decoded.names(),
                Vec::from_iter(expected.iter().map(|event| format!("worker|{event}"))),
                "{spans:?}"
            );
            assert_eq!(of_file("worker", &spans).names(), decoded.names(), "{spans:?}");
        }
    }
}

#[test]
fn a_request_has_the_link_of_its_producer_whatever_is_around_it() {
    let [receive, process] = ["receive", "process"].map(|name| json!({"messaging.operation": name}));
    let invocation = json!({"faas.invocation_id": "a"});
    for (spans, expected) in [
        (vec![child(1, (5, 8, IS_REMOTE, &[9]), &process)], link(8)),
        (vec![child(1, (5, 8, IS_LOCAL, &[9]), &process)], link(9)),
        (vec![child(1, (5, 0, 0, &[7, 8, 9]), &process)], link(7).min(link(8)).min(link(9))),
        (vec![child(1, (5, 2, IS_LOCAL, &[]), &process), child(2, (5, 8, IS_REMOTE, &[]), &receive)], link(8)),
        (vec![child(1, (5, 2, IS_LOCAL, &[9]), &process), child(2, (5, 0, 0, &[]), &receive)], link(9)),
        (vec![child(2, (2, 8, IS_REMOTE, &[]), &invocation), child(1, (2, 2, IS_LOCAL, &[]), &json!({}))], link(8)),
    ] {
        assert_eq!(only_link(&of("worker", &spans)), expected, "{spans:?}");
    }
}

#[test]
fn a_message_is_one_call_with_the_link_that_its_consumer_has() {
    let operation = |name: &str| json!({"messaging.system": "queue", "messaging.operation": name});
    let producer = child(1, (4, 9, 0, &[]), &operation("publish"));
    for (spans, expected) in [
        (vec![producer.clone(), child(2, (3, 1, 0, &[]), &json!({"db.system": "redis"}))], link(1)),
        (vec![producer.clone(), child(2, (3, 1, 0, &[]), &json!({"http.url": "http://queue"}))], link(1)),
        (vec![child(1, (4, 9, 0, &[]), &operation("create")), child(2, (4, 0, 0, &[1]), &operation("send"))], link(1)),
        (vec![producer, child(2, (4, 1, 0, &[]), &operation("publish"))], link(2)),
        (
            vec![child(1, (4, 9, 0, &[]), &operation("create")), child(2, (3, 0, 0, &[1]), &operation("publish"))],
            link(1),
        ),
    ] {
        assert_eq!(only_link(&of("caller", &spans)), expected, "{spans:?}");
    }
}

#[test]
fn a_call_without_a_parent_counts_only_if_its_app_has_no_requests_or_it_begins_work() {
    let calls = [
        child(1, (3, 0, 0, &[]), &json!({"rpc.method": "Config/Watch"})),
        child(2, (3, 9, 0, &[]), &json!({"rpc.method": "Cart/Add"})),
        child(3, (4, 0, 0, &[]), &json!({"messaging.system": "kafka"})),
        child(4, (3, 0, 0, &[]), &json!({"http.url": "http://bank", "upstream_cluster": "outbound|80||bank"})),
    ];
    let has_stream = |decoded: Decoded| {
        let targets: Vec<_> = decoded.names().into_iter().filter(|name| name.contains('\x1f')).collect();
        let has_stream = targets.iter().any(|name| name.contains("Config"));
        assert_eq!(targets.len(), 3 + usize::from(has_stream), "{targets:?}");
        has_stream
    };
    assert!(has_stream(of("caller", &calls)));
    assert!(!has_stream(of("known-caller", &calls)));
    assert!(!has_stream(of("caller", &[&calls[..], &[child(9, (2, 0, 0, &[]), &json!({}))]].concat())));
}

#[test]
fn only_a_failure_of_graphql_fails_the_request_around_it() {
    for (kind, key, expected) in [
        (1, "graphql.field.name", "error"),
        (1, "gql.resolver.field", "error"),
        (1, "code.function", "ok"),
        (3, "graphql.document", "ok"),
    ] {
        let failed = span(
            3,
            &json!({key: "a"}),
            &json!({"kind": kind, "parentSpanId": format!("{:016x}", 2), "status": {"code": 2}}),
        );
        let around = [child(1, (2, 0, 0, &[]), &json!({"http.route": "/a"})), child(2, (1, 1, 0, &[]), &json!({}))];
        let other = child(4, (2, 0, 0, &[]), &json!({"http.route": "/b"}));
        let decoded = of("shop", &[&around[..], &[failed, other]].concat());
        assert_eq!(decoded.names(), [format!("shop|/a|0|{expected}"), "shop|/b|0|ok".to_owned()]);
    }
}

/// Returns the events of some spans, which must be the same in an export and in a file, and in both orders.
fn events_of(spans: &[Value]) -> Vec<String> {
    let names = of("w", spans).names();
    let reversed = Vec::from_iter(spans.iter().rev().cloned());
    for other in [of("w", &reversed), of_file("w", spans), of_file("w", &reversed)] {
        assert_eq!(other.names(), names, "{spans:?}");
    }
    names
}

#[test]
fn a_job_counts_once_with_one_instrumentation_or_with_two() {
    let job = |id: u64, pairs: Value, [start, end]: [u64; 2], code: u64| {
        let [start, end] = [start, end].map(|ms| (START_NS + ms * 1_000_000).to_string());
        span(
            id,
            &pairs,
            &json!({"kind": 5, "startTimeUnixNano": start, "endTimeUnixNano": end, "status": {"code": code}}),
        )
    };
    let backend = |id: &str| json!({"messaging.operation": "process", "messaging.sidekiq.job_class": "Mail", "messaging.message_id": id});
    let active = |id: &str| json!({"messaging.system": "active_job", "code.namespace": "Mail", "messaging.active_job.message.provider_job_id": id});
    let adapted = |backend: &str| json!({"messaging.system": "active_job", "code.namespace": "Mail", "messaging.active_job.adapter.name": backend});
    let of = |system: &str, id: &str| json!({"messaging.system": system, "messaging.operation": "process", "messaging.delayed_job.name": "Mail", "messaging.message_id": id});
    let older = |key: &str| json!({"messaging.system": "sidekiq", "messaging.operation": "process", "code.namespace": "Mail", key: "a"});
    let [ok, error] = ["w|Mail|0|ok", "w|Mail|0|error"];
    for (spans, expected) in [
        (vec![job(1, active("a"), [1, 8], 1)], vec![ok]),
        (vec![job(1, active("a"), [1, 8], 1), job(2, backend("a"), [0, 9], 0)], vec![ok]),
        (vec![job(1, active("a"), [1, 8], 1), job(2, backend("b"), [0, 9], 0)], vec![ok, ok]),
        // Resque has no IDs, and Delayed Job does not tell Active Job its ID.
        (vec![job(1, adapted("resque"), [1, 8], 1), job(2, of("resque", ""), [0, 9], 0)], vec![ok]),
        (vec![job(1, adapted("delayed_job"), [1, 8], 2), job(2, of("delayed_job", "7"), [0, 9], 0)], vec![error]),
        (vec![job(1, adapted("async"), [1, 8], 1), job(2, of("resque", ""), [0, 9], 0)], vec![ok, ok]),
        (
            vec![job(1, older("messaging.active_job.provider_job_id"), [1, 8], 1), job(2, backend("a"), [0, 9], 0)],
            vec![ok],
        ),
        (vec![job(1, older("rails.active_job.provider_job_id"), [1, 8], 1), job(2, backend("a"), [0, 9], 0)], vec![ok]),
        // Active Job handles the exception of the first attempt, and the retry has the same ID.
        (
            vec![
                job(1, active("a"), [1, 8], 2),
                job(2, backend("a"), [0, 9], 0),
                job(3, active("a"), [21, 28], 1),
                job(4, backend("a"), [20, 29], 0),
            ],
            vec![error, ok],
        ),
        (vec![job(1, json!({"oban.job.worker": "Mail", "messaging.destination.name": "events"}), [0, 9], 0)], vec![ok]),
    ] {
        assert_eq!(events_of(&spans), expected, "{spans:?}");
    }
}

#[test]
fn a_span_that_waits_or_stays_open_is_no_request() {
    let function = json!({"code.function.name": "Command::execute"});
    for (kind, name, pairs, code, is_request) in [
        (5, "receive jobs", json!({"messaging.message.attempts": 1, "messaging.message.id": "a"}), 0, false),
        (5, "jobs receive", json!({"messaging.message.attempts": 0}), 0, false),
        (5, "process jobs", json!({"messaging.message.attempts": 1}), 0, true),
        (5, "jobs receive", json!({"spring.rabbit.listener.id": "a"}), 0, true),
        (1, "Command queue:work", function.clone(), 0, false),
        (1, "Command queue:flush", function, 0, true),
        (2, "CONNECT /hub", json!({"http.method": "CONNECT", "http.status_code": 200}), 0, false),
        (2, "CONNECT /hub", json!({"http.method": "CONNECT", "http.status_code": 503}), 0, true),
        (2, "ShopWeb.CartLive.render", json!({}), 0, false),
        (2, "ShopWeb.CartLive.render", json!({}), 2, true),
        (2, "ShopWeb.CartLive.handle_event#render", json!({}), 0, true),
        (2, "Pages.render", json!({"rpc.method": "render"}), 0, true),
    ] {
        let span = span(1, &pairs, &json!({"kind": kind, "name": name, "status": {"code": code}}));
        assert_eq!(events_of(&[span]).len(), usize::from(is_request), "{name} {pairs}");
    }
}

#[test]
fn a_copy_of_a_span_counts_once() {
    for (kind, pairs) in [(2, json!({})), (5, json!({})), (1, json!({"code.function": "run"}))] {
        let original = span(1, &pairs, &json!({"kind": kind}));
        let longer = span(1, &pairs, &json!({"kind": kind, "endTimeUnixNano": (START_NS + 6_000_000).to_string()}));
        assert_eq!(events_of(&[original.clone(), original.clone()]).len(), 1, "{kind}");
        assert_eq!(events_of(&[original.clone(), longer, original]).len(), 2, "{kind}");
    }
}

#[test]
fn a_job_counts_once_if_a_full_batch_ends_between_its_two_spans() {
    let spans = Vec::from_iter((1..=600_u64).flat_map(|job| {
        let active = json!({
            "messaging.system": "active_job", "messaging.active_job.adapter.name": "sidekiq", "code.namespace": "Mail",
            "messaging.active_job.message.provider_job_id": job.to_string(),
        });
        let backend = json!({
            "messaging.system": "sidekiq", "messaging.operation": "process", "messaging.sidekiq.job_class": "Mail",
            "messaging.message_id": job.to_string(),
        });
        [span(2 * job, &active, &json!({"kind": 5})), span(2 * job + 1, &backend, &json!({"kind": 5}))]
    }));
    let count = |spans: &[Value]| spans.chunks(511).map(|batch| of("w", batch).names().len()).sum::<usize>();
    assert_eq!(count(&spans), 600);
    assert_eq!(count(&Vec::from_iter(spans.iter().step_by(2).cloned())), 600, "without Sidekiq's instrumentation");
}
