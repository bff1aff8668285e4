//! Disks that the cluster's own history has filled.

use crate::small_disk::on_small_disk;
use crate::support::{Node, Nodes, event, eventually, hourmark};
use jiff::Timestamp;
use std::path::Path;
use std::process::Command;
use xxhash_rust::xxh3::xxh3_64;

const OLDEST_DAY: i64 = 300;

/// Each node has its own disk, with 32 MiB besides its log, so that half of the days that fit take well over 2 MB.
fn start(root: &Path, count: usize) -> Nodes {
    let mut cluster = Nodes { nodes: Vec::new(), directory: tempfile::tempdir().unwrap() };
    for name in (1..=count).map(|number| format!("n{number}")) {
        let disk = root.join(&name);
        std::fs::create_dir(&disk).unwrap();
        assert!(
            Command::new("mount")
                .args(["-t", "tmpfs", "-o", "size=144m", "none"])
                .arg(&disk)
                .status()
                .unwrap()
                .success()
        );
        let join = cluster.nodes.first().map(|first| first.cluster.as_str());
        let flags = [
            "--partitions",
            "1",
            "--segment-bytes",
            "56mib",
            "--write-out-interval",
            "1s",
            "--checkpoint-interval",
            "200ms",
        ];
        let mut node = Node::new(cluster.directory.path(), &name, join, &flags);
        node.set("--data-dir", disk.to_str().unwrap());
        node.start();
        cluster.nodes.push(node);
    }
    cluster.wait_whole(count);
    cluster
}

/// Returns a day of two apps, which takes about 400 KB in the names of its routes.
fn day(age: i64) -> String {
    let timestamp = Timestamp::now().as_second() - age * 86_400;
    let line = |number: i64| {
        let letter = |place: i64| char::from(b'g' + (xxh3_64(&(number * 200 + place).to_le_bytes()) % 20) as u8);
        let route: String = (0..200).map(|place| if place % 5 == 0 { '/' } else { letter(place) }).collect();
        let app = if number % 2 == 0 { "kept" } else { "erased" };
        format!(r#"{{"app_id":"{app}","timestamp":{timestamp},"response_time_ms":1,"route":"{route}"}}"#) + "\n"
    };
    (0..1900).map(line).collect()
}

/// Sends days until one is rejected although nothing waits for a flush, and returns its age.
fn fill(cluster: &Nodes, oldest: i64) -> i64 {
    let node = &cluster.nodes[0];
    let is_rejected = |age: &i64| {
        cluster.wait_identical();
        eventually("a flush", || (node.metric("store_dirty_rows") == Some(0.0)).then_some(()));
        node.post(&[], day(*age)).unwrap().refusal() == (503, "disk_full")
    };
    (10..oldest).rev().find(is_rejected).expect("the disk fills")
}

fn fill_and_free(root: &Path, count: usize, command: fn(i64) -> String) {
    let cluster = start(root, count);
    let mut newest = OLDEST_DAY - 1;
    eventually("the warnings", || {
        // The node compacts its rows when the disk first fills, which can make room for another day.
        newest = fill(&cluster, newest + 1);
        let status = hourmark(&["status", "-o", "table", "--server", &cluster.nodes[0].http]);
        let text = String::from_utf8_lossy(&status.stdout);
        // Equal disks fill at slightly different times, so only a single node certainly rejects all writes.
        (text.contains("enlarge the disk") && (count > 1 || text.contains("stops writes"))).then_some(())
    });
    let free = |node: &Node| node.metric("disk_free_bytes").unwrap();
    let before = Vec::from_iter(cluster.nodes.iter().map(free));
    cluster.nodes[0].run(0, &command(newest));
    for (node, before) in cluster.nodes.iter().zip(before) {
        eventually("freed space", || (free(node) > before + 2e6).then_some(()));
        node.post_surely(&node.http, 0, &event("live", &Timestamp::now().to_string(), "1"));
        assert!(!node.told().contains("cannot flush"), "the reserve must cover each flush");
    }
    assert!(cluster.nodes[0].query("/v1/apps/kept/summary")["count"].as_u64() > Some(0));
}

#[test]
fn a_lower_retention_frees_the_disks_of_three_nodes() {
    on_small_disk("history::a_lower_retention_frees_the_disks_of_three_nodes", "1m", |root| {
        fill_and_free(root, 3, |newest| format!("settings --retention {}d --yes", (OLDEST_DAY + newest) / 2));
    });
}

#[test]
fn an_erasure_that_rewrites_every_segment_frees_the_disk_of_one_node() {
    on_small_disk("history::an_erasure_that_rewrites_every_segment_frees_the_disk_of_one_node", "1m", |root| {
        fill_and_free(root, 1, |_| "erase erased --yes".to_owned());
    });
}
