//! A result says what it lacks, and no verdict rests on requests that were not counted.

use crate::mcp;
use crate::support::{Node, eventually, hourmark, request, single};
use serde_json::{Value, json};
use std::time::{SystemTime, UNIX_EPOCH};

const JSON: [(&str, &str); 1] = [("content-type", "application/json")];

/// Returns the start of a minute that has ended, in ms.
fn recently_ms() -> u64 {
    (SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() / 60 - 2) * 60_000
}

fn lines(app: &str, version: &str, time_ms: u64, ms: i64, count: usize) -> String {
    let event = json!({"app_id": app, "timestamp": time_ms, "response_time_ms": ms, "status": 200, "labels": {"version": version}});
    format!("{event}\n").repeat(count)
}

/// Exports a delta point with so many requests of about 15 ms. Without buckets, the point is rejected.
fn export(node: &Node, app: &str, pod: &str, status: Option<&str>, count: u64, has_buckets: bool) {
    let attributes = |pairs: &[(&str, &str)]| -> Value {
        pairs.iter().map(|(key, value)| json!({"key": key, "value": {"stringValue": value}})).collect()
    };
    let start_ns = recently_ms() * 1_000_000;
    let mut point = json!({
        "startTimeUnixNano": start_ns, "timeUnixNano": start_ns + 15_000_000_000, "count": count, "sum": count * 15,
        "attributes": attributes(&Vec::from_iter(status.map(|status| ("http.response.status_code", status)))),
    });
    if has_buckets {
        point["explicitBounds"] = json!([10, 25]);
        point["bucketCounts"] = json!([0, count, 0]);
    }
    let histogram = json!({"aggregationTemporality": 1, "dataPoints": [point]});
    let body = json!({"resourceMetrics": [{
        "resource": {"attributes": attributes(&[("service.name", app), ("service.instance.id", pod)])},
        "scopeMetrics": [{"metrics": [{"name": "http.server.request.duration", "unit": "ms", "histogram": histogram}]}],
    }]});
    // The second one is a retry.
    for _ in 0..2 {
        let post = || request(&node.http, "POST", "/v1/metrics", &JSON, body.to_string().as_bytes());
        eventually("the export is answered", || post().filter(|answer| answer.status == 200));
    }
}

/// Runs `check` on a node that `fill` has filled, on the same node after a restart, and on one that has restored its backup.
fn always(fill: impl Fn(&Node), check: impl Fn(&Node)) {
    let (mut original, restored) = (single(&[]), single(&[]));
    let backup = original.directory.path().join("backup");
    let node = &mut original.nodes[0];
    node.wait_for_breakdowns();
    fill(node);
    check(node);
    node.run(0, &format!("backup {}", backup.display()));
    node.signal("TERM");
    node.start();
    check(node);
    let node = &restored.nodes[0];
    node.wait_for_breakdowns();
    // This makes the empty node look up its losses before the restore brings any.
    node.query("/v1/top?last=3h");
    node.run(0, &format!("restore {}", backup.display()));
    check(node);
}

/// Returns all that a command prints, and its exit code.
fn printed(node: &Node, line: &str) -> (String, Option<i32>) {
    let output = hourmark(&line.split(' ').chain(["--server", &node.http]).collect::<Vec<_>>());
    (String::from_utf8([output.stdout, output.stderr].concat()).unwrap(), output.status.code())
}

fn budget(node: &Node, app: &str) -> Value {
    node.query(&format!("/v1/objectives?app_id={app}&last=3h"))["objectives"][0]["budgets"][0].clone()
}

#[track_caller]
fn assert_undecided(node: &Node, app: &str) {
    assert_eq!(budget(node, app)["state"], "within_bounds", "{}", budget(node, app));
    let summary = node.query(&format!("/v1/summary?app_id={app}&last=3h&below=2s&slo=99"));
    assert_eq!(summary["slo"]["state"], "within_bounds", "{summary}");
    let assistant = mcp::call(node, "", "objectives", json!({"app": app})).unwrap();
    for text in
        [printed(node, "slo list --last 3h -o table").0, printed(node, "report --cluster --last 3h").0, assistant]
    {
        assert!(text.to_lowercase().contains("undecided") && !text.contains("Met"), "{text}");
    }
}

#[track_caller]
fn assert_lost(node: &Node, app: &str, reason: &str, requests: u64) {
    for route in ["summary?", "series?step=1h&", "top?group_by=route&", "labels?"] {
        let found = node.query(&format!("/v1/{route}app_id={app}&last=3h"));
        assert_eq!(found["coverage"], json!({"lost": requests, "lost_by_reason": {reason: requests}}), "{route}");
    }
    let local = || node.query("/v1/top?last=3h&consistency=local")["coverage"]["lost"].as_u64();
    assert_eq!(eventually("the replica has the losses", local), requests);
    let promql = node.query("/api/v1/query?query=increase(hourmark_requests_total%5B1h%5D)");
    let assistant = mcp::call(node, "", "statistics", json!({"app": app, "from": "-3h"})).unwrap();
    let commands =
        [format!("query {app} --last 3h"), "top --last 3h".to_owned(), "report --cluster --last 3h".to_owned()];
    for text in
        commands.map(|line| printed(node, &line).0).into_iter().chain([promql["warnings"].to_string(), assistant])
    {
        assert!(text.contains(&format!("{requests} requests")), "{text}");
    }
}

