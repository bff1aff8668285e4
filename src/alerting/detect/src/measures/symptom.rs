//! Counts the bad requests in a rollup. Errors, rejections and slowdowns are all a share of bad requests, so one test serves them.

use crate::measures::statistics::Tally;
use hourmark_model::domain::{
    GRPC_CODE_MAX, Outcome, OutcomeKind, Quantile, ResponseTime, Rollup, SketchConfig, Statistic,
};

/// The status that nginx and Traefik log when a client closes its connection before the response.
const CLIENT_CLOSED_REQUEST: u16 = 499;

/// Which requests are bad.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Symptom {
    /// Failures.
    Failed,
    /// Requests with a status from 400 to 499 that do not count as failures.
    Rejected,
    /// Requests that certainly took at least this long. Failures are left out, so that timeouts are not reported as both errors and a
    /// slowdown.
    SlowerThan(ResponseTime),
}

impl Symptom {
    pub(crate) fn tally(self, rollup: &Rollup, sketch: &SketchConfig) -> Tally {
        self.weighted_tally(rollup, &Sampling::of(std::slice::from_ref(rollup)), sketch)
    }

    pub(crate) fn tallies(self, rollups: &[Rollup], sketch: &SketchConfig) -> Vec<Tally> {
        let sampling = Sampling::of(rollups);
        rollups.iter().map(|rollup| self.weighted_tally(rollup, &sampling, sketch)).collect()
    }

    /// Returns how many requests are bad, and how many could have been.
    pub(crate) fn counts(self, rollup: &Rollup, sketch: &SketchConfig) -> (u64, u64) {
        match self {
            Symptom::Failed => (rollup.count_of(OutcomeKind::Error), rollup.outcome_count()),
            Symptom::Rejected => {
                let rejections = rollup.statuses().iter().filter(|(outcome, _)| is_rejection(*outcome));
                (rejections.map(|(_, count)| count).sum(), rollup.count_of(OutcomeKind::Ok))
            }
            Symptom::SlowerThan(limit) => {
                let slow = |rollup: &Rollup| rollup.count() - rollup.stored_below(limit, sketch).high;
                let slow_failures = rollup.part(OutcomeKind::Error).map_or(0, slow);
                (slow(rollup).saturating_sub(slow_failures), rollup.count() - rollup.count_of(OutcomeKind::Error))
            }
        }
    }

    fn weighted_tally(self, rollup: &Rollup, sampling: &Sampling, sketch: &SketchConfig) -> Tally {
        if rollup.count() == 0 {
            return Tally::default();
        }
        let (hits, trials) = self.counts(rollup, sketch);
        let weight =
            sampling.success_weight(rollup) * if self == Symptom::Failed { sampling.error_factor } else { 1.0 };
        Tally { hits: hits as f64 / weight, trials: trials as f64 / weight }
    }
}

/// How some rollups were sampled. A sampler often keeps all failures and few successes. The weights are estimated for all rollups together,
/// because otherwise the rollups with failures would count for more than the others.
struct Sampling {
    /// The average weight of the successes, if any have weights.
    success_weight: Option<f64>,
    /// A factor for the weight of the successes. If all events had the resulting weight, the error rate would be as precise as it is with
    /// the real weights.
    error_factor: f64,
}

impl Sampling {
    fn of(rollups: &[Rollup]) -> Sampling {
        let mut sampling = Sampling { success_weight: None, error_factor: 1.0 };
        if !rollups.iter().any(Rollup::is_estimated) {
            return sampling;
        }
        let sum = |kind: OutcomeKind, count: fn(&Rollup) -> u64| {
            rollups.iter().filter_map(|rollup| rollup.part(kind)).map(count).sum::<u64>() as f64
        };
        let [successes, failures] = [OutcomeKind::Ok, OutcomeKind::Error].map(|kind| sum(kind, Rollup::count));
        if successes > 0.0 && failures > 0.0 {
            sampling.success_weight = Some(successes / sum(OutcomeKind::Ok, Rollup::events));
            let if_sampled_alike =
                |rollup: &Rollup| rollup.count_of(OutcomeKind::Error) as f64 / sampling.success_weight(rollup);
            let relative_weight =
                rollups.iter().map(if_sampled_alike).sum::<f64>() / sum(OutcomeKind::Error, Rollup::events);
            // The precision of a share depends mostly on the rarer kind.
            sampling.error_factor = (successes * relative_weight + failures) / (successes + failures);
        }
        sampling
    }

