//! The fixtures of 0.7.0, the first release with histograms, compressed exemplars, regions in the series of instances, narrow mutes,
//! recoveries in incidents, and corrections of the clock that can be undone.

use super::release_0_6::{check_corrected_directory, check_corrected_requests, check_directory, read};
use super::{check_backups, check_responses};
use crate::support::{Node, eventually, request};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// Its responses include an app that is counted from histograms, and that app's incident. `tests/data/golden/histograms_directory.py` made it.
const WITH_HISTOGRAMS: &str = "0.7.0";

/// The log's clock was set back twice, and the second correction was undone. `tests/data/golden/repaired_directory.py` made it.
const WITH_REPAIR: &str = "0.7.0-repaired";

#[test]
fn a_directory_with_histograms_keeps_its_responses_its_mute_and_its_exemplars() {
    check_directory(WITH_HISTOGRAMS, |node, directory| {
        check_histograms_and_mute(node, directory);
        let responses: BTreeMap<String, Value> =
            serde_json::from_str(&read(directory, "directory-answers.json")).unwrap();
        assert_eq!(responses.len(), 8);
        for (path, expected) in &responses {
            assert_eq!(node.query(path), *expected, "{path}");
        }
    });
}

#[test]
fn backups_with_histograms_restore_their_responses_and_their_mute() {
    check_backups(WITH_HISTOGRAMS, check_histograms_and_mute);
}

#[test]
fn a_directory_with_a_repaired_clock_keeps_its_retained_events_and_its_requests() {
    check_directory(WITH_REPAIR, check_corrected_directory);
}

#[test]
fn backups_with_a_repaired_clock_restore_their_requests() {
    check_backups(WITH_REPAIR, check_corrected_requests);
}

/// Asserts that a node gives the responses of [`WITH_HISTOGRAMS`] even after a retry of an export, and has the narrow mute.
pub(super) fn check_histograms_and_mute(node: &Node, directory: &Path) {
    let body = read(directory, "export.json");
    let retry = || request(&node.http, "POST", "/v1/metrics", &[("content-type", "application/json")], body.as_bytes());
    assert_eq!(eventually("a response", || retry().filter(|one| one.status != 503)).status, 200);
    check_responses(node, directory);

    let mute =
        json!({"app_id": "shop", "prefix": null, "problem": "rejecting", "route": "GET /cart/{id}", "until": null});
    let mutes = node.query("/v1/mutes");
    assert!(mutes["mutes"].as_array().unwrap().contains(&mute), "{mutes}");
}
