//! The fixture of 0.8.0, the first release with Prometheus sources, service hours, the edges of buckets, repetitions in batches, and the
//! history of incidents.

use super::check_backups;
use super::release_0_6::{check_directory, read};
use super::release_0_7::check_histograms_and_mute;
use crate::support::Node;
use serde_json::{Value, json};
use std::path::Path;

/// `tests/data/golden/scraped_directory.py` made it.
const WITH_PROMETHEUS: &str = "0.8.0";

#[test]
fn a_directory_with_a_prometheus_source_keeps_its_responses_and_its_source() {
    check_directory(WITH_PROMETHEUS, |node, directory| {
        check_source(node, directory);
        let (found, expected) = incidents(node, directory);
        assert_eq!(found, expected);
    });
}

#[test]
fn backups_with_a_prometheus_source_restore_their_responses_and_their_source() {
    check_backups(WITH_PROMETHEUS, |node, directory| {
        check_source(node, directory);
        let (found, mut expected) = incidents(node, directory);
        expected.as_object_mut().unwrap().remove("actions");
        assert_eq!(found, expected);
    });
}

fn check_source(node: &Node, directory: &Path) {
    check_histograms_and_mute(node, directory);
    let source = &node.query("/v1/sources")["sources"][0];
    assert_eq!(json!([source["name"], source["state"]]), json!(["shop", "paused"]));
    assert!(source["prometheus"].is_object(), "{source}");
}

/// Returns the fixture's incident as the node has it, and as 0.8.0 had it.
fn incidents(node: &Node, directory: &Path) -> (Value, Value) {
    let expected: Value = serde_json::from_str(&read(directory, "incident.json")).unwrap();
    (node.query(&format!("/v1/incidents/{}", expected["id"].as_str().unwrap())), expected)
}
