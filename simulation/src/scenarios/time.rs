//! Clocks, late events, and hours that end.

use super::draw::{leader, random};
use crate::schedule::{BEGAN_MS, Fault, Load, Plan, Who};
use rand::RngExt;
use rand::rngs::StdRng;

pub(super) fn clock_jump(seed: u64) -> Plan {
    let mut random = random(seed);
    let node = |random: &mut StdRng| Who::Node(random.random_range(1..=3));
    let mut plan = Plan::new("clock-jump", seed, 60_000);
    plan.world.skew_ms = 5000;
    plan.at(2000, Fault::ClockJump { who: node(&mut random), by_ms: 7_200_000, ms: 15_000 })
        .at(8000, Fault::ClockJump { who: node(&mut random), by_ms: -86_400_000, ms: 20_000 })
        .at(40_000, Fault::ClockJump { who: leader(&mut random), by_ms: 600_000, ms: 10_000 })
}

pub(super) fn clock_far_ahead(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("clock-far-ahead", seed, 15_000);
    plan.load = Load { producers: 4, exporters: 3, careless: 0, pause_ms: 100, audits: true, ..Load::default() };
    // Slow disks keep exports in flight for longer, so that the power cut hits them.
    plan.world.disk_ms = (10, 80);
    let at_ms = random.random_range(3000..5000);
    plan.at(at_ms, Fault::ClockJump { who: Who::Node(2), by_ms: 400 * 86_400_000, ms: 25_000 })
        .at(at_ms, Fault::PowerCut { who: Who::Node(2), down_ms: 200 })
        .at(at_ms, Fault::PowerCut { who: Who::Node(1), down_ms: 2200 })
        .at(at_ms, Fault::PowerCut { who: Who::Node(3), down_ms: 6200 })
}

pub(super) fn clocks_behind(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("clocks-behind", seed, 25_000);
    plan.load = Load { replays: true, producers: 1, careless: 0, readers: 1, audits: true, ..Load::default() };
    (1..=3).fold(plan, |plan, node| {
        let ms = random.random_range(8000..10_000);
        plan.at(8000, Fault::ClockJump { who: Who::Node(node), by_ms: -2 * 86_400_000, ms })
    })
}

pub(super) fn late_flood(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("late-flood", seed, 40_000);
    plan.load = Load { late_ms: 5 * 86_400_000, events_max: 200, apps: 6, ..Load::default() };
    plan.at(8000, Fault::Kill { who: leader(&mut random), down_ms: 3000 })
        .at(20_000, Fault::PowerCut { who: leader(&mut random), down_ms: 3000 })
}

pub(super) fn day_border(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("day-border", seed, 60_000);
    plan.began_ms = BEGAN_MS + 4 * 3_600_000 - 30_000;
    plan.at(20_000, Fault::Kill { who: leader(&mut random), down_ms: 4000 })
        .at(32_000, Fault::PowerCut { who: leader(&mut random), down_ms: 4000 })
}

pub(super) fn erase_under_fire(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("erase-under-fire", seed, 50_000);
    plan.began_ms = BEGAN_MS + 3_600_000 - 30_000;
    plan.load = Load { erases: true, producers: 1, careless: 0, ..Load::default() };
    plan.at(random.random_range(5000..9000), Fault::Kill { who: leader(&mut random), down_ms: 3000 })
        .at(random.random_range(15_000..19_000), Fault::Split { who: leader(&mut random), ms: 8000 })
        .at(random.random_range(35_000..39_000), Fault::PowerCutAll { down_ms: 1000 })
}

pub(super) fn minutes_expire(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("minutes-expire", seed, 18_000);
    plan.began_ms = BEGAN_MS + 3_600_000 - 12_000;
    plan.load = Load { audits: true, producers: 2, careless: 0, apps: 4, ..Load::default() };
    // A compaction needs four flushes.
    plan.world.write_out_ms = 1000;
    match seed % 2 {
        0 => plan.load.minute_disk_kib = Some(4),
        _ => plan.load.minute_retention_hours = Some(1),
    }
    plan.at(random.random_range(5000..8000), Fault::Kill { who: leader(&mut random), down_ms: 3000 })
        .at(random.random_range(12_000..15_000), Fault::PowerCutAll { down_ms: 1000 })
}

pub(super) fn quiet_hours(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("quiet-hours", seed, 5_400_000);
    plan.load.pause_ms = 20_000;
    plan.world.write_out_ms = 60_000;
    (0..5).fold(plan, |plan, turn| {
        let at_ms = 600_000 + turn * 900_000 + random.random_range(0..300_000);
        plan.at(at_ms, Fault::PowerCut { who: leader(&mut random), down_ms: 30_000 })
    })
}
