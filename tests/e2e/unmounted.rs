//! A node that starts on an empty directory, because its volume is not mounted.

use crate::support::{Node, event, eventually, hourmark, single, three};
use std::fs;

#[test]
fn an_empty_first_node_stops_no_intact_node_and_answers_only_for_itself() {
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
    for path in ["/v1/top", "/v1/apps", "/v1/digest", "/v1/settings", "/api/v1/query?query=1"] {
        assert_eq!(cluster.nodes[0].get(path).unwrap().status, 503, "{path}");
    }
    assert!(cluster.nodes[0].run(1, "status --check -o table").contains("disk is mounted"));

    let servers = cluster.nodes.iter().map(|node| node.http.as_str()).collect::<Vec<_>>().join(",");
    let run = |words: &[&str]| {
        let output = hourmark(&[words, &["--server", &servers, "-o", "json"]].concat());
        assert!(output.status.success(), "{output:?}");
        serde_json::from_slice::<serde_json::Value>(&output.stdout).unwrap()
    };
    assert_eq!(run(&["backup", cluster.directory.path().join("backups").to_str().unwrap()])["events"], 2);
    assert_eq!(run(&["erase", "shop", "--dry-run"])["events"], 2);

    cluster.nodes[0].signal("KILL");
    fs::remove_dir_all(&mount_point).unwrap();
    fs::rename(&volume, &mount_point).unwrap();
    cluster.nodes[0].start();
    assert_eq!(cluster.nodes[0].query("/v1/apps/shop/summary")["count"], 2);
}

#[test]
fn an_empty_first_node_stays_silent_and_admits_nobody_until_its_operator_decides() {
    let mut cluster = three();
    let body = event("shop", "2026-03-01T10:15:03Z", "1");
    cluster.nodes[0].post_surely("test", 0, &body);
    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("TERM"));
    fs::remove_dir_all(cluster.directory.path().join("n1")).unwrap();
    cluster.nodes[0].set("--founding-wait", "1s");
    cluster.nodes.iter_mut().for_each(|node| node.start());
    let statuses = |node: &Node| [node.get("/readyz"), node.post(&[], &body)].map(|response| response.unwrap().status);
    eventually("the conflict", || cluster.nodes[0].told().contains("this node is rejecting events").then_some(()));

    // The manual's replacement lists all old addresses, and the real cluster then stops calling the first node.
    let addresses = cluster.nodes.iter().map(|node| node.cluster.as_str()).collect::<Vec<_>>().join(",");
    let mut replacement = Node::new(cluster.directory.path(), "n4", Some(&addresses), &[]);
    replacement.start();
    let cluster_id = |node: &Node| node.query("/v1/cluster")["cluster_id"].as_str().unwrap().to_owned();
    assert_eq!(cluster_id(&replacement), cluster_id(&cluster.nodes[1]));
    cluster.nodes[1].run(0, "remove n1 --force --yes");
    assert_eq!(replacement.query("/v1/apps/shop/summary")["count"], 1);

    drop(replacement);
    cluster.nodes.truncate(1);
    let stray = &mut cluster.nodes[0];
    for signal in ["TERM", "KILL"] {
        stray.signal(signal);
        stray.start();
        assert_eq!(statuses(stray), [503; 2], "after {signal}");
    }
    let mut joiner = Node::new(cluster.directory.path(), "n5", Some(&stray.cluster), &[]);
    joiner.launch();
    eventually("the reason", || {
        joiner.get("/readyz").filter(|probe| probe.body.to_string().contains("admits no node"))
    });
    drop(joiner);

    // One start with `off` confirms the cluster for good.
    for wait in ["off", "1s"] {
        stray.signal("TERM");
        stray.set("--founding-wait", wait);
        stray.start();
        eventually("a serving node", || (statuses(stray) == [200; 2]).then_some(()));
    }
}

#[test]
fn the_first_backup_of_another_cluster_in_a_target_has_a_warning() {
    let target = tempfile::tempdir().unwrap();
    let clusters = [single(&[]), single(&[])];
    let has_warning = |index: usize| {
        let node = &clusters[index].nodes[0];
        node.wait_for_breakdowns();
        node.run(0, &format!("backup {} -o json", target.path().display()))
            .contains("earlier backups are of the cluster")
    };
    assert_eq!([0, 0, 1, 1].map(has_warning), [false, false, true, false]);
}

#[test]
fn status_explains_two_nodes_with_one_name() {
    let mut cluster = three();
    let first = cluster.nodes[0].cluster.clone();
    cluster.nodes[2].start_emptied(&first);
    eventually("the explanation", || {
        let status = hourmark(&["status", "-o", "table", "--server", &cluster.nodes[0].http]);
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
        hourmark(&["status", "--check", "--server", &node.http]).status.success().then_some(())
    });
}
