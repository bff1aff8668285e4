//! Requests that arrive in histograms are either counted or stored as lost, and the cluster says what to change.

use crate::mcp::call;
use crate::support::{Node, eventually, hourmark, request, single, three_with};
use serde_json::{Value, json};
use std::time::UNIX_EPOCH;

const KNOWN_UNIT: &str = "ms";
const UNKNOWN_UNIT: &str = "ticks";
const ADVICE: &str = "use s, ms, us or ns";

/// 2023-11-14T10:00Z, in minutes since 1970.
const LONG_AGO: u64 = 28_332_600;

/// Returns a minute that has just ended.
fn recently() -> u64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs() / 60 - 1
}

/// Returns a resource with one point of ten requests.
fn resource(app: &str, instance: &str, unit: &str, minute: u64) -> Value {
    let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    let [start_ns, end_ns] = [minute, minute + 1].map(|minute| (minute * 60_000_000_000).to_string());
    let point = json!({
        "startTimeUnixNano": start_ns, "timeUnixNano": end_ns,
        "count": 10, "sum": 150, "explicitBounds": [10, 25], "bucketCounts": [0, 10, 0],
        "attributes": [text("http.response.status_code", "200")],
    });
    let histogram = json!({"aggregationTemporality": 1, "dataPoints": [point]});
    json!({
        "resource": {"attributes": [text("service.name", app), text("service.instance.id", instance)]},
        "scopeMetrics": [{"metrics": [{"name": "http.server.duration", "unit": unit, "histogram": histogram}]}],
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

/// Returns the requests of the last hours that an app has counted, and those that it has lost in histograms.
fn counted_and_lost(node: &Node, app: &str) -> [Option<u64>; 2] {
    let top = node.query(&format!("/v1/top?app_id={app}&last=3h"));
    [top["total"]["count"].as_u64(), top["coverage"]["lost_by_reason"]["histogram"].as_u64()]
}

/// Waits until the node lists a recent loss of an app.
fn rejected(node: &Node, app: &str) -> Value {
    eventually("the loss is listed", || node.query("/v1/otlp/metrics-only")["rejected"].get(app).cloned())
}

#[test]
fn commands_name_the_services_whose_histograms_are_not_counted_on_any_node() {
    let cluster = three_with(&[]);
    let nodes = &cluster.nodes;
    export(&nodes[0], &[resource("mail", "mail-1", UNKNOWN_UNIT, LONG_AGO)]);
    for line in ["top", "status", "query mail"] {
        let printed = prints(&nodes[1], line, r#""mail" sends request histograms that are not counted"#);
        assert!(printed.contains(ADVICE) && printed.contains("otlp histograms"), "{printed}");
    }
}

#[test]
fn every_node_names_the_rejected_replica_also_after_a_restart() {
    let mut cluster = three_with(&[]);
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    cluster.nodes[0].run(0, "otlp histograms --app s* --from 2023-11-14");
    let minute = recently();
    // The second node gets retries. In the second export, no point counts.
    for node in &cluster.nodes[..2] {
        export(node, &[resource("shop", "pod-1", KNOWN_UNIT, minute), resource("shop", "pod-2", UNKNOWN_UNIT, minute)]);
        export(
            node,
            &[resource("silent", "pod-3", UNKNOWN_UNIT, minute), resource("stale", "pod-4", UNKNOWN_UNIT, LONG_AGO)],
        );
        export(node, &[resource("search", "pod-5", KNOWN_UNIT, minute)]);
    }
    for node in &mut cluster.nodes[..2] {
        node.signal("TERM");
        node.start();
    }

    for node in &cluster.nodes {
        assert_eq!(counted_and_lost(node, "shop"), [Some(10), Some(10)]);
        assert_eq!(counted_and_lost(node, "silent")[1], Some(10));
        assert_eq!(counted_and_lost(node, "search"), [Some(10), None]);
        assert_eq!([&rejected(node, "shop")["instance"], &rejected(node, "silent")["instance"]], ["pod-2", "pod-3"]);
        let printed = prints(node, "status", r#""shop" are too low: requests from the instance "pod-2""#);
        assert!(printed.contains(ADVICE) && !printed.contains("pod-4"), "{printed}");
    }
    let node = &cluster.nodes[2];
    assert_eq!(node.query("/v1/top?app_id=stale&from=2023-11-14T10&to=2023-11-14T11")["coverage"]["lost"], 10);

    let key = node.run(0, "key create team --can read --apps si*");
    let bearer = format!("Bearer {}", key.split_whitespace().find(|word| word.starts_with("hm_")).unwrap());
    let listed = eventually("the list of a key", || {
        let answer = request(&node.http, "GET", "/v1/otlp/metrics-only", &[("authorization", &bearer)], b"")?;
        answer.body.get("rejected").cloned()
    });
    assert_eq!(Vec::from_iter(listed.as_object().unwrap().keys()), ["silent"]);
}

#[test]
fn an_assistant_is_told_of_the_rejected_points_of_the_apps_that_it_asks_about() {
    const LOST: &str = "could not count 10 requests";
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "otlp histograms --app s* --from 2023-11-14");
    let senders = [("shop", KNOWN_UNIT), ("search", KNOWN_UNIT), ("shop", UNKNOWN_UNIT), ("silent", UNKNOWN_UNIT)];
    export(node, &senders.map(|(app, unit)| resource(app, &format!("pod-{unit}"), unit, LONG_AGO)));
    let ask = |key: &str, tool: &str, mut arguments: Value| {
        arguments["from"] = json!("2023-11-14");
        arguments["to"] = json!("2023-11-15");
        call(node, key, tool, arguments)
    };

    for tool in ["statistics", "rank", "deploys"] {
        let text = eventually(tool, || ask("", tool, json!({"app": "shop"})).ok());
        assert!(text.contains(LOST) && !text.contains("exact"), "{text}");
        let text = eventually(tool, || ask("", tool, json!({"app": "search"})).ok());
        assert!(!text.contains("could not count"), "{text}");
    }
    eventually("an app without any accepted point", || {
        ask("", "statistics", json!({"app": "silent"})).err().filter(|why| why.contains(LOST))
    });
    let text = eventually("the ranking", || ask("", "rank", json!({"contains": "SHO"})).ok());
    assert!(text.contains(LOST) && !text.contains("silent"), "{text}");

    let key = node.run(0, "key create search --can read --apps search");
    let text = eventually("the ranking", || ask(key.trim(), "rank", json!({})).ok());
    assert!(!text.contains("could not count") && !text.contains("shop"), "{text}");
}

#[test]
fn points_from_a_clock_that_is_ahead_are_lost_at_the_present() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "otlp histograms --app s* --from 2023-11-14");
    export(node, &[resource("shop", "pod-2", KNOWN_UNIT, recently() + 1_000_000)]);
    assert_eq!(counted_and_lost(node, "shop")[1], Some(10));
    let printed = prints(node, "status --check -o json", r#"instance "pod-2""#);
    assert!(printed.contains("synchronize the clocks"), "{printed}");

    let promql = |app: &str| {
        node.query(&format!("/api/v1/query?query=increase(hourmark_requests_total%7Bapp_id=%22{app}%22%7D%5B1h%5D)"))
    };
    let result =
        eventually("PromQL warns", || Some(promql("shop")).filter(|all| all.to_string().contains("10 requests")));
    assert_eq!(result["data"]["result"], json!([]));
    assert!(!promql("search").to_string().contains("10 requests"));
}

#[test]
fn status_names_the_apps_whose_errors_cannot_be_seen_and_stays_healthy() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let event = |app: &str, minute: u64, status: Option<u16>| {
        let mut event = json!({"app_id": app, "timestamp": minute * 60_000, "response_time_ms": 12});
        status.into_iter().for_each(|status| event["status"] = json!(status));
        format!("{event}\n")
    };
    let minute = recently();
    let events = [event("blind", minute, None), event("seeing", minute, Some(200)), event("gone", LONG_AGO, None)];
    // Earlier outcomes do not show the errors of the present.
    node.post_surely("pods", 1, &(event("blind", minute - 20, Some(200)) + &events.concat()));

    prints(node, "status -o table", r#"note: the errors of "blind" cannot be seen"#);
    let status = eventually("the list", || {
        let status: Value = serde_json::from_str(&node.run(0, "status --check -o json")).unwrap();
        status["apps_without_outcomes"].is_array().then_some(status)
    });
    assert_eq!(status["apps_without_outcomes"], json!(["blind"]));
    assert!(!node.query("/v1/cluster/warnings").to_string().contains("blind"));
}

#[test]
fn points_without_a_status_stay_unknown_beside_failures() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "otlp histograms --app shop --from 2023-11-14");
    let changed =
        |old, new| resource("shop", "pod-1", KNOWN_UNIT, LONG_AGO).to_string().replace(old, new).parse().unwrap();
    export(node, &[changed("http.response.status_code", "other"), changed(r#""200""#, r#""500""#)]);
    let day = "from=2023-11-14&to=2023-11-15";
    for numbers in [
        node.query(&format!("/v1/summary?app_id=shop&{day}")),
        node.query(&format!("/v1/top?{day}"))["total"].take(),
        node.query("/v1/apps/shop/hours/2023-11-14T10"),
    ] {
        assert_eq!([&numbers["count"], &numbers["outcome_count"], &numbers["error_count"]], [20, 10, 10], "{numbers}");
    }
}
