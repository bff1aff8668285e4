//! Nodes whose clock is a year ahead.

use crate::support::{Node, Nodes, event, eventually, hourmark, single, three};
use jiff::Timestamp;

const APPS: usize = 12;

fn set_clock_ahead(node: &mut Node) {
    let mut libraries =
        std::fs::read_dir("/usr/lib").unwrap().map(|entry| entry.unwrap().path().join("faketime/libfaketimeMT.so.1"));
    let library = libraries.find(|path| path.exists()).expect("libfaketime is installed").display().to_string();
    node.variables =
        vec![("LD_PRELOAD", library), ("FAKETIME", "+365d".into()), ("FAKETIME_DONT_FAKE_MONOTONIC", "1".into())];
}

fn send(node: &Node, sequence: u64) {
    let now = Timestamp::now().to_string();
    let body: String = (0..APPS).map(|app| event(&format!("app-{app}"), &now, "1")).collect();
    assert_eq!(node.post_surely("test", sequence, &body).body["accepted"], APPS);
}

/// Stores events, and stops all nodes. The first node then gets the wrong clock.
fn prepare(mut cluster: Nodes) -> Nodes {
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes[0].run(0, "settings --retention 90d --yes");
    cluster.nodes[0].run(0, "settings --event-retention 7d --yes");
    send(&cluster.nodes[0], 0);
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));
    set_clock_ahead(&mut cluster.nodes[0]);
    cluster
}

fn wait_for_warning(node: &Node, words: &str) {
    eventually(words, || {
        let status = hourmark(&["status", "-o", "table", "--server", &node.http]);
        String::from_utf8_lossy(&status.stdout).contains(words).then_some(())
    });
}

/// A change of the retention expires data immediately, by the time of the node that gets the request.
fn assert_nothing_expires(node: &Node) {
    eventually("the log line", || node.told().contains("expiry is held back").then_some(()));
    send(node, 1);
    node.run(0, "settings --retention 80d --yes");
    assert_eq!(node.query("/v1/top?last=400d")["total"]["count"], 2 * APPS);
    assert_eq!(node.run(0, "events").lines().count(), 2 * APPS);
}

#[test]
fn one_wrong_clock_expires_nothing_while_the_third_node_is_down() {
    let mut cluster = prepare(three());
    cluster.nodes[..2].iter_mut().for_each(Node::start);
    wait_for_warning(&cluster.nodes[1], "no majority of the nodes confirms");
    assert_nothing_expires(&cluster.nodes[0]);
    cluster.nodes[2].start();
    wait_for_warning(&cluster.nodes[1], "most other clocks show");
}

#[test]
fn a_single_node_waits_after_a_jump_until_its_operator_trusts_the_clock() {
    let mut cluster = prepare(single(&[]));
    let node = &mut cluster.nodes[0];
    node.start();
    wait_for_warning(node, "its clock has jumped");
    assert_nothing_expires(node);

    node.signal("TERM");
    std::fs::remove_file(cluster.directory.path().join("n1/clock")).unwrap();
    node.start();
    eventually("the expiry", || (node.query("/v1/apps")["apps"] == serde_json::json!([])).then_some(()));
}
