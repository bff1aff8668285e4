//! A node that runs twice, or comes back with an older copy of its directory.

use crate::support::{Node, Place, agree, eventually, fully_replicated};
use crate::three_nodes;
use bytes::Bytes;
use cluster::{AppendError, Error, NodeId, PartitionId};
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

pub fn copy(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap().is_dir() {
            true => copy(&entry.path(), &to.join(entry.file_name())),
            false => match std::fs::copy(entry.path(), to.join(entry.file_name())) {
                // A running node has renamed a temporary file.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied.unwrap()),
            },
        }
    }
}

fn refusal(place: &Place) -> String {
    match place.start_error() {
        Error::Stale(reason) => reason,
        other => panic!("the node must be rejected as stale: {other}"),
    }
}

fn try_append(node: &Node, within: Duration) -> Result<(), AppendError> {
    let deadline = tokio::time::Instant::now() + within;
    let payload = Bytes::copy_from_slice(&999u64.to_le_bytes());
    node.block_on(node.cluster.append(PartitionId(0), payload, deadline)).map(drop)
}

/// Appends until the node at `observer` has recorded that the log of `reporter` is longer than it was at the call, and therefore
/// longer than in any earlier copy. Returns the last number.
pub fn append_until_reported(node: &Node, observer: &Place, reporter: NodeId) -> usize {
    let mut number = 1;
    // The first new value may come from a report that was sent before the call.
    let mut recorded = BTreeSet::from([recorded_log(observer, reporter)]);
    eventually("the longer log is recorded", || {
        number += 1;
        node.append(0, number).unwrap();
        recorded.insert(recorded_log(observer, reporter));
        if recorded.len() > 2 { Ok(()) } else { Err(recorded.clone()) }
    });
    number as usize
}

/// Reads from a node's `incarnations` file how long the log of another node was at its last report.
fn recorded_log(observer: &Place, reporter: NodeId) -> Option<u64> {
    const HEADER_BYTES: usize = 20;
    type Content = (Option<u64>, Vec<(NodeId, (u64, u64), u64)>);
    let bytes = std::fs::read(observer.path().join("incarnations")).unwrap();
    let (_birth, nodes): Content = postcard::from_bytes(&bytes[HEADER_BYTES..]).unwrap();
    nodes.into_iter().find(|(node, ..)| *node == reporter).map(|(.., log)| log)
}

#[test]
fn an_older_copy_of_a_directory_takes_nothing_back() {
    older_directory_takes_nothing_back(copy, |_| {});
}

#[test]
fn a_snapshot_of_a_machine_takes_nothing_back_where_nodes_wait_for_all() {
    older_directory_takes_nothing_back(snapshot, |config| config.wait_for_all = Duration::from_secs(60));
}

/// A copy that cannot be told from the original, like that of a whole disk. The node replaces these files, so links keep them.
fn snapshot(from: &Path, to: &Path) {
    copy(from, to);
    for name in ["incarnation", "incarnations"] {
        std::fs::remove_file(to.join(name)).unwrap();
        std::fs::hard_link(from.join(name), to.join(name)).unwrap();
    }
}

fn older_directory_takes_nothing_back(copy: fn(&Path, &Path), configure: fn(&mut cluster::Config)) {
    let (mut places, mut nodes) = three_nodes();
    (0..20).for_each(|number| drop(nodes[0].append(0, number).unwrap()));
    nodes.pop().unwrap().shut_down();
    let backup = tempfile::tempdir().unwrap();
    copy(places[2].path(), backup.path());
    // The first and the third node ack what the second one never gets, in an incarnation that it never sees.
    nodes.remove(1).kill();
    nodes.push(places[2].start());
    places[2].configure = configure;
    (20..120).for_each(|number| drop(nodes[0].append(0, number).unwrap()));
    nodes.into_iter().for_each(Node::shut_down);
    std::fs::remove_dir_all(places[2].path()).unwrap();
    copy(backup.path(), places[2].path());

    std::thread::scope(|scope| {
        let second = places[1].start();
        let third = scope.spawn(|| refusal(&places[2]));
        assert!(try_append(&second, Duration::from_secs(4)).is_err(), "the two that are there have forgotten too much");
        let first = places[0].start();
        let refusal = third.join().unwrap();
        assert!(refusal.contains("newer data") && refusal.contains("--join"), "{refusal}");
        first.append(0, 120).unwrap();
        agree(&[&first, &second]);
        assert_eq!(second.toy(0).state().numbers.len(), 121);
    });
}

#[test]
fn a_backup_of_a_running_node_that_is_copied_over_its_files_takes_nothing_back() {
    let (places, mut nodes) = three_nodes();
    nodes.remove(1).kill();
    nodes[0].append(0, 1).unwrap();
    let backup = tempfile::tempdir().unwrap();
    copy(places[2].path(), backup.path());
    let acked = append_until_reported(&nodes[0], &places[0], nodes[1].cluster.node_id());
    nodes.into_iter().for_each(Node::shut_down);
    copy(backup.path(), places[2].path());

    std::thread::scope(|scope| {
        let second = places[1].start();
        let third = scope.spawn(|| refusal(&places[2]));
        assert!(try_append(&second, Duration::from_secs(4)).is_err(), "the two that are there have forgotten too much");
        let first = places[0].start();
        assert!(third.join().unwrap().contains("newer data"));
        agree(&[&first, &second]);
        assert_eq!(second.toy(0).state().numbers.len(), acked);
    });
}

