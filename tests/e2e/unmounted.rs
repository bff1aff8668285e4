//! A node that starts on an empty directory, because its volume is not mounted.

use crate::support::{event, eventually, three};
use std::fs;

#[test]
fn an_empty_first_node_stops_no_intact_node_and_rejects_events() {
    let mut cluster = three();
    let body = event("shop", "2026-03-01T10:15:03Z", "1");
    cluster.nodes[0].post_surely("test", 0, &body);
    // A clean stop ensures that the metadata on each disk has all members.
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));
    let [mount_point, volume] = ["n1", "volume"].map(|name| cluster.directory.path().join(name));
    fs::rename(&mount_point, &volume).unwrap();
    cluster.nodes[0].set("--founding-wait", "1s");
    cluster.nodes.iter_mut().for_each(|node| node.start());

    cluster.nodes[1].post_surely("test", 1, &body);
    let rejected =
        eventually("a rejection", || cluster.nodes[0].post(&[], &body).filter(|response| response.status == 503));
    assert!(rejected.body["detail"].as_str().unwrap().contains("disk is mounted"), "{rejected:?}");

    cluster.nodes[0].signal("KILL");
    fs::remove_dir_all(&mount_point).unwrap();
    fs::rename(&volume, &mount_point).unwrap();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].query("/v1/apps/shop/summary")["count"], 2);
}

#[test]
fn status_explains_two_nodes_with_one_name() {
    let mut cluster = three();
    let first = cluster.nodes[0].cluster.clone();
    cluster.nodes[2].start_emptied(&first);
    eventually("the explanation", || {
        let status = crate::support::hourmark(&["status", "-o", "table", "--server", &cluster.nodes[0].http]);
        String::from_utf8_lossy(&status.stdout).contains("nodes 3 and 4 are both named n3").then_some(())
    });
}

#[test]
fn a_disk_that_returns_takes_over_from_its_replacement() {
    let mut cluster = three();
    let [mount_point, volume, replacement] =
        ["n3", "volume", "replacement"].map(|name| cluster.directory.path().join(name));
    let node = &mut cluster.nodes[2];
    node.signal("TERM");
    fs::rename(&mount_point, &volume).unwrap();
    node.launch();
    eventually("the replacement", || node.get("/startupz").filter(|probe| probe.status == 200));

    node.signal("TERM");
    fs::rename(&mount_point, replacement).unwrap();
    fs::rename(volume, mount_point).unwrap();
    node.launch();
    eventually("the old node", || node.get("/startupz").filter(|probe| probe.status == 200));
    eventually("a healthy cluster", || {
        crate::support::hourmark(&["status", "--check", "--server", &node.http]).status.success().then_some(())
    });
}
