//! The slowest and failed requests: their selection, their settings and their erasure.

use crate::support::{Node, eventually, hourmark, is_on_disk, single, three_with};
use jiff::Timestamp;
use serde_json::{Value, json};

/// Returns events with these response times, which are also their trace IDs. Those with a message have failed.
fn events(app: &str, hours_ago: i64, requests: &[(u64, &str)]) -> String {
    let time = Timestamp::now().as_millisecond() - hours_ago * 3_600_000;
    let line = |(ms, message): &(u64, &str)| {
        let labels = json!({"version": ms % 2});
        json!({"app_id": app, "timestamp": time, "response_time_ms": ms, "route": "/pay", "trace_id": ms, "error": message, "labels": labels}).to_string() + "\n"
    };
    requests.iter().map(line).collect()
}

fn list(node: &Node, parameters: &str, field: &str) -> Value {
    node.query(&format!("/v1/exemplars?{parameters}"))["exemplars"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| one[field].clone())
        .collect()
}

#[test]
fn exemplars_are_read_at_any_node_within_scopes_and_leave_every_disk_with_their_app() {
    let cluster = three_with(&["--write-out-interval", "1s"]);
    let nodes = &cluster.nodes;
    nodes.iter().for_each(Node::wait_for_breakdowns);
    let body = events("shop", 1, &[(7, ""), (9, ""), (8, ""), (1, "=private text of a@example.com")])
        + &events("mail", 1, &[(2, "bounced")]);
    nodes[0].post_surely("test", 1, &body);
    for node in nodes {
        assert_eq!(list(node, "app_id=shop&kind=slowest", "trace_id"), json!(["9", "8"]));
        eventually("it is stored", || {
            (list(node, "app_id=shop&consistency=local", "error_message") == json!(["=private text of {id}"]))
                .then_some(())
        });
    }
    assert_eq!(list(&nodes[0], "app_id=shop&kind=slowest&route=/pay&label=version:0", "trace_id"), json!(["8"]));
    assert!(nodes[1].run(0, "exemplars shop -o csv").contains(",/pay,1,'=private text"));
    nodes[1].run(3, "exemplars shop --route /pa");
    let backups = tempfile::tempdir().unwrap();
    nodes[0].run(0, &format!("backup {}", backups.path().display()));
    nodes[0].run(0, "verify");
    let data = cluster.directory.path();
    assert!(is_on_disk(data, "private text") && !is_on_disk(data, "a@example.com"));

    nodes[0].run(0, "erase shop --yes");
    nodes[2].run(3, "exemplars shop");
    eventually("no file has the message", || (!is_on_disk(data, "private text")).then_some(()));
    let key = nodes[0].run(0, "key create mail --can read --apps mail");
    nodes[0].run(0, "key create operator --can admin");
    assert!(nodes[0].run(0, &format!("exemplars mail -o table --key {}", key.trim())).contains("\n    bounced\n"));
    nodes[0].run(2, &format!("exemplars shop --key {}", key.trim()));
}

#[test]
fn settings_limit_what_is_kept() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let body: String = [20, 10, 6, 4]
        .map(|hours| events("shop", hours, &[(hours as u64, if hours == 20 { "rare" } else { "common" })]))
        .concat();
    node.post_surely("test", 1, &body);
    assert_eq!(list(node, "app_id=shop&limit=2", "error_message"), json!(["common", "rare"]));
    node.run(0, "settings --error-messages off");
    node.post_surely("test", 2, &events("shop", 1, &[(1, "private")]));
    assert_eq!(list(node, "app_id=shop&last=2h", "error_message"), json!([null]));
    for (setting, left) in [
        ("--retention 15h", json!(["1", "4", "6", "10"])),
        ("--minute-retention 8h", json!(["1", "4", "6"])),
        ("--exemplar-disk-max 3B", json!(["1"])),
        ("--exemplar-disk-max off", json!([])),
    ] {
        node.run(0, &format!("settings {setting} --yes"));
        eventually(setting, || (list(node, "app_id=shop", "trace_id") == left).then_some(()));
    }
    assert_eq!(node.query("/v1/summary?app_id=shop")["count"], 4);
}

#[test]
fn a_report_counts_similar_errors_together_and_lists_the_slowest_requests() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let usual =
        events("shop", 1, &[(1, "order 1 is late"), (2, "order 22 is late"), (3, "`token=abc"), (4, "")]).repeat(3000);
    std::fs::write(&file, usual + &events("shop", 1, &[(90, "")])).unwrap();
    let report = |flags: &[&str]| {
        String::from_utf8(hourmark(&[&["report", file.path().to_str().unwrap()], flags].concat()).stdout).unwrap()
    };
    for flags in [&["-o", "json"][..], &["-o", "json", "--group-by", "version"]] {
        let json: Value = serde_json::from_str(&report(flags)).unwrap();
        let errors: Value =
            json["errors"].as_array().unwrap().iter().map(|one| json!([one["count"], one["error_message"]])).collect();
        assert_eq!(errors, json!([[6000, "order 1 is late"], [3000, "`token={secret}"]]));
        assert_eq!([&json["slowest"][0]["trace_id"], &json["slowest"][9]["trace_id"]], ["90", "4"]);
    }
    assert!(report(&["-o", "markdown"]).contains("- `` 3000 x `token={secret}  (first in shop, trace 3) ``"));
}
