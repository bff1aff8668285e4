//! Decides whether two measurements differ by more than chance and the sketch's bounds can explain. Pure.
//!
//! All tests are two-sided, and treat events as independent samples. A weighted event is one sample.

pub use hourmark_detect::counts_differ;

use hourmark_detect::{STANDARD_ERRORS, log_likelihood_ratio};
use hourmark_model::domain::{NS_PER_MS, Quantile, Rollup, SketchConfig, Statistic, Values};

/// The half-width of a confidence interval, in standard errors. Two such intervals are apart about as rarely.
const INTERVAL_STANDARD_ERRORS: f64 = 2.0;

/// Fewer samples say too little about their variance.
const AVERAGE_SAMPLES_MIN: f64 = 5.0;

/// How many standard errors a difference must exceed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Threshold(f64);

/// Returns whether two shares differ, each given as `(hits, trials)`. For weighted events, pass numbers of samples.
pub fn shares_differ(before: (u64, u64), now: (u64, u64)) -> bool {
    Threshold::SINGLE.shares_differ(before, now)
}

/// Returns whether a quantile differs: its confidence intervals, widened by the sketch's bounds, do not overlap.
pub fn quantiles_differ(before: &Rollup, now: &Rollup, quantile: Quantile, sketch: &SketchConfig) -> bool {
    Threshold::SINGLE.quantiles_differ(before, now, quantile, sketch)
}

/// Returns whether the averages differ by Welch's test, and by more than the sketch's relative accuracy.
pub fn averages_differ(before: &Rollup, now: &Rollup, sketch: &SketchConfig) -> bool {
    let squared_error = |rollup: &Rollup| variance(rollup, sketch) / (rollup.events() as f64 - 1.0);
    let samples = before.events().min(now.events()) as f64;
    means_differ([before.average_ms(), now.average_ms()], squared_error(before) + squared_error(now), samples, sketch)
}

/// Like [`averages_differ`], given the squared standard error of the difference, and the smaller number of samples.
pub(crate) fn means_differ([before, now]: [f64; 2], squared_error: f64, samples: f64, sketch: &SketchConfig) -> bool {
    // Approximates the wider tails of Student's distribution.
    let chance = STANDARD_ERRORS * (1.0 + 4.0 / (samples - 1.0)) * squared_error.sqrt();
    samples >= AVERAGE_SAMPLES_MIN && (now - before).abs() > chance.max(before * sketch.relative_accuracy())
}

impl Threshold {
    /// For a comparison by itself.
    pub(crate) const SINGLE: Threshold = Threshold(STANDARD_ERRORS);

    /// Returns the threshold at which chance marks any of several comparisons as rarely as a single one (Bonferroni's correction).
    /// The probability of exceeding `z` standard errors falls with `exp(-z² / 2)`.
    pub(crate) fn among(comparisons: usize) -> Threshold {
        Threshold((STANDARD_ERRORS.powi(2) + 2.0 * (comparisons.max(1) as f64).ln()).sqrt())
    }

    /// Returns whether both rollups have outcomes, and their error rates differ.
    pub(crate) fn error_rates_differ(self, before: &Rollup, now: &Rollup) -> bool {
        let samples = |rollup: &Rollup| {
            let trials = rollup.outcome_count() as f64 * rollup.events() as f64 / rollup.count() as f64;
            rollup.error_rate().map(|rate| ((rate * trials).round() as u64, trials.round() as u64))
        };
        samples(before).zip(samples(now)).is_some_and(|(before, now)| self.shares_differ(before, now))
    }

    /// See [`quantiles_differ`].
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
        let standard_errors = INTERVAL_STANDARD_ERRORS * self.0 / STANDARD_ERRORS;
        let (before_low, before_high) = quantile_interval(before, quantile, standard_errors, sketch);
        let (now_low, now_high) = quantile_interval(now, quantile, standard_errors, sketch);
        now_low > before_high || before_low > now_high
    }

    fn shares_differ(self, before: (u64, u64), now: (u64, u64)) -> bool {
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

/// Returns the variance of the values in ms².
fn variance(rollup: &Rollup, sketch: &SketchConfig) -> f64 {
    let square = |ms: f64| (ms - rollup.average_ms()).powi(2);
    let sum: f64 = match rollup.values() {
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
    sum / rollup.count() as f64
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
                assert_eq!(quantiles_differ(&before, &now, Quantile::MEDIAN, &sketch), expected, "{samples} {now_ms}");
                assert_eq!(averages_differ(&now, &before, &sketch), expected, "{samples} {now_ms}");
            }
        }
    }
}
