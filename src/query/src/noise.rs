//! Estimates from the data how much a statistic varies without any change. Pure.
//!
//! Requests are not independent: slow ones come in phases, and whole runs drift. So a difference that passes the tests of
//! [`significance`](crate::significance) must also exceed two margins:
//!
//! - **Within a run,** each period of time counts as one sample (the method of batch means).
//! - **Between runs,** each baseline counts as one sample. With one baseline, this variation is unknown.
//!
//! Response times and counts vary by factors, so their margins apply to logarithms.

use crate::scan::accumulator::Criterion;
use crate::significance::{Threshold, outcome_samples, variance};
use hourmark_model::domain::{NS_PER_MS, Quantile, ResponseTime, Rollup, SketchConfig, Statistic};

/// Fewer periods say too little about their variance.
const PERIODS_MIN: usize = 5;

/// A run may count as this many times as noisy as its baselines. Otherwise a new stall or burst of errors would excuse itself.
const NOISE_GROWTH_MAX: f64 = 2.0;

/// The margin between runs, in their standard deviations. Student's distribution would require 19 for three runs, and find nothing.
const RUN_DEVIATIONS: f64 = 2.0;

/// The events of one row in one run.
#[derive(Debug, Clone, Copy)]
pub struct Observed<'a> {
    /// All of them. It is not empty.
    pub whole: &'a Rollup,
    /// The same events in equally long periods, some of which may be empty. No periods if the times are not known.
    pub periods: &'a [Rollup],
    /// Its count is divided by this before it is compared, such as by its duration.
    pub divisor: f64,
}

/// The noise of a comparison between a run and its baselines.
#[derive(Debug, Clone)]
pub struct Noise<'a> {
    /// The run.
    pub now: Observed<'a>,
    /// At least one.
    pub baselines: Vec<Observed<'a>>,
    /// The evidence that a difference needs.
    pub threshold: Threshold,
    /// The configuration of all sketches.
    pub sketch: &'a SketchConfig,
}

impl Noise<'_> {
    /// Returns whether the measured variation can explain a change. Without periods or further baselines, none is measured.
    pub fn explains(&self, criterion: Criterion, from: f64, to: f64) -> bool {
        let is_measured = self.baselines.len() > 1 || self.degrees_of_freedom().is_some();
        is_measured && (to - from).abs() <= (self.reach(criterion, from, (to - from).signum()) - from).abs()
    }

    /// Returns how far noise can move a statistic from the value `from`: up if `direction` is 1, and down if it is -1.
    pub fn reach(&self, criterion: Criterion, from: f64, direction: f64) -> f64 {
        let margin = direction * self.within_runs(criterion, direction).max(self.between_runs(criterion));
        if matches!(criterion, Criterion::Latency(_)) { from * margin.exp() } else { from + margin }
    }

    /// More baselines do not lower this margin. A few runs can agree by chance, and it is then the only sign of their drift.
    fn within_runs(&self, criterion: Criterion, direction: f64) -> f64 {
        let before =
            mean(self.baselines.iter().map(|run| run.standard_error(criterion, direction, self.sketch).powi(2))).sqrt();
        let size_ratio =
            mean(self.baselines.iter().map(|run| run.whole.events() as f64)) / self.now.whole.events() as f64;
        let now = self
            .now
            .standard_error(criterion, -direction, self.sketch)
            .min(NOISE_GROWTH_MAX * before * size_ratio.sqrt());
        let normal = self.threshold.standard_errors();
        self.degrees_of_freedom().map_or(normal, |degrees| student(normal, degrees)) * before.hypot(now)
    }

    /// Returns the half-width of a prediction interval for one more run.
    fn between_runs(&self, criterion: Criterion) -> f64 {
        let values: Vec<f64> = self.baselines.iter().filter_map(|run| run.scaled(criterion, self.sketch)).collect();
        if values.len() < 2 {
            return 0.0;
        }
        let runs = values.len() as f64;
        let center = mean(values.iter().copied());
        let variance = values.iter().map(|value| (value - center).powi(2)).sum::<f64>() / (runs - 1.0);
        RUN_DEVIATIONS * self.threshold.factor() * (variance * (1.0 + 1.0 / runs)).sqrt()
    }

    fn degrees_of_freedom(&self) -> Option<f64> {
        let before = self.baselines.iter().map(Observed::degrees_of_freedom).max().unwrap_or(0);
        Some((before + self.now.degrees_of_freedom()) as f64).filter(|degrees| *degrees > 0.0)
    }
}

