//! The fixtures of 0.6.0, the first release with clock marks, a reserve for producers, tiers of environments and contrasts in incidents.

use super::{by_app, check_backups, check_operations_and_producers, retained_events};
use crate::support::{Node, event, eventually, request, unpack};
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::Path;

/// Its responses include the tiers, and an incident with a contrast. `tests/data/golden/tiers_directory.py` made it.
const WITH_TIERS: &str = "0.6.0";

/// The app `pods` has used up its share of the reserve. `tests/data/golden/reserve_directory.py` made it.
const WITH_RESERVE: &str = "0.6.0-reserve";

/// The log's clock was a year ahead while events were retained, and was then corrected. `tests/data/golden/corrected_directory.py` made it.
const WITH_CORRECTION: &str = "0.6.0-corrected";

#[test]
fn a_directory_with_clock_marks_keeps_its_responses_its_tiers_and_its_contrast() {
    check_directory(WITH_TIERS, check_operations_and_producers);
}

#[test]
fn backups_with_clock_marks_restore_their_responses_their_tiers_and_their_contrast() {
    check_backups(WITH_TIERS, check_operations_and_producers);
}

#[test]
fn a_directory_with_a_used_reserve_rejects_new_producers_only_for_the_app_that_used_it() {
    check_directory(WITH_RESERVE, |node, directory| {
        check_workers_and_pods(node, directory);
        let body = event("pods", "2026-01-01T12:00:00Z", "5");
        let headers = [("hourmark-producer", "pod-19"), ("hourmark-sequence", "0")];
        let response = eventually("a decision", || node.post(&headers, &body).filter(|one| one.status != 503));
        assert_eq!(response.refusal(), (429, "too_many_producers"));
        node.post_surely("other", 0, &body.replace("pods", "other"));
        assert_eq!(node.query("/v1/apps/other/summary")["count"], 1);
    });
}

#[test]
fn backups_with_a_used_reserve_restore_their_producers() {
    check_backups(WITH_RESERVE, check_workers_and_pods);
}

#[test]
fn a_directory_with_a_corrected_clock_keeps_its_retained_events_and_its_requests() {
    check_directory(WITH_CORRECTION, check_corrected_directory);
}

#[test]
fn backups_with_a_corrected_clock_restore_their_requests() {
    check_backups(WITH_CORRECTION, check_corrected_requests);
}

/// Calls `check` for a node that has opened a fixture, and again after the node has stored its own state and restarted.
pub(super) fn check_directory(version: &str, check: fn(&Node, &Path)) {
    let directory = unpack(version);
    let mut node = Node::moved(&directory.path().join("data"));
    for _ in 0..2 {
        node.start();
        check(&node, directory.path());
        node.signal("TERM");
    }
}

/// Asserts that a node remembers the producers of [`WITH_RESERVE`], both in the table and in the reserve.
fn check_workers_and_pods(node: &Node, directory: &Path) {
    let body = read(directory, "request-0.ndjson");
    for (producer, app) in [("w000000", "app-0"), ("w163770", "app-0"), ("pod-0", "pods"), ("pod-18", "pods")] {
        assert_eq!(node.post_surely(producer, 0, &body.replace("pods", app)).body["duplicate"], 1, "{producer}");
    }
    check_summaries(node, directory);
}

/// Asserts that a node has the requests of [`WITH_CORRECTION`], and also its retained events, which a backup lacks.
pub(super) fn check_corrected_directory(node: &Node, directory: &Path) {
    check_corrected_requests(node, directory);
    let expected = by_app(&read(directory, "events.ndjson"));
    assert_eq!(expected.len(), 102);
    assert_eq!(retained_events(node, &[]), expected);
}

/// Asserts that a node remembers the requests that [`WITH_CORRECTION`] received while its clock was ahead.
pub(super) fn check_corrected_requests(node: &Node, directory: &Path) {
    assert_eq!(node.post_surely("golden", 0, &read(directory, "request-0.ndjson")).body["duplicate"], 100);
    let body = read(directory, "body.ndjson");
    let headers = [("content-type", "application/x-ndjson")];
    let retry = || request(&node.http, "POST", "/v1/events?deduplicate=true", &headers, body.as_bytes());
    assert_eq!(eventually("an ack", || retry().filter(|one| one.status == 200)).body["duplicate"], 1);
    check_summaries(node, directory);
}

/// Asserts that a node gives the few responses of a small fixture, and passes `verify`.
fn check_summaries(node: &Node, directory: &Path) {
    let responses: BTreeMap<String, Value> = serde_json::from_str(&read(directory, "answers.json")).unwrap();
    assert!(!responses.is_empty());
    for (path, expected) in &responses {
        assert_eq!(node.query(path), *expected, "{path}");
    }
    node.run(0, "verify --timeout 120s");
}

pub(super) fn read(directory: &Path, name: &str) -> String {
    std::fs::read_to_string(directory.join(name)).unwrap()
}
