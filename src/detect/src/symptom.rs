//! Counts the bad requests in a rollup. Errors, rejections and slowdowns are all a share of bad requests, so one test serves them.

use crate::statistics::Tally;
use hourmark_model::domain::{Outcome, OutcomeKind, Quantile, ResponseTime, Rollup, SketchConfig, Statistic};
use serde::{Deserialize, Serialize};

/// The status that nginx and Traefik log when a client closes its connection before the response.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// Which requests are bad.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Symptom {
    /// Failures.
    Failed,
    /// Those with a status from 400 to 499 that do not count as failures.
    Rejected,
    /// Those that certainly took at least this long. Failures are left out, so that timeouts are only one problem.
    SlowerThan(ResponseTime),
}

impl Symptom {
    pub(crate) fn tally(self, rollup: &Rollup, sketch: &SketchConfig) -> Tally {
        if rollup.count() == 0 {
            return Tally::default();
        }
        let (hits, trials) = match self {
            Symptom::Failed => (rollup.count_of(OutcomeKind::Error), rollup.outcome_count()),
            Symptom::Rejected => {
                let rejections = rollup.statuses().iter().filter(|(outcome, _)| is_rejection(*outcome));
                (rejections.map(|(_, count)| count).sum(), rollup.count_of(OutcomeKind::Ok))
            }
            Symptom::SlowerThan(limit) => {
                let slow = |rollup: &Rollup| rollup.count() - rollup.below(limit, sketch).high;
                let slow_failures = rollup.part(OutcomeKind::Error).map_or(0, slow);
                (slow(rollup).saturating_sub(slow_failures), rollup.count() - rollup.count_of(OutcomeKind::Error))
            }
        };
        Tally { hits: hits as f64 / weight(rollup), trials: trials as f64 / weight(rollup) }
    }

    pub(crate) fn tallies(self, rollups: &[Rollup], sketch: &SketchConfig) -> Vec<Tally> {
        rollups.iter().map(|rollup| self.tally(rollup, sketch)).collect()
    }
}

/// Returns how many requests a sample stands for, on average.
pub fn weight(rollup: &Rollup) -> f64 {
    rollup.count().max(1) as f64 / rollup.events().max(1) as f64
}

/// `rollup` must not be empty.
pub fn quantile_ms(rollup: &Rollup, q: f64, sketch: &SketchConfig) -> f64 {
    Statistic::Quantile(Quantile::new(q).expect("the constants are from 0 to 1")).of(rollup, sketch).value
}

/// Returns whether most rejections are clients that gave up waiting.
pub fn is_given_up(rollup: &Rollup) -> bool {
    let rejections = || rollup.statuses().iter().filter(|(outcome, _)| is_rejection(*outcome));
    let given_up = rejections().filter(|(outcome, _)| outcome.status() == Some(CLIENT_CLOSED_REQUEST));
    2 * given_up.map(|(_, count)| count).sum::<u64>() > rejections().map(|(_, count)| count).sum()
}

fn is_rejection(outcome: Outcome) -> bool {
    outcome.kind() == Some(OutcomeKind::Ok) && matches!(outcome.status(), Some(400..=499))
}
