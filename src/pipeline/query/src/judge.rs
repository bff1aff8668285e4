//! Decides whether a statistic is worse, better, the same or undecided. Every comparison and every `--fail-if` asks here. Pure.
//!
//! A difference must pass the tests of [`significance`](crate::significance), and exceed the [`noise`](crate::noise). That it fails them
//! is no evidence that nothing has changed, so "the same" has a test of its own.
//!
//! The percentiles of histograms have wide bounds, and the place of a generated value within its bucket depends on the size of its point.
//! So they are judged by the counts of the buckets, which are exact.
//!
//! This file judges the counted requests. A result shows [`Judge::judgement`], which also allows for the missing ones.

use crate::noise::Noise;
use crate::route_mix::{Expected, RouteMix};
use crate::scan::accumulator::Criterion;
use crate::significance::{outcome_samples, shares_differ};
use hourmark_model::domain::{Bounded, NS_PER_MS, Quantile, ResponseTime, Rollup, Statistic};
use hourmark_result_rows::{Missing, Verdict};

/// With fewer requests beyond a percentile, chance can explain almost any change of it.
pub const TAIL_REQUESTS_MIN: f64 = 5.0;

/// Values that are the same differ by at most this fraction, which covers adjacent bins of the default sketch.
const SAME_DIFFERENCE_MAX: f64 = 0.025;

/// "The same" rules out a change by this fraction, which is the usual limit for a deploy.
pub const HIDDEN_CHANGE_MAX: f64 = 0.2;

/// For a small share of bad requests, it rules out a change by one percentage point.
const HIDDEN_SHARE_MAX: f64 = 0.01;

/// So many requests without a bad one rule out [`HIDDEN_SHARE_MAX`] (the rule of three).
pub const SHARE_REQUESTS_MIN: f64 = 3.0 / HIDDEN_SHARE_MAX;

/// One row of a run and of its baseline.
#[derive(Debug, Clone, Copy)]
pub struct Judge<'a> {
    /// The sum of the baselines. It is not empty.
    pub before: &'a Rollup,
    /// The run. It is not empty.
    pub now: &'a Rollup,
    /// The noise between the run and the baselines.
    pub noise: &'a Noise<'a>,
    /// Present if the baseline is weighted to the run's mix of routes.
    pub mix: Option<&'a RouteMix<'a>>,
    /// What the baselines and the run have not counted.
    pub missing: [Missing; 2],
}

