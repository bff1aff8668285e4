//! Adds the mistakes of a cluster's surroundings to a [swarm](super::swarm) plan: very wrong clocks, sleeping machines, replacements
//! that crash, and a disk that was not mounted.

use super::{Fault, Plan, Step, Who, pick};
use crate::exceptions::Subject;
use rand::RngExt;
use rand::rngs::StdRng;

/// Shares of the plans that allow them.
const WRONG_CLOCKS: f64 = 0.3;
const REPLACEMENTS: f64 = 0.3;
const UNMOUNTS: f64 = 0.15;
const CLOCKS_BEHIND: f64 = 0.12;
const SLEEPS: f64 = 0.12;
const LEFTOVER_MEMBERS: f64 = 0.4;

const HOUR_MS: u64 = 3_600_000;

/// Share of the wrong clocks that are wrong from their node's first start on.
const FROM_THE_START: f64 = 0.3;

/// From 20 seconds to more than a year.
const CLOCK_ERRORS_MS: [i64; 5] = [20_000, 1_200_000, 5 * 3_600_000, 2 * 86_400_000, 400 * 86_400_000];

pub(super) fn add_mistakes(random: &mut StdRng, plan: &mut Plan) {
    if random.random_bool(WRONG_CLOCKS) {
        add_wrong_clock(random, plan);
    }
    // A clone must find calm, and would take the number of a replacement.
    if !plan.allows(Subject::Mistakes) {
        return;
    }
    let room = 8u64.saturating_sub(plan.nodes_in_the_end());
    if plan.allows(Subject::Departure) && room > 0 && random.random_bool(REPLACEMENTS) {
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
        let at_ms = random.random_range(1000..plan.load_ms);
        plan.steps.push(Step { at_ms, fault });
        // An operator who sees that the first node is down adds another one, which lists the first.
        let join_ms = at_ms + random.random_range(0..8000);
        if join_ms < plan.load_ms && plan.nodes_in_the_end() < 8 && random.random_bool(0.5) {
            plan.steps.push(Step { at_ms: join_ms, fault: Fault::Join });
        }
    }
}

/// Draws the faults that most clocks share, so that no majority can outvote them.
pub(super) fn add_shared_clock_faults(random: &mut StdRng, plan: &mut Plan) {
    if !plan.allows(Subject::Mistakes) {
        return;
    }
    if random.random_bool(CLOCKS_BEHIND) {
        add_clocks_behind(random, plan);
    }
    let at_ms = random.random_range(plan.load_ms / 4..plan.load_ms - 10_000);
    if plan.nodes_in_the_end() == 1 && random.random_bool(LEFTOVER_MEMBERS) {
        plan.steps.push(Step { at_ms: random.random_range(1000..at_ms), fault: Fault::Abandon });
        plan.steps.push(Step { at_ms, fault: Fault::PowerCutAll { down_ms: 1500 } });
        plan.steps.push(Step { at_ms, fault: Fault::Sleep { by_ms: 28 * HOUR_MS } });
    } else if random.random_bool(SLEEPS) {
        // The machines sleep, or are off, or one member stays away while the others sleep.
        let away = Fault::Kill { who: Who::Node(random.random_range(1..=plan.nodes)), down_ms: 25_000 };
        let beside = pick(random, &[None, None, Some(Fault::PowerCutAll { down_ms: 1500 }), Some(away)]);
        plan.steps.extend(beside.map(|fault| Step { at_ms, fault }));
        plan.steps.push(Step { at_ms, fault: Fault::Sleep { by_ms: pick(random, &[8, 8, 72]) * HOUR_MS } });
    }
}

/// Sets a majority of the clocks back, as after a boot before NTP has set them. The clocks are corrected one by one.
fn add_clocks_behind(random: &mut StdRng, plan: &mut Plan) {
    let at_ms = random.random_range(1000..plan.load_ms);
    if random.random_bool(0.5) {
        plan.steps.push(Step { at_ms, fault: Fault::PowerCutAll { down_ms: 200 } });
    }
    // A partition does not notice the smallest error.
    let shared_ms = pick(random, &CLOCK_ERRORS_MS[1..]);
    let lasts_ms = pick(random, &[3000, 10_000, 40_000]);
    for node in 1..=random.random_range(plan.nodes / 2 + 1..=plan.nodes) {
        let error_ms = if random.random_bool(0.8) { shared_ms } else { pick(random, &CLOCK_ERRORS_MS[1..]) };
        let ms = lasts_ms + random.random_range(0..3000);
        plan.steps.push(Step { at_ms, fault: Fault::ClockJump { who: Who::Node(node), by_ms: -error_ms, ms } });
    }
}

/// Makes one node's clock wrong several times. If most clocks were ahead together, no node could tell that from time passing.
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
