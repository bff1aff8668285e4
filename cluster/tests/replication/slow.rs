//! Nodes that are slower than the others, or say nothing at all.

use crate::support::{Node, Place, eventually, fully_replicated};
use bytes::Bytes;
use cluster::PartitionId;
use futures::future::join_all;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::mpsc;
use std::time::{Duration, Instant};

const MIB: usize = 1 << 20;

/// A payload of 100 KiB.
fn large(number: u64) -> Bytes {
    let mut payload = vec![0; 100 << 10];
    payload[..8].copy_from_slice(&number.to_le_bytes());
    payload.into()
}

fn three_places(configure: fn(&mut cluster::Config)) -> [Place; 3] {
    let mut places = [Place::new(&[]), Place::new(&[]), Place::new(&[])];
    let join = vec![places[0].address.clone()];
    places[1..].iter_mut().for_each(|place| place.join = join.clone());
    places.iter_mut().for_each(|place| place.configure = configure);
    places
}

fn start(places: &[Place]) -> Vec<Node> {
    let nodes: Vec<Node> = places.iter().map(Place::start).collect();
    nodes.iter().for_each(|node| fully_replicated(node, 3));
    nodes
}

#[test]
fn the_log_stays_within_its_bound_beside_a_slow_follower() {
    let places = three_places(|config| {
        config.partitions = 1;
        config.log.segment_bytes = MIB as u64;
        config.log.bytes_max = 8 * MIB as u64;
        config.log_bytes_held_max = 8 * MIB as u64;
    });
    let nodes = start(&places);
    let leader = nodes.iter().position(|node| node.leads(0)).unwrap();
    // Too slow to catch up, but quick enough that its stream never times out.
    places[(leader + 1) % 3].pace.store(6 * MIB, Ordering::Relaxed);
    let append = |number: u64| {
        let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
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
fn a_slow_node_that_comes_back_does_not_disturb_the_others() {
    let places = three_places(|config| {
        config.partitions = 3;
        config.alive_timeout = Duration::from_secs(1);
        config.log.segment_bytes = 4 * MIB as u64;
    });
    let mut nodes = start(&places);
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
    let nodes = start(&places);
    let leader = nodes.iter().position(|node| node.leads(0)).unwrap();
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
