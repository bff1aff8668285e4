//! `report`, `send`, the HTTP API and OTLP agree on what is a request and what is a failure.

use crate::support::{Node, eventually, hourmark, request, single};
use serde_json::{Value, json};

fn totals(json: &Value) -> [u64; 2] {
    ["count", "error_count"].map(|name| json[name].as_u64().unwrap())
}

fn stored(node: &Node, app: &str) -> [u64; 2] {
    totals(&node.query(&format!("/v1/apps/{app}/summary")))
}

fn run(arguments: &[&[&str]]) -> Vec<u8> {
    let output = hourmark(&arguments.concat());
    assert!(output.status.success(), "{output:?}");
    output.stdout
}

fn reported(path: &str, flags: &[&str]) -> [u64; 2] {
    totals(&serde_json::from_slice::<Value>(&run(&[&["report", path, "-o", "json"], flags])).unwrap()["total"])
}

fn post(node: &Node, path: &str, headers: &[(&str, &str)], body: &[u8]) {
    eventually(path, || request(&node.http, "POST", path, headers, body).filter(|response| response.status == 200));
}

#[test]
fn left_out_records_and_chosen_failures_are_the_same_everywhere() {
    let cluster = single(&["--max-future", "off"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for (name, flag, value, expected) in [
        ("75-messages-between-requests.log", "error-status", "2xx", [3, 3]),
        ("81-timed-lines-that-are-not-requests.log", "where", "status=*", [4, 1]),
    ] {
        let path = format!("{}/tests/data/formats/cases/{name}", env!("CARGO_MANIFEST_DIR"));
        let flags = [&format!("--{flag}"), value];
        run(&[&["send", &path, "--fixed-app", name, "--server", &node.http], &flags]);
        let url = format!("/v1/events?deduplicate=true&fixed_app=http-{name}&{}={value}", flag.replace('-', "_"));
        post(node, &url, &[], &std::fs::read(&path).unwrap());
        assert_eq!([reported(&path, &flags), stored(node, name), stored(node, &format!("http-{name}"))], [expected; 3]);
    }
}

#[test]
fn queue_polls_are_not_requests() {
    let span = |(id, parent, kind, name, key, value): (&str, &str, u8, &str, &str, &str)| {
        let attributes = [json!({"key": key, "value": {"stringValue": value}})];
        json!({"traceId": "01", "spanId": id, "parentSpanId": parent, "kind": kind, "name": name, "attributes": attributes,
            "startTimeUnixNano": "1797970503000000000", "endTimeUnixNano": "1797970504000000000"})
    };
    let polls = [
        ("01", "", 5, "jobs", "messaging.operation", "receive"),
        ("02", "", 3, "jobs", "messaging.operation.type", "receive"),
        ("03", "", 5, "recv", "", ""),
        ("04", "", 5, "fetch", "", ""),
    ];
    let successes = [
        ("05", "04", 5, "jobs", "messaging.operation", "process"),
        ("06", "05", 5, "task", "", ""),
        ("07", "", 2, "Get", "rpc.grpc.status_code", "NOT_FOUND"),
    ];
    let failures = [("08", "", 2, "GET", "http.status_code", "0"), ("09", "", 2, "GET", "http.status_code", "429")];
    let spans: Vec<Value> = polls.into_iter().chain(successes).chain(failures).map(span).collect();
    let body = json!({"resourceSpans": [{"scopeSpans": [{"spans": spans}]}]}).to_string();

    let cluster = single(&["--max-future", "off", "--otlp-error-status", "429"]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    post(node, "/v1/traces", &[("content-type", "application/json")], body.as_bytes());
    let file = cluster.directory.path().join("spans.json");
    std::fs::write(&file, body).unwrap();
    assert_eq!(
        [stored(node, "unknown_service"), reported(file.to_str().unwrap(), &["--error-status", "429"])],
        [[5, 2]; 2]
    );
}