impl<'a> Judge<'a> {
    /// Returns the judge of the run in `noise`, without a mix of routes.
    pub fn new(before: &'a Rollup, noise: &'a Noise<'a>, missing: [Missing; 2]) -> Judge<'a> {
        Judge { before, now: noise.now.whole, noise, mix: None, missing }
    }

    /// Judges a response time, a share, an Apdex score or the error rate. Returns `None` for errors if a side has no outcomes.
    pub fn verdict(&self, criterion: Criterion) -> Option<Verdict> {
        if let Criterion::Latency(statistic) = criterion
            && !self.rollups().iter().all(|side| statistic.is_known(side))
        {
            return Some(Verdict::UndecidedFewRequests);
        }
        let to = criterion.of(self.now, self.noise.sketch)?;
        let Expected { value: from, differs } = self.expected(criterion)?;
        if differs && !self.noise.explains(criterion, from, to) {
            let is_higher_better = matches!(criterion, Criterion::Latency(Statistic::Below(_) | Statistic::Apdex(_)));
            return Some(if (to > from) == is_higher_better { Verdict::Better } else { Verdict::Worse });
        }
        Some(match criterion {
            Criterion::Latency(Statistic::Quantile(quantile)) if self.bucket_error(quantile) > HIDDEN_CHANGE_MAX => {
                Verdict::UndecidedBuckets
            }
            Criterion::Latency(good @ (Statistic::Below(_) | Statistic::Apdex(_))) => {
                self.of_good_share(good, from, to)
            }
            Criterion::Latency(statistic) => self.of_time(statistic, from, to),
            Criterion::ErrorRate | Criterion::ErrorCount => {
                let of_noise = self.noise.reach(criterion, from, 1.0) - from;
                self.of_bad_share([from, to], self.rollups().map(outcome_samples), of_noise)
            }
        })
    }

    /// Returns by which fraction the buckets of histograms let a percentile of either side be off; 0 without histograms.
    pub fn bucket_error(&self, quantile: Quantile) -> f64 {
        let error = |rollup: &Rollup| {
            let Bounded { value, low, high } = Statistic::Quantile(quantile).of(rollup, self.noise.sketch);
            // The estimate lies anywhere between known edges, so two equal estimates can be a whole bucket apart.
            Some((high / low).min(rollup.buckets()?.width()).max(high / value).max(value / low) - 1.0)
        };
        self.rollups().into_iter().filter_map(error).fold(0.0, f64::max)
    }

    /// Returns the baseline and the run.
    pub fn rollups(&self) -> [&Rollup; 2] {
        [self.before, self.now]
    }

    /// Returns whether a statistic has changed by more than "the same" allows for.
    pub(crate) fn is_large_change(&self, criterion: Criterion) -> bool {
        let values = self.expected(criterion).zip(criterion.of(self.now, self.noise.sketch));
        values.is_some_and(|(Expected { value: from, .. }, to)| {
            let change_max = match criterion {
                Criterion::Latency(Statistic::Below(_) | Statistic::Apdex(_)) => hidden_share_max(1.0 - from),
                Criterion::Latency(_) => HIDDEN_CHANGE_MAX * from,
                Criterion::ErrorRate | Criterion::ErrorCount => hidden_share_max(from),
            };
            (to - from).abs() > change_max
        })
    }

    /// Returns the baseline's value, and whether the run differs from it if requests are independent.
    fn expected(&self, criterion: Criterion) -> Option<Expected> {
        let sketch = self.noise.sketch;
        let of_mix = self.mix.and_then(|mix| mix.expected(criterion));
        let plain = || Some(Expected { value: criterion.of(self.before, sketch)?, differs: self.differs(criterion) });
        let Expected { value, differs } = of_mix.or_else(plain)?;
        let widths = self.rollups().into_iter().filter_map(|rollup| Some(rollup.buckets()?.width()));
        let (Criterion::Latency(Statistic::Quantile(_)), Some(width)) = (criterion, widths.reduce(f64::max)) else {
            return Some(Expected { value, differs });
        };
        // The test for a mix of routes takes generated values for measured ones.
        let is_beyond_bounds = differs && of_mix.is_none();
        let to = criterion.of(self.now, sketch)?;
        Some(Expected { value, differs: is_beyond_bounds || self.bucket_counts_differ(value, to, width) })
    }

    fn differs(&self, criterion: Criterion) -> bool {
        let Noise { threshold, sketch, .. } = *self.noise;
        let [before, now] = self.rollups();
        match criterion {
            Criterion::Latency(Statistic::Average) => threshold.averages_differ(before, now, sketch),
            Criterion::Latency(Statistic::Quantile(quantile)) => {
                threshold.quantiles_differ(before, now, quantile, sketch)
            }
            // An Apdex score varies less by chance than a share of the same value, so the test for shares is safe for it.
            Criterion::Latency(share @ (Statistic::Below(_) | Statistic::Apdex(_))) => {
                let [from, to] = [before, now].map(|rollup| share.of(rollup, sketch));
                (to.low > from.high || to.high < from.low)
                    && shares_differ(in_samples(from.value, before), in_samples(to.value, now))
            }
            Criterion::ErrorRate => threshold.error_rates_differ(before, now),
            Criterion::Latency(Statistic::Count | Statistic::Sum) | Criterion::ErrorCount => false,
        }
    }

    /// Returns whether the counts of the buckets confirm that a percentile has moved from one estimate to another, in ms.
    ///
    /// Stored values do not say where the edges of their buckets are. But each span as wide as the widest bucket has an edge, and the
    /// share below an edge is exact. So the shares must differ throughout such a span, which includes the middle of the two estimates.
    fn bucket_counts_differ(&self, from: f64, to: f64, width: f64) -> bool {
        // A step of this factor skips no bin of the sketch.
        let step = 1.0 + 2.0 * self.noise.sketch.relative_accuracy();
        if from.max(to) <= from.min(to) * step {
            return false;
        }
        let middle_ns = (from * to).sqrt() * NS_PER_MS as f64;
        let is_shifted =
            |steps: i32| self.is_shifted_at(ResponseTime((middle_ns * step.powi(steps)) as u64), (to - from).signum());
        let needed = width.log(step).ceil() as i32 + 1;
        let above = (0..needed).take_while(|steps| is_shifted(*steps)).count() as i32;
        above > 0 && (1..=needed - above).all(|steps| is_shifted(-steps))
    }

    /// See [`RouteMix::is_shifted_at`].
    fn is_shifted_at(&self, limit: ResponseTime, direction: f64) -> bool {
        if let Some(mix) = self.mix {
            return mix.is_shifted_at(limit, direction);
        }
        let Noise { threshold, sketch, .. } = *self.noise;
        let [before, now] = self.rollups();
        let [faster, slower] = if direction > 0.0 { [before, now] } else { [now, before] };
        let of_faster = faster.stored_below(limit, sketch).low as f64 / faster.count() as f64;
        let of_slower = slower.stored_below(limit, sketch).high as f64 / slower.count() as f64;
        of_faster > of_slower && threshold.shares_differ(in_samples(of_faster, faster), in_samples(of_slower, slower))
    }

    /// Judges a response time that does not differ beyond chance.
    fn of_time(&self, statistic: Statistic, from: f64, to: f64) -> Verdict {
        let q = if let Statistic::Quantile(quantile) = statistic { quantile.value() } else { 0.5 };
        if self.rollups().iter().any(|rollup| rollup.events() as f64 * q.min(1.0 - q) < TAIL_REQUESTS_MIN) {
            return Verdict::UndecidedFewRequests;
        }
        let is_within = |value: f64, change: f64| (value - from).abs() <= change * from;
        let reach = |direction: f64| self.noise.reach(Criterion::Latency(statistic), to, direction);
        let is_same = is_within(to, SAME_DIFFERENCE_MAX)
            && [1.0, -1.0].into_iter().all(|direction| is_within(reach(direction), HIDDEN_CHANGE_MAX));
        if is_same { Verdict::Same } else { Verdict::UndecidedChance }
    }

    /// Judges a share of fast requests that does not differ beyond chance. From 99% to 97% is a large change, so it judges the others.
    fn of_good_share(&self, statistic: Statistic, from: f64, to: f64) -> Verdict {
        let is_coarse = |rollup: &&Rollup| {
            let Bounded { low, high, .. } = statistic.of(rollup, self.noise.sketch);
            rollup.buckets().is_some() && high - low > hidden_share_max(1.0 - from)
        };
        if self.rollups().iter().any(is_coarse) {
            return Verdict::UndecidedBuckets;
        }
        let of_noise = from - self.noise.reach(Criterion::Latency(statistic), from, -1.0);
        self.of_bad_share([1.0 - from, 1.0 - to], self.rollups().map(|rollup| rollup.events() as f64), of_noise)
    }

    /// Judges a share of bad requests that does not differ beyond chance. `of_noise` is how far the measured noise can move it.
    fn of_bad_share(&self, [from, to]: [f64; 2], samples: [f64; 2], of_noise: f64) -> Verdict {
        if samples.iter().any(|samples| *samples < SHARE_REQUESTS_MIN) {
            return Verdict::UndecidedFewRequests;
        }
        let variance: f64 = samples.iter().map(|samples| from * (1.0 - from) / samples).sum();
        let margin = of_noise.max(self.noise.threshold.standard_errors() * variance.sqrt());
        let is_same = (to - from).abs() <= SAME_DIFFERENCE_MAX * from && margin <= hidden_share_max(from);
        if is_same { Verdict::Same } else { Verdict::UndecidedChance }
    }
}

fn hidden_share_max(bad_share: f64) -> f64 {
    HIDDEN_SHARE_MAX.max(HIDDEN_CHANGE_MAX * bad_share)
}

/// Converts a share of the weighted events of a rollup to `(hits, trials)` in received events.
fn in_samples(share: f64, rollup: &Rollup) -> (u64, u64) {
    ((share * rollup.events() as f64).round() as u64, rollup.events())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::significance::Threshold;
    use hourmark_model::domain::{BucketBounds, Outcome, SketchConfig};

    /// Each part is a number of successful requests, which are spread evenly between two times in ms.
    fn rollup(parts: &[(u64, u64, u64)]) -> Rollup {
        let mut rollup = Rollup::default();
        for &(count, low, high) in parts {
            let values =
                (1..=count).map(|rank| ResponseTime(low * NS_PER_MS + (high - low) * NS_PER_MS * rank / count));
            let values: Vec<_> = values.collect();
            rollup.record_with(Outcome::new(Some(200), None), values.into_iter(), 0, &SketchConfig::default());
        }
        rollup
    }

    fn from_buckets(parts: &[(u64, u64, u64)]) -> Rollup {
        let mut rollup = rollup(parts);
        rollup.mark_buckets(&BucketBounds::new(2.5, 5.0, 10_000.0).unwrap().into());
        rollup
    }

    /// Returns the verdicts on the average, p95, the share below 900 ms and the error rate.
    fn verdicts(before: &Rollup, now: &Rollup) -> [Verdict; 4] {
        let sketch = SketchConfig::default();
        let noise = Noise::between((before, &[]), (now, &[]), Threshold::SINGLE, &sketch);
        let p95 = Statistic::Quantile(Quantile::new(0.95).unwrap());
        let [average, p95, below] =
            [Statistic::Average, p95, Statistic::Below(900 * NS_PER_MS)].map(Criterion::Latency);
        let judge = Judge::new(before, &noise, Default::default());
        [average, p95, below, Criterion::ErrorRate].map(|criterion| judge.verdict(criterion).unwrap())
    }

    #[test]
    fn equal_values_are_the_same_only_with_enough_requests() {
        for (count, expected) in [(3, Verdict::UndecidedFewRequests), (5000, Verdict::Same)] {
            let both = rollup(&[(count, 100, 300)]);
            assert_eq!(verdicts(&both, &both), [expected; 4], "{count}");
        }
        let scattered = rollup(&[(380, 10, 20), (20, 1000, 9000)]);
        assert_eq!(verdicts(&scattered, &scattered)[..3], [Verdict::UndecidedChance; 3]);
    }

    #[test]
    fn more_slow_requests_are_worse_whichever_way_the_statistic_moves() {
        let [fast, slow] = [rollup(&[(1000, 100, 300)]), rollup(&[(1000, 500, 1500)])];
        assert_eq!(verdicts(&fast, &slow)[..3], [Verdict::Worse; 3]);
        assert_eq!(verdicts(&slow, &fast)[..3], [Verdict::Better; 3]);
    }

    #[test]
    fn a_percentile_of_histograms_is_judged_by_the_counts_of_the_buckets() {
        let before = from_buckets(&[(300, 50, 100), (630, 100, 250), (70, 250, 400)]);
        let doubled = from_buckets(&[(20, 50, 100), (500, 100, 250), (410, 250, 500), (70, 500, 800)]);
        assert_eq!(verdicts(&before, &doubled)[..2], [Verdict::Worse; 2]);
        assert_eq!(verdicts(&doubled, &before)[..2], [Verdict::Better; 2]);
        assert_eq!(verdicts(&before, &before)[..2], [Verdict::Same, Verdict::UndecidedBuckets]);
    }

    #[test]
    fn other_values_within_the_same_buckets_decide_only_the_average() {
        let before = from_buckets(&[(9000, 100, 250), (1000, 250, 280)]);
        let now = from_buckets(&[(9000, 100, 250), (1000, 450, 500)]);
        assert_eq!(verdicts(&before, &now)[..2], [Verdict::Worse, Verdict::UndecidedBuckets]);
    }
}
