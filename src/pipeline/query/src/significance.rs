//! Decides whether two measurements differ by more than chance and the sketch's bounds can explain. Pure.
//!
//! All tests are two-sided, and treat events as independent samples. A weighted event is one sample. Where periods of time are
//! known, [`noise`](crate::noise) adds what that assumption misses.

pub use hourmark_analysis::significance::counts_differ;

use hourmark_analysis::significance::{STANDARD_ERRORS, log_likelihood_ratio};
use hourmark_model::domain::{NS_PER_MS, OutcomeKind, Quantile, Rollup, SketchConfig, Statistic, Values};

/// The half-width of a confidence interval, in standard errors. Two such intervals are apart about as rarely.
const INTERVAL_STANDARD_ERRORS: f64 = 2.0;

/// Fewer samples say too little about their variance.
const AVERAGE_SAMPLES_MIN: f64 = 5.0;

/// How many standard errors a difference must exceed.
#[derive(Debug, Clone, Copy)]
pub struct Threshold(f64);

/// Returns whether two shares differ, each given as `(hits, trials)`. For weighted events, pass numbers of samples.
pub fn shares_differ(before: (u64, u64), now: (u64, u64)) -> bool {
    Threshold::SINGLE.shares_differ(before, now)
}

/// Returns 1 if a rollup has only whole milliseconds, and otherwise 0. With such a clock, any change at all can move a quantile by 1 ms.
pub fn tick_ms(rollups: [&Rollup; 2], sketch: &SketchConfig) -> f64 {
    // Beside untimed values, the shortest duration may be only an estimate.
    let min = |rollup: &Rollup| rollup.min().min(rollup.timed_min(sketch));
    let is_whole = |rollup: &Rollup| {
        [rollup.timed_sum_ns(sketch), min(rollup).0.into(), rollup.timed_max(sketch).0.into()]
            .iter()
            .all(|ns| ns.is_multiple_of(NS_PER_MS.into()))
    };
    f64::from(rollups.into_iter().any(is_whole))
}

/// Returns how many unweighted requests would give the error rate as precisely. A sampler often keeps all failures and few successes,
/// and the precision depends mostly on the rarer kind.
pub fn outcome_samples(rollup: &Rollup) -> f64 {
    let weight = |kind: OutcomeKind| {
        let part = rollup.part(kind).unwrap_or(rollup);
        part.count() as f64 / part.events().max(1) as f64
    };
    let rate = rollup.error_rate().unwrap_or(0.0);
    rollup.outcome_count() as f64 / ((1.0 - rate) * weight(OutcomeKind::Error) + rate * weight(OutcomeKind::Ok))
}

/// Like [`Threshold::averages_differ`], given the squared standard error of the difference, and the smaller number of samples.
pub(crate) fn means_differ([before, now]: [f64; 2], squared_error: f64, samples: f64, sketch: &SketchConfig) -> bool {
    // Approximates the wider tails of Student's distribution.
    let chance = STANDARD_ERRORS * (1.0 + 4.0 / (samples - 1.0)) * squared_error.sqrt();
    samples >= AVERAGE_SAMPLES_MIN && (now - before).abs() > chance.max(before * sketch.relative_accuracy())
}

impl Threshold {
    /// For a comparison by itself.
    pub const SINGLE: Threshold = Threshold(STANDARD_ERRORS);

    /// Returns the threshold at which chance marks any of several comparisons as rarely as a single one (Bonferroni's correction).
    /// The probability of exceeding `z` standard errors falls with `exp(-z² / 2)`.
    pub fn among(comparisons: usize) -> Threshold {
        Threshold((STANDARD_ERRORS.powi(2) + 2.0 * (comparisons.max(1) as f64).ln()).sqrt())
    }

    pub(crate) fn standard_errors(self) -> f64 {
        self.0
    }

    /// Returns how many times as large a difference must be as in a single comparison.
    pub(crate) fn factor(self) -> f64 {
        self.0 / STANDARD_ERRORS
    }

