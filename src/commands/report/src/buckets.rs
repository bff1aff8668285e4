//! Conditions on a percentile that the buckets of histograms are too coarse to check. What is exact in a histogram decides them. Pure.

use super::condition::{Condition, Measure};
use hourmark_model::domain::{Bounded, Statistic};
use hourmark_query::judge::{HIDDEN_CHANGE_MAX, Judge};
use hourmark_query::scan::accumulator::Criterion;
use hourmark_result_rows::Verdict;

/// How a failure continues after its numbers.
pub const TOO_COARSE: &str = "the histogram buckets are too coarse to check the limit";

impl Condition {
    /// Returns whether the bounds of a percentile from histograms allow a relative change on either side of the limit. `from` is the
    /// baseline's value after weighting.
    ///
    /// With fine buckets the estimate decides, as that of a sketch does. Their bounds are far wider than their errors, and would fail
    /// almost any slowdown.
    pub(crate) fn is_change_open(&self, judge: Judge<'_>, from: f64) -> bool {
        let Measure::Time(statistic @ Statistic::Quantile(quantile)) = self.measure else { return false };
        let [before, now] = judge.rollups().map(|rollup| statistic.of(rollup, judge.noise.sketch));
        let changes = [now.low / before.high, now.high / before.low].map(|ratio| ratio * before.value / from - 1.0);
        judge.bucket_error(quantile) > self.limit.abs().min(HIDDEN_CHANGE_MAX) && self.lies_between(changes)
    }

    /// Returns whether the limit of an absolute condition lies within the bounds of a percentile.
    pub(crate) fn is_value_open(&self, Bounded { low, high, .. }: Bounded) -> bool {
        self.lies_between([low, high])
    }

    /// Returns whether the counts of the buckets have moved a percentile towards the limit beyond chance.
    pub(crate) fn have_counts_moved(&self, judge: Judge<'_>) -> bool {
        let Measure::Time(percentile) = self.measure else { return false };
        judge.verdict(Criterion::Latency(percentile)) == Some(self.towards_limit())
    }

    /// Says which exact statistic has moved towards the limit beyond chance, and what to do; `None` if none has.
    pub(crate) fn exact_evidence(&self, judge: Judge<'_>) -> Option<String> {
        let Measure::Time(percentile) = self.measure else { return None };
        let wanted = self.towards_limit();
        let [counts, average] = [percentile, Statistic::Average].map(|one| judge.verdict(Criterion::Latency(one)));
        let evidence = match counts.filter(|verdict| verdict.is_difference()) {
            Some(verdict) => (verdict == wanted).then_some("their exact counts are"),
            None => (average == Some(wanted)).then_some("the exact average is"),
        }?;
        Some(format!(
            "{TOO_COARSE}, and {evidence} {}; use finer buckets, or a condition on the average",
            wanted.name()
        ))
    }

    fn towards_limit(&self) -> Verdict {
        if self.direction() > 0.0 { Verdict::Worse } else { Verdict::Better }
    }

    fn lies_between(&self, ends: [f64; 2]) -> bool {
        let [one, other] = ends.map(|end| (self.is_true)(&end, &self.limit));
        one != other
    }
}
