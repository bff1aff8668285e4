//! Damaged segment files: finding them, repairing them, and saving the rest when no whole copy is left.

use crate::support::{Node, Nodes, eventually, hourmark, request, single, three_with};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

const FLAGS: &[&str] = &["--partitions", "1", "--write-out-interval", "1s"];

/// Three past hours with events, whose minutes are in one file each.
struct Sample {
    first_second: i64,
    response_time_ms: u32,
}

impl Sample {
    /// Stores the events, and waits until no log has them any more.
    fn load(cluster: &Nodes) -> Sample {
        let sample = Sample::new().send(cluster);
        eventually("an erasure", || {
            request(&cluster.nodes[0].http, "DELETE", "/v1/apps/nobody", &[], b"")
                .filter(|response| response.status == 200)
        });
        for node in &cluster.nodes {
            eventually("a scrub", || node.told().contains("erased data has been scrubbed").then_some(()));
        }
        sample
    }

    fn new() -> Sample {
        // Neither the detector nor the aggregator reads minutes at this time of day.
        Sample { first_second: (Timestamp::now().as_second() / 3600 - 40) * 3600, response_time_ms: 5 }
    }

    fn send(self, cluster: &Nodes) -> Sample {
        cluster.nodes.iter().for_each(Node::wait_for_breakdowns);
        let event = |number: i64| {
            let timestamp = (self.first_second + 120 * number) * 1000;
            format!(
                "{}\n",
                json!({"app_id": "shop", "timestamp": timestamp, "response_time_ms": self.response_time_ms, "route": "/cart"})
            )
        };
        cluster.nodes[0].post_surely("test", 1, &(0..90).map(event).collect::<String>());
        for node in 0..cluster.nodes.len() {
            eventually("the files", || (segments(cluster, node).len() == 3).then_some(()));
        }
        self
    }

    /// Returns the counts of the first ten minutes of each hour. An hour without minutes is counted whole.
    fn counts(&self, node: &Node) -> [Value; 3] {
        [0, 3600, 7200].map(|start| {
            let [from, to] =
                [start, start + 600].map(|second| Timestamp::from_second(self.first_second + second).unwrap());
            // An hour without minutes has no such range, and its error names the whole hour.
            let path = |to| format!("/v1/apps/shop/summary?from={from}&to={to}");
            let response = eventually("a summary", || node.get(&path(to)).filter(|response| response.status != 503));
            let to = if response.status == 400 { from + jiff::SignedDuration::from_hours(1) } else { to };
            node.query(&path(to))["count"].take()
        })
    }
}

fn data_directory(cluster: &Nodes, node: usize) -> PathBuf {
    cluster.directory.path().join(format!("n{}", node + 1))
}

fn segments(cluster: &Nodes, node: usize) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_directory(cluster, node).join("segments")).unwrap();
    let mut files: Vec<_> = entries.map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

/// Flips a bit in the first page of a file.
fn flip(file: &Path) {
    let mut bytes = fs::read(file).unwrap();
    bytes[12] ^= 1;
    fs::write(file, bytes).unwrap();
}

