//! Aggregators that panic, hang or are replaced.

use super::draw::{leader, random};
use crate::schedule::{Fault, Load, Plan};
use rand::RngExt;

pub(super) fn poison_entry(seed: u64) -> Plan {
    let mut random = random(seed);
    Plan::new("poison-entry", seed, 60_000)
        .at(3000, Fault::PoisonEntry)
        .at(20_000, Fault::PoisonEntry)
        .at(21_000, Fault::Kill { who: leader(&mut random), down_ms: 3000 })
}

pub(super) fn aggregator_panics(seed: u64) -> Plan {
    let mut random = random(seed);
    (0..6).fold(Plan::new("aggregator-panics", seed, 40_000), |plan, turn| {
        plan.at(2000 + turn * 6000, Fault::AggregatorPanics { times: random.random_range(1..3) })
    })
}

pub(super) fn aggregators_hang(seed: u64) -> Plan {
    let mut random = random(seed);
    Plan::new("aggregators-hang", seed, 110_000)
        .at(3000, Fault::AggregatorsHang { who: leader(&mut random), ms: 45_000 })
        .at(60_000, Fault::AggregatorsHang { who: leader(&mut random), ms: 40_000 })
        .at(70_000, Fault::Kill { who: leader(&mut random), down_ms: 3000 })
}

pub(super) fn exemplars(seed: u64) -> Plan {
    with_failing_leaders("exemplars", seed, Load { annotates: true, ..Load::default() })
}

pub(super) fn calls(seed: u64) -> Plan {
    with_failing_leaders("calls", seed, Load { traces: true, ..Load::default() })
}

fn with_failing_leaders(name: &'static str, seed: u64, load: Load) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new(name, seed, 36_000);
    plan.load = Load { producers: 1, careless: 0, readers: 0, pause_ms: 400, ..load };
    // Frequent flushes lead to compactions. An erasure purges the log, so the node that is down for long needs snapshots.
    plan.world.write_out_ms = 1000;
    plan.at(random.random_range(3000..6000), Fault::Kill { who: leader(&mut random), down_ms: 16_000 })
        .at(random.random_range(23_000..27_000), Fault::Split { who: leader(&mut random), ms: 3000 })
        .at(random.random_range(28_000..32_000), Fault::PowerCutAll { down_ms: 500 })
}

pub(super) fn forgetting(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("forgetting", seed, 30_000);
    plan.load =
        Load { forgets: true, replays: true, rest_ms: 1500, producers: 1, careless: 0, readers: 0, ..Load::default() };
    plan.at(random.random_range(5000..10_000), Fault::Kill { who: leader(&mut random), down_ms: 4000 })
        .at(random.random_range(18_000..22_000), Fault::PowerCutAll { down_ms: 500 })
}

pub(super) fn replay(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("replay", seed, 55_000);
    plan.load = Load { replays: true, producers: 1, careless: 0, readers: 0, pause_ms: 400, ..Load::default() };
    plan.world.write_out_ms = random.random_range(1000..4000);
    // An erasure purges the log, so the node that is down for long needs snapshots, and later leads with their events.
    plan.at(random.random_range(3000..6000), Fault::Kill { who: leader(&mut random), down_ms: 18_000 })
        .at(random.random_range(26_000..30_000), Fault::Split { who: leader(&mut random), ms: 3000 })
        .at(random.random_range(32_000..36_000), Fault::PowerCutAll { down_ms: 500 })
        .at(random.random_range(38_000..44_000), Fault::FullDisk { who: leader(&mut random), ms: 6000 })
}
