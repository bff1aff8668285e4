//! Estimates from the data how much a statistic varies without any change. Pure.
//!
//! Requests are not independent: slow ones come in phases, and whole runs drift. So a difference that passes the tests of
//! [`significance`](crate::significance) must also exceed two margins:
//!
//! - **Within a run,** each period of time counts as one sample (the method of batch means).
//! - **Between runs,** each baseline counts as one sample. With one baseline, this variation is unknown. The time before a moment is cut
//!   into stretches as long as the time after it, and these count as the baselines.
//!
//! Two versions that ran side by side share their slow phases. Only their difference in each period then counts as noise.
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

/// One period in this many, and at least two, may belong to an incident. An incident in a baseline must not excuse any later change.
const INCIDENT_ONE_IN: usize = 8;

/// Such a period counts as at most this many times as far out as the other periods.
const OUTLIER_FACTOR: f64 = 2.0;

/// The search for a quantile ends at one part in this many, which is finer than a sketch.
const SEARCH_PRECISION: u64 = 1000;

/// The numerator and the denominator of a ratio, in one period.
type Cluster = [f64; 2];

/// See [`Observed::whole`] and [`Observed::periods`].
pub type Row<'a> = (&'a Rollup, &'a [Rollup]);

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
    /// Whether the run and its only baseline have the same periods.
    pub is_paired: bool,
    /// If the only baseline is the time before the run, how many of its periods last as long as the run.
    pub stretch_periods: Option<usize>,
    /// The evidence that a difference needs.
    pub threshold: Threshold,
    /// The configuration of all sketches.
    pub sketch: &'a SketchConfig,
}

