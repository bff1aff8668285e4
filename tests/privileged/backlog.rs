//! Labelled history, whose batches are tiny compared with what the store makes of them.

use crate::small_disk::{bytes_in, on_small_disk};
use crate::support::{Node, Nodes, event, eventually, hourmark};
use hourmark_model::domain::{EventTime, ResponseTime};
use hourmark_model::format::BatchBuilder;
use jiff::Timestamp;
use serde_json::Value;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

const DAY_MS: u64 = 86_400_000;
const DAYS: u64 = 990;

/// Their checkpoints are more than twice as large as the files of the log.
const BACKLOG_APPS: u64 = 60;

/// These are flushed before the disk fills, so that their deletion leaves room for the reserve.
const FLUSHED_APPS: u64 = 5;
const APPS: u64 = FLUSHED_APPS + BACKLOG_APPS;

/// Returns a batch with one event a day. The first four labels are the standard ones.
fn history(app: u64, labels: usize, value_bytes: usize) -> Vec<u8> {
    let own = (0..8).map(|number| format!("n{number}{}", "x".repeat(120)));
    let names =
        Vec::from_iter(["version", "instance", "region", "environment"].map(str::to_owned).into_iter().chain(own));
    let value = "v".repeat(value_bytes);
    let now_ms = Timestamp::now().as_millisecond() as u64;
    let mut batch = BatchBuilder::default();
    let set = batch.label_sets().number(names[..labels].iter().map(|name| (name.as_str(), value.as_str())));
    for day in 0..DAYS {
        // No event is near the end of a retention of whole days.
        batch.add(&format!("old-{app}"), EventTime(now_ms - day * DAY_MS - DAY_MS / 2), ResponseTime(1_000_000));
        batch.label_last(set);
    }
    batch.finish().into()
}

/// Returns whether the batch was accepted, as opposed to rejected for a full disk.
fn send(node: &Node, sequence: u64, batch: &[u8]) -> bool {
    let sequence = sequence.to_string();
    let headers = [
        ("content-type", "application/vnd.hourmark.batch"),
        ("hourmark-producer", "import"),
        ("hourmark-sequence", &sequence),
    ];
    eventually("a decision", || {
        let response = node.post(&headers, batch)?;
        assert!(matches!(response.status, 200 | 503), "{response:?}");
        (response.status == 200 || response.refusal() == (503, "disk_full")).then_some(response.status == 200)
    })
}

fn mount(disk: &Path, options: &str) {
    let status = Command::new("mount").args(["-t", "tmpfs", "-o", options, "none"]).arg(disk).status();
    assert!(status.unwrap().success());
}

/// Starts nodes that each have their own disk in `root`.
fn start(root: &Path, count: usize, size: &str, partitions: &str) -> Nodes {
    let mut cluster = Nodes { nodes: Vec::new(), directory: tempfile::tempdir().unwrap() };
    for name in (1..=count).map(|number| format!("n{number}")) {
        let disk = root.join(&name);
        std::fs::create_dir(&disk).unwrap();
        mount(&disk, &format!("size={size}"));
        let join = cluster.nodes.first().map(|first| first.cluster.as_str());
        let flags = ["--partitions", partitions, "--segment-bytes", "56mib", "--write-out-interval", "1s"];
        let mut node = Node::new(cluster.directory.path(), &name, join, &flags);
        node.set("--data-dir", disk.to_str().unwrap());
        node.start();
        cluster.nodes.push(node);
    }
    cluster.wait_whole(count);
    cluster.nodes[0].wait_for_breakdowns();
    cluster.nodes[0].post_surely("kept", 0, &event("kept", &Timestamp::now().to_string(), "5"));
    cluster
}

/// Takes all free space from a disk, as another program could.
fn take_free_space(disk: &Path) {
    // A disk cannot become smaller than its files, which may have grown since they were measured.
    eventually("a full disk", || {
        let usage = rustix::fs::statvfs(disk).unwrap();
        let options = format!("remount,size={}", (usage.f_blocks - usage.f_bfree) * usage.f_frsize);
        Command::new("mount").args(["-o", &options]).arg(disk).output().unwrap().status.success().then_some(())
    });
}

/// Returns a cluster whose disks have lost their free space after it acknowledged far more than its log can checkpoint.
fn stuck(root: &Path, count: usize, partitions: &str) -> Nodes {
    // A tmpfs takes memory only for its files.
    let cluster = start(root, count, "64g", partitions);
    let disks = Vec::from_iter((1..=count).map(|number| root.join(format!("n{number}"))));
    let node = &cluster.nodes[0];
    (0..FLUSHED_APPS).for_each(|app| assert!(send(node, app, &history(app, 12, 250))));
    for disk in &disks {
        eventually("the segments", || (bytes_in(&disk.join("segments")) > FLUSHED_APPS * 3_000_000).then_some(()));
        eventually("the ballast", || disk.join("rollups.ballast").exists().then_some(()));
    }

    let batches = Vec::from_iter((FLUSHED_APPS..APPS).map(|app| history(app, 12, 250)));
    // Accepting a batch takes a small fraction of the work of aggregating it.
    (FLUSHED_APPS..).zip(&batches).for_each(|(app, batch)| assert!(send(node, app, batch)));
    disks.iter().for_each(|disk| take_free_space(disk));
    eventually("a stalled backlog", || cluster.nodes.iter().any(is_stalled).then_some(()));
    cluster
}