    fn success_weight(&self, rollup: &Rollup) -> f64 {
        rollup.part(OutcomeKind::Ok).map(weight).or(self.success_weight).unwrap_or_else(|| weight(rollup))
    }
}

/// Returns how many requests a sample stands for, on average.
pub fn weight(rollup: &Rollup) -> f64 {
    rollup.count().max(1) as f64 / rollup.events().max(1) as f64
}

/// Returns the quantile `q` of the response times. `rollup` must not be empty.
pub fn quantile_ms(rollup: &Rollup, q: f64, sketch: &SketchConfig) -> f64 {
    Statistic::Quantile(Quantile::new(q).expect("the constants are from 0 to 1")).of(rollup, sketch).value
}

/// Returns the share of requests that were successes `before` only because their status 0 or their gRPC code was not read as a failure, as it
/// is `now`. Such requests are no new failures.
pub fn reclassified_share(before: &Rollup, now: &Rollup) -> f64 {
    let succeeded = |rollup: &Rollup, status: u16| {
        let success = Outcome::new(Some(status.into()), Some(false));
        let count = rollup.statuses().iter().find(|(outcome, _)| *outcome == success).map_or(0, |(_, count)| *count);
        count as f64 / rollup.outcome_count().max(1) as f64
    };
    let failures = now.statuses().iter().filter(|(outcome, _)| outcome.kind() == Some(OutcomeKind::Error));
    let codes = failures.filter_map(|(outcome, _)| outcome.status()).filter(|status| *status <= GRPC_CODE_MAX);
    codes.map(|code| (succeeded(before, code) - succeeded(now, code)).max(0.0)).sum()
}

/// Returns whether most rejections are clients that gave up waiting.
pub fn is_given_up(rollup: &Rollup) -> bool {
    let rejections = || rollup.statuses().iter().filter(|(outcome, _)| is_rejection(*outcome));
    let given_up = rejections().filter(|(outcome, _)| outcome.status() == Some(CLIENT_CLOSED_REQUEST));
    2 * given_up.map(|(_, count)| count).sum::<u64>() > rejections().map(|(_, count)| count).sum()
}

/// Returns the most frequent status of the requests with a symptom. Returns `None` if more of them have no status, or if the status is
/// below 400, as with GraphQL errors.
pub fn top_status(symptom: Symptom, rollup: &Rollup) -> Option<u16> {
    let has_symptom = |outcome: Outcome| match symptom {
        Symptom::Failed => outcome.kind() == Some(OutcomeKind::Error),
        Symptom::Rejected => is_rejection(outcome),
        Symptom::SlowerThan(_) => false,
    };
    let statuses = || rollup.statuses().iter().filter(|(outcome, _)| has_symptom(*outcome));
    let (outcome, count) = statuses().max_by_key(|(_, count)| *count)?;
    let failures = if symptom == Symptom::Failed { rollup.count_of(OutcomeKind::Error) } else { 0 };
    let without_status = failures.saturating_sub(statuses().map(|(_, count)| count).sum());
    outcome.status().filter(|status| *status >= 400 && *count >= without_status)
}

fn is_rejection(outcome: Outcome) -> bool {
    outcome.kind() == Some(OutcomeKind::Ok) && matches!(outcome.status(), Some(400..=499))
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Weight;

    #[test]
    fn failures_that_were_all_kept_count_almost_fully_and_bias_no_minute() {
        let sketch = SketchConfig::default();
        let sum = |error_weight: u16| {
            let minutes = [0, 0, 0, 20].map(|errors| {
                let mut rollup = Rollup::default();
                for (status, weight, samples) in [(200, 100, 100), (500, error_weight, errors)] {
                    let weight = Weight(weight.try_into().unwrap());
                    let event =
                        Rollup::weighted(ResponseTime(1), weight, Outcome::new(Some(status), None), false, &sketch);
                    (0..samples).for_each(|_| rollup.merge(&event, &sketch));
                }
                rollup
            });
            Symptom::Failed.tallies(&minutes, &sketch).into_iter().sum::<Tally>()
        };
        assert_eq!(sum(100), Tally { hits: 20.0, trials: 420.0 });
        assert!(
            (19.0..20.0).contains(&sum(1).hits) && (sum(1).share() - 20.0 / 40_020.0).abs() < 1e-12,
            "{:?}",
            sum(1)
        );
    }
}