impl<'a> Noise<'a> {
    /// Returns the noise between two rows, each given as its events and the same events in periods.
    pub fn between(before: Row<'a>, now: Row<'a>, threshold: Threshold, sketch: &'a SketchConfig) -> Noise<'a> {
        let [before, now] = [before, now].map(|(whole, periods)| Observed { whole, periods, divisor: 1.0 });
        Noise { now, baselines: vec![before], is_paired: false, stretch_periods: None, threshold, sketch }
    }

    /// Returns whether the measured variation can explain a change. Without periods or further baselines, none is measured.
    pub fn explains(&self, criterion: Criterion, from: f64, to: f64) -> bool {
        let is_measured = self.is_paired || self.baselines.len() > 1 || self.degrees_of_freedom().is_some();
        is_measured && (to - from).abs() <= (self.reach(criterion, from, (to - from).signum()) - from).abs()
    }

    /// Returns how far noise can move a statistic from the value `from`: up if `direction` is 1, and down if it is -1.
    pub fn reach(&self, criterion: Criterion, from: f64, direction: f64) -> f64 {
        let mut margin = self.within_runs(criterion, direction).max(self.between_runs(criterion));
        if self.is_paired {
            let of_pairs = self.within_pairs(criterion, direction).unwrap_or(margin);
            // The shift of a quantile is the ratio of two estimates from sketches.
            let is_quantile = matches!(criterion, Criterion::Latency(Statistic::Quantile(_)));
            let of_sketch = if is_quantile { 2.0 * self.sketch.relative_accuracy() } else { 0.0 };
            margin = margin.min(of_pairs) + of_sketch + (direction * self.shift_by_timing(criterion)).max(0.0);
        }
        moved(criterion, from, direction * margin)
    }

    /// Returns the baseline's value `from` as it would be with the run's share of the requests in each common period.
    pub fn retimed(&self, criterion: Criterion, from: f64) -> f64 {
        if self.is_paired { moved(criterion, from, self.shift_by_timing(criterion)).max(0.0) } else { from }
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

    /// Returns the margin of a paired test; `None` with too few common periods.
    fn within_pairs(&self, criterion: Criterion, direction: f64) -> Option<f64> {
        let before = &self.baselines[0];
        let pairs = before.clusters(criterion, self.sketch).into_iter().zip(self.now.clusters(criterion, self.sketch));
        let differences: Vec<Cluster> = pairs
            .filter(|(before, now)| before[1] > 0.0 && now[1] > 0.0)
            .map(|(before, [part, size])| [part - size * before[0] / before[1], size])
            .collect();
        (differences.len() >= PERIODS_MIN).then(|| {
            let error = self.now.on_scale(criterion, ratio_error(&differences), -direction, self.sketch);
            student(self.threshold.standard_errors(), differences.len() as f64 - 1.0) * error
        })
    }

    /// Returns how much the baseline would change if its requests were spread over the periods like those of the run. A canary whose
    /// share grows into the busy hours is slower overall, although it is as fast in each minute.
    fn shift_by_timing(&self, criterion: Criterion) -> f64 {
        let before = &self.baselines[0];
        let reweighted = |measure: &dyn Fn(&Rollup) -> Option<f64>| {
            let pairs = before.periods.iter().zip(self.now.periods).filter(|(before, _)| before.count() > 0);
            let weighted =
                |(before, now): (&Rollup, &Rollup)| Some([measure(before)? * now.count() as f64, now.count() as f64]);
            let [sum, count] = total(&pairs.filter_map(weighted).collect::<Vec<_>>());
            sum / count
        };
        let Some(plain) = criterion.of(before.whole, self.sketch) else { return 0.0 };
        let shift = match criterion {
            Criterion::Latency(Statistic::Quantile(quantile)) => {
                let mut range = before.whole.min().0..before.whole.max().0;
                while range.end - range.start > 1 + range.start / SEARCH_PRECISION {
                    let middle = range.start.midpoint(range.end);
                    let share = reweighted(&|period| {
                        let timed = Some(period.timed_count() as f64).filter(|timed| *timed > 0.0)?;
                        Some(period.below(ResponseTime(middle), self.sketch).count as f64 / timed)
                    });
                    range = if share < quantile.value() { middle..range.end } else { range.start..middle };
                }
                let has_pairs = reweighted(&|_| Some(1.0)).is_finite();
                if has_pairs { (ResponseTime(range.start).as_ms() / plain).ln() } else { 0.0 }
            }
            Criterion::Latency(Statistic::Average) => {
                (reweighted(&|period| criterion.of(period, self.sketch)) / plain).ln()
            }
            Criterion::ErrorRate => reweighted(&Rollup::error_rate) - plain,
            Criterion::Latency(_) | Criterion::ErrorCount => 0.0,
        };
        if shift.is_finite() { shift } else { 0.0 }
    }

    /// Returns the half-width of a prediction interval for one more run.
    fn between_runs(&self, criterion: Criterion) -> f64 {
        let values: Vec<f64> = match (self.stretch_periods, criterion) {
            // Response times drift. Errors come in bursts instead, and an earlier one must not excuse those of a deploy.
            (Some(periods), Criterion::Latency(Statistic::Quantile(_) | Statistic::Average)) => {
                self.baselines[0].of_stretches(periods, criterion, self.sketch)
            }
            _ => self.baselines.iter().filter_map(|run| run.scaled(criterion, self.sketch)).collect(),
        };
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

    /// Returns [`Observed::scaled`] for each stretch of this many periods. Stretches are shorter if there would be fewer than two.
    fn of_stretches(&self, periods: usize, criterion: Criterion, sketch: &SketchConfig) -> Vec<f64> {
        let of_stretch = |periods: &[Rollup]| {
            let mut whole = Rollup::default();
            periods.iter().for_each(|period| whole.merge_whole(period, sketch));
            let value =
                (whole.count() > 0).then(|| Observed { whole: &whole, ..*self }.scaled(criterion, sketch))??;
            Some([value, 1.0])
        };
        let stretches = self.periods.rchunks_exact(periods.min(self.periods.len() / 2).max(1));
        let values = Vec::from_iter(stretches.filter_map(of_stretch));
        let values = if values.len() >= PERIODS_MIN { without_incident(values) } else { values };
        values.into_iter().map(|[value, _]| value).collect()
    }

    /// Returns the standard error of [`Observed::scaled`] in one direction.
    fn standard_error(&self, criterion: Criterion, direction: f64, sketch: &SketchConfig) -> f64 {
        let mut clusters = self.clusters(criterion, sketch);
        clusters.retain(|[_, size]| *size > 0.0);
        if clusters.len() < PERIODS_MIN {
            return self.on_scale(criterion, 0.0, direction, sketch);
        }
        let Criterion::Latency(quantile @ Statistic::Quantile(_)) = criterion else {
            return self.on_scale(criterion, ratio_error(&without_incident(clusters)), direction, sketch);
        };
        // Most requests beyond a high quantile are in a few periods even without an incident, so their ranks are not limited. The
        // quantiles of the periods show whether the result is due to an incident.
        let own_quantile =
            |period: &Rollup| [period.count() as f64 * quantile.of(period, sketch).value.ln(), period.count() as f64];
        let own_quantiles = self.periods.iter().filter(|period| period.count() > 0).map(own_quantile).collect();
        let error_max = OUTLIER_FACTOR * ratio_error(&without_incident(own_quantiles));
        self.on_scale(criterion, ratio_error(&clusters), direction, sketch).min(error_max)
    }

    /// Expresses a statistic as a ratio of sums over the periods: a quantile as its rank, and a mean relative to its overall value.
    fn clusters(&self, criterion: Criterion, sketch: &SketchConfig) -> Vec<Cluster> {
        let overall = criterion.of(self.whole, sketch).unwrap_or(0.0);
        let of_period = |period: &Rollup| {
            let count = period.count() as f64;
            match criterion {
                _ if period.count() == 0 => [0.0; 2],
                Criterion::Latency(Statistic::Quantile(_)) => {
                    let below = period.below(ResponseTime((overall * NS_PER_MS as f64) as u64), sketch);
                    [below.count as f64, period.timed_count() as f64]
                }
                Criterion::Latency(mean @ (Statistic::Average | Statistic::Below(_) | Statistic::Apdex(_))) => {
                    [count * mean.of(period, sketch).value / overall, count]
                }
                Criterion::ErrorRate => [period.error_count().unwrap_or(0) as f64, period.outcome_count() as f64],
                // The periods of a load test have different rates on purpose.
                Criterion::Latency(_) | Criterion::ErrorCount => [0.0; 2],
            }
        };
        self.periods.iter().map(of_period).collect()
    }

    /// Translates the standard error of that ratio to the scale of the margins. The result is at least that of independent requests.
    fn on_scale(&self, criterion: Criterion, of_periods: f64, direction: f64, sketch: &SketchConfig) -> f64 {
        let whole = self.whole;
        let samples = whole.events() as f64;
        let error = match criterion {
            // The error of a quantile's rank, translated to its value. Source: Woodruff, JASA 47, 1952.
            Criterion::Latency(Statistic::Quantile(quantile)) => {
                let q = quantile.value();
                let at = |q: f64| {
                    Quantile::new(q.clamp(0.0, 1.0)).map_or(0.0, |q| Statistic::Quantile(q).of(whole, sketch).value)
                };
                (at(q + direction * of_periods.max((q * (1.0 - q) / samples).sqrt())) / at(q)).ln().abs()
            }
            Criterion::Latency(Statistic::Average) => {
                of_periods.max((variance(whole, sketch) / samples).sqrt() / whole.average_ms(sketch))
            }
            Criterion::ErrorRate => {
                let rate = whole.error_rate().unwrap_or(0.0);
                of_periods.max((rate * (1.0 - rate) / outcome_samples(whole)).sqrt())
            }
            Criterion::Latency(_) | Criterion::ErrorCount => of_periods,
        };
        // A response time of zero has no logarithm.
        if error.is_finite() { error } else { 0.0 }
    }

    fn degrees_of_freedom(&self) -> usize {
        let active = self.periods.iter().filter(|period| period.count() > 0).count();
        if active >= PERIODS_MIN { active - 1 } else { 0 }
    }
}

/// Returns the standard error of the ratio of two sums.
///
/// Source: Cochran, "Sampling Techniques", third edition, section 2.11.
fn ratio_error(clusters: &[Cluster]) -> f64 {
    let [numerator, denominator] = total(clusters);
    let squares: f64 = clusters.iter().map(|[part, size]| (part - size * numerator / denominator).powi(2)).sum();
    let count = clusters.len() as f64;
    (squares * count / (count - 1.0)).sqrt() / denominator
}

/// Moves the outermost clusters towards the median ratio (winsorizing). There must be [`PERIODS_MIN`], and none may be empty.
fn without_incident(mut clusters: Vec<Cluster>) -> Vec<Cluster> {
    let ratio = |[part, size]: &Cluster| part / size;
    clusters.sort_by(|one, other| ratio(one).total_cmp(&ratio(other)));
    let median = ratio(&clusters[clusters.len() / 2]);
    let residual = |[part, size]: &Cluster| part - size * median;
    clusters.sort_by(|one, other| residual(other).abs().total_cmp(&residual(one).abs()));
    let limit = OUTLIER_FACTOR * residual(&clusters[(clusters.len() / INCIDENT_ONE_IN).max(2)]).abs();
    clusters
        .iter()
        .map(|cluster @ &[_, size]| [size * median + residual(cluster).min(limit).max(-limit), size])
        .collect()
}

/// Moves a value by a distance on the scale of the margins.
fn moved(criterion: Criterion, value: f64, distance: f64) -> f64 {
    if matches!(criterion, Criterion::Latency(_)) { value * distance.exp() } else { value + distance }
}

fn total(clusters: &[Cluster]) -> Cluster {
    [0, 1].map(|index| clusters.iter().map(|cluster| cluster[index]).sum())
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
    fn the_drift_before_a_moment_explains_a_slowdown_of_its_size_but_an_incident_explains_none() {
        let sketch = SketchConfig::default();
        let rollup = |all_ms: &[u64]| {
            let mut rollup = Rollup::default();
            for ms in all_ms {
                (0..200).for_each(|_| rollup.record(ResponseTime(ms * NS_PER_MS), false, &sketch));
            }
            rollup
        };
        let explains = |levels: [u64; 6], to: u64, stretch_periods| {
            let all_ms = levels.map(|ms| [ms; 4]).concat();
            let periods = Vec::from_iter(all_ms.chunks(1).map(rollup));
            let [before, now] = [rollup(&all_ms), rollup(&[to; 4])];
            let noise = Noise::between((&before, &periods), (&now, &[]), Threshold::SINGLE, &sketch);
            Noise { stretch_periods, ..noise }.explains(Criterion::Latency(Statistic::Average), 100.0, to as f64)
        };
        let drifting = [90, 110, 100, 88, 112, 100];
        assert!(
            explains(drifting, 115, Some(4)) && !explains(drifting, 115, None) && !explains(drifting, 140, Some(4))
        );
        assert!(!explains([100, 101, 100, 150, 100, 99], 130, Some(4)));
    }

    #[test]
    fn equal_clusters_have_the_standard_error_of_their_means() {
        let clusters = [1.0, 2.0, 3.0, 4.0, 5.0].map(|mean| [10.0 * mean, 10.0]);
        assert!((ratio_error(&clusters) - 0.5_f64.sqrt()).abs() < 1e-12);
        assert_eq!(ratio_error(&[[2.0, 1.0], [200.0, 100.0]]), 0.0, "the sizes alone are no noise");
    }
}
