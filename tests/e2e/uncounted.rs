//! Requests that arrive in histograms are either counted or reported.

use crate::mcp::call;
use crate::support::{Node, eventually, hourmark, request, single, three_with};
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
    for line in [&format!("top {RANGE}"), &format!("query shop {RANGE}"), "status", "top --attention"] {
        let printed = prints(&nodes[1], line, r#""shop" are too low: requests from the instance "pod-2""#);
        assert!(printed.contains("TEMPORALITY_PREFERENCE=delta") && !printed.contains("exact"), "{printed}");
    }
    let printed = prints(&nodes[1], &format!("query search {RANGE}"), "only the accepted points");
    assert!(!printed.contains("warning") && !printed.contains("exact"), "{printed}");

    for (scope, is_told) in [("search", false), ("shop", true)] {
        let created = nodes[1].run(0, &format!("key create {scope} --can read --apps {scope}"));
        let key = created.split_whitespace().find(|word| word.starts_with("hm_")).unwrap();
        let printed = prints(&nodes[1], &format!("top {RANGE} --key {key}"), "histogram buckets");
        assert_eq!((printed.contains("pod-2"), printed.contains("mail")), (is_told, false), "{printed}");
    }
}

#[test]
fn an_assistant_is_told_of_the_rejected_points_of_the_apps_that_it_asks_about() {
    let cluster = three_with(&[]);
    let nodes = &cluster.nodes;
    // The first export waits until the cluster accepts them.
    export(&nodes[0], &[resource("mail", "mail-1", CUMULATIVE)]);
    nodes[0].run(0, "otlp histograms --app s* --from 2023-11-14");
    let accepted = [resource("shop", "pod-1", DELTA), resource("search", "pod-3", DELTA)];
    export(
        &nodes[0],
        &[accepted, [resource("shop", "pod-2", CUMULATIVE), resource("silent", "pod-4", CUMULATIVE)]].concat(),
    );
    let ask = |key: &str, tool: &str, mut arguments: Value| {
        arguments["from"] = json!("2023-11-14");
        arguments["to"] = json!("2023-11-15");
        call(&nodes[1], key, tool, arguments)
    };

    for tool in ["statistics", "rank", "deploys", "objectives"] {
        let text =
            eventually(tool, || ask("", tool, json!({"app": "shop"})).ok().filter(|text| text.contains("pod-2")));
        assert!(
            text.contains(r#"INCOMPLETE: "the counts of \"shop\" are too low"#) && !text.contains("exact"),
            "{text}"
        );
        let text = eventually(tool, || ask("", tool, json!({"app": "search"})).ok());
        assert!(!text.contains("INCOMPLETE"), "{text}");
    }
    eventually("an app without any accepted point", || {
        ask("", "statistics", json!({"app": "silent"})).err().filter(|why| why.contains("pod-4"))
    });
    let text = eventually("the ranking", || {
        ask("", "rank", json!({"contains": "SHO"})).ok().filter(|text| text.contains("pod-2"))
    });
    assert!(!text.contains("silent"), "{text}");

    let key = nodes[1].run(0, "key create search --can read --apps search");
    let text = eventually("the ranking", || ask(key.trim(), "rank", json!({})).ok());
    assert!(!text.contains("INCOMPLETE") && !text.contains("shop"), "{text}");
}

#[test]
fn points_from_a_wrong_clock_are_a_warning_also_in_an_empty_promql_result() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    export(node, &[resource("mail", "mail-1", DELTA)]);
    node.run(0, "otlp histograms --app s* --from 2023-11-14");
    // These times are in the year 2150.
    let ahead = resource("shop", "pod-2", DELTA).to_string().replace("16999560", "56999560");
    export(node, &[ahead.parse().unwrap()]);
    let printed = prints(node, "status -o json", "cluster_warnings");
    assert!(printed.contains(r#"instance "pod-2""#) && printed.contains("synchronize the clocks"), "{printed}");

    let promql = |app: &str| node.query(&format!("/api/v1/query?query=hourmark_responses%7Bapp_id=%22{app}%22%7D"));
    let result = eventually("PromQL warns", || Some(promql("shop")).filter(|all| all.to_string().contains("pod-2")));
    assert_eq!(result["data"]["result"], json!([]));
    assert!(!promql("search").to_string().contains("pod-2"));
}

#[test]
fn points_without_a_status_stay_unknown_beside_failures() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    node.run(0, "otlp histograms --app shop --from 2023-11-14");
    let changed = |old, new| resource("shop", "pod-1", DELTA).to_string().replace(old, new).parse().unwrap();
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
