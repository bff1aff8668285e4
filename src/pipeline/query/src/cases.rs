//! Judges a comparison again in the best and in the worst [`Case`], with requests in the place of the missing ones. Pure.
//!
//! A missing request can have any outcome and any duration, so these cases bound percentiles, shares and errors. The average has no such
//! bound, and needs the assumption of [`SLOWNESS_MAX`]. The noise stays that of the counted requests.

use crate::judge::Judge;
use crate::scan::accumulator::Criterion;
use hourmark_model::domain::{NS_PER_MS, Outcome, ResponseTime, Rollup, SketchConfig, Statistic};
use hourmark_result_rows::{Case, Coverage, Judgement, Missing, UndecidedReason, Verdict, overturned_by};
use std::num::NonZeroU32;

/// For the average, a missing request took at most this many times the average, or as long as the slowest counted request. That covers a
/// timeout of 30 seconds in an app that takes 100 ms. One loss in 3,000 requests then moves the average by a tenth.
const SLOWNESS_MAX: f64 = 300.0;

const AVERAGE: Criterion = Criterion::Latency(Statistic::Average);

impl Judge<'_> {
    /// Returns the [verdict](Judge::verdict) if it holds in spite of what the two sides lack, and otherwise the reason why it does not.
    pub fn judgement(&self, criterion: Criterion) -> Option<Judgement> {
        let verdict = self.verdict(criterion)?;
        let stays = |case: Case| self.holds_in(criterion, case, |judge| judge.verdict(criterion) == Some(verdict));
        let reason = match verdict {
            Verdict::Worse => overturned_by(|case| case.is_worst() || stays(case)),
            Verdict::Better => overturned_by(|case| !case.is_worst() || stays(case)),
            Verdict::Same => overturned_by(|case| self.holds_in(criterion, case, |judge| judge.is_near(criterion))),
            _ => self.worsened_by(criterion),
        };
        Some(Judgement::new(verdict, reason))
    }

    /// Returns the verdict on all statistics of the row together, given that on each.
    pub fn overall(&self, judgements: impl IntoIterator<Item = Judgement>) -> Option<Judgement> {
        let all = Judgement::of_all(judgements)?;
        // A side without any outcome has no error rate, so none of the statistics speaks for its failures.
        let hides_errors = self.rollups().iter().any(|side| side.error_count().is_none())
            && Coverage::of(self.rollups()).without_outcome > 0;
        Some(match all.verdict {
            Verdict::Same | Verdict::Better if hides_errors => {
                Judgement::new(all.verdict, Some(UndecidedReason::UnknownOutcomes))
            }
            _ => all,
        })
    }

    /// Returns what could make a statistic worse beyond chance.
    pub fn worsened_by(&self, criterion: Criterion) -> Option<UndecidedReason> {
        let is_no_worse = |judge: Judge<'_>| judge.verdict(criterion) != Some(Verdict::Worse);
        overturned_by(|case| !case.is_worst() || self.holds_in(criterion, case, is_no_worse))
    }

    /// Returns whether a `statement` about a statistic, which is true of the counted requests, is also true in a case.
    pub fn holds_in(&self, criterion: Criterion, case: Case, statement: impl FnOnce(Judge<'_>) -> bool) -> bool {
        let sketch = self.noise.sketch;
        let before = completed(self.before, self.missing[0], criterion, case.opposite(), sketch);
        let now = completed(self.now, self.missing[1], criterion, case, sketch);
        if before.is_none() && now.is_none() {
            return true;
        }
        let before = before.as_ref().unwrap_or(self.before);
        let now = now.as_ref().unwrap_or(self.now);
        let mix = self.mix.map(|mix| mix.completed([before, now]));
        statement(Judge { before, now, noise: self.noise, mix: mix.as_ref(), missing: Default::default() })
    }

    /// Returns whether a case is near enough to counted values that are the same.
    fn is_near(&self, criterion: Criterion) -> bool {
        // The assumption for the average is so generous that, among enough requests, even rare losses would move it beyond chance.
        let differs = criterion != AVERAGE && self.verdict(criterion).is_some_and(Verdict::is_difference);
        !differs && !self.is_large_change(criterion)
    }
}

