//! Upper bounds on the real time that writes take while a node fails or recovers.
//!
//! These are measurements and need an otherwise idle machine, so a plain `cargo test` leaves them out. Run them with
//! `cargo test --workspace --test latency -- --test-threads 1`.

#![allow(clippy::disallowed_methods, reason = "the tests are outside of the simulated world")]
#![allow(clippy::unwrap_used, reason = "helpers of tests fail the test")]

mod slow_dns;
#[allow(dead_code, reason = "the replication tests use the rest")]
mod support;

use bytes::Bytes;
use cluster::PartitionId;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::time::{Duration, Instant};
use support::{MIB, Node, eventual_leader, eventually, large, start_replicated, three_places};

#[test]
fn a_killed_leader_is_replaced_within_five_seconds() {
    let places = three_places(|_| {});
    let mut nodes = start_replicated(&places);
    nodes[0].append(0, 1).unwrap();
    let leader = eventual_leader(&nodes, 0);
    nodes.remove(leader).kill();
    let begin = Instant::now();
    nodes[0].append(0, 2).unwrap();
    let failover = begin.elapsed();
    assert!(failover < Duration::from_secs(5), "took {failover:?}");
}

#[test]
fn a_handover_is_faster_than_an_election() {
    let places = three_places(|_| {});
    let mut nodes = start_replicated(&places);
    (0..6).for_each(|partition| drop(nodes[1].append(partition, 1).unwrap()));
    nodes.remove(0).shut_down();
    let begin = Instant::now();
    (0..6).for_each(|partition| drop(nodes[1].append(partition, 2).unwrap()));
    let handover = begin.elapsed();
    assert!(handover < Duration::from_millis(1500), "took {handover:?}");
}

#[test]
fn a_slow_node_that_comes_back_does_not_disturb_the_others() {
    let places = three_places(|config| {
        config.partitions = 3;
        config.alive_timeout = Duration::from_secs(1);
        config.log.segment_bytes = 4 * MIB as u64;
    });
    let mut nodes = start_replicated(&places);
    nodes.pop().unwrap().kill();
    let leaderships = |nodes: &[Node]| -> BTreeSet<(u16, u64)> {
        let led = |node: &Node| node.cluster.leaderships().borrow().clone();
        nodes.iter().flat_map(led).map(|(partition, term)| (partition.0, term.0)).collect()
    };
    eventually("the others share the leadership", || {
        let led: Vec<usize> = nodes.iter().map(|node| node.cluster.leaderships().borrow().len()).collect();
        if led.iter().sum::<usize>() == 3 && !led.contains(&0) { Ok(()) } else { Err(led) }
    });
    places[2].pace.store(20 * MIB, Ordering::Relaxed);
    // It has missed few entries, but many bytes.
    for number in 0..150 {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
        let payload = Bytes::from(large(number).repeat(10));
        nodes[0].block_on(nodes[0].cluster.append(PartitionId(number as u16 % 3), payload, deadline)).unwrap();
    }
    let writers = [0, 1, 2].map(|partition| {
        let cluster = nodes[0].cluster.clone();
        nodes[0].spawn(async move {
            // 4 MiB a second.
            let mut ticks = tokio::time::interval(Duration::from_millis(25));
            let mut appends = Vec::new();
            for number in 0..800 {
                ticks.tick().await;
                let cluster = cluster.clone();
                appends.push(tokio::spawn(async move {
                    let begin = Instant::now();
                    let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
                    cluster.append(PartitionId(partition), large(number), deadline).await.unwrap();
                    begin.elapsed()
                }));
            }
            let took = join_all(appends).await;
            took.into_iter().map(Result::unwrap).max().unwrap()
        })
    });
    let mut seen = leaderships(&nodes);
    let before = seen.len();
    nodes.push(places[2].start());
    while !writers.iter().all(|writer| writer.is_finished()) {
        seen.extend(leaderships(&nodes));
        std::thread::yield_now();
        std::thread::park_timeout(Duration::from_millis(10));
    }
    let longest = writers.map(|writer| nodes[0].block_on(writer).unwrap()).into_iter().max().unwrap();
    println!("{} changes, longest {longest:?}", seen.len() - before);
    assert!(seen.len() <= before + 1, "{} changes of leader", seen.len() - before);
    // The goal is a second, but a shared machine may hold up any fsync for that long.
    assert!(longest < Duration::from_secs(2), "an append took {longest:?}");
}

#[test]
fn writes_do_not_wait_for_a_leader_that_fell_silent() {
    let places = three_places(|config| config.partitions = 1);
    let nodes = start_replicated(&places);
    let leader = eventual_leader(&nodes, 0);
    let other = &nodes[(leader + 1) % 3];
    other.append(0, 1).unwrap();
    // Its only thread waits: connections to it stay open, and nothing answers.
    let (wake, woken) = mpsc::channel::<()>();
    nodes[leader].spawn(async move { woken.recv() });
    let begin = Instant::now();
    other.append(0, 2).unwrap();
    let waited = begin.elapsed();
    drop(wake);
    println!("waited {waited:?}");
    assert!(waited < Duration::from_millis(2500), "{waited:?}");
}
