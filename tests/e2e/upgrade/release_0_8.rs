//! The fixture of 0.8.0, the first release with Prometheus sources, service hours, the edges of buckets, repetitions in batches, and the
//! history of incidents.

use super::check_backups;
use super::release_0_6::{check_directory, read};
use super::release_0_7::check_histograms_and_mute;
use crate::support::{Node, eventually};
use jiff::{SignedDuration, Timestamp};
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

    // The requests end a scrape before the position, also if no reader has run on this node.
    let time = |text: &Value| text.as_str().map(|text| text.parse::<Timestamp>().unwrap());
    let expected = time(&source["prometheus"]["read_until"]).unwrap() - SignedDuration::from_mins(1);
    eventually("the results end where the paused source has read", || {
        let summary = node.query("/v1/summary?app_id=scraped");
        (time(&summary["coverage"]["read_until"]) == Some(expected)).then_some(())
    });
}

/// Returns the fixture's incident as the node has it, and as 0.8.0 had it.
fn incidents(node: &Node, directory: &Path) -> (Value, Value) {
    let expected: Value = serde_json::from_str(&read(directory, "incident.json")).unwrap();
    (node.query(&format!("/v1/incidents/{}", expected["id"].as_str().unwrap())), expected)
}
