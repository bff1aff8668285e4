//! The log that a leader keeps for a follower, whose disk is full.

use crate::small_disk::{fill, on_small_disk};
use crate::support::{Node, Nodes, eventually};
use std::path::Path;
use std::process::Command;

const SEGMENT_BYTES: u64 = 56 << 20;

/// Half of the smallest reserve of these disks. The metric of the reserve can still include a backlog that has been flushed.
const LEFT_BYTES: usize = 4 << 20;

/// Long and distinct routes make much log from few events.
fn body() -> String {
    let letter = |number: u64| char::from(b'g' + (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 60) as u8);
    let line = |number: u64| {
        let route: String =
            (0..240).map(|place| if place % 15 == 0 { '/' } else { letter(number * 240 + place) }).collect();
        format!(r#"{{"app_id":"shop","timestamp":"2026-03-01T10:15:03Z","response_time_ms":1,"route":"{route}"}}"#)
            + "\n"
    };
    (0..900).map(line).collect()
}

fn segments(disk: &Path) -> usize {
    disk.join("data/log").read_dir().unwrap().count()
}

/// Leaves out a segment that is being created, because it may not have its space yet.
fn finished_segments(disk: &Path) -> usize {
    let files = disk.join("data/log").read_dir().unwrap().map(|entry| entry.unwrap().path());
    files.filter(|path| path.extension().is_some_and(|extension| extension == "log")).count()
}

#[test]
fn a_held_log_is_dropped_when_the_leaders_disk_reaches_its_reserve() {
    on_small_disk("held_log::a_held_log_is_dropped_when_the_leaders_disk_reaches_its_reserve", "1m", |root| {
        let disks = ["n1", "n2", "n3"].map(|name| root.join(name));
        let mut cluster = Nodes { nodes: Vec::new(), directory: tempfile::tempdir().unwrap() };
        for (number, disk) in (1..).zip(&disks) {
            std::fs::create_dir(disk).unwrap();
            assert!(
                Command::new("mount")
                    .args(["-t", "tmpfs", "-o", "size=500m", "none"])
                    .arg(disk)
                    .status()
                    .unwrap()
                    .success()
            );
            let join = cluster.nodes.first().map(|first| first.cluster.as_str());
            let flags =
                ["--partitions", "1", "--segment-bytes", &SEGMENT_BYTES.to_string(), "--write-out-interval", "1s"];
            let mut node = Node::new(cluster.directory.path(), &format!("n{number}"), join, &flags);
            node.set("--data-dir", &disk.join("data").display().to_string());
            node.start();
            cluster.nodes.push(node);
        }
        cluster.wait_whole(3);
        let node = &cluster.nodes[0];
        node.wait_for_breakdowns();

        // The third node stops when it needs another segment, so the leader holds all later ones.
        fill(&disks[2].join("ballast"));
        let body = body();
        let mut sent = 0;
        // Once the leader has a spare, it allocates no segment while the test fills its disk.
        let (leader, disk) = loop {
            if let Some(holder) = cluster.nodes.iter().zip(&disks).find(|(_, disk)| finished_segments(disk) >= 5) {
                break holder;
            }
            assert!(sent < 5000, "no node holds the log");
            node.post_surely("test", sent, &body);
            sent += 1;
        };

        eventually("the flush", || (leader.metric("store_dirty_rows") == Some(0.0)).then_some(()));
        let free = leader.metric("disk_free_bytes").unwrap() as usize;
        std::fs::write(disk.join("ballast"), vec![1; free - LEFT_BYTES]).unwrap();
        eventually("a shorter log", || (segments(disk) < 4).then_some(()));
        node.post_surely("test", sent, &body);
        assert_eq!(node.query("/v1/apps/shop/summary")["count"], (sent + 1) * 900);
    });
}
