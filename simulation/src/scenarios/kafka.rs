//! Kafka producers, and sources of both kinds.
//!
//! These plans have no readers, so that an event that counts twice is always found by the same invariant. `swarm` has readers.

use super::draw::{leader, random};
use crate::schedule::{Fault, Load, Plan, Who};
use rand::RngExt;

pub(super) fn kafka_retries(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("kafka-retries", seed, 18_000);
    plan.load = Load { producers: 3, kafka_producers: 3, careless: 0, readers: 0, apps: 6, ..Load::default() };
    // Slow disks keep batches in flight for longer, so that the faults hit them.
    plan.world.disk_ms = (10, 80);
    plan.at(1000, Fault::Loss { permille: 100, ms: 2000 })
        .at(random.random_range(4000..5000), Fault::Kill { who: leader(&mut random), down_ms: 5000 })
        .at(11_000, Fault::Split { who: leader(&mut random), ms: 2000 })
        .at(random.random_range(15_000..16_000), Fault::PowerCutAll { down_ms: 500 })
}

pub(super) fn source_restarts(seed: u64) -> Plan {
    let load = Load { producers: 0, source: true, careless: 0, readers: 0, apps: 6, ..Load::default() };
    restarts("source-restarts", seed, load)
}

pub(super) fn prometheus_restarts(seed: u64) -> Plan {
    let load = Load { producers: 0, prometheus: true, careless: 0, readers: 0, ..Load::default() };
    let mut plan = restarts("prometheus-restarts", seed, load);
    // Splits make polls rare, so odd seeds go without them, and more often poll while a scrape is late.
    if !seed.is_multiple_of(2) {
        return plan;
    }
    // This reader commits too rarely for an update to meet a range in flight. After a split, two readers commit the same range.
    for (turn, node) in (0..).zip([1, 2, 3, 1, 2]) {
        plan = plan.at(2000 + 3500 * turn, Fault::Split { who: Who::Node(node), ms: 2500 });
    }
    plan.sorted()
}

fn restarts(scenario: &str, seed: u64, load: Load) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan { load, ..Plan::new(scenario, seed, 29_000) };
    // After the leaders are balanced, commits become so slow that a new reader loads offsets before its predecessor's range is committed.
    for node in 1..=plan.nodes {
        plan = plan.at(7000, Fault::SlowDisk { who: Who::Node(node), extra_ms: 200, ms: 13_000 });
    }
    plan.at(random.random_range(21_000..22_000), Fault::Kill { who: leader(&mut random), down_ms: 3000 })
        .at(random.random_range(26_000..27_000), Fault::PowerCutAll { down_ms: 500 })
}
