//! The log at its default level: no warnings while nodes start and stop cleanly, and a warning when a node is lost.

use crate::support::{Node, Nodes, binary, eventually, request, reserve_ports, three};
use std::fs::File;
use std::process::{Child, Command, Stdio};

/// Parts of the warnings that are logged because time has passed. An overloaded machine can cause any of them.
const CAUSED_BY_SLOWNESS: [&str; 9] = [
    "has been unreachable for",
    "still waiting",
    "timed out waiting for",
    "stalled",
    "no data was received",
    "cannot commit a change to the cluster metadata",
    "did not finish before shutdown",
    "clock differs",
    "the aggregator is not making progress",
];

fn is_warning(line: &str) -> bool {
    line.contains(" WARN ") || line.contains(" ERROR ")
}

/// Asserts that a log has no Rust debug output, and no warnings except those that a slow machine causes.
fn assert_clean(log: &str) {
    assert!(log.contains(" INFO "), "the log has no levels:\n{log}");
    for line in log.lines() {
        let is_excused = CAUSED_BY_SLOWNESS.iter().any(|part| line.contains(part));
        assert!(!is_warning(line) || is_excused, "unexpected warning: {line}\n\n{log}");
        assert!(!["Some(", "=None", "Id(", " { "].iter().any(|debug| line.contains(debug)), "debug output: {line}");
    }
}

fn stop_all_at_once(cluster: &mut Nodes) {
    std::thread::scope(|scope| {
        for node in &mut cluster.nodes {
            scope.spawn(move || assert!(node.signal("TERM").success()));
        }
    });
}

#[test]
fn clean_starts_and_stops_log_no_warnings() {
    let mut cluster = three();
    assert!(cluster.nodes[0].signal("TERM").success());
    eventually("a note about the stopped node", || {
        cluster.nodes[1].told().contains("not connected to a node; retrying node=n1 (node 1)").then_some(())
    });
    cluster.nodes[0].start();
    cluster.wait_whole(3);

    stop_all_at_once(&mut cluster);
    cluster.nodes.iter_mut().for_each(Node::start);
    cluster.wait_whole(3);
    stop_all_at_once(&mut cluster);

    let log: String = cluster.nodes.iter().map(Node::told).collect();
    assert_clean(&log);
    assert!(log.contains("adding n3 (node 3) as a learner group=partition 0"), "{log}");
}

#[test]
fn nodes_that_create_a_cluster_together_log_no_warnings() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = ["a", "b", "c"].map(|name| Node::new(directory.path(), name, None, &[]));
    let join = nodes.each_ref().map(|node| node.cluster.as_str()).join(",");
    let mut cluster = Nodes { nodes: nodes.into(), directory };
    std::thread::scope(|scope| {
        for node in &mut cluster.nodes {
            node.set("--join", &join);
            scope.spawn(move || node.start());
        }
    });
    cluster.wait_whole(3);
    stop_all_at_once(&mut cluster);
    cluster.nodes.iter().for_each(|node| assert_clean(&node.told()));
}

/// Kills `hourmark dev` if the test fails. Its nodes then stop by themselves.
struct Dev(Child);

impl Drop for Dev {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn dev_logs_no_warnings() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("log");
    // Each node has two ports, ten above those of the previous node.
    let port = reserve_ports(22);
    let mut command = Command::new(binary());
    command
        .args(["dev", "--verbose", "--base-port", &port.to_string(), "--data-dir"])
        .arg(directory.path().join("data"));
    command.env("HOURMARK_FOUNDING_WAIT", "off").stdin(Stdio::null()).stdout(Stdio::null());
    let mut dev = Dev(command.stderr(File::create(&path).unwrap()).spawn().unwrap());
    for address in [port, port + 10, port + 20].map(|port| format!("127.0.0.1:{port}")) {
        eventually("a ready node", || {
            request(&address, "GET", "/readyz", &[], &[]).filter(|ready| ready.status == 200)
        });
    }
    assert!(Command::new("kill").args(["-TERM", &dev.0.id().to_string()]).status().unwrap().success());
    eventually("the exit of dev", || dev.0.try_wait().unwrap());
    assert_clean(&std::fs::read_to_string(path).unwrap());
}

#[test]
fn a_node_that_stays_unreachable_is_named_in_a_warning() {
    let mut cluster = three();
    let before = cluster.nodes[0].told().len();
    cluster.nodes[2].signal("KILL");
    let is_about_it = |line: &str| {
        is_warning(line)
            && line.contains("has been unreachable for")
            && line.contains("node=n3 (node 3)")
            && line.contains("do not count toward a majority")
    };
    eventually("the warning", || cluster.nodes[0].told()[before..].lines().any(is_about_it).then_some(()));
}
