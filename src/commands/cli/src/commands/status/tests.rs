//! What `hourmark status` says about views of a cluster.

use super::judge::{Status, problems};
use super::show::rounded_bytes;
use crate::cluster_view::ClusterView;
use serde_json::json;
use std::collections::BTreeMap;

fn view(applied: u64, disk: Option<u64>) -> ClusterView {
    let view = json!({
        "cluster_id": "c0ffee", "settings": {}, "disk_used_bytes": disk, "feature_level": 2,
        "nodes": [
            {"id": 1, "name": "node-1", "http_addr": "127.0.0.1:3600", "cluster_addr": "127.0.0.1:3601", "alive": true,
             "version": "0.2.0"},
            {"id": 2, "name": "node-2", "http_addr": "127.0.0.1:3610", "cluster_addr": "127.0.0.1:3611", "alive": false},
        ],
        "partitions": [
            {"id": 0, "leader": 1, "replicas": [1, 2], "term": 3, "commit_offset": 100, "consumed_offset": 90,
             "lag_events": 12, "applied_offset": applied},
            {"id": 1, "leader": null, "replicas": [2], "term": 4},
        ],
    });
    serde_json::from_value(view).unwrap()
}

#[test]
fn status_shows_leaders_lag_and_disk() {
    let own = BTreeMap::from([(1, view(100, Some(12 << 20))), (2, view(93, None))]);
    assert_eq!(
        Status::new(&view(100, None), &own, &[]).to_text(),
        "cluster c0ffee (feature level 2)\n1 of 2 nodes alive, 1 of 2 partitions have a leader\n\
         warning: node-2 (node 2) is down\n\n\
         node  name    http_addr       cluster_addr    alive  leads  replicas  disk   version\n   \
            1  node-1  127.0.0.1:3600  127.0.0.1:3601  yes        1         1  12MiB  0.2.0\n   \
            2  node-2  127.0.0.1:3610  127.0.0.1:3611  no         0         2\n\n\
         partition  leader  replicas        term  commit  consumed  lag  behind\n        \
                 0  node-1  node-1, node-2     3     100        90   12       7\n        \
                 1  none    node-2             4\n"
    );
}

#[test]
fn without_a_majority_the_tables_show_the_replicas_of_the_survivor() {
    let mut view = view(100, None);
    view.node_id = 1;
    view.partitions.truncate(1);
    view.partitions[0].leader = None;
    view.partitions[0].replicas.clear();
    let status = Status::new(&view, &BTreeMap::from([(1, view.clone())]), &[]);
    assert_eq!(status.nodes_table().rows.iter().map(|row| row[6].as_str()).collect::<Vec<_>>(), ["1", "0"]);
    assert!(status.to_text().lines().any(|line| line.split_whitespace().take(3).eq(["0", "none", "node-1"])));

    // Programs still get the replicas that are known to be in sync.
    let json = serde_json::to_value(&status).unwrap();
    assert_eq!((&json["nodes"][0]["replicas"], &json["partitions"][0]["replicas"]), (&json!(0), &json!([])));
    assert!(status.to_csv().contains("0,none,,3,"));
}

#[test]
fn sources_show_their_lag_and_a_stopped_one_is_a_problem() {
    let sources = json!([
        {"name": "api", "topic": "a", "state": "running", "node": 1, "lag_records": 42},
        {"name": "shop", "topic": "s", "state": "stopped", "error": "records are missing"},
    ]);
    let status = Status::new(&view(100, None), &BTreeMap::new(), &[]);
    let text = status.with_sources(Ok(serde_json::from_value(sources).unwrap())).to_text();
    assert!(text.contains("\nwarning: source shop is stopped: records are missing\n"), "{text}");
    assert!(text.lines().any(|line| line.split_whitespace().eq(["api", "a", "running", "node-1", "42"])), "{text}");
}

