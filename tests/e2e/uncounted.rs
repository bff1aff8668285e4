//! Requests that arrive in histograms are either counted or reported.

use crate::support::{Node, eventually, hourmark, request, three_with};
use serde_json::{Value, json};

const RANGE: &str = "--from 2023-11-14 --to 2023-11-15";
const DELTA: u8 = 1;
const CUMULATIVE: u8 = 2;

/// Returns a resource with one point of ten requests.
fn resource(app: &str, instance: &str, temporality: u8) -> Value {
    let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    let point = json!({
        "startTimeUnixNano": "1699956000000000000", "timeUnixNano": "1699956060000000000",
        "count": 10, "sum": 150, "explicitBounds": [10, 25], "bucketCounts": [0, 10, 0],
        "attributes": [text("http.response.status_code", "200")],
    });
    let histogram = json!({"aggregationTemporality": temporality, "dataPoints": [point]});
    json!({
        "resource": {"attributes": [text("service.name", app), text("service.instance.id", instance)]},
        "scopeMetrics": [{"metrics": [{"name": "http.server.duration", "unit": "ms", "histogram": histogram}]}],
    })
}

fn export(node: &Node, resources: &[Value]) {
    let body = json!({"resourceMetrics": resources}).to_string();
    let post = || request(&node.http, "POST", "/v1/metrics", &[("Content-Type", "application/json")], body.as_bytes());
    let answer = eventually("the export is answered", || post().filter(|answer| answer.status != 503));
    assert_eq!(answer.status, 200, "{}", answer.body);
}

/// Waits until a command prints this text, and returns all that it has printed.
fn prints(node: &Node, line: &str, text: &str) -> String {
    eventually("the command prints the warning", || {
        let output = hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>());
        Some(String::from_utf8([output.stdout, output.stderr].concat()).unwrap()).filter(|all| all.contains(text))
    })
}

#[test]
fn commands_name_uncounted_services_and_the_rejected_replica_on_any_node() {
    let cluster = three_with(&[]);
    let nodes = &cluster.nodes;
    export(&nodes[0], &[resource("mail", "mail-1", CUMULATIVE)]);
    for line in ["top", "status", "query mail"] {
        let printed = prints(&nodes[1], line, r#""mail" sends request histograms that are not counted"#);
        assert!(printed.contains("TEMPORALITY_PREFERENCE=delta") && printed.contains("otlp histograms"), "{printed}");
    }

    nodes[0].run(0, "otlp histograms --app s* --from 2023-11-14");
    export(&nodes[0], &[resource("shop", "pod-1", DELTA), resource("shop", "pod-2", CUMULATIVE)]);
    // Points that count must not hide the rejection.
    export(&nodes[0], &[resource("shop", "pod-3", DELTA), resource("search", "pod-4", DELTA)]);
    for line in [&format!("top {RANGE}"), &format!("query shop {RANGE}"), "status"] {
        let printed = prints(&nodes[1], line, r#""shop" are too low: histogram points from the instance "pod-2""#);
        assert!(printed.contains("TEMPORALITY_PREFERENCE=delta") && !printed.contains("exact"), "{printed}");
    }
    let printed = prints(&nodes[1], &format!("query search {RANGE}"), "are exact");
    assert!(!printed.contains("warning"), "{printed}");

    for (scope, is_told) in [("search", false), ("shop", true)] {
        let created = nodes[1].run(0, &format!("key create {scope} --can read --apps {scope}"));
        let key = created.split_whitespace().find(|word| word.starts_with("hm_")).unwrap();
        let printed = prints(&nodes[1], &format!("top {RANGE} --key {key}"), "histogram buckets");
        assert_eq!((printed.contains("pod-2"), printed.contains("mail")), (is_told, false), "{printed}");
    }
}
