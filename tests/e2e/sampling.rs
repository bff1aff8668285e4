//! A recorded sampling rate counts for the services behind the one that has sampled, and a caller's rate does not.

use crate::support::{Node, eventually, hourmark, request, single, three};
use hourmark_client::encode;
use serde_json::{Value, json};
use std::ops::Range;

const RANGE: &str = "from=2026-01-01&to=2026-01-02";

/// 2026-01-01T12:00:00Z.
const NOON_NS: u64 = 1_767_268_800_000_000_000;

const TENTH: &str = "ot=th:e6666666666666";

/// Ten of the hundred traces fail in `stock`.
const FIRST_FAILURE: u64 = 91;

/// Returns one request of an app in each of these traces. Only `web` has roots.
fn spans(app: &str, traces: Range<u64>, state: &str) -> Value {
    let span = |trace: u64| {
        let (id, parent) = if app == "web" { (trace, String::new()) } else { (1000 + trace, format!("{trace:016x}")) };
        let code = if app == "stock" && trace >= FIRST_FAILURE { 2 } else { 0 };
        json!({
            "traceId": format!("{trace:032x}"), "spanId": format!("{id:016x}"), "parentSpanId": parent, "traceState": state,
            "name": "work", "kind": 2, "status": {"code": code},
            "startTimeUnixNano": NOON_NS.to_string(), "endTimeUnixNano": (NOON_NS + 10_000_000).to_string(),
        })
    };
    let name = json!({"key": "service.name", "value": {"stringValue": app}});
    json!({"resource": {"attributes": [name]}, "scopeSpans": [{"spans": Vec::from_iter(traces.map(span))}]})
}

fn export(node: &Node, headers: &[(&str, &str)], resources: &[Value]) {
    let headers = [&[("content-type", "application/json")], headers].concat();
    let body = json!({"resourceSpans": resources}).to_string();
    let post = || request(&node.http, "POST", "/v1/traces", &headers, body.as_bytes());
    let response = eventually("an export", || post().filter(|response| response.status != 503));
    assert_eq!((response.status, response.body), (200, json!({})));
}

/// Returns the count of an app, and its requests that are lost to sampling.
fn counted_and_lost(node: &Node, headers: &[(&str, &str)], app: &str) -> [u64; 2] {
    let get = || request(&node.http, "GET", &format!("/v1/summary?app_id={app}&{RANGE}"), headers, &[]);
    let summary = eventually("a summary", || get().filter(|response| response.status != 503)).body;
    [&summary["count"], &summary["coverage"]["lost_by_reason"]["sampled"]].map(|number| number.as_u64().unwrap_or(0))
}

/// Waits until a node has the settings with the first root. Nothing else changes them in this cluster.
fn wait_for_root(node: &Node) {
    eventually("the stored root", || (node.query("/v1/settings")["revision"].as_u64() > Some(0)).then_some(()));
}

fn has_thousand(text: &str) -> bool {
    text.replace(',', "").contains("1000")
}

