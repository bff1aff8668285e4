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