#[test]
fn rejected_records_are_a_warning_that_does_not_fail_the_check() {
    let sources = json!([{
        "name": "api", "topic": "a", "state": "running", "accepted": 1, "rejected": 9, "last_rejection": "missing_app_id"
    }]);
    let status = Status::new(&view(100, None), &BTreeMap::new(), &[]);
    let problems = status.problems.clone();
    let status = status.with_sources(Ok(serde_json::from_value(sources).unwrap()));
    let text = status.to_text();
    assert!(text.contains("source api has rejected 9 of 10 records, most recently with missing_app_id"), "{text}");
    assert_eq!(status.problems, problems);
}

#[test]
fn a_failing_receiver_and_a_muted_cluster_are_warnings_that_do_not_fail_the_check() {
    let failing = json!([{"name": "team", "since": "2026-11-22T20:05:00Z", "pending": 2, "error": "timed out"}]);
    let health = json!({"open_incidents": 2, "receivers": 1, "failing": failing, "muted": true});
    let status = Status::new(&view(100, None), &BTreeMap::new(), &[]);
    let problems = status.problems.clone();
    let status = status.with_notifications(Ok(serde_json::from_value(health).unwrap()));
    let text = status.to_text();
    assert!(text.contains("receiver team has been failing since 2026-11-22T20:05:00Z: timed out\n"), "{text}");
    assert!(text.contains("\nwarning: all notifications are muted"), "{text}");
    assert_eq!(status.problems, problems);
}

#[test]
fn an_unfinished_upgrade_is_a_warning_that_does_not_fail_the_check() {
    let [mixed, upgraded] = [7, 10].map(|level| {
        let mut view = view(100, None);
        view.nodes[0].feature_level = Some(level);
        view.nodes[1].feature_level = Some(10);
        Status::new(&view, &BTreeMap::new(), &[])
    });
    assert!(mixed.to_text().contains("\nwarning: node-1 (node 1) needs an upgrade from feature level 7 to 10\n"));
    assert!(!upgraded.to_text().contains("upgrade"));
    assert_eq!(mixed.problems, upgraded.problems);
}

#[test]
fn a_warning_names_its_node_in_the_table_and_numbers_it_in_json() {
    let mut view = view(100, None);
    view.node_id = 2;
    view.security.warnings.push("exposed".to_owned());
    let status = Status::new(&view, &BTreeMap::new(), &[]);
    assert!(status.to_text().contains("\nwarning: node-2: exposed\n"));
    assert_eq!(serde_json::to_value(&status).unwrap()["warnings"], json!(["node 2: exposed"]));
}

#[test]
fn nodes_that_are_down_or_unreachable_and_missing_replicas_are_problems() {
    let mut view = view(100, None);
    view.settings.replication_factor = 3;
    view.partitions[0].replicas.pop();
    assert_eq!(
        problems(&view, &BTreeMap::new(), true),
        [
            "node-1 (node 1) did not respond at 127.0.0.1:3600; check its address and its certificate",
            "node-2 (node 2) is down",
            "1 of 2 partitions have fewer than 2 replicas in sync",
        ]
    );
}

#[test]
fn a_cluster_that_tells_only_the_contracts_fields_is_shown_too() {
    let status = Status::new(&view(100, None), &BTreeMap::new(), &[]);
    assert_eq!(status.partitions[0].behind, None);
    assert!(status.to_text().contains("node-2"));
}

#[test]
fn bytes_are_rounded_down_to_units_that_say_enough() {
    assert_eq!(rounded_bytes(12 << 20 | 4711), "12MiB");
    assert_eq!(rounded_bytes(9 << 20), "9MiB");
    assert_eq!(rounded_bytes((9 << 20) + 5000), "9220KiB");
    assert_eq!(rounded_bytes(5), "5B");
}

#[test]
fn nodes_that_the_partitions_leave_without_a_replica_are_noted() {
    let mut view = view(100, None);
    assert!(!Status::new(&view, &BTreeMap::new(), &[]).to_text().contains("without a replica"));
    view.settings.replication_factor = 1;
    view.partitions.truncate(1);
    let nodes = view.nodes.len();
    let note = format!(
        "note: the partitions leave {} of {nodes} nodes without a replica; this size needs at least {nodes} partitions",
        nodes - 1
    );
    assert!(Status::new(&view, &BTreeMap::new(), &[]).to_text().contains(&note));
}
