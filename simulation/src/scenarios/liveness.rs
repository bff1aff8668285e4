//! Faults that last for the rest of a run, and leave a random majority healthy.

use super::draw::{leader, random};
use crate::schedule::pick;
use crate::schedule::{Fault, Liveness, Plan, Who};
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;

const LOAD_MS: u64 = 55_000;

/// By then the leaders are spread over the nodes.
const FAULTS_AT_MS: u64 = 12_000;

/// One-way delays. Their round trips are just above a heartbeat interval, below and above a lease, and around the timeout of a request.
const DELAYS_MS: [u64; 7] = [115, 170, 250, 320, 400, 900, 2000];

/// The one-way delay between all nodes of a cluster that spans continents.
const WIDE_AREA_DELAY_MS: u64 = 115;

pub(super) fn liveness(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("liveness", seed, LOAD_MS);
    (plan.nodes, plan.world.replication_factor) = pick(&mut random, &[(3, 3), (3, 3), (5, 3), (5, 5), (5, 5)]);
    plan.partitions = plan.nodes as u16;
    plan.load.pause_ms = 600;
    if random.random_bool(0.3) {
        let who = leader(&mut random);
        let fault = pick(&mut random, &[Fault::PowerCut { who, down_ms: 2000 }, Fault::Split { who, ms: 2000 }]);
        plan = plan.at(random.random_range(1000..FAULTS_AT_MS - 2000), fault);
    }
    let mut nodes: Vec<u64> = (1..=plan.nodes).collect();
    nodes.shuffle(&mut random);
    let (faulty, healthy) = nodes.split_at(usize::from(plan.world.replication_factor / 2));
    let mut faults = Vec::new();
    if random.random_bool(0.25) {
        for node in 1..plan.nodes {
            faults.extend((node + 1..=plan.nodes).map(|other| delay(node, other, WIDE_AREA_DELAY_MS)));
        }
    }
    for (place, node) in faulty.iter().enumerate() {
        faults.extend(node_faults(&mut random, *node, &nodes[place + 1..]));
    }
    // The load either pauses immediately, or first leaves some logs ahead of others.
    let from_ms = FAULTS_AT_MS + pick(&mut random, &[0, 4000]);
    plan.liveness = Some(Liveness { from_ms, healthy: healthy.to_vec() });
    faults.into_iter().fold(plan, |plan, fault| plan.at(FAULTS_AT_MS, fault))
}

pub(super) fn zone_lost(seed: u64) -> Plan {
    // By then the replicas have returned to the zone that failed first.
    const SECOND_LOSS_MS: u64 = 30_000;
    let mut random = random(seed);
    let mut plan = Plan::new("zone-lost", seed, SECOND_LOSS_MS + LOAD_MS - FAULTS_AT_MS);
    (plan.nodes, plan.world.replication_factor) = pick(&mut random, &[(4, 3), (5, 3), (6, 3), (6, 3), (7, 3), (6, 5)]);
    plan.partitions = 6;
    plan.load.pause_ms = 900;
    plan.world.zones = 3;
    plan.world.replace_after_ms = pick(&mut random, &[5000, 600_000]);
    let first = random.random_range(0..3);
    let second = (first + random.random_range(1..3)) % 3;
    for (zone, at_ms, ms) in [(first, 4000, random.random_range(4000..14_000)), (second, SECOND_LOSS_MS, LOAD_MS)] {
        let (lost, healthy): (Vec<u64>, _) = (1..=plan.nodes).partition(|node| plan.world.zone_of(*node) == Some(zone));
        let loses_power = random.random_bool(0.5);
        for who in lost.into_iter().map(Who::Node) {
            plan = plan
                .at(at_ms, if loses_power { Fault::PowerCut { who, down_ms: ms } } else { Fault::Split { who, ms } });
        }
        plan.liveness = Some(Liveness { from_ms: at_ms, healthy });
    }
    plan
}

/// Draws what is wrong with a node, or with its links to `others`.
fn node_faults(random: &mut StdRng, node: u64, others: &[u64]) -> Vec<Fault> {
    match random.random_range(0..6) {
        0 => vec![Fault::PowerCut { who: Who::Node(node), down_ms: LOAD_MS }],
        1 => {
            let latency_ms = pick(random, &DELAYS_MS);
            others.iter().map(|other| delay(node, *other, latency_ms)).collect()
        }
        _ => others.iter().flat_map(|other| link_faults(random, node, *other)).collect(),
    }
}

fn link_faults(random: &mut StdRng, node: u64, other: u64) -> Vec<Fault> {
    match random.random_range(0..6) {
        0 => vec![cut(node, other)],
        1 => vec![cut(other, node)],
        2 => vec![cut(node, other), cut(other, node)],
        3 => vec![delay(node, other, pick(random, &DELAYS_MS))],
        _ => Vec::new(),
    }
}

fn cut(from: u64, to: u64) -> Fault {
    Fault::CutLink { who: Who::Node(from), to, ms: LOAD_MS }
}

fn delay(node: u64, to: u64, latency_ms: u64) -> Fault {
    Fault::DelayLink { who: Who::Node(node), to, latency_ms, ms: LOAD_MS }
}
