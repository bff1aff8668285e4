//! Zones and changes of the replication factor.

use crate::support::{Node, event, eventually, four};

fn wait_for_zones(node: &Node, survivable: usize) {
    eventually("the replicas are spread", || {
        let state = node.get("/v1/replication")?.body;
        let zones = state["zones"].as_array()?.iter().filter(|zone| zone["survives_loss"] == true);
        (zones.count() == survivable && state["settled_partitions"] == state["partitions"]).then_some(())
    });
}

#[test]
fn a_cluster_that_gets_zones_survives_the_loss_of_one_and_can_change_its_factor() {
    let mut cluster = four(&[]);
    let nodes = &mut cluster.nodes;
    let events: String = (0..30).map(|app| event(&format!("app-{app}"), "2026-12-22T20:15:03Z", "5")).collect();
    nodes[0].post_surely("test", 1, &events);
    for (node, zone) in nodes.iter_mut().zip(["a", "a", "b", "c"]) {
        node.signal("TERM");
        node.set("--zone", zone);
        node.start();
    }
    nodes.iter().for_each(|node| wait_for_zones(node, 3));
    nodes[..2].iter_mut().for_each(|node| _ = node.signal("KILL"));
    nodes[2].post_surely("test", 2, &events);
    nodes[2].run(2, "settings --replication-factor 1");
    nodes[2].run(1, "settings --replication-factor 1 --yes");
    nodes[..2].iter_mut().for_each(Node::start);
    for (factor, survivable) in [(4, Some(2)), (1, None), (3, Some(3))] {
        nodes[2].run(0, &format!("settings --replication-factor {factor} --yes"));
        assert_eq!(nodes[2].query("/v1/cluster")["settings"]["replication_factor"], factor);
        if let Some(survivable) = survivable {
            wait_for_zones(&nodes[2], survivable);
        }
    }
    (0..30).for_each(|app| assert_eq!(nodes[0].query(&format!("/v1/apps/app-{app}/hours/2026-12-22T20"))["count"], 2));
}
