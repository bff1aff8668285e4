//! Stopped clusters of three nodes, from releases that cannot be upgraded node by node. `tests/data/golden/cluster_directories.py` made them.

use super::release_0_6::read;
use super::{without_errors, without_quantiles};
use crate::support::{Node, Nodes, eventually, unpack, without_placement};
use hourmark_model::features::{FEATURE_LEVEL, FEATURE_LEVEL_MIN};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const FIRST_RELEASE: &str = "0.1.0";

/// A late release below [`FEATURE_LEVEL_MIN`].
const LATE_RELEASE: &str = "0.6.0";

/// An hour of an old app that has two old events, and that no stored response covers.
const LAST_HOUR: &str = "app_id=app-0&from=2026-01-03T00&to=2026-01-03T01";

#[test]
fn a_stopped_cluster_of_the_first_release_opens() {
    check_all_members(FIRST_RELEASE);
}

#[test]
fn a_stopped_cluster_of_a_late_release_opens() {
    check_all_members(LATE_RELEASE);
}

#[test]
fn a_stopped_cluster_of_the_first_release_opens_without_a_member_that_joins_later() {
    check_absent_member(FIRST_RELEASE);
}

#[test]
fn a_stopped_cluster_of_a_late_release_opens_without_a_member_that_joins_later() {
    check_absent_member(LATE_RELEASE);
}

fn check_all_members(release: &str) {
    let mut cluster = unpack_cluster(release);
    for node in &mut cluster.nodes {
        node.launch();
    }
    check_old_events(&cluster, 0, release);
    send_new_event(&cluster.nodes[0]);
    check_whole(&cluster, release);
}

fn check_absent_member(release: &str) {
    let mut cluster = unpack_cluster(release);
    // These files reveal that a directory is a copy, and a copy waits for all members. A real upgrade keeps the directories in place.
    for number in 1..=3 {
        for name in ["incarnation", "incarnations"] {
            let path = cluster.directory.path().join(format!("node-{number}/{name}"));
            if path.exists() {
                std::fs::remove_file(path).unwrap();
            }
        }
    }
    // The absent member is the one that created the cluster.
    for node in &mut cluster.nodes[1..] {
        node.launch();
    }
    check_old_events(&cluster, 1, release);
    send_new_event(&cluster.nodes[1]);
    for node in &cluster.nodes[1..] {
        check_new_event(node);
        assert_eq!(node.query("/v1/cluster")["feature_level"], FEATURE_LEVEL_MIN);
    }

    cluster.nodes[0].start();
    check_whole(&cluster, release);
}

/// Returns the nodes of a fixture on new ports, without starting them.
fn unpack_cluster(release: &str) -> Nodes {
    let directory = unpack(&format!("{release}-cluster"));
    let node = |number| Node::new(directory.path(), &format!("node-{number}"), None, &[]);
    let mut nodes: Vec<Node> = (1..=3).map(node).collect();
    let addresses: Vec<String> = nodes.iter().map(|node| node.cluster.clone()).collect();
    for node in &mut nodes {
        node.set("--join", &addresses.join(","));
    }
    Nodes { nodes, directory }
}

/// Asserts that all three nodes reach the level of this build, and have the old events and the new one in identical replicas.
fn check_whole(cluster: &Nodes, release: &str) {
    for (index, node) in cluster.nodes.iter().enumerate() {
        eventually("this build's level", || {
            (node.query("/v1/cluster")["feature_level"] == FEATURE_LEVEL).then_some(())
        });
        check_old_events(cluster, index, release);
        check_new_event(node);
    }
    cluster.wait_whole(3);
    cluster.wait_identical();
    cluster.nodes[0].run(0, "verify --timeout 120s");
}

/// Asserts that a node counts no retry of an old request, and gives the responses of the old release.
fn check_old_events(cluster: &Nodes, index: usize, release: &str) {
    let (node, directory) = (&cluster.nodes[index], cluster.directory.path());
    let responses: BTreeMap<String, Value> = serde_json::from_str(&read(directory, "answers.json")).unwrap();
    assert!(responses.len() > 20);
    let check_responses = || {
        for (path, expected) in &responses {
            let response = without_placement(node.query(path));
            if release != FIRST_RELEASE {
                assert_eq!(response, *expected, "{path}");
                continue;
            }
            // Quantiles have been interpolated since 0.1.0.
            let mut expected = without_quantiles(expected);
            // Events without a checkpoint are aggregated again. They are imported history, which 0.1.0 still counted as late.
            if path.contains("pending") {
                expected["late"] = json!(0);
            }
            assert_eq!(without_quantiles(&without_errors(&response)), expected, "{path}");
        }
    };
    check_responses();
    for sequence in 0..3 {
        let body = read(directory, &format!("request-{sequence}.ndjson"));
        let receipt = node.post_surely("golden", sequence, &body).body;
        assert_eq!(json!([receipt["accepted"], receipt["duplicate"]]), json!([0, body.lines().count()]), "{sequence}");
    }
    check_responses();
}

fn send_new_event(node: &Node) {
    let event = json!({
        "app_id": "app-0", "timestamp": "2026-01-03T00:20:00Z", "response_time_ms": 2,
        "route": "/new/7", "status": 503, "labels": {"tier": "gold"},
    });
    node.post_surely("new", 0, &format!("{event}\n"));
}

/// Asserts that the event of [`send_new_event`] counts once, and has kept its route, its status and its label.
fn check_new_event(node: &Node) {
    assert_eq!(node.query(&format!("/v1/summary?{LAST_HOUR}"))["count"], 3);
    for filter in ["route=/new/%7Bid%7D", "label=tier:gold"] {
        let summary = node.query(&format!("/v1/summary?{LAST_HOUR}&{filter}"));
        assert_eq!(json!([summary["count"], summary["error_count"]]), json!([1, 1]), "{filter}");
    }
}
