//! The response times of the events without a label. They are not stored, so they are the total minus the label's values.
//!
//! Counts, sums and bins subtract exactly. The minimum and maximum do not, so they have only the accuracy of other quantiles.
//! Subtractions saturate, because a later page of a scan can have events that arrived after the total was read.

use super::catalog::Kind;
use hourmark_model::domain::{
    EXACT_VALUES_MAX, ResponseTime, Rollup, Sketch, SketchConfig, Statistic, Values, value_of_bin,
};
use std::collections::BTreeMap;

/// Returns the sample of the events of `all` that are not in `part`; `None` if there are none.
pub fn sample(kind: &Kind, all: &Rollup, part: Option<&Rollup>, sketch: &SketchConfig) -> Option<f64> {
    let Some(part) = part.filter(|part| part.count() > 0) else { return kind.of(all, sketch) };
    let count = all.count().checked_sub(part.count()).filter(|count| *count > 0)? as f64;
    let timed = all.timed_count().saturating_sub(part.timed_count()) as f64;
    let sum_ns = all.timed_sum_ns(sketch).saturating_sub(part.timed_sum_ns(sketch)) as f64;
    let of_timed = || kind.of(&distribution(all, part, sketch)?, sketch);
    match kind.statistic {
        Statistic::Count => Some(count),
        Statistic::Sum => Some(sum_ns / 1e9),
        Statistic::Average | Statistic::Quantile(_) if timed == 0.0 => None,
        Statistic::Average => Some(sum_ns / timed / 1e9),
        Statistic::Quantile(_) => of_timed(),
        Statistic::Below(_) | Statistic::Apdex(_) if timed == 0.0 => Some(0.0),
        Statistic::Below(_) | Statistic::Apdex(_) => Some(of_timed()? * (timed / count).min(1.0)),
    }
}

/// Returns the counts that remain above zero after subtracting `part`.
pub fn subtract<K: Ord>(all: Vec<(K, u64)>, part: Vec<(K, u64)>) -> BTreeMap<K, u64> {
    let mut rest: BTreeMap<K, u64> = BTreeMap::new();
    for (key, count) in all {
        *rest.entry(key).or_default() += count;
    }
    for (key, count) in part {
        rest.entry(key).and_modify(|left| *left = left.saturating_sub(count));
    }
    rest.retain(|_, count| *count > 0);
    rest
}

/// Returns a rollup with the distribution of the remaining durations. Its sum means nothing.
fn distribution(all: &Rollup, part: &Rollup, sketch: &SketchConfig) -> Option<Rollup> {
    if let (Values::Exact(all), Values::Exact(part)) = (&*all.timed_values(sketch), &*part.timed_values(sketch)) {
        let counted = |values: &[u64]| -> Vec<(u64, u64)> { values.iter().map(|ns| (*ns, 1)).collect() };
        return of_values(subtract(counted(all), counted(part)).into_iter());
    }
    let rest = subtract(bins(all, sketch), bins(part, sketch));
    let value = |bin: Option<i32>| bin.map_or(0, |_| value_of_bin(bin, sketch).0.clamp(all.min().0, all.max().0));
    let count: u64 = rest.values().sum();
    if count <= EXACT_VALUES_MAX as u64 {
        return of_values(rest.iter().map(|(bin, count)| (value(*bin), *count)));
    }
    let zeros = rest.get(&None).copied().unwrap_or_default();
    let filled: Vec<(i32, u64)> = rest.iter().filter_map(|(bin, count)| bin.map(|key| (key, *count))).collect();
    let others = filled.windows(2).map(|pair| (u64::from(pair[1].0.abs_diff(pair[0].0)), pair[1].1));
    let remaining = match filled.first() {
        Some(first) => Sketch::of_bins(zeros, *first, others)?,
        None => Sketch::of_zeros(zeros),
    };
    let min = value(*rest.first_key_value()?.0);
    let max = value(*rest.last_key_value()?.0);
    Rollup::of_sketch(0, u128::from(min) * u128::from(count), ResponseTime(min), ResponseTime(max), remaining)
}

/// Returns the rollup of a few values in ns, ascending, each with its count.
fn of_values(counted: impl Iterator<Item = (u64, u64)>) -> Option<Rollup> {
    Rollup::of_exact(0, counted.flat_map(|(ns, count)| std::iter::repeat_n(ns, count as usize)).collect())
}

/// Returns keys of bins with counts. Zero has no key.
fn bins(rollup: &Rollup, sketch: &SketchConfig) -> Vec<(Option<i32>, u64)> {
    match &*rollup.timed_values(sketch) {
        Values::Exact(values) => values.iter().map(|ns| (sketch.bin(ResponseTime(*ns)), 1)).collect(),
        Values::Sketch(own) => own.bins().map(|(key, count)| (Some(key), count)).chain([(None, own.zeros())]).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promql::series::Labels;
    use hourmark_model::domain::{NS_PER_MS, Outcome, Quantile};

    #[test]
    fn a_remainder_has_the_statistics_of_its_own_events() {
        let sketch = SketchConfig::default();
        let rollup = |count: u64, step_ms: u64| {
            let mut rollup = Rollup::default();
            (0..count).for_each(|index| rollup.record(ResponseTime(index * step_ms * NS_PER_MS), false, &sketch));
            rollup
        };
        let exact = [Statistic::Count, Statistic::Sum, Statistic::Average].map(|statistic| (statistic, 1e-12));
        let estimated = [0.0, 0.5, 1.0].map(|quantile| (Statistic::Quantile(Quantile::new(quantile).unwrap()), 0.0101));
        for (unlabeled, labeled) in [(5, 9), (41, 40), (5, 300), (301, 9), (301, 300)] {
            let rest = rollup(unlabeled, 3);
            let part = rollup(labeled, 7);
            let mut all = rest.clone();
            all.merge_whole(&part, &sketch);
            for (statistic, accuracy) in exact.into_iter().chain(estimated) {
                let kind = Kind { labels: Labels::default(), statistic };
                let expected = kind.of(&rest, &sketch).unwrap();
                let found = sample(&kind, &all, Some(&part), &sketch).unwrap();
                assert!((found - expected).abs() <= expected * accuracy, "{statistic:?}: {found}, not {expected}");
                assert_eq!(sample(&kind, &part, Some(&all), &sketch), None);
            }
        }
    }

    #[test]
    fn failures_without_a_duration_are_in_no_time_of_a_remainder() {
        let sketch = SketchConfig::default();
        let record = |rollup: &Rollup, status: u64, ms: u64| {
            let mut rollup = rollup.clone();
            let values = std::iter::once(ResponseTime(ms * NS_PER_MS));
            rollup.record_with(Outcome::new(Some(status), None), values, 0, &sketch);
            rollup
        };
        let part = record(&Rollup::default(), 200, 70);
        let statistics = [Statistic::Average, Statistic::Quantile(Quantile::MEDIAN), Statistic::Below(u64::MAX)];
        let samples = |all: &Rollup| {
            statistics
                .map(|statistic| sample(&Kind { labels: Labels::default(), statistic }, all, Some(&part), &sketch))
        };
        let untimed = record(&part, 504, 0);
        assert_eq!(samples(&untimed), [None, None, Some(0.0)]);
        assert_eq!(samples(&record(&untimed, 200, 500)), [Some(0.5); 3]);
    }
}
