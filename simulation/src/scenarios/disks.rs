//! Disks that are full, slow, or wrong.

use super::draw::{leader, random};
use crate::schedule::{Fault, Load, Place, Plan, Who};
use rand::RngExt;

pub(super) fn disk_full(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("disk-full", seed, 80_000);
    plan.world.segment_kib = 64;
    plan.load.events_max = 200;
    plan.at(3000, Fault::FullDisk { who: leader(&mut random), ms: 25_000 })
        .at(40_000, Fault::FullDisk { who: Who::Node(random.random_range(1..=3)), ms: 25_000 })
}

pub(super) fn disks_stay_full(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("disks-stay-full", seed, 25_000);
    plan.nodes = if seed.is_multiple_of(2) { 1 } else { 3 };
    plan.load = Load { replays: true, rest_ms: 2000, producers: 1, careless: 0, ..Load::default() };
    plan.world.segment_kib = 1024;
    let at_ms = random.random_range(10_000..20_000);
    (1..=plan.nodes).fold(plan, |plan, node| plan.at(at_ms, Fault::FillDisk { who: Who::Node(node) }))
}

pub(super) fn files_stay_damaged(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("files-stay-damaged", seed, 40_000);
    plan.nodes = if seed.is_multiple_of(2) { 1 } else { 3 };
    // Erasures purge the log, from which a node could otherwise repair its files.
    plan.load = Load { erases: true, audits: true, producers: 1, careless: 0, ..Load::default() };
    plan.world.write_out_ms = 1000;
    plan.at(15_000, Fault::DamageEverywhere { partition: 0, draw: random.random_range(0..u64::MAX) })
        .at(30_000, Fault::Kill { who: leader(&mut random), down_ms: 1000 })
}

pub(super) fn fsync_fails(seed: u64) -> Plan {
    let mut random = random(seed);
    // A sync that did not reach the disk shows only after a power cut.
    Plan::new("fsync-fails", seed, 60_000)
        .at(3000, Fault::FailSync { who: leader(&mut random) })
        .at(9000, Fault::PowerCutAll { down_ms: 500 })
        .at(18_000, Fault::FailSync { who: Who::Node(random.random_range(1..=3)) })
        .at(24_000, Fault::PowerCutAll { down_ms: 500 })
        .at(33_000, Fault::FailWrites { who: leader(&mut random), count: 2 })
        .at(46_000, Fault::FailReads { who: leader(&mut random), count: 2 })
}

pub(super) fn slow_disk(seed: u64) -> Plan {
    let mut random = random(seed);
    Plan::new("slow-disk", seed, 60_000)
        .at(2000, Fault::SlowDisk { who: leader(&mut random), extra_ms: 300, ms: 12_000 })
        .at(20_000, Fault::SlowDisk { who: leader(&mut random), extra_ms: 3000, ms: 15_000 })
        .at(40_000, Fault::SlowDisk { who: Who::Node(random.random_range(1..=3)), extra_ms: 1000, ms: 10_000 })
}

pub(super) fn slow_node(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("slow-node", seed, 130_000);
    plan.world.segment_kib = 64;
    plan.world.write_out_ms = 1000;
    let who = if random.random_bool(0.5) { leader(&mut random) } else { Who::Node(random.random_range(1..=3)) };
    plan.at(5000, Fault::SlowDisk { who, extra_ms: random.random_range(200..500), ms: 120_000 })
        .at(5000, Fault::SlowProcessor { who, runs_ms: 30, stops_ms: random.random_range(30..100), ms: 120_000 })
}

pub(super) fn disk_hangs(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("disk-hangs", seed, 2_760_000);
    plan.load.pause_ms = 12_000;
    plan.at(5000, Fault::HangDisk { who: leader(&mut random), ms: 2_700_000 })
}

pub(super) fn bit_rot(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("bit-rot", seed, 50_000);
    plan.world.write_out_ms = 1000;
    let who = Who::Node(random.random_range(1..=3));
    plan.at(15_000, Fault::FlipBit { who, place: Place::Store, draw: random.random_range(0..u64::MAX), down_ms: 2000 })
}

pub(super) fn rotten_segment(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("rotten-segment", seed, 50_000);
    plan.world.write_out_ms = 1000;
    let who = Who::Node(random.random_range(1..=3));
    plan.at(
        15_000,
        Fault::FlipBit { who, place: Place::Segments, draw: random.random_range(0..u64::MAX), down_ms: 2000 },
    )
}

pub(super) fn rotten_log(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("rotten-log", seed, 90_000);
    // Small files make most of the log old files, in which damage is certain to be noticed.
    plan.world.segment_kib = 64;
    plan.load.events_max = 200;
    let who = leader(&mut random);
    let draw = random.random_range(0..u64::MAX);
    plan.at(40_000, Fault::FlipBit { who, place: Place::Log, draw, down_ms: 2000 })
        .at(55_000, Fault::Join)
        .at(75_000, Fault::PowerCutAll { down_ms: 1000 })
}

pub(super) fn history_fills_disks(seed: u64) -> Plan {
    let mut plan = Plan::new("history-fills-disks", seed, 8000);
    plan.nodes = if seed.is_multiple_of(2) { 1 } else { 3 };
    plan.load = Load { overfills: true, producers: 1, careless: 0, pause_ms: 2000, ..Load::default() };
    plan.world.segment_kib = 1024;
    plan.at(3000, Fault::Kill { who: leader(&mut random(seed)), down_ms: 1000 })
}
