//! Nodes that join under load, and when the cluster can count on them.

use crate::support::{MIB, Node, Place, agree, deadline, eventually, large, start_replicated, three_places};
use cluster::PartitionId;
use std::sync::atomic::Ordering;
use std::time::Duration;

#[test]
fn one_snapshot_is_enough_however_much_arrives_meanwhile() {
    let places = three_places(|config| {
        config.partitions = 1;
        config.log_entries_kept = 0;
        config.log.bytes_max = 4 * MIB as u64;
        config.log_bytes_held_max = MIB as u64;
        // A busy machine must not end the transfer.
        config.stall_timeout = Duration::from_mins(1);
        config.alive_timeout = Duration::from_mins(1);
    });
    let leader = places[0].start();
    leader.cluster.keep_free(0, 1 << 30);
    let append = |number| {
        leader.block_on(leader.cluster.append(PartitionId(0), large(number), deadline())).unwrap();
        leader.toy(0).flush();
        leader.cluster.replica(PartitionId(0)).unwrap().durable_moved();
    };
    append(0);
    eventually("a purge", || (!leader.cluster.has_whole_log(PartitionId(0))).then_some(()).ok_or(()));

    let toy = leader.toy(0);
    let pause = toy.transfers.try_lock().unwrap();
    let new = places[1].start();
    eventually("the progress", || {
        let all = leader.cluster.catch_ups();
        all.iter().any(|text| text.contains("partition 0, and has received 0 KiB")).then_some(()).ok_or(all)
    });
    (1..=(24 * MIB / large(0).len()) as u64).for_each(append);
    assert!(new.cluster.caught_up().is_err());

    drop(pause);
    eventually("the probe", || new.cluster.caught_up());
    agree(&[&leader, &new]);
    assert_eq!(new.toy(0).installs.load(Ordering::Relaxed), 1);
}

#[test]
fn a_majority_passes_the_probe_after_a_cold_start() {
    let places = three_places(|_| {});
    start_replicated(&places).into_iter().for_each(Node::shut_down);
    let first = places[0].start();
    assert!(first.cluster.caught_up().is_err());
    for node in &[first, places[1].start()] {
        eventually("the probe", || node.cluster.caught_up());
    }
}

#[test]
fn the_probe_fails_until_all_listed_nodes_have_joined_and_budgets_follow_the_replicas() {
    let mut places = three_places(|config| config.replication_factor = 1);
    places[1].join = places.iter().map(|place| place.address.clone()).collect();
    let nodes: Vec<Node> = places[..2].iter().map(Place::start).collect();
    eventually("the reason", || match nodes[1].cluster.caught_up() {
        Err(reason) if reason.contains(&format!("never joined: {};", places[2].address)) => Ok(()),
        other => Err(other),
    });
    let _third = places[2].start();
    eventually("the probe", || nodes[1].cluster.caught_up());
    assert_eq!(nodes[1].cluster.replicas_per_node(), 2);
}

#[test]
fn nodes_found_a_cluster_although_each_dns_lookup_takes_longer_than_a_connect_may() {
    let mut places = three_places(|_| {});
    let all: Vec<String> = places.iter().map(|place| place.address.clone()).collect();
    for place in &mut places {
        place.join.clone_from(&all);
        place.lookup_time = Duration::from_millis(1200);
    }
    let nodes = std::thread::scope(|scope| {
        places.each_ref().map(|place| scope.spawn(|| place.start())).map(|start| start.join().unwrap())
    });
    for node in &nodes {
        eventually("the probe", || node.cluster.caught_up());
    }
}