/// Runs a command, and returns its exit code and all its output.
fn run(line: &str) -> (i32, String) {
    let output = hourmark(&line.split(' ').collect::<Vec<_>>());
    (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
}

fn verify(node: &Node) -> (i32, String) {
    run(&format!("verify --timeout 60s --server {}", node.http))
}

fn back_up(cluster: &Nodes, flags: &str) -> (i32, String) {
    let source = |node| format!(" --from-data-dir {}", data_directory(cluster, node).display());
    let sources: String = (0..cluster.nodes.len()).map(source).collect();
    run(&format!("backup {}/backup{sources}{flags}", cluster.directory.path().display()))
}

fn restore(old: &Nodes) -> Nodes {
    let new = single(&[]);
    new.nodes[0].wait_for_breakdowns();
    let (code, told) =
        run(&format!("restore {}/backup --server {}", old.directory.path().display(), new.nodes[0].http));
    assert_eq!(code, 0, "{told}");
    assert_eq!(new.nodes[0].query("/v1/apps/shop/summary?route=/cart")["count"], 90);
    new
}

fn wait_for_repair(node: &Node) {
    eventually("a repair", || (verify(node).0 == 0).then_some(()));
    assert_eq!([node.metric("store_rebuilds_total"), node.metric("store_damaged_files")], [Some(1.0), Some(0.0)]);
}

#[test]
fn running_nodes_repair_their_files_from_the_last_whole_replica() {
    let cluster = three_with(FLAGS);
    let sample = Sample::load(&cluster);
    flip(&segments(&cluster, 0)[1]);
    fs::remove_dir_all(data_directory(&cluster, 1).join("segments")).unwrap();
    cluster.nodes[..2].iter().for_each(wait_for_repair);
    assert_eq!([0, 1].map(|node| segments(&cluster, node).len() >= 3), [true; 2]);
    assert_eq!(sample.counts(&cluster.nodes[1]), [5, 5, 5]);
}

#[test]
fn a_single_node_repairs_its_files_from_a_complete_log() {
    let cluster = single(FLAGS);
    let sample = Sample::new().send(&cluster);
    fs::remove_file(&segments(&cluster, 0)[0]).unwrap();
    wait_for_repair(&cluster.nodes[0]);
    assert_eq!(sample.counts(&cluster.nodes[0]), [5, 5, 5]);
}

#[test]
fn a_single_node_loses_only_the_minutes_of_a_damaged_file_and_nothing_if_it_is_put_back() {
    let mut cluster = single(FLAGS);
    let sample = Sample::load(&cluster);
    let file = segments(&cluster, 0).remove(1);
    let name = file.file_name().unwrap().to_str().unwrap();
    let good = fs::read(&file).unwrap();
    flip(&file);
    let (code, told) = run(&format!(
        "backup {}/online --timeout 2s --server {}",
        cluster.directory.path().display(),
        cluster.nodes[0].http
    ));
    assert_ne!(code, 0, "{told}");
    let (code, told) = verify(&cluster.nodes[0]);
    assert!(code == 1 && told.contains(name), "{told}");
    eventually("the attempt to repair", || cluster.nodes[0].told().contains("cannot repair").then_some(()));
    assert_eq!(cluster.nodes[0].metric("store_damaged_files"), Some(1.0));
    assert_eq!(cluster.nodes[0].query("/v1/apps/shop/summary")["count"], 90);
    cluster.nodes[0].signal("TERM");

    let (code, told) = back_up(&cluster, "");
    assert!(code == 2 && told.contains("--skip-damaged"), "{told}");
    let (code, told) = back_up(&cluster, " --skip-damaged");
    assert!(code == 0 && told.contains("lacks the minutes of the hour") && told.contains(name), "{told}");
    assert_eq!(sample.counts(&restore(&cluster).nodes[0]), [5, 30, 5]);

    fs::remove_file(&file).unwrap();
    cluster.nodes[0].launch();
    assert!(cluster.nodes[0].ended().contains("--skip-damaged"));
    fs::write(&file, good).unwrap();
    cluster.nodes[0].start();
    assert_eq!(sample.counts(&cluster.nodes[0]), [5, 5, 5]);
}

#[test]
fn a_single_node_rejects_an_erasure_that_needs_a_damaged_file_and_lets_the_file_expire() {
    let mut cluster = single(FLAGS);
    Sample::load(&cluster);
    flip(&segments(&cluster, 0)[1]);
    let node = &cluster.nodes[0];
    let rejected = request(&node.http, "DELETE", "/v1/apps/shop", &[], b"").unwrap();
    assert!(rejected.status == 503 && rejected.body["detail"].to_string().contains("damaged file"), "{rejected:?}");
    assert_eq!(node.query("/v1/apps/shop/summary")["count"], 90);

    node.run(0, "settings --retention 1d --yes");
    eventually("the expiry", || segments(&cluster, 0).is_empty().then_some(()));
    cluster.nodes[0].signal("TERM");
    cluster.nodes[0].start();
    assert_eq!(verify(&cluster.nodes[0]).0, 0);
}

#[test]
fn a_follower_that_needs_a_damaged_file_for_an_erasure_is_rebuilt_while_its_node_runs() {
    let cluster = three_with(FLAGS);
    let sample = Sample::load(&cluster);
    let view = cluster.nodes[0].query("/v1/cluster");
    let is_follower =
        |node: &usize| cluster.nodes[*node].query("/v1/cluster")["node_id"] != view["partitions"][0]["leader"];
    let follower = (0..3).find(is_follower).unwrap();
    flip(&segments(&cluster, follower)[0]);
    let [from, to] = [0, 3600].map(|second| Timestamp::from_second(sample.first_second + second).unwrap());
    let path = format!("/v1/apps/shop?from={from}&to={to}");
    eventually("the erasure", || {
        request(&cluster.nodes[0].http, "DELETE", &path, &[], b"").filter(|response| response.status == 200)
    });
    wait_for_repair(&cluster.nodes[follower]);
    assert_eq!(cluster.nodes[follower].query("/v1/apps/shop/summary?route=/cart")["count"], 60);
}

#[test]
fn lowering_the_factor_never_keeps_only_a_damaged_copy() {
    let cluster = three_with(FLAGS);
    let sample = Sample::load(&cluster);
    // A factor of 1 leaves the only partition on the first node. The last assertion checks that.
    flip(&segments(&cluster, 0)[1]);
    cluster.nodes[0].run(0, "settings --replication-factor 1 --yes");
    eventually("the other copies are gone", || (1..3).all(|node| segments(&cluster, node).is_empty()).then_some(()));
    assert_eq!(sample.counts(&cluster.nodes[0]), [5, 5, 5]);
    assert_eq!(cluster.nodes[0].metric("store_rebuilds_total"), Some(1.0));
}

#[test]
fn a_partition_that_lacks_another_file_on_each_node_fails_verify_and_is_saved_whole() {
    let mut cluster = three_with(FLAGS);
    let sample = Sample::load(&cluster);
    cluster.wait_identical();
    for node in 0..3 {
        cluster.nodes[node].signal("KILL");
        fs::remove_file(&segments(&cluster, node)[node]).unwrap();
    }
    cluster.nodes.iter_mut().for_each(Node::start);
    let (code, told) = verify(&cluster.nodes[0]);
    assert!(code == 1 && told.contains("n3: partition 0 is") && !told.contains("accounted for"), "{told}");

    cluster.nodes.iter_mut().for_each(|node| _ = node.signal("KILL"));
    let (code, told) = back_up(&cluster, "");
    assert_eq!(code, 0, "{told}");
    assert_eq!(sample.counts(&restore(&cluster).nodes[0]), [5, 5, 5]);
}

#[test]
fn a_file_of_another_cluster_costs_only_its_own_minutes() {
    let (mut cluster, other) = (single(FLAGS), single(FLAGS));
    let sample = Sample::load(&cluster);
    cluster.nodes[0].signal("TERM");
    Sample { response_time_ms: 7, ..sample }.send(&other);
    fs::copy(&segments(&other, 0)[1], &segments(&cluster, 0)[1]).unwrap();
    let (code, told) = back_up(&cluster, " --skip-damaged");
    assert!(code == 0 && told.contains("lacks the minutes of the hour"), "{told}");
    assert_eq!(sample.counts(&restore(&cluster).nodes[0]), [5, 30, 5]);
}

#[test]
fn after_the_loss_of_row_stores_a_backup_does_not_silently_use_an_older_replica() {
    let mut cluster = three_with(FLAGS);
    let sample = Sample::load(&cluster);
    cluster.nodes[2].signal("KILL");
    let event = json!({"app_id": "other", "timestamp": sample.first_second * 1000, "response_time_ms": 1});
    cluster.nodes[0].post_surely("test", 2, &format!("{event}\n"));
    cluster.nodes[0].signal("KILL");
    cluster.nodes[1].signal("KILL");
    (0..2).for_each(|node| fs::remove_file(data_directory(&cluster, node).join("rollups/db")).unwrap());
    let (code, told) = back_up(&cluster, "");
    assert!(code == 2 && told.contains("may lack its newest writes"), "{told}");
}

#[test]
fn a_replacement_that_damaged_survivors_block_says_why() {
    let mut cluster = three_with(FLAGS);
    Sample::load(&cluster);
    cluster.nodes[2].signal("KILL");
    for node in 0..2 {
        flip(&segments(&cluster, node)[node]);
    }
    eventually("the reasons", || {
        let (code, told) = run(&format!("remove n3 --force --timeout 1s --server {}", cluster.nodes[0].http));
        assert_ne!(code, 0, "{told}");
        (told.contains("partition 0 keeps its replica") && told.matches("has damaged segment files").count() == 2)
            .then_some(())
    });
    assert!(cluster.nodes[0].run(0, "status -o table").contains("has damaged segment files"));
}
