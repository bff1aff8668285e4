//! A failure without a duration counts as a failure, and a failure of 0 ms has a time.

use crate::support::{Node, Nodes, eventually, hourmark, single};
use hourmark_model::domain::{EventTime, ResponseTime};
use hourmark_model::format::BatchBuilder;
use serde_json::{Value, json};

const DAY: &str = "date=2026-01-01";
const NOON: EventTime = EventTime(1_767_268_800_000);
const NOTE: &str = "100 failed requests have no duration";

fn start() -> Nodes {
    let cluster = single(&[]);
    cluster.nodes[0].wait_for_breakdowns();
    cluster
}

fn write(cluster: &Nodes, name: &str, text: &str) -> String {
    let path = cluster.directory.path().join(name);
    std::fs::write(&path, text).unwrap();
    path.to_str().unwrap().to_owned()
}

/// Runs a command, and returns its exit code and all that it has printed.
fn run(line: &str) -> (i32, String) {
    let output = hourmark(&Vec::from_iter(line.split(' ')));
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn ask(node: &Node, line: &str) -> (i32, String) {
    run(&format!("{line} --server {}", node.http))
}

fn event(version: u32, status: u16, ms: Option<u32>) -> String {
    let labels = json!({"version": version.to_string()});
    json!({"app_id": "shop", "timestamp": NOON.0, "response_time_ms": ms, "status": status, "labels": labels})
        .to_string()
        + "\n"
}

fn numbers<const N: usize>(row: &Value, names: [&str; N]) -> [Option<f64>; N] {
    names.map(|name| row[name].as_f64())
}

#[test]
fn a_refused_connection_of_0_ms_counts_in_the_times_as_it_does_for_nginx() {
    let cluster = start();
    let node = &cluster.nodes[0];
    let line = |(status, seconds)| {
        format!(
            "192.0.2.1 - - [01/Jan/2026:12:00:00 +0000] \"POST /pay HTTP/1.1\" {status} 512 \"-\" \"curl/8\" {seconds}\n"
        )
    };
    let log = [(200, "0.020"), (200, "0.100"), (200, "1.880"), (502, "0.000")].map(line).concat();
    let file = write(&cluster, "access.log", &log);
    assert_eq!(ask(node, &format!("send {file} --fixed-app shop")).0, 0);

    let report: Value = serde_json::from_slice(&hourmark(&["report", &file, "-o", "json"]).stdout).unwrap();
    for row in [&report["total"], &node.query(&format!("/v1/apps/shop/summary?{DAY}"))] {
        let found = numbers(row, ["error_count", "min_ms", "median_ms", "average_ms", "sum_ms"]);
        assert_eq!(found, [1.0, 0.0, 60.0, 500.0, 2000.0].map(Some), "{row}");
        assert!(row.get("untimed_count").is_none(), "{row}");
    }
}

#[test]
fn a_canary_that_times_out_without_durations_shows_its_errors_and_fails_the_gate() {
    let cluster = start();
    let node = &cluster.nodes[0];
    let old = event(1, 200, Some(50)).repeat(1000);
    let canary = event(2, 200, Some(50)).repeat(900) + &event(2, 504, None).repeat(100);
    let receipt = node.post_surely("shop", 0, &(old.clone() + &canary)).body;
    assert_eq!([&receipt["accepted"], &receipt["rejected"]], [2000, 0]);

    let summary = node.query(&format!("/v1/apps/shop/summary?{DAY}&below=1000&apdex=1000"));
    let found = numbers(&summary, ["error_count", "untimed_count", "min_ms", "average_ms"]);
    assert_eq!(found, [100.0, 100.0, 50.0, 50.0].map(Some), "{summary}");
    assert_eq!([&summary["below"]["share"], &summary["apdex"]["value"]], [0.95, 0.95]);
    // For a series, the leader computes the statistics.
    let series = node.query(&format!("/v1/series?app_id=shop&{DAY}&step=1h"));
    assert_eq!(series["points"][0]["untimed_count"], 100, "{series}");
    for command in ["query shop --date 2026-01-01", "top --date 2026-01-01"] {
        let (code, text) = ask(node, command);
        assert!(code == 0 && text.contains(NOTE), "{text}");
    }

    let (code, text) =
        ask(node, "compare shop --version 2 --baseline 1 --date 2026-01-01 --fail-if errors>+1% -o table");
    assert!(code == 1 && text.contains("10.00%") && text.contains(NOTE), "{text}");
    let [old, canary] =
        [("old.ndjson", old), ("canary.ndjson", canary)].map(|(name, text)| write(&cluster, name, &text));
    let (code, text) = run(&format!("report {canary} --baseline {old} --fail-if errors>+1% -o table"));
    assert!(code == 1 && text.contains("10.00%") && text.contains(NOTE), "{text}");
}

#[test]
fn an_outage_without_any_duration_counts_and_passes_no_gate_on_times() {
    let cluster = start();
    let node = &cluster.nodes[0];
    let line = json!({"app_id": "shop", "timestamp": NOON.0, "status": 504}).to_string() + "\n";
    let file = write(&cluster, "outage.ndjson", &line.repeat(100));
    let (code, text) = ask(node, &format!("send {file} --format binary"));
    assert_eq!(code, 0, "{text}");
    let post = || node.post(&[("content-type", "application/json")], &line);
    assert_eq!(eventually("a response", || post().filter(|answer| answer.status != 503)).body["accepted"], 1);

    let summary = node.query(&format!("/v1/apps/shop/summary?{DAY}"));
    assert_eq!(numbers(&summary, ["count", "error_count", "untimed_count"]), [Some(101.0); 3]);
    let (code, text) = run(&format!("report {file} --fail-if p95>500"));
    assert!(code == 1 && text.contains("no request has a duration"), "{text}");
}

#[test]
fn a_file_that_the_previous_release_has_sent_counts_once() {
    let cluster = start();
    let node = &cluster.nodes[0];
    let file =
        write(&cluster, "shop.ndjson", &(event(1, 200, Some(50)) + &event(1, 502, Some(0)) + &event(1, 504, None)));
    // 0.8.0 has sent the second line with 0 ns, and has rejected the third.
    let mut sent = BatchBuilder::default();
    for ns in [50_000_000, 0] {
        sent.add("shop", NOON, ResponseTime(ns));
    }
    let batch = sent.finish();
    let headers = [
        ("content-type", "application/vnd.hourmark.batch"),
        ("hourmark-producer", "import"),
        ("hourmark-sequence", "0"),
    ];
    eventually("an ack", || node.post(&headers, &batch).filter(|answer| answer.status == 200));

    let (_, text) = ask(node, &format!("send {file} --format binary --producer import"));
    assert!(text.contains("the earlier import has rejected this failure"), "{text}");
    assert_eq!(node.query(&format!("/v1/apps/shop/summary?{DAY}"))["count"], 2);
}