    /// Returns whether the averages differ by Welch's test, and by more than the sketch's relative accuracy.
    pub(crate) fn averages_differ(self, before: &Rollup, now: &Rollup, sketch: &SketchConfig) -> bool {
        let squared_error =
            |rollup: &Rollup| self.factor().powi(2) * variance(rollup, sketch) / (rollup.events() as f64 - 1.0);
        let samples = before.events().min(now.events()) as f64;
        means_differ(
            [before.average_ms(sketch), now.average_ms(sketch)],
            squared_error(before) + squared_error(now),
            samples,
            sketch,
        )
    }

    /// Returns whether both rollups have outcomes, and their error rates differ.
    pub(crate) fn error_rates_differ(self, before: &Rollup, now: &Rollup) -> bool {
        let samples = |rollup: &Rollup| {
            let trials = outcome_samples(rollup);
            rollup.error_rate().map(|rate| ((rate * trials).round() as u64, trials.round() as u64))
        };
        samples(before).zip(samples(now)).is_some_and(|(before, now)| self.shares_differ(before, now))
    }

    /// Returns the error rate nearest to that of `before` at which `now` would differ: above it if `direction` is 1, and below it if
    /// that is -1. Returns `None` if there is no such rate.
    pub fn detectable_error_rate(self, before: &Rollup, now: &Rollup, direction: f64) -> Option<f64> {
        let rate = before.error_rate()?;
        let samples = |rate: f64, rollup: &Rollup| (rate * outcome_samples(rollup), outcome_samples(rollup));
        let differs =
            |other: &f64| 2.0 * log_likelihood_ratio(samples(rate, before), samples(*other, now)) > self.0.powi(2);
        let mut near = rate;
        let mut far = Some(direction.max(0.0)).filter(differs)?;
        for _ in 0..f32::MANTISSA_DIGITS {
            let middle = near.midpoint(far);
            *(if differs(&middle) { &mut far } else { &mut near }) = middle;
        }
        Some(far)
    }

    /// Like [`Threshold::detectable_error_rate`] for a quantile in ms, if all response times of `now` changed by the same factor.
    pub fn detectable_quantile(
        self,
        [before, now]: [&Rollup; 2],
        quantile: Quantile,
        direction: f64,
        sketch: &SketchConfig,
    ) -> Option<f64> {
        let [(before_low, before_high), (now_low, now_high)] = [before, now]
            .map(|rollup| quantile_interval(rollup, quantile, INTERVAL_STANDARD_ERRORS * self.factor(), sketch));
        let tick = tick_ms([before, now], sketch);
        let factor = if direction > 0.0 { (before_high + tick) / now_low } else { (before_low - tick) / now_high };
        (factor.is_finite() && factor > 0.0).then(|| factor * Statistic::Quantile(quantile).of(now, sketch).value)
    }

    /// Returns whether a quantile differs: its confidence intervals, widened by the sketch's bounds, are more than a tick apart.
    pub(crate) fn quantiles_differ(
        self,
        before: &Rollup,
        now: &Rollup,
        quantile: Quantile,
        sketch: &SketchConfig,
    ) -> bool {
        if before.count() == 0 || now.count() == 0 {
            return false;
        }
        let standard_errors = INTERVAL_STANDARD_ERRORS * self.factor();
        let (before_low, before_high) = quantile_interval(before, quantile, standard_errors, sketch);
        let (now_low, now_high) = quantile_interval(now, quantile, standard_errors, sketch);
        (now_low - before_high).max(before_low - now_high) > tick_ms([before, now], sketch)
    }

    pub(crate) fn shares_differ(self, before: (u64, u64), now: (u64, u64)) -> bool {
        let as_floats = |(hits, trials): (u64, u64)| (hits.min(trials) as f64, trials as f64);
        2.0 * log_likelihood_ratio(as_floats(before), as_floats(now)) > self.0.powi(2)
    }
}

/// Returns the confidence interval of a quantile in ms: the values at the ends of Wilson's interval for its rank. An end that lies
/// beyond the outermost sample is open.
fn quantile_interval(rollup: &Rollup, quantile: Quantile, standard_errors: f64, sketch: &SketchConfig) -> (f64, f64) {
    let samples = rollup.events() as f64;
    let q = quantile.value();
    let spread = standard_errors.powi(2) / samples;
    let center = (q + spread / 2.0) / (1.0 + spread);
    let half_width = (spread * q * (1.0 - q) + spread * spread / 4.0).sqrt() / (1.0 + spread);
    let at = |q: f64| {
        let is_sampled = q.min(1.0 - q) * samples >= 1.0;
        Quantile::new(q).filter(|_| is_sampled).map(|quantile| Statistic::Quantile(quantile).of(rollup, sketch))
    };
    let low = at(center - half_width).map_or(0.0, |value| value.low);
    let high = at(center + half_width).map_or(f64::INFINITY, |value| value.high);
    (low, high)
}

