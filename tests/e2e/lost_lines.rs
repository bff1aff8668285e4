//! The rejected lines of an import count once as lost requests, until the user clears them.

use crate::support::{Node, event, hourmark, request, single};
use serde_json::json;
use std::path::Path;

const DAY: &str = "from=2026-03-01T00:00:00Z&to=2026-03-02T00:00:00Z";

/// A table in which the third line has this response time.
fn table(third: &str) -> String {
    let row = |(second, value)| format!("shop,2026-03-01T10:00:0{second}Z,{value}\n");
    String::from("app,time,duration_ms\n") + &String::from_iter((0..).zip(["1", third, "3", "4", "5", "6"]).map(row))
}

/// Returns the counted and the lost requests of an app.
fn requests(node: &Node, app: &str) -> [u64; 2] {
    let summary = node.query(&format!("/v1/apps/{app}/summary?{DAY}"));
    [&summary["count"], &summary["coverage"]["lost"]].map(|number| number.as_u64().unwrap_or(0))
}

/// Sends a file, and returns the messages.
fn send(node: &Node, file: &Path, content: &str, flags: &[&str]) -> String {
    std::fs::write(file, content).unwrap();
    let sent = hourmark(&[&["send", file.to_str().unwrap(), "--server", &node.http], flags].concat());
    String::from_utf8(sent.stderr).unwrap()
}

/// Runs the printed command that begins with these words, and returns its messages.
fn run_printed(told: &str, start: &str) -> String {
    let command = told.lines().map(str::trim).find(|line| line.starts_with(start)).expect(told);
    let output = hourmark(&command.split(' ').skip(1).chain(["--yes"]).collect::<Vec<_>>());
    assert!(output.status.success(), "{command}: {output:?}");
    String::from_utf8(output.stderr).unwrap()
}

fn upload(node: &Node, content: &str) {
    let answer = request(&node.http, "POST", "/v1/events?file=true", &[], content.as_bytes()).unwrap();
    assert_eq!(answer.status, 200, "{}", answer.body);
}

#[test]
fn a_rejected_line_is_lost_once_however_its_file_comes_again() {
    for is_uploaded_first in [false, true] {
        let cluster = single(&[]);
        let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("requests.csv"));
        let content = table("slow");
        send(node, &file, &content, &["--dry-run"]);
        if is_uploaded_first {
            upload(node, &content);
        }
        for has_new_losses in [!is_uploaded_first, false] {
            let told = send(node, &file, &content, &[]);
            assert_eq!(told.contains("erase --losses"), has_new_losses, "{told}");
            upload(node, &content);
            assert_eq!(requests(node, "shop"), [5, 1]);
        }
    }
}

#[test]
fn a_resumed_import_loses_each_line_once() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    // Some bodies have only rejected lines.
    let line = |number: u32| event("shop", "2026-03-01T10:00:00Z", if (30..70).contains(&number) { "-1" } else { "1" });
    let content = String::from_iter((0..100).map(line));
    for first in ["3", "0"] {
        let flags = ["--producer", "p", "--format", "binary", "--body-bytes", "1KiB", "--resume-at", first];
        send(node, &file, &content, &flags);
    }
    assert_eq!(requests(node, "shop"), [60, 40]);
}

#[test]
fn the_printed_command_clears_the_loss_of_a_corrected_line_and_keeps_the_events() {
    let mut cluster = single(&[]);
    let file = cluster.directory.path().join("requests.csv");
    let node = &mut cluster.nodes[0];
    let told = send(node, &file, &table("slow"), &[]);
    send(node, &file, &table("2"), &["--lines", "3"]);
    assert_eq!(requests(node, "shop"), [6, 1]);

    let erased =
        run_printed(&told, "hourmark erase --losses=shop --from 2026-03-01T10:00:00Z --to 2026-03-01T11:00:00Z");
    assert!(erased.contains("erased the lost requests in 1 hour of 1 app"), "{erased}");
    assert_eq!(requests(node, "shop"), [6, 0]);
    node.signal("KILL");
    node.start();
    assert_eq!(requests(node, "shop"), [6, 0]);
    node.run(3, "erase --losses shop --yes");
}

#[test]
fn an_undo_erases_the_losses_and_counts_them_as_neither_events_nor_calls() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("requests.csv"));
    let told = send(node, &file, &table("slow"), &[]);
    assert!(told.contains("To undo this import:"), "{told}");
    let erased = run_printed(&told, "hourmark erase --file");
    assert!(erased.contains("erased 5 events in 1 hour of 1 app\n"), "{erased}");
    send(node, &file, &table("2"), &["--again"]);
    assert_eq!(requests(node, "shop"), [6, 0]);
}

#[test]
fn an_app_with_only_losses_can_be_erased_and_a_strict_request_leaves_none() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let post = |query: &str| {
        let line = event("shop", "2026-03-01T10:00:00Z", "-1");
        let headers = [("Content-Type", "application/x-ndjson")];
        request(&node.http, "POST", &format!("/v1/events?errors_max=1&{query}"), &headers, line.as_bytes())
            .unwrap()
            .body
    };
    assert!(post("strict=true")["losses"].is_null());
    node.run(3, "erase shop --dry-run");
    for selection in ["shop", "--prefix sh"] {
        let range = json!({"app_id": "shop", "from": "2026-03-01T10:00:00Z", "to": "2026-03-01T11:00:00Z"});
        assert_eq!(post("deduplicate=false")["losses"], json!([range]));
        assert_eq!(node.run(0, &format!("erase {selection} --yes -o csv")), "apps,hours,events\n1,1,0\n");
        node.run(3, "erase shop --dry-run");
    }
}

#[test]
fn a_loss_belongs_to_the_environment_of_its_line() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("events.ndjson"));
    node.run(0, "settings --split-environments on --yes");
    let line = |(environment, value): (&str, i32)| {
        let labels = json!({"environment": environment});
        json!({"app_id": "shop", "timestamp": "2026-03-01T10:00:00Z", "response_time_ms": value, "labels": labels})
            .to_string()
            + "\n"
    };
    let content = String::from_iter([("prod", 1), ("test", 2), ("prod", -1)].map(line));
    let told = send(node, &file, &content, &["--format", "binary"]);
    assert!(told.contains("erase --losses=prod/shop --from"), "{told}");
    assert_eq!(["prod%2Fshop", "test%2Fshop"].map(|app| requests(node, app)), [[1, 1], [1, 0]]);
}