/// Starts nodes at the same time.
fn start_all(places: &[Place]) -> Vec<Node> {
    std::thread::scope(|scope| {
        let starts: Vec<_> = places.iter().map(|place| scope.spawn(|| place.start())).collect();
        starts.into_iter().map(|start| start.join().unwrap()).collect()
    })
}

#[test]
fn backups_of_different_moments_go_on_together_when_that_is_said() {
    let (mut places, nodes) = three_nodes();
    let mut number = 0;
    let backups = places.iter().map(|place| {
        let backup = tempfile::tempdir().unwrap();
        copy(place.path(), backup.path());
        (0..20).for_each(|_| {
            number += 1;
            nodes[0].append(0, number).unwrap();
        });
        backup
    });
    let backups: Vec<_> = backups.collect();
    nodes.into_iter().for_each(Node::shut_down);
    for (place, backup) in places.iter_mut().zip(&backups) {
        std::fs::remove_dir_all(place.path()).unwrap();
        copy(backup.path(), place.path());
        place.configure = |config| config.is_restored = true;
    }
    // The older ones stand for election first.
    places[2].configure = |config| {
        config.is_restored = true;
        config.election_timeout_min = Duration::from_secs(2);
        (config.election_timeout_max, config.stall_timeout) = (Duration::from_secs(3), Duration::from_secs(3));
    };
    let nodes = start_all(&places);
    nodes[1].append(0, 999).unwrap();
    agree(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn a_node_that_was_away_while_the_others_were_restored_stops_and_they_go_on() {
    let (mut places, nodes) = three_nodes();
    nodes[0].append(0, 1).unwrap();
    agree(&nodes.iter().collect::<Vec<_>>());
    let backups = [0, 1].map(|index| {
        let backup = tempfile::tempdir().unwrap();
        copy(places[index].path(), backup.path());
        backup
    });
    append_until_reported(&nodes[0], &places[2], nodes[0].cluster.node_id());
    agree(&nodes.iter().collect::<Vec<_>>());
    nodes.into_iter().for_each(Node::shut_down);
    for (place, backup) in places.iter_mut().zip(&backups) {
        std::fs::remove_dir_all(place.path()).unwrap();
        copy(backup.path(), place.path());
        place.configure = |config| config.is_restored = true;
    }
    let nodes = start_all(&places[..2]);
    nodes[0].append(0, 1_000_000).unwrap();
    agree(&[&nodes[0], &nodes[1]]);
    // On a busy machine the others may take more than a second to answer.
    places[2].configure = |config| config.wait_for_all = Duration::from_secs(60);
    let refusal = refusal(&places[2]);
    assert!(refusal.contains("is running with older data"), "{refusal}");
    assert!(refusal.contains("test of a backup, stop them and restart this node unchanged"), "{refusal}");
    nodes[1].append(0, 1_000_001).unwrap();
    agree(&[&nodes[0], &nodes[1]]);
}

#[test]
fn a_clone_of_a_running_node_stops() {
    let (places, nodes) = three_nodes();
    nodes[0].append(0, 1).unwrap();
    let clone = Place::new(&[&places[0]]);
    copy(places[2].path(), clone.path());
    let refusal = refusal(&clone);
    assert!(refusal.contains(&format!("rejected this process as node at {} (node 3)", places[2].address)), "{refusal}");
    assert!(refusal.contains("leave the running cluster as it is"), "{refusal}");
    nodes[2].append(0, 2).unwrap();
    agree(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn a_cluster_whose_directories_were_all_copied_goes_on() {
    let (mut places, nodes) = three_nodes();
    nodes[0].append(0, 1).unwrap();
    nodes.into_iter().for_each(Node::shut_down);
    for place in &mut places {
        let backup = tempfile::tempdir().unwrap();
        copy(place.path(), backup.path());
        std::fs::remove_dir_all(place.path()).unwrap();
        copy(backup.path(), place.path());
    }
    let nodes = start_all(&places);
    nodes[1].append(0, 2).unwrap();
    agree(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn copies_at_new_addresses_find_each_other_through_one_of_them() {
    let (places, nodes) = three_nodes();
    nodes.into_iter().for_each(Node::shut_down);
    let first = Place::new(&[]);
    let moved = [Place::new(&[&first]), Place::new(&[&first]), first];
    places.iter().zip(&moved).for_each(|(from, to)| copy(from.path(), to.path()));
    let nodes = start_all(&moved);
    nodes[1].append(0, 1).unwrap();
    agree(&nodes.iter().collect::<Vec<_>>());
}

#[test]
fn a_copy_from_before_others_joined_is_refused_each_time_and_leaves_the_true_directory_welcome() {
    let first = Place::new(&[]);
    first.start().shut_down();
    let others = [Place::new(&[&first]), Place::new(&[&first])];
    let old = Place::new(&[&others[0]]);
    copy(first.path(), old.path());
    let (founder, nodes) = (first.start(), start_all(&others));
    fully_replicated(&founder, 3);
    founder.shut_down();
    assert!(refusal(&old).contains("newer data"));
    // As in a backup of the first release.
    ["incarnation", "incarnations"].iter().for_each(|name| std::fs::remove_file(old.path().join(name)).unwrap());
    (0..3).for_each(|_| assert!(refusal(&old).contains("newer data")));
    let founder = first.start();
    founder.append(0, 1).unwrap();
    agree(&[&founder, &nodes[0], &nodes[1]]);
}
