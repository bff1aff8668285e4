//! Keeps failures without a duration out of the minimum, the average and the quantiles.
//!
//! A proxy logs no duration if no server has answered, and such a failure is stored with 0 ms. If most other requests of the rollup took
//! 0 ms too, the clock is only coarse, and all zeros are durations.

use super::{Rollup, Values};
use crate::domain::{OutcomeKind, ResponseTime, SketchConfig, value_of_bin};

impl Rollup {
    /// Returns how many values are durations. The others are the smallest values. If no request has a duration, all values count, because a
    /// statistic needs some.
    #[inline]
    pub fn timed_count(&self) -> u64 {
        if self.min.0 > 0 || self.max.0 == 0 || self.buckets.is_some() {
            return self.count;
        }
        let failed = self.failed_zeros();
        let others = self.count.saturating_sub(failed);
        let is_rarely_zero = self.zeros().checked_sub(failed).is_some_and(|zeros| zeros <= others / 2);
        if is_rarely_zero { others } else { self.count }
    }

    /// Returns the smallest [timed](Rollup::timed_count) value. It has only the accuracy of a quantile if there are untimed values, and it
    /// may belong to a request without an outcome, or to one of many failures.
    pub fn timed_min(&self, config: &SketchConfig) -> ResponseTime {
        let untimed = self.count - self.timed_count();
        let sketch = match &self.values {
            _ if untimed == 0 => return self.min,
            Values::Exact(values) => return ResponseTime(values[untimed as usize]),
            Values::Sketch(sketch) if sketch.zeros() > untimed => return self.min,
            Values::Sketch(sketch) => sketch,
        };
        let first_bin = sketch.bins().next().map(|(key, _)| key);
        let of_part = |part: &Rollup| match &part.values {
            Values::Exact(values) => values.iter().find(|value| **value > 0).copied().map(ResponseTime),
            Values::Sketch(_) => Some(part.min),
        };
        let known = OutcomeKind::ALL.into_iter().filter_map(|kind| of_part(self.part(kind)?));
        let known = known.filter(|value| config.bin(*value) == first_bin).min();
        known.unwrap_or_else(|| {
            ResponseTime((self.sum_ns / u128::from(self.count - untimed)) as u64).min(value_of_bin(first_bin, config))
        })
    }

    /// Returns how many failures have the value 0, whether or not that is their duration.
    pub fn failed_zeros(&self) -> u64 {
        self.part(OutcomeKind::Error).map_or(0, Rollup::zeros)
    }

    fn zeros(&self) -> u64 {
        match &self.values {
            Values::Exact(values) => values.partition_point(|value| *value == 0) as u64,
            Values::Sketch(sketch) => sketch.zeros(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{NS_PER_MS, Outcome, Quantile};

    /// Records groups of requests, each with a status, a time in ms and a count.
    fn rollup_of(groups: &[(u64, u64, usize)]) -> Rollup {
        let mut rollup = Rollup::default();
        for (status, ms, count) in groups {
            let values = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), *count);
            rollup.record_with(Outcome::new(Some(*status), None), values, 0, &SketchConfig::default());
        }
        rollup
    }

    /// Returns the minimum, the 5th percentile and the average.
    fn statistics(groups: &[(u64, u64, usize)]) -> [f64; 3] {
        let (rollup, config) = (rollup_of(groups), SketchConfig::default());
        let quantiles = rollup.quantiles(&[0.0, 0.05].map(|q| Quantile::new(q).unwrap()), &config);
        assert_eq!(quantiles[0].value_ms, rollup.timed_min(&config).as_ms());
        [quantiles[0].value_ms, quantiles[1].value_ms.round(), rollup.average_ms()]
    }

    #[test]
    fn failures_of_0_ms_are_no_durations_unless_most_other_requests_are_as_fast() {
        for count in [1, 10, 100] {
            assert_eq!(statistics(&[(200, 50, 9 * count), (504, 0, count)]), [50.0; 3]);
            for (zeros, average) in [(2, 40.0), (5, 25.0), (6, 10.0)] {
                let groups = [(200, 50, (10 - zeros) * count), (200, 0, zeros * count), (504, 0, 10 * count)];
                assert_eq!(statistics(&groups), [0.0, 0.0, average], "{groups:?}");
            }
            assert_eq!(statistics(&[(504, 0, count)]), [0.0; 3]);
        }
        assert_eq!(statistics(&[(200, 50, 90), (502, 20, 10), (504, 0, 10)]), [20.0, 20.0, 47.0]);
    }

    #[test]
    fn one_success_of_0_ms_does_not_make_durations_of_the_failures() {
        let rollup = rollup_of(&[(200, 100, 49), (200, 0, 1), (500, 0, 50)]);
        let median = rollup.quantile(Quantile::MEDIAN, &SketchConfig::default());
        assert_eq!(rollup.average_ms(), 98.0);
        assert!((median.value_ms - 100.0).abs() <= 1.0, "{median:?}");
    }
}