/// Returns the variance of the durations in ms².
pub(crate) fn variance(rollup: &Rollup, sketch: &SketchConfig) -> f64 {
    let average_ms = rollup.average_ms(sketch);
    let square = |ms: f64| (ms - average_ms).powi(2);
    let sum: f64 = match &*rollup.timed_values(sketch) {
        Values::Exact(values) => values.iter().map(|ns| square(*ns as f64 / NS_PER_MS as f64)).sum(),
        Values::Sketch(bins) => {
            // The last bin holds the maximum, and each bin is a fixed factor below the next.
            let factor = (1.0 + sketch.relative_accuracy()) / (1.0 - sketch.relative_accuracy());
            let last = bins.bins().last().map_or(0, |(key, _)| key);
            let of_bin =
                |(key, count): (i32, u64)| count as f64 * square(rollup.max().as_ms() * factor.powi(key - last));
            bins.bins().map(of_bin).sum::<f64>() + bins.zeros() as f64 * square(0.0)
        }
    };
    sum / rollup.timed_count().max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{Outcome, ResponseTime, Weight};

    /// Returns `samples` values that are spread evenly from `low_ms` to three times as much.
    fn spread(samples: u64, low_ms: u64, weight: Weight) -> Rollup {
        let sketch = SketchConfig::default();
        let mut rollup = Rollup::default();
        for index in 0..samples {
            let value = ResponseTime(low_ms * NS_PER_MS * (samples + 2 * index) / samples);
            rollup.merge(&Rollup::weighted(value, weight, Outcome::UNKNOWN, false, &sketch), &sketch);
        }
        rollup
    }

    #[test]
    fn shares_and_counts_differ_only_with_enough_events() {
        assert!(shares_differ((10, 1000), (60, 1000)) && shares_differ((60, 1000), (10, 1000)));
        assert!(!shares_differ((1, 100), (3, 100)) && !shares_differ((0, 0), (5, 5)) && !shares_differ((0, 9), (0, 9)));
        assert!(counts_differ(1000.0, 1200.0) && counts_differ(20.0, 0.0));
        assert!(!counts_differ(10.0, 12.0) && !counts_differ(0.0, 0.0));
    }

    #[test]
    fn errors_that_were_all_kept_count_fully_beside_sampled_successes() {
        let sketch = SketchConfig::default();
        let run = |errors: usize| {
            let mut rollup = Rollup::default();
            for (status, weight, samples) in [(200, 100, 1000), (500, 1, errors)] {
                let weight = Weight(std::num::NonZeroU16::new(weight).unwrap());
                let event = Rollup::weighted(ResponseTime(1), weight, Outcome::new(Some(status), None), false, &sketch);
                (0..samples).for_each(|_| rollup.merge(&event, &sketch));
            }
            rollup
        };
        assert!(Threshold::SINGLE.error_rates_differ(&run(100), &run(500)));
        assert!(!Threshold::SINGLE.error_rates_differ(&run(100), &run(130)));
    }

    #[test]
    fn response_times_differ_only_with_enough_samples_whatever_their_weight() {
        let sketch = SketchConfig::default();
        for weight in [Weight::ONE, Weight(std::num::NonZeroU16::MAX)] {
            for (samples, now_ms, expected) in [
                (2000, 120, true),
                (2000, 101, false),
                (10, 120, false),
                (30, 600, true),
                (1, 600, false),
                (0, 600, false),
            ] {
                let before = spread(samples, 100, weight);
                let now = spread(samples, now_ms, weight);
                assert_eq!(
                    Threshold::SINGLE.quantiles_differ(&before, &now, Quantile::MEDIAN, &sketch),
                    expected,
                    "{samples} {now_ms}"
                );
                assert_eq!(Threshold::SINGLE.averages_differ(&now, &before, &sketch), expected, "{samples} {now_ms}");
            }
        }
    }
}