fn is_stalled(node: &Node) -> bool {
    node.told().contains("no room to aggregate")
}

/// Erases the history through one node, and checks that the cluster recovers.
fn assert_erased(cluster: &Nodes, node: &Node) {
    let erased: Value = serde_json::from_str(&node.run(0, "erase --prefix old- --yes -o json")).unwrap();
    assert_eq!([&erased["apps"], &erased["events"]], [APPS, APPS * DAYS], "{erased}");
    assert_recovered(cluster);
    assert_eq!(node.query("/v1/apps")["apps"].as_array().unwrap().len(), 1);
}

/// Checks that writes and linearizable queries work again on every node, and that the replicas agree.
fn assert_recovered(cluster: &Nodes) {
    for node in &cluster.nodes {
        eventually("the sweep", || node.told().contains("deleted erased rollups").then_some(()));
        node.post_surely(&node.http, 0, &event("kept", &Timestamp::now().to_string(), "5"));
        eventually("readiness", || node.get("/readyz").filter(|response| response.status == 200));
    }
    assert_eq!(cluster.nodes[0].query("/v1/apps/kept/summary")["count"], cluster.nodes.len() + 1);
    cluster.wait_identical();
    // The check copies the rows, and has no room until all partitions are swept.
    eventually("a check", || hourmark(&["verify", "--server", &cluster.nodes[0].http]).status.success().then_some(()));
}

/// Checks that an app has the two days that are retained, with their response times and labels.
fn assert_retained(node: &Node, app: u64) {
    let from = Timestamp::from_millisecond(Timestamp::now().as_millisecond() - (DAYS * DAY_MS) as i64).unwrap();
    let summary = node.query(&format!("/v1/apps/old-{app}/summary?from={}T00:00:00Z", from.strftime("%F")));
    assert_eq!((&summary["count"], summary["min_ms"].as_f64()), (&2.into(), Some(1.0)), "{summary}");
    assert!(node.run(0, &format!("top --app old-{app} --group-by instance --last 2d -o json")).contains("vvvvv"));
}

#[test]
fn labelled_history_stops_while_it_can_still_be_flushed() {
    on_small_disk("backlog::labelled_history_stops_while_it_can_still_be_flushed", "1m", |root| {
        let cluster = start(root, 1, "170m", "3");
        let node = &cluster.nodes[0];
        let next = AtomicU64::new(0);
        let import = || loop {
            let app = next.fetch_add(1, Ordering::Relaxed);
            if !send(node, app, &history(app, 4, 250)) {
                return;
            }
        };
        std::thread::scope(|scope| (0..3).for_each(|_| _ = scope.spawn(import)));
        cluster.wait_identical();
        eventually("the flush", || (node.metric("store_dirty_rows") == Some(0.0)).then_some(()));
        assert!(!node.told().contains("cannot flush"), "the node has accepted more than it can flush");

        node.run(0, "settings --retention 2d --yes");
        assert_recovered(&cluster);
        assert_retained(node, 0);
    });
}

#[test]
fn a_lower_retention_drops_a_backlog_that_the_disk_has_no_room_for() {
    on_small_disk("backlog::a_lower_retention_drops_a_backlog_that_the_disk_has_no_room_for", "1m", |root| {
        let cluster = stuck(root, 1, "3");
        cluster.nodes[0].run(0, "settings --retention 2d --yes");
        assert_recovered(&cluster);
        (0..APPS).for_each(|app| assert_retained(&cluster.nodes[0], app));
    });
}

#[test]
fn an_erasure_drops_a_backlog_that_the_disks_of_three_nodes_have_no_room_for() {
    on_small_disk("backlog::an_erasure_drops_a_backlog_that_the_disks_of_three_nodes_have_no_room_for", "1m", |root| {
        let cluster = stuck(root, 3, "1");
        assert_erased(&cluster, cluster.nodes.iter().find(|node| is_stalled(node)).unwrap());
    });
}

#[test]
fn a_leader_with_more_room_than_its_followers_leaves_theirs_to_an_erasure() {
    on_small_disk("backlog::a_leader_with_more_room_than_its_followers_leaves_theirs_to_an_erasure", "1m", |root| {
        let cluster = stuck(root, 3, "1");
        let place = cluster.nodes.iter().position(|node| !is_stalled(node)).unwrap_or(0);
        mount(&root.join(format!("n{}", place + 1)), "remount,size=64g");
        let node = &cluster.nodes[place];
        eventually("a leader that waits for its followers", || is_stalled(node).then_some(()));
        assert_erased(&cluster, node);
    });
}
