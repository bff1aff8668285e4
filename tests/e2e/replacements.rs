//! Nodes that are replaced or move, and what `status` says about them.

use crate::support::{Node, Nodes, eventually, four, hourmark, request, three, three_with};
use serde_json::Value;

/// Returns the exit code of `status`, and all that it prints.
fn status(node: &Node) -> (Option<i32>, String) {
    let output = hourmark(&["status", "-o", "table", "--server", &node.http]);
    (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

/// Starts an empty node at a new address.
fn join(cluster: &mut Nodes) {
    let name = format!("n{}", cluster.nodes.len() + 1);
    let mut node = Node::new(cluster.directory.path(), &name, Some(&cluster.nodes[0].cluster), &[]);
    node.start();
    cluster.nodes.push(node);
}

fn change_metadata(node: &Node) {
    let (headers, link) = ([("content-type", "application/json")], br#"{"name": "Logs", "url": "http://logs/"}"#);
    eventually("a change of the metadata", || {
        request(&node.http, "PUT", "/v1/links", &headers, link).filter(|response| response.status == 200)
    });
}

#[test]
fn replacements_that_crash_leave_two_intact_nodes_their_majority() {
    let mut cluster = three();
    cluster.nodes[0].wait_for_breakdowns();
    for _ in 0..4 {
        cluster.nodes.last_mut().unwrap().signal("KILL");
        join(&mut cluster);
        // Only a node that has the log can become a voter.
        let name = format!("n{} (node", cluster.nodes.len());
        let is_learner =
            |line: &str| line.contains(&name) && line.contains("as a learner") && line.contains("metadata");
        eventually("the new learner", || cluster.nodes[..2].iter().find(|node| node.told().lines().any(is_learner)));
    }
    cluster.nodes.last_mut().unwrap().signal("KILL");
    change_metadata(&cluster.nodes[0]);

    join(&mut cluster);
    cluster.wait_replicated(&[1, 2, 8]);
    change_metadata(&cluster.nodes[7]);
}

#[test]
fn status_fails_while_only_the_metadata_has_no_majority() {
    let mut cluster = three_with(&["--partitions", "1"]);
    join(&mut cluster);
    join(&mut cluster);
    for node in &cluster.nodes {
        eventually("the node's part", || node.get("/startupz").filter(|probe| probe.status == 200));
    }
    cluster.wait_replicated(&[1, 2, 3]);
    cluster.nodes[2..].iter_mut().for_each(|node| _ = node.signal("KILL"));

    let node = &cluster.nodes[0];
    let (_, text) = eventually("the failure", || {
        Some(status(node)).filter(|(code, text)| *code == Some(4) && text.contains("1 of 1 partitions have a leader"))
    });
    assert!(text.contains("the metadata group has no leader"), "{text}");
    assert!(text.contains("n3 (node 3), n4 (node 4), n5 (node 5)"), "{text}");
    eventually("the metric", || node.metric(r#"node_warning{code="metadata_unavailable"}"#));
    node.post_surely("test", 0, &crate::support::event("cart", "2026-01-01T12:00:00Z", "1"));
    eventually("the probe", || node.get("/readyz").filter(|probe| probe.status == 200));

    cluster.nodes[2].start();
    eventually("the recovery", || (status(&cluster.nodes[0]).0 == Some(0)).then_some(()));
}

#[test]
fn no_node_is_shown_as_replaced_while_its_disk_may_be_needed() {
    let mut cluster = three();
    let first = cluster.nodes[0].cluster.clone();
    cluster.nodes[2].start_emptied(&first);
    eventually("the replacement", || status(&cluster.nodes[2]).1.contains("replaced").then_some(()));

    cluster.nodes[..2].iter_mut().for_each(|node| _ = node.signal("KILL"));
    let (_, text) = eventually("the outage", || Some(status(&cluster.nodes[2])).filter(|(code, _)| *code == Some(4)));
    assert!(!text.contains("replaced") && text.contains("Keep the disk of node 3"), "{text}");
}

#[test]
fn a_member_that_takes_the_address_of_another_does_not_replace_it() {
    let mut cluster = four(&["--replace-after", "5s"]);
    cluster.nodes[0].wait_for_breakdowns();
    let addresses = [2, 3].map(|index| cluster.nodes[index].cluster.clone());
    for (node, address) in cluster.nodes[2..].iter_mut().zip(addresses.iter().rev()) {
        node.signal("TERM");
        node.set("--cluster-addr", address);
    }
    cluster.nodes[3].start();
    cluster.wait_replicated(&[1, 2, 4]);

    // A replacement of node 4 at its own address is removed, and so would node 3 have been before.
    let first = cluster.nodes[0].cluster.clone();
    cluster.nodes[3].start_emptied(&first);
    let members = eventually("the removal", || {
        let view = cluster.nodes[0].query("/v1/cluster");
        let members: Vec<Value> = view["nodes"].as_array()?.iter().map(|node| node["id"].clone()).collect();
        (!members.contains(&4.into())).then_some(members)
    });
    assert_eq!(members, [1, 2, 3, 5]);
    cluster.nodes[2].start();
    cluster.wait_replicated(&[1, 2, 3, 5]);
}

#[test]
fn a_node_that_moves_with_its_old_join_list_misses_no_founder() {
    let mut cluster = three();
    let all = cluster.nodes.iter().map(|node| node.cluster.as_str()).collect::<Vec<_>>().join(",");
    cluster.nodes[2].signal("TERM");
    let mut moved = Node::moved(&cluster.directory.path().join("n3"));
    moved.set("--join", &all);
    moved.start();
    eventually("the new address", || {
        let view = moved.get("/v1/cluster")?.body;
        (view["nodes"][2]["cluster_addr"] == moved.cluster.as_str()).then_some(())
    });
    eventually("the probe", || moved.get("/startupz").filter(|probe| probe.status == 200));
}
