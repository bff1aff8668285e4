//! Keys and certificates that change while a cluster serves.

use super::draw::{leader, random};
use crate::schedule::{Fault, Flaw, Plan, Who};
use rand::RngExt;

pub(super) fn keys_under_fire(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("keys-under-fire", seed, 50_000);
    plan.load.keys = true;
    plan.at(random.random_range(2000..8000), Fault::Kill { who: leader(&mut random), down_ms: 2000 })
        .at(random.random_range(12_000..18_000), Fault::Split { who: leader(&mut random), ms: 5000 })
        .at(random.random_range(25_000..32_000), Fault::PowerCutAll { down_ms: 1000 })
        .at(random.random_range(36_000..42_000), Fault::Pause { who: leader(&mut random), ms: 3000 })
}

pub(super) fn turning_tls_on(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("turning-tls-on", seed, 45_000);
    plan.acked_within_ms = 2500;
    let first = random.random_range(0..3);
    for turn in 0..3 {
        let who = Who::Node((first + turn) % 3 + 1);
        plan = plan.at(3000 + turn * 9000 + random.random_range(0..1000), Fault::Certify { who });
    }
    plan.at(33_000, Fault::BadCertificate { who: leader(&mut random), flaw: Flaw::Stranger, ms: 6000 })
}

pub(super) fn bad_certificates(seed: u64) -> Plan {
    let mut random = random(seed);
    let mut plan = Plan::new("bad-certificates", seed, 65_000);
    (plan.creates_together, plan.world.certificates, plan.load.keys) = (true, true, true);
    plan.at(15_000, Fault::BadCertificate { who: leader(&mut random), flaw: Flaw::Expired, ms: 12_000 })
        .at(33_000, Fault::PowerCutAll { down_ms: 1000 })
        .at(42_000, Fault::BadCertificate { who: leader(&mut random), flaw: Flaw::Stranger, ms: 12_000 })
}
