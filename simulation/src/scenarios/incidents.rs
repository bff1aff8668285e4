//! Incidents and their notifications.

use super::draw::random;
use crate::schedule::{Fault, Load, Plan, Role, Who};
use rand::RngExt;

pub(super) fn evaluator_lost(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("evaluator-lost", seed, 90_000);
    plan.load = Load { producers: 1, on_call: true, careless: 0, readers: 0, pause_ms: 2000, ..Load::default() };
    // Slow disks widen the gap between a delivery and the commit that records it.
    plan.world.disk_ms = (10, 80);
    // A new evaluator waits 10 s before its first round, so more frequent faults would leave nothing to deliver.
    for (number, role) in (0_u64..).zip([Role::Notifier, Role::Evaluator].repeat(2)) {
        let who = Who::Role(role);
        let ms = random.random_range(1000..8000);
        let fault = match random.random_range(0..5_u32) {
            0 => Fault::Kill { who, down_ms: ms },
            1 => Fault::PowerCut { who, down_ms: ms },
            2 => Fault::Pause { who, ms },
            3 => Fault::Split { who, ms },
            _ => Fault::CutOff { who, ms },
        };
        plan = plan.at(random.random_range(number * 22_000..(number + 1) * 22_000), fault);
    }
    plan
}

pub(super) fn pager(seed: u64) -> Plan {
    let mut random = random(seed);
    let at_ms = random.random_range(12_000..30_000);
    // From too short to be noticed to longer than both a silence and the bound for an announcement.
    let down_ms = if random.random_bool(0.25) { random.random_range(20_000..90_000) } else { 130_000 };
    let mut plan = Plan::new("pager", seed, at_ms + down_ms + 40_000);
    let quiet = Load { producers: 1, careless: 0, readers: 0, pause_ms: 4000, ..Load::default() };
    plan.load = Load { on_call: true, live_apps: true, source: true, impatient: true, ..quiet };
    plan = match seed % 3 {
        0 => plan.at(at_ms, Fault::PowerCutAll { down_ms }),
        // Two of three nodes are the majority of everything. Two of five are the majority of only some partitions.
        kind => {
            plan.nodes = if kind == 1 { 3 } else { 5 };
            let first = random.random_range(1..=plan.nodes);
            let second = Who::Node(first % plan.nodes + 1);
            plan.at(at_ms, Fault::Kill { who: Who::Node(first), down_ms })
                .at(at_ms, Fault::Split { who: second, ms: down_ms })
        }
    };
    // The grace period must survive a failover.
    let who = Who::Role(Role::Evaluator);
    let fault =
        if random.random_bool(0.5) { Fault::Kill { who, down_ms: 3000 } } else { Fault::Pause { who, ms: 6000 } };
    plan.at(at_ms + down_ms + random.random_range(10_000..30_000), fault)
}
