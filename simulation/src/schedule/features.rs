//! Turns features on together in a [swarm](super::swarm) plan, and adds faults that last. Most bugs lie where two features meet.

use super::{Fault, Load, Plan, Step, Who, pick};
use crate::exceptions::Subject;
use rand::RngExt;
use rand::rngs::StdRng;

/// Share of plans, of those that allow it, in which all features are on.
const TOGETHER: f64 = 0.6;

/// About how many rounds each of the clients does.
const ROUNDS: u64 = 12;

/// Shares of those plans, as far as they allow it.
const ZONES: f64 = 0.5;
const CHANGING_FACTOR: f64 = 0.5;

/// Shares of the plans that allow them. A run with Prometheus waits for its sources after the load, and again after a restore.
const PROMETHEUS: f64 = 0.08;
const IMPATIENT: f64 = 0.3;
const KEYS: f64 = 0.2;
const CERTIFICATES: f64 = 0.2;

/// When all disks fill, in ms before the end of the load. No client makes progress after that.
const ALL_FULL_MS: u64 = 20_000;

/// The log's reserve for commands is one segment. Each write takes at least a block, so a smaller one lasts only for seconds.
const FULL_SEGMENT_KIB_MIN: u64 = 1024;

pub(super) fn add_prometheus(random: &mut StdRng, plan: &mut Plan) {
    plan.load.prometheus = plan.allows(Subject::Prometheus) && random.random_bool(PROMETHEUS);
}

/// This operator also manages a Kafka source.
pub(super) fn add_impatient_operator(random: &mut StdRng, plan: &mut Plan) {
    if plan.allows(Subject::ImpatientOperator) && plan.allows(Subject::Kafka) && random.random_bool(IMPATIENT) {
        plan.load.impatient = true;
        plan.load.source = true;
    }
}

/// Neither the simulated backups nor the Kafka producers log in.
pub(super) fn add_keys(random: &mut StdRng, plan: &mut Plan) {
    plan.load.keys = plan.backup.is_none() && plan.load.kafka_producers == 0 && random.random_bool(KEYS);
}

/// The simulated operator makes no join tokens, so all nodes are founders.
pub(super) fn add_certificates(random: &mut StdRng, plan: &mut Plan) {
    if plan.backup.is_none() && plan.nodes_in_the_end() == plan.nodes && random.random_bool(CERTIFICATES) {
        plan.world.certificates = true;
        plan.creates_together = true;
    }
}

pub(super) fn add_features(random: &mut StdRng, plan: &mut Plan) {
    if !plan.allows(Subject::AllFeatures) || !random.random_bool(TOGETHER) {
        return;
    }
    plan.load = Load {
        erases: true,
        annotates: true,
        replays: true,
        traces: plan.allows(Subject::Exporters),
        meters: plan.allows(Subject::Exporters),
        forgets: true,
        rest_ms: plan.load_ms / ROUNDS,
        // Exemplars and the links between apps expire with the minutes.
        minute_retention_hours: None,
        minute_disk_kib: None,
        ..plan.load.clone()
    };
    plan.world.skew_ms = plan.world.skew_ms.min(200);

    if plan.nodes >= 3 && random.random_bool(ZONES) {
        plan.world.zones = 3;
    }
    if plan.nodes >= 2 && plan.backup.is_none() && !plan.load.impatient && random.random_bool(CHANGING_FACTOR) {
        add_factor_changes(random, plan);
    }
    if plan.allows(Subject::LastingFaults) {
        add_lasting_fault(random, plan);
    }
}

/// Changes the factor twice. It is lowered only after a flipped bit, because the damage must not hit the last copy.
fn add_factor_changes(random: &mut StdRng, plan: &mut Plan) {
    let loses_node = plan.has_operator() || plan.has(|fault| matches!(fault, Fault::Clone { .. }));
    let factors = if loses_node { 3 } else { 1 }..=plan.nodes.clamp(3, 5) as u8;
    let flips = plan.steps.iter().filter(|step| matches!(step.fault, Fault::FlipBit { .. }));
    let mut at_ms = flips.map(|step| step.at_ms).max().unwrap_or(0);
    for _ in 0..2 {
        at_ms += random.random_range(1000..plan.load_ms / 2);
        if at_ms < plan.load_ms {
            plan.steps.push(Step { at_ms, fault: Fault::SetFactor { factor: random.random_range(factors.clone()) } });
        }
    }
}

fn add_lasting_fault(random: &mut StdRng, plan: &mut Plan) {
    let at_ms = random.random_range(plan.load_ms / 3..2 * plan.load_ms / 3);
    if plan.partitions > 1 && random.random_bool(0.5) {
        let (partition, draw) = (random.random_range(0..plan.partitions), random.random_range(0..u64::MAX));
        plan.steps.push(Step { at_ms, fault: Fault::DamageEverywhere { partition, draw } });
        return;
    }
    plan.world.segment_kib = plan.world.segment_kib.max(FULL_SEGMENT_KIB_MIN);
    let one_node = random.random_range(1..=plan.nodes);
    let (at_ms, nodes) = pick(random, &[(at_ms, one_node..=one_node), (plan.load_ms - ALL_FULL_MS, 1..=plan.nodes)]);
    plan.steps.extend(nodes.map(|node| Step { at_ms, fault: Fault::FillDisk { who: Who::Node(node) } }));
}