fn assert_estimates(node: &Node) {
    for (app, errors) in [("web", 0), ("cart", 0), ("stock", 100)] {
        let summary = node.query(&format!("/v1/summary?app_id={app}&{RANGE}"));
        let fields = ["count", "error_count", "estimated", "sample_count", "coverage"].map(|name| &summary[name]);
        assert_eq!(json!(fields), json!([1000, errors, true, 100, null]), "{summary}");

        let range = ["--from", "2026-01-01", "--to", "2026-01-02"];
        let output = hourmark(&[&["query", app, "-o", "table", "--server", &node.http], &range[..]].concat());
        let [table, notes] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert!(has_thousand(&table) && notes.contains("estimates from weighted samples"), "{table}{notes}");

        let increase = |matchers: &str| {
            let expression =
                encode(&format!(r#"sum(increase(hourmark_requests_total{{app_id="{app}"{matchers}}}[2h]))"#));
            let promql = node.query(&format!("/api/v1/query?query={expression}&time=2026-01-01T13:00:00Z"));
            (promql["data"]["result"][0]["value"][1].as_str().unwrap_or("0").to_owned(), promql["warnings"].to_string())
        };
        let (count, warnings) = increase("");
        assert!(count == "1000" && warnings.contains("estimates"), "{app}: {count} {warnings}");
        assert_eq!(increase(r#",outcome="error""#).0, errors.to_string());

        let parameters =
            json!({"name": "statistics", "arguments": {"app": app, "from": "2026-01-01", "to": "2026-01-02"}});
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": parameters}).to_string();
        let result = request(&node.http, "POST", "/mcp", &[("content-type", "application/json")], call.as_bytes());
        let result = result.unwrap().body.to_string();
        assert!(has_thousand(&result) && result.contains("estimates from sampled requests"), "{result}");
    }
}

#[test]
fn a_recorded_rate_counts_for_every_service_also_after_a_restart_and_a_restore() {
    let mut cluster = three();
    cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
    export(&cluster.nodes[0], &[], &[spans("web", 1..101, TENTH), spans("stock", 1..FIRST_FAILURE, TENTH)]);
    cluster.nodes.iter().for_each(wait_for_root);
    export(&cluster.nodes[1], &[], &[spans("cart", 1..101, TENTH)]);
    export(&cluster.nodes[2], &[], &[spans("stock", FIRST_FAILURE..101, TENTH)]);
    assert_estimates(&cluster.nodes[0]);

    for node in &mut cluster.nodes {
        node.signal("KILL");
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_whole(3);
    let restored = single(&[]);
    restored.nodes[0].wait_for_breakdowns();
    let backup = cluster.directory.path().join("backup");
    cluster.nodes[0].run(0, &format!("backup {}", backup.display()));
    restored.nodes[0].run(0, &format!("restore {}", backup.display()));

    for node in [&cluster.nodes[1], &restored.nodes[0]] {
        export(node, &[], &[spans("cart", 1..101, TENTH)]);
        assert_estimates(node);
        export(node, &[], &[spans("mail", 1..101, TENTH)]);
        assert_eq!(counted_and_lost(node, &[], "mail"), [1000, 0]);
    }
}

#[test]
fn spans_that_no_root_vouches_for_are_marked_and_their_retry_changes_nothing() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let early = [spans("cart", 1..101, TENTH)];
    export(node, &[], &early);
    assert_eq!(counted_and_lost(node, &[], "cart"), [100, 100]);

    export(node, &[], &[spans("web", 1..101, TENTH)]);
    export(node, &[], &early);
    assert_eq!(counted_and_lost(node, &[], "cart"), [100, 100]);

    export(node, &[], &[spans("bank", 1..1001, ""), spans("bank", 1001..1002, "ot=th:ffff")]);
    assert_eq!(counted_and_lost(node, &[], "bank"), [1001, 1]);
}

#[test]
fn the_roots_of_a_key_for_some_apps_vouch_for_other_apps_only_at_usual_rates() {
    const ONE_IN_4096: &str = "ot=th:fff";
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let bearer = |line: &str| format!("Bearer {}", node.run(0, line).trim());
    let (team, admin) = (bearer("key create team --can write --apps we*"), bearer("key create ops --can admin"));
    let (team, admin) = ([("authorization", team.as_str())], [("authorization", admin.as_str())]);
    export(node, &team, &[spans("web", 1..2, TENTH)]);
    export(node, &team, &[spans("web", 2..3, ONE_IN_4096)]);
    for (key, app, expected) in [(&team, "webhooks", [4106, 0]), (&admin, "cart", [11, 1])] {
        export(node, key, &[spans(app, 1..2, TENTH), spans(app, 2..3, ONE_IN_4096)]);
        assert_eq!(counted_and_lost(node, &admin, app), expected, "{app}");
    }
}

#[test]
fn the_roots_in_a_file_vouch_for_its_other_services() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let path = cluster.directory.path().join("spans.json");
    let exports = ["cart", "web", "stock"].map(|app| json!({"resourceSpans": [spans(app, 1..101, TENTH)]}).to_string());
    std::fs::write(&path, exports.join("\n")).unwrap();
    node.run(0, &format!("send {}", path.display()));
    assert_estimates(node);

    let conditions = ["--fail-if", "count<3000", "--fail-if", "count>3000"];
    let report = hourmark(&[&["report", path.to_str().unwrap(), "--fixed-app", "all"], &conditions[..]].concat());
    assert!(report.status.success(), "{report:?}");
}
