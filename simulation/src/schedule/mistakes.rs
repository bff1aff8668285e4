//! Adds the mistakes of a cluster's surroundings to a [swarm](super::swarm) plan: very wrong clocks, replacements that crash, and a disk
//! that was not mounted.

use super::{Fault, Plan, Step, Who, pick};
use rand::RngExt;
use rand::rngs::StdRng;

/// Shares of the plans that allow them.
const WRONG_CLOCKS: f64 = 0.3;
const REPLACEMENTS: f64 = 0.3;
const UNMOUNTS: f64 = 0.15;

/// Share of the wrong clocks that are wrong from their node's first start on.
const FROM_THE_START: f64 = 0.3;

/// From 20 seconds to more than a year.
const CLOCK_ERRORS_MS: [i64; 5] = [20_000, 1_200_000, 5 * 3_600_000, 2 * 86_400_000, 400 * 86_400_000];

pub(super) fn add_mistakes(random: &mut StdRng, plan: &mut Plan) {
    if random.random_bool(WRONG_CLOCKS) {
        add_wrong_clock(random, plan);
    }
    // A clone must find calm, and would take the number of a replacement.
    if plan.has(|fault| matches!(fault, Fault::Clone { .. })) {
        return;
    }
    let room = 8u64.saturating_sub(plan.nodes_in_the_end());
    if plan.nodes >= 3 && room > 0 && !plan.has_operator() && random.random_bool(REPLACEMENTS) {
        let who = Who::Node(random.random_range(1..=plan.nodes));
        let fault = Fault::Replace {
            who,
            times: random.random_range(1..=room.min(4)),
            lives_ms: random.random_range(800..9000),
        };
        plan.steps.push(Step { at_ms: random.random_range(1000..plan.load_ms / 2), fault });
    }
    if plan.nodes >= 2 && random.random_bool(UNMOUNTS) {
        let fault = Fault::Unmount { ms: pick(random, &[10_000, 25_000]) };
        plan.steps.push(Step { at_ms: random.random_range(1000..plan.load_ms), fault });
    }
}

/// Makes one node's clock wrong several times. If most clocks were wrong together, no node could tell that from time passing.
fn add_wrong_clock(random: &mut StdRng, plan: &mut Plan) {
    let node = random.random_range(1..=plan.nodes);
    let error_ms = |random: &mut StdRng| pick(random, &CLOCK_ERRORS_MS) * pick(random, &[-1, 1]);
    if random.random_bool(FROM_THE_START) {
        plan.world.wrong_clock = Some((node, error_ms(random)));
    }
    for _ in 0..random.random_range(1..=3) {
        let at_ms = random.random_range(1000..plan.load_ms);
        let fault =
            Fault::ClockJump { who: Who::Node(node), by_ms: error_ms(random), ms: pick(random, &[3000, 25_000]) };
        plan.steps.push(Step { at_ms, fault });
        // The node with the wrong clock is the first to start after a power cut.
        if random.random_bool(0.5) {
            let down_ms = |other| if other == node { 200 } else { 200 + 2000 * other };
            let cuts = (1..=plan.nodes).map(|other| Fault::PowerCut { who: Who::Node(other), down_ms: down_ms(other) });
            plan.steps.extend(cuts.map(|fault| Step { at_ms, fault }));
        }
    }
}
