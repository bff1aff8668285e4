//! The cluster's settings for spans, the services whose telemetry has no requests, and rejected exports.

use crate::support::{Node, eventually, hourmark, request, single, three};
use serde_json::{Value, json};

const START_NS: u64 = 1_700_000_000_000_000_000;

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
}

fn resource(service: &str) -> Value {
    json!({"attributes": attributes(&[("service.name", service), ("deployment.environment.name", "test")])})
}

fn post(node: &Node, path: &str, body: &Value) -> Option<u16> {
    request(&node.http, "POST", path, &[("Content-Type", "application/json")], body.to_string().as_bytes())
        .map(|answer| answer.status)
}

/// Exports an order, two probes and a health check.
fn export(node: &Node, service: &str, number: u64) {
    let spans = [
        [("url.path", "/orders/7"), ("user_agent.original", "Mozilla/5.0 (not kube-probe)")],
        [("url.path", "/"), ("user_agent.original", "kube-probe/1.31")],
        [("url.path", "/"), ("http.user_agent", "kube-probe/1.27+")],
        [("url.path", "/healthz"), ("http.request.method", "GET")],
    ];
    let spans = spans.map(|pairs| json!({"kind": 2, "startTimeUnixNano": START_NS, "endTimeUnixNano": START_NS + number, "attributes": attributes(&pairs)}));
    let body = json!({"resourceSpans": [{"resource": resource(service), "scopeSpans": [{"spans": spans}]}]});
    eventually("the export is accepted", || post(node, "/v1/traces", &body).filter(|status| *status == 200));
}

fn count(node: &Node, app: &str) -> Value {
    node.query(&format!("/v1/summary?app_id={app}&from=2023-11-14&to=2023-11-15"))["count"].take()
}

fn run(node: &Node, line: &str) -> Option<i32> {
    hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>()).status.code()
}

#[test]
fn exclusions_and_sampling_rates_apply_on_every_node_and_a_retry_counts_once() {
    let cluster = three();
    let nodes = &cluster.nodes;
    nodes.iter().for_each(Node::wait_for_breakdowns);
    let change = |line: &str| {
        assert_eq!(run(&nodes[0], line), Some(0), "{line}");
        let revision = |node: &Node| node.query("/v1/settings")["revision"].take();
        eventually("all nodes have the settings", || {
            nodes.iter().all(|node| revision(node) == revision(&nodes[0])).then_some(())
        });
    };
    export(&nodes[0], "shop-cart", 0);
    change("otlp exclude --user-agent kube-probe --route /health*");
    change("otlp sampling 10% --app shop-*");
    change("otlp sampling 0.5 --app s* --app shop-pay --app test/mail");
    change("settings --window 15m");
    for (number, node) in (1..).zip(nodes) {
        export(node, "shop-cart", 0);
        ["shop-cart", "shop-pay", "mail"].into_iter().for_each(|service| export(node, service, number));
    }
    assert_eq!(["shop-cart", "shop-pay", "mail"].map(|app| count(&nodes[1], app)), [34, 6, 3]);

    change("otlp include --user-agent kube-probe");
    change("otlp sampling off --app shop-* --app s*");
    (1..=4).for_each(|number| export(&nodes[2], "shop-cart", number));
    change("settings --split-environments on");
    export(&nodes[1], "mail", 4);
    assert_eq!(["shop-cart", "test/mail"].map(|app| count(&nodes[0], app)), [37, 6]);

    for service in ["mail", "billing"] {
        assert_eq!(
            post(&nodes[1], "/v1/metrics", &json!({"resourceMetrics": [{"resource": resource(service)}, {}]})),
            Some(200)
        );
    }
    let is_listed = |metrics: &[&str], spans: &[&str]| {
        (nodes[2].query("/v1/otlp/metrics-only") == json!({"apps": metrics, "apps_with_spans": spans})).then_some(())
    };
    eventually("another node lists the service", || is_listed(&["test/billing"], &[]));
    let internal =
        json!({"resourceSpans": [{"resource": resource("billing"), "scopeSpans": [{"spans": [{"kind": 1}]}]}]});
    assert_eq!(post(&nodes[1], "/v1/traces", &internal), Some(200));
    eventually("another node knows of its spans", || is_listed(&[], &["test/billing"]));
    export(&nodes[0], "billing", 0);
    assert!(is_listed(&[], &[]).is_some());
}

#[test]
fn a_rejected_export_is_counted_and_logged_with_its_cause() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    for (path, media_type, cause) in [
        ("/v1/traces", "application/json", "unreadable_body"),
        ("/v1/traces", "text/plain", "unsupported_media_type"),
        ("/v1/traces/v1/traces", "application/json", "not_found"),
        ("/", "application/json", "method_not_allowed"),
    ] {
        for _ in 0..2 {
            request(
                &node.http,
                "POST",
                path,
                &[("Content-Type", media_type), ("User-Agent", "OTel-OTLP-Exporter-Python/1")],
                b"[",
            )
            .unwrap();
        }
        let series = format!("otlp_exports_rejected_total{{cause=\"{cause}\",retryable=\"false\"}}");
        assert_eq!(node.metric(&series), Some(2.0), "{cause}");
        let is_warning = |line: &&str| line.contains("its spans are lost") && line.contains(cause);
        let warnings = || node.told().lines().filter(is_warning).count();
        assert_eq!(eventually("the warning", || Some(warnings()).filter(|count| *count > 0)), 1);
    }
}

#[test]
fn an_invalid_setting_changes_nothing() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let before = node.query("/v1/otlp/settings");
    for change in [
        json!({"exclude": {"routes": ["/health"], "user_agents": ["*"]}}),
        json!({"exclude": {"routes": [""]}}),
        json!({"exclude": {"routes": Value::from_iter((0..101).map(|number| format!("/r{number}")))}}),
        json!({"sampling_rates": {"shop": 10}}),
        json!({"sampling_rates": {"shop": 0}}),
        json!({"sampling_rates": {"*shop": 0.1}}),
        json!({"sampling_rates": Value::from_iter((0..1001).map(|number| (format!("a{number}"), 0.1)))}),
    ] {
        assert_eq!(post(node, "/v1/otlp/settings", &change), Some(400), "{change}");
    }
    assert_eq!(
        ["otlp sampling 10 --app shop", "otlp include --route /typo"].map(|line| run(node, line)),
        [Some(2), Some(3)]
    );
    assert_eq!(node.query("/v1/otlp/settings"), before);
}
