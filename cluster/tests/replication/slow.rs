//! Nodes that are slower than the others, or say nothing at all.

use crate::flush_and_purge_beyond;
use crate::support::{
    MIB, Node, Place, append, deadline, eventual_leader, eventually, fully_replicated, large, start_replicated,
    three_places,
};
use cluster::PartitionId;
use futures::future::join_all;
use std::sync::atomic::Ordering;
use std::sync::mpsc;

#[test]
fn the_log_stays_within_its_bound_beside_a_slow_follower() {
    let places = three_places(|config| {
        config.partitions = 1;
        config.log.segment_bytes = MIB as u64;
        config.log.bytes_max = 8 * MIB as u64;
        config.log_bytes_held_max = 8 * MIB as u64;
    });
    let nodes = start_replicated(&places);
    let leader = eventual_leader(&nodes, 0);
    // Too slow to catch up, but quick enough that its stream never times out.
    places[(leader + 1) % 3].pace.store(6 * MIB, Ordering::Relaxed);
    let append = |number: u64| {
        let deadline = deadline();
        let appends = (0..16).map(|at| nodes[leader].cluster.append(PartitionId(0), large(number * 16 + at), deadline));
        nodes[leader].block_on(join_all(appends)).into_iter().for_each(|outcome| drop(outcome.unwrap()));
        for node in &nodes {
            node.held_toy(0).unwrap().flush();
            node.cluster.replica(PartitionId(0)).unwrap().durable_moved();
        }
    };
    let files = || std::fs::read_dir(places[leader].path().join("log")).unwrap().count();
    let most = (0..150).map(|number| (append(number), files()).1).max().unwrap();
    println!("at most {most} files");
    let mut number = 150;
    eventually("the log shrinks while more comes", || {
        append(number);
        number += 1;
        // Twice the bound, and four spares.
        match std::fs::read_dir(places[leader].path().join("log")).unwrap().count() {
            ..=20 => Ok(()),
            files => Err(files),
        }
    });
    places[(leader + 1) % 3].pace.store(0, Ordering::Relaxed);
}

#[test]
fn writes_continue_when_the_leader_falls_silent() {
    let places = three_places(|config| config.partitions = 1);
    let nodes = start_replicated(&places);
    let leader = eventual_leader(&nodes, 0);
    let other = &nodes[(leader + 1) % 3];
    other.append(0, 1).unwrap();
    // This blocks the leader's only thread: its connections stay open, but nothing responds.
    let (_wake, woken) = mpsc::channel::<()>();
    let (report_blocked, blocked) = mpsc::channel();
    nodes[leader].spawn(async move {
        report_blocked.send(()).unwrap();
        woken.recv()
    });
    blocked.recv().unwrap();
    other.append(0, 2).unwrap();
}

#[test]
fn no_node_is_ready_while_a_partition_cannot_commit() {
    let places = three_places(|config| config.partitions = 1);
    let nodes = start_replicated(&places);
    nodes[0].append(0, 1).unwrap();
    // The disks hang, but the nodes still exchange heartbeats and reports.
    places.iter().for_each(|place| place.pace.store(1, Ordering::Relaxed));
    let cluster = nodes[0].cluster.clone();
    nodes[0].spawn(async move { append(&cluster, 0, 2).await });
    for node in &nodes {
        eventually("the health checks fail", || {
            let status = node.cluster.status();
            (node.cluster.ready().is_err() && status.partitions[0].leader.is_none()).then_some(()).ok_or(status)
        });
    }
}

#[test]
fn a_node_stays_ready_while_only_partitions_of_other_nodes_are_down() {
    let places = three_places(|config| {
        config.partitions = 3;
        config.replication_factor = 1;
    });
    let mut nodes: Vec<Node> = places.iter().map(Place::start).collect();
    for node in &nodes {
        eventually("each node has one partition", || {
            let held: Vec<u16> = (0..3).filter(|id| node.cluster.replica(PartitionId(*id)).is_some()).collect();
            (held.len() == 1 && node.leads(held[0])).then_some(()).ok_or(held)
        });
    }
    fully_replicated(&nodes[0], 1);
    nodes.pop().unwrap().kill();
    eventually("the loss is noticed", || {
        let status = nodes[0].cluster.status();
        status.partitions.iter().any(|partition| partition.leader.is_none()).then_some(()).ok_or(status)
    });
    eventually("the node is ready", || nodes[0].cluster.ready());
}

#[test]
fn a_replica_that_is_needed_for_the_majority_gets_its_snapshot_once() {
    let places = three_places(|config| {
        config.partitions = 1;
        config.log_bytes_held_max = 0;
    });
    let mut nodes = start_replicated(&places);
    nodes.pop().unwrap().kill();
    (0..300).for_each(|number| drop(nodes[0].append(0, number).unwrap()));
    nodes.iter().for_each(|node| flush_and_purge_beyond(node, 0, 100));
    nodes.pop().unwrap().kill();

    // The installation begins only after the receiver has been told to hold it.
    let sender = nodes[0].toy(0);
    let sending = sender.transfers.blocking_lock();
    let returned = places[2].start();
    eventually("the replica", || returned.held_toy(0).map(drop).ok_or(()));
    let receiver = returned.toy(0);
    let installing = receiver.transfers.blocking_lock();
    drop(sending);
    eventually("the installation", || (receiver.installs_begun.load(Ordering::Relaxed) > 0).then_some(()).ok_or(()));

    // The leader loses its lease and begins again, but can send no chunk any more.
    let _sending = sender.transfers.blocking_lock();
    let captures = sender.captures.load(Ordering::Relaxed);
    eventually("another attempt", || (sender.captures.load(Ordering::Relaxed) > captures).then_some(()).ok_or(()));
    drop(installing);
    eventually("a write", || nodes[0].append(0, 300).map(drop));
    assert_eq!(receiver.installs.load(Ordering::Relaxed), 1);
}