#[test]
fn rejected_lines_make_an_objective_and_a_gate_undecided() {
    let gate = "compare cart --version 2 --baseline 1 --fail-if errors>5%";
    always(
        |node| {
            let time_ms = recently_ms();
            node.run(0, "slo set cart --objective 99");
            node.post_surely(
                "pods",
                1,
                &(lines("cart", "1", time_ms, 10, 1000) + &lines("cart", "2", time_ms, 10, 900)),
            );
            assert_eq!(budget(node, "cart")["state"], "met");
            node.run(0, gate);
            let body = lines("cart", "2", time_ms, 10, 1) + &lines("cart", "2", time_ms, -1, 99) + "timeout\n";
            for _ in 0..2 {
                assert_eq!(node.post_surely("pods", 2, &body).body["rejected"], 100);
            }
        },
        |node| {
            assert_lost(node, "cart", "invalid", 100);
            assert_undecided(node, "cart");
            let (text, code) = printed(node, gate);
            assert!(code == Some(1) && text.contains("lost"), "{text}");
        },
    );
}

#[test]
fn a_histogram_without_statuses_does_not_meet_its_objective() {
    always(
        |node| {
            node.run(0, "slo set orders --objective 99 --below 2s");
            node.run(0, "otlp histograms --app orders --from -1h");
            export(node, "orders", "pod-1", None, 900, true);
        },
        |node| {
            assert_eq!(node.query("/v1/summary?app_id=orders&last=3h")["coverage"], json!({"without_outcome": 900}));
            assert_undecided(node, "orders");
            eventually("status names the app", || printed(node, "status -o table").0.contains("orders").then_some(()));
        },
    );
}

#[test]
fn the_rejected_points_of_a_failing_pod_stay_known() {
    always(
        |node| {
            node.run(0, "slo set shop --objective 99");
            node.run(0, "otlp histograms --app shop --from -1h");
            export(node, "shop", "pod-1", Some("200"), 900, true);
            export(node, "shop", "pod-2", Some("500"), 800, false);
        },
        |node| {
            assert_lost(node, "shop", "histogram", 800);
            assert_undecided(node, "shop");
        },
    );
}

#[test]
fn one_bad_line_among_many_decides_nothing_and_a_complete_result_is_quiet() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let time_ms = recently_ms();
    node.run(0, "slo set cart --objective 99.9");
    node.post_surely(
        "pods",
        1,
        &(lines("cart", "1", time_ms, 10, 10_000) + "oops\n" + &lines("mail", "1", time_ms, 10, 1)),
    );
    let found = budget(node, "cart");
    assert_eq!((&found["state"], &found["coverage"]["lost"]), (&json!("met"), &json!(1)), "{found}");
    assert_eq!(node.query("/v1/summary?app_id=mail&last=3h").get("coverage"), None);
    assert_eq!(node.query("/v1/attention?at=now").get("unchecked"), None);

    node.post_surely("pods", 2, &(lines("mail", "1", time_ms, 10, 1) + &lines("mail", "1", time_ms, -1, 5)));
    assert_eq!(node.query("/v1/attention?at=now")["unchecked"]["apps"], json!(["mail"]));
    node.run(0, "erase mail --yes");
    assert_eq!(node.query("/v1/top?last=3h")["coverage"]["lost"], 1);
}

#[test]
fn losses_create_no_app_and_stay_within_a_scope() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let time_ms = recently_ms();
    let key = node.run(0, "key create team --can read,write --apps mail");
    let bearer = format!("Bearer {}", key.split_whitespace().find(|word| word.starts_with("hm_")).unwrap());
    let body = lines("mail", "1", time_ms, 10, 1) + &lines("cart", "1", time_ms, -1, 7);
    assert_eq!(node.post(&[("authorization", &bearer)], body).unwrap().body["rejected"], 7);
    assert_eq!(node.query("/v1/top?last=3h").get("coverage"), None);

    let garbage: String = (0..2000).map(|number| lines(&format!("junk-{number}"), "1", time_ms, -1, 1)).collect();
    for _ in 0..2 {
        assert_eq!(node.post(&[], &garbage).unwrap().refusal(), (400, "all_lines_rejected"));
    }
    assert_eq!(node.query("/v1/apps")["apps"].as_array().unwrap().len(), 1);
    assert_eq!(node.query("/v1/top?last=3h")["coverage"]["lost"], 500);
    let scoped = request(&node.http, "GET", "/v1/top?last=3h", &[("authorization", &bearer)], b"").unwrap();
    assert_eq!(scoped.body.get("coverage"), None);
}