impl Observed<'_> {
    /// Returns a statistic on the scale of its margins.
    fn scaled(&self, criterion: Criterion, sketch: &SketchConfig) -> Option<f64> {
        let value = criterion.of(self.whole, sketch)?;
        let scaled = match criterion {
            Criterion::Latency(Statistic::Count) => (value / self.divisor).ln(),
            Criterion::Latency(_) => value.ln(),
            Criterion::ErrorRate | Criterion::ErrorCount => value,
        };
        scaled.is_finite().then_some(scaled)
    }

    /// Returns the standard error of [`Observed::scaled`] in one direction. It is at least that of independent requests.
    fn standard_error(&self, criterion: Criterion, direction: f64, sketch: &SketchConfig) -> f64 {
        let whole = self.whole;
        let samples = whole.events() as f64;
        let error = match criterion {
            // The error of a quantile's rank, translated to its value. Source: Woodruff, JASA 47, 1952.
            Criterion::Latency(Statistic::Quantile(quantile)) => {
                let q = quantile.value();
                let at = |q: f64| {
                    Quantile::new(q.clamp(0.0, 1.0)).map_or(0.0, |q| Statistic::Quantile(q).of(whole, sketch).value)
                };
                let limit = ResponseTime((at(q) * NS_PER_MS as f64) as u64);
                let of_periods =
                    self.error_of_ratio(|period| [period.below(limit, sketch).count as f64, period.count() as f64]);
                (at(q + direction * of_periods.max((q * (1.0 - q) / samples).sqrt())) / at(q)).ln().abs()
            }
            Criterion::Latency(Statistic::Average) => {
                let of_periods =
                    self.error_of_ratio(|period| [period.sum_ns() as f64 / NS_PER_MS as f64, period.count() as f64]);
                of_periods.max((variance(whole, sketch) / samples).sqrt()) / whole.average_ms()
            }
            Criterion::ErrorRate => {
                let rate = whole.error_rate().unwrap_or(0.0);
                let of_periods = self
                    .error_of_ratio(|period| [period.error_count().unwrap_or(0) as f64, period.outcome_count() as f64]);
                of_periods.max((rate * (1.0 - rate) / outcome_samples(whole)).sqrt())
            }
            // The periods of a load test have different rates on purpose.
            Criterion::Latency(_) | Criterion::ErrorCount => 0.0,
        };
        // A response time of zero has no logarithm.
        if error.is_finite() { error } else { 0.0 }
    }

    fn error_of_ratio(&self, parts: impl Fn(&Rollup) -> [f64; 2]) -> f64 {
        if self.degrees_of_freedom() == 0 {
            return 0.0;
        }
        ratio_error(&self.active().map(parts).collect::<Vec<_>>())
    }

    fn degrees_of_freedom(&self) -> usize {
        Some(self.active().count()).filter(|count| *count >= PERIODS_MIN).map_or(0, |count| count - 1)
    }

    fn active(&self) -> impl Iterator<Item = &Rollup> {
        self.periods.iter().filter(|period| period.count() > 0)
    }
}

/// Returns the standard error of the ratio of two sums, from the numerator and the denominator of each cluster.
///
/// Source: Cochran, "Sampling Techniques", third edition, section 2.11.
fn ratio_error(clusters: &[[f64; 2]]) -> f64 {
    let [numerator, denominator] = [0, 1].map(|index| clusters.iter().map(|cluster| cluster[index]).sum::<f64>());
    let squares: f64 = clusters.iter().map(|[part, size]| (part - size * numerator / denominator).powi(2)).sum();
    let count = clusters.len() as f64;
    (squares * count / (count - 1.0)).sqrt() / denominator
}

/// Approximates the quantile of Student's distribution that has the probability of this normal quantile.
fn student(normal: f64, degrees: f64) -> f64 {
    (degrees * (normal.powi(2) * (degrees - 1.5) / (degrees - 1.0).powi(2)).exp_m1()).sqrt()
}

fn mean(values: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = values.len() as f64;
    values.sum::<f64>() / count
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn student_matches_the_published_tables() {
        // The two-sided levels 5%, 1% and 0.1%.
        for (normal, degrees, published) in
            [(1.960, 4.0, 2.776), (2.576, 10.0, 3.169), (3.291, 10.0, 4.587), (3.291, 40.0, 3.551)]
        {
            assert!(
                (student(normal, degrees) / published - 1.0).abs() < 0.01,
                "{degrees}: {}",
                student(normal, degrees)
            );
        }
    }

    #[test]
    fn equal_clusters_have_the_standard_error_of_their_means() {
        let clusters = [1.0, 2.0, 3.0, 4.0, 5.0].map(|mean| [10.0 * mean, 10.0]);
        assert!((ratio_error(&clusters) - 0.5_f64.sqrt()).abs() < 1e-12);
        assert_eq!(ratio_error(&[[2.0, 1.0], [200.0, 100.0]]), 0.0, "the sizes alone are no noise");
    }
}
