//! Logs that are sent again after they have changed.

use crate::support::{HANG_GUARD, Node, binary, eventually, hourmark, single};
use flate2::{Compression, write::GzEncoder};
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

fn log(client: &str, lines: std::ops::Range<u32>) -> String {
    let line = |number: u32| {
        let time = format!("22/Dec/2026:20:{:02}:{:02} +0000", number / 60, number % 60);
        format!(r#"{client} - - [{time}] "GET /items/{number} HTTP/1.1" 200 512 "-" "curl/8" 0.020"#) + "\n"
    };
    lines.map(line).collect()
}

fn compressed(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

fn count(node: &Node, app: &str) -> u64 {
    node.get(&format!("/v1/apps/{app}/summary")).unwrap().body["count"].as_u64().unwrap_or(0)
}

/// Returns whether the file was accepted. Otherwise the command must have named the ways on.
fn send(node: &Node, file: &Path, content: impl AsRef<[u8]>, flags: &[&str]) -> bool {
    std::fs::write(file, content).unwrap();
    let sent = hourmark(&[&["send", file.to_str().unwrap(), "--server", &node.http], flags].concat());
    let told = String::from_utf8_lossy(&sent.stderr);
    let has_advice = ["was sent before", "--follow", "--again"].iter().all(|words| told.contains(words));
    assert!(sent.status.success() || (sent.status.code() == Some(1) && has_advice), "{sent:?}");
    sent.status.success()
}

#[test]
fn a_file_whose_beginning_was_sent_counts_nothing() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("access.log"));
    for (first, grown) in [(1, 2), (3, 4), (4, 5), (9, 10), (70, 900), (300, 301), (40, 7)] {
        let app = format!("shop{first}");
        let flags = ["--fixed-app", &app];
        let (text, grown) = (log("203.0.113.7", 0..first), log("203.0.113.7", 0..grown));
        assert!(send(node, &file, &text, &flags));
        assert!(!send(node, &file, &grown, &flags) && !send(node, &file, compressed(&grown), &flags), "{first}");
        assert!(send(node, &file, &text, &flags) && send(node, &file, compressed(&text), &flags), "{first}");
        assert_eq!(count(node, &app), u64::from(first));
    }
    let grown = log("203.0.113.7", 0..4);
    let checked = |lines| log("203.0.113.7", lines).replacen("/items/0", "/health", 1);
    assert!(send(node, &file, checked(0..10), &["--fixed-app", "checked"]));
    assert!(!send(node, &file, checked(0..15), &["--fixed-app", "checked", "--exclude", "/health"]));
    assert!(send(node, &file, &grown, &["--fixed-app", "shop3", "--lines", "4"]));
    assert_eq!(count(node, "shop3"), 4);
    assert!(send(node, &file, &grown, &["--fixed-app", "shop3", "--again"]));
    assert_eq!(count(node, "shop3"), 8);
}

#[test]
fn another_host_with_the_same_header_and_first_line_counts_in_full() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("requests.csv"));
    for own in ["7", "8"] {
        let rows = ["1", own].map(|ms| format!("shop,2026-12-22T20:15:03Z,{ms}\n")).concat();
        assert!(send(node, &file, format!("app,time,duration_ms\n{rows}"), &[]));
    }
    assert_eq!(count(node, "shop"), 4);
}

#[test]
fn following_and_sending_do_not_count_each_other_again() {
    let cluster = single(&[]);
    let (node, directory) = (&cluster.nodes[0], cluster.directory.path());
    let (file, state) = (directory.join("access.log"), directory.join("state"));
    let follow = ["--fixed-app", "shop", "--follow", "--state", state.to_str().unwrap()];
    assert!(send(node, &file, log("203.0.113.7", 0..3), &follow[..2]));
    assert!((0..2).all(|_| !send(node, &file, log("203.0.113.7", 0..4), &follow)));
    assert_eq!(count(node, "shop"), 3);

    std::fs::write(&file, log("203.0.113.8", 0..5)).unwrap();
    let mut command = Command::new("timeout");
    command.arg(HANG_GUARD.as_secs().to_string()).arg(binary()).arg("send").arg(&file).args(follow);
    let mut follower = command.args(["--server", &node.http]).stdout(Stdio::null()).spawn().unwrap();
    eventually("the followed lines", || (count(node, "shop") == 8).then_some(()));
    assert!(Command::new("kill").arg(follower.id().to_string()).status().unwrap().success());
    follower.wait().unwrap();
    assert!(!send(node, &file, compressed(&log("203.0.113.8", 0..20)), &follow[..2]));
    assert_eq!(count(node, "shop"), 8);
}
