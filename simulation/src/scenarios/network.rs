//! Networks that split, lose and delay.

use super::draw::{leader, random};
use crate::schedule::{Fault, Load, Plan, Who};
use rand::RngExt;

pub(super) fn leader_isolated(seed: u64) -> Plan {
    let mut random = random(seed);
    let plan = Plan { acked_within_ms: 2000, ..Plan::new("leader-isolated", seed, 40_000) };
    (0..4).fold(plan, |plan, turn| {
        let ms = random.random_range(2000..7000);
        plan.at(2000 + turn * 9000, Fault::CutOff { who: leader(&mut random), ms })
    })
}

pub(super) fn lost_while_balancing(seed: u64) -> Plan {
    let mut plan = Plan::new("lost-while-balancing", seed, 10_000);
    // The lost node leads nothing yet, so no write may wait for an election.
    plan.acked_within_ms = 1000;
    plan.partitions = 6;
    plan.load.pause_ms = 300;
    // Twenty seeds in a row try every tenth of a second between two rounds of balancing.
    plan.at(1000 + seed % 20 * 300 % 2000, Fault::CutOff { who: Who::Node(2 + seed % 2), ms: 5000 })
}

pub(super) fn leader_returns(seed: u64) -> Plan {
    let mut random = random(seed);
    (0..16).fold(Plan::new("leader-returns", seed, 60_000), |plan, turn| {
        let ms = random.random_range(1000..2500);
        plan.at(2000 + turn * 3500, Fault::CutOff { who: leader(&mut random), ms })
    })
}

pub(super) fn one_way_split(seed: u64) -> Plan {
    let mut random = random(seed);
    Plan::new("one-way-split", seed, 40_000)
        .at(2000, Fault::Deaf { who: leader(&mut random), ms: 8000 })
        .at(14_000, Fault::Mute { who: leader(&mut random), ms: 8000 })
        .at(26_000, Fault::Mute { who: Who::Node(random.random_range(1..=3)), ms: 6000 })
        .at(27_000, Fault::Deaf { who: leader(&mut random), ms: 6000 })
}

pub(super) fn flapping_link(seed: u64) -> Plan {
    let mut random = random(seed);
    [100, 500, 1200, 3000].into_iter().enumerate().fold(
        Plan::new("flapping-link", seed, 60_000),
        |plan, (turn, every_ms)| {
            plan.at(2000 + turn as u64 * 13_000, Fault::Flap { who: leader(&mut random), every_ms, ms: 10_000 })
        },
    )
}

pub(super) fn bridge(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("bridge", seed, 40_000);
    plan.nodes = 5;
    plan.at(2000, Fault::Bridge { who: Who::Node(random.random_range(1..=5)), ms: 12_000 })
        .at(20_000, Fault::Halves { nodes: random.random_range(2..=3), ms: 10_000 })
}

pub(super) fn slow_link(seed: u64) -> Plan {
    let mut random = random(seed);
    Plan::new("slow-link", seed, 40_000)
        .at(2000, Fault::SlowLink { who: leader(&mut random), latency_ms: 500, ms: 15_000 })
        .at(22_000, Fault::SlowLink { who: Who::Node(1), latency_ms: 100, ms: 10_000 })
}

pub(super) fn lossy_network(seed: u64) -> Plan {
    Plan::new("lossy-network", seed, 40_000)
        .at(1000, Fault::Loss { permille: 200, ms: 20_000 })
        .at(25_000, Fault::Loss { permille: 500, ms: 8000 })
}

pub(super) fn missed_switch(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("missed-switch", seed, 70_000);
    plan.load = Load { producers: 2, exporters: 1, meters: true, erases: true, careless: 0, ..Load::default() };
    let who = Who::Node(random.random_range(1..=3));
    plan.at(random.random_range(2000..4000), Fault::Split { who, ms: 40_000 })
        .at(random.random_range(48_000..50_000), Fault::Kill { who: leader(&mut random), down_ms: 12_000 })
        .at(random.random_range(65_000..67_000), Fault::PowerCutAll { down_ms: 500 })
}

pub(super) fn otlp_retries(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("otlp-retries", seed, 15_000);
    plan.load =
        Load { producers: 4, exporters: 3, meters: true, careless: 0, audits: true, apps: 6, ..Load::default() };
    // Slow disks keep exports in flight for longer, so that the faults hit them.
    plan.world.disk_ms = (10, 80);
    plan.at(1000, Fault::Loss { permille: 100, ms: 2000 })
        .at(random.random_range(4000..5000), Fault::Kill { who: leader(&mut random), down_ms: 1500 })
        .at(random.random_range(9000..10_000), Fault::PowerCutAll { down_ms: 500 })
}