/// Returns a rollup that has the statistic `criterion` of a case; `None` if the case does not change that statistic.
pub fn completed(
    rollup: &Rollup,
    missing: Missing,
    criterion: Criterion,
    case: Case,
    sketch: &SketchConfig,
) -> Option<Rollup> {
    let added = match criterion {
        Criterion::Latency(Statistic::Count) if !case.is_worst() => 0,
        // Errors ignore the requests without an outcome, so these can stay beside their replacements.
        Criterion::ErrorRate | Criterion::ErrorCount
            if case.allows_for(UndecidedReason::UnknownOutcomes) && rollup.outcome_count() > 0 =>
        {
            case.added(missing).saturating_add(rollup.count() - rollup.outcome_count())
        }
        _ => case.added(missing),
    };
    let added = NonZeroU32::new(u32::try_from(added).unwrap_or(u32::MAX))?;
    let time = match criterion {
        _ if !case.is_worst() => ResponseTime(0),
        AVERAGE => slowest_for_average(rollup, sketch),
        _ => ResponseTime::MAX,
    };
    let mut all = rollup.clone();
    all.record_copies(Outcome::new(None, Some(case.is_worst())), time, added, false, sketch);
    Some(all)
}

fn slowest_for_average(rollup: &Rollup, sketch: &SketchConfig) -> ResponseTime {
    let assumed_ms = (SLOWNESS_MAX * rollup.average_ms(sketch)).ceil().max(1.0) as u64;
    ResponseTime(assumed_ms.saturating_mul(NS_PER_MS)).clamp(rollup.max(), ResponseTime::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::noise::Noise;
    use crate::significance::Threshold;
    use hourmark_model::domain::Quantile;

    const LOST: Option<UndecidedReason> = Some(UndecidedReason::LostRequests);
    const UNKNOWN: Option<UndecidedReason> = Some(UndecidedReason::UnknownOutcomes);

    /// Returns successes, and requests without an outcome. Both take from `ms` to twice as long.
    fn rollup(successes: u64, unknown: u64, ms: u64) -> Rollup {
        let mut rollup = Rollup::default();
        for (count, has_failed) in [(successes, Some(false)), (unknown, None)] {
            let values = Vec::from_iter((0..count).map(|rank| ResponseTime((ms + rank % ms) * NS_PER_MS)));
            rollup.record_with(Outcome::new(None, has_failed), values.into_iter(), 0, &SketchConfig::default());
        }
        rollup
    }

    /// Returns the verdicts on the average, p95 and the error rate together. `lost` has the baseline first.
    fn overall(before: &Rollup, now: &Rollup, lost: [u64; 2]) -> (Verdict, Option<UndecidedReason>) {
        let sketch = SketchConfig::default();
        let noise = Noise::between((before, &[]), (now, &[]), Threshold::SINGLE, &sketch);
        let judge = Judge::new(before, &noise, lost.map(|lost| Missing { lost, ..Missing::default() }));
        let p95 = Criterion::Latency(Statistic::Quantile(Quantile::new(0.95).unwrap()));
        let each = [AVERAGE, p95, Criterion::ErrorRate].map(|criterion| judge.judgement(criterion));
        let all = judge.overall(each.into_iter().flatten()).unwrap();
        (all.verdict, all.undecided_reason)
    }

    #[test]
    fn the_losses_of_either_side_can_overturn_the_same() {
        let both = rollup(10_000, 0, 100);
        assert_eq!(overall(&both, &both, [1, 1]), (Verdict::Same, None));
        assert_eq!(overall(&both, &both, [0, 100]).1, LOST);
        assert_eq!(overall(&both, &both, [100, 0]).1, LOST);
    }

    #[test]
    fn a_difference_holds_unless_losses_could_explain_it() {
        let [fast, slow] = [100, 300].map(|ms| rollup(1000, 0, ms));
        assert_eq!(overall(&fast, &slow, [0, 100]), (Verdict::Worse, None));
        assert_eq!(overall(&fast, &slow, [200, 0]).1, LOST);
        assert_eq!(overall(&slow, &fast, [0, 0]), (Verdict::Better, None));
        // The p95 is better in any case, but the lost requests may have failed.
        assert_eq!(overall(&slow, &fast, [0, 20]).1, LOST);
    }

    #[test]
    fn requests_without_an_outcome_may_have_failed() {
        let known = rollup(10_000, 0, 100);
        assert_eq!(overall(&known, &rollup(10_000, 1, 100), [0, 0]), (Verdict::Same, None));
        assert_eq!(overall(&known, &rollup(9000, 1000, 100), [0, 0]).1, UNKNOWN);
        let only_times = rollup(0, 10_000, 100);
        assert_eq!(overall(&known, &only_times, [0, 0]).1, UNKNOWN);
        assert_eq!(overall(&only_times, &only_times, [0, 0]), (Verdict::Same, None));
    }
}
