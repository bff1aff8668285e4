//! Reads the durations of a rollup from its [stored times](ResponseTime::stored).
//!
//! In ascending order, the stored times are those of the failures without a duration, the durations of 0 ms, and all other durations.
//! If the rollup has one outcome of a histogram that [mixes them](BucketBounds::mixes_outcomes), none of its times is a duration.

use super::{Rollup, Values};
use crate::domain::{BucketBounds, NS_PER_MS, OutcomeKind, ResponseTime, Sketch, SketchConfig, ratio, value_of_bin};
use std::borrow::Cow;
use std::ops::Range;

impl Rollup {
    /// Returns how many values have no known duration.
    #[inline]
    pub fn untimed_count(&self) -> u64 {
        if self.lacks_times() {
            return self.count;
        }
        if self.min.0 > 0 {
            return 0;
        }
        // Decoding does not check that the values of a part are among those of the whole.
        self.part(OutcomeKind::Error).map_or(0, |failures| failures.zeros().min(self.zeros()))
    }

    /// Returns how many values are durations. It is 0 if all requests have failed without one.
    #[inline]
    pub fn timed_count(&self) -> u64 {
        self.count - self.untimed_count()
    }

    /// Returns the exact sum of the durations in ns.
    pub fn timed_sum_ns(&self, config: &SketchConfig) -> u128 {
        if self.lacks_times() { 0 } else { self.sum_ns.saturating_sub(self.instant_failures(config).into()) }
    }

    /// Returns the average duration in ms, the double nearest to the exact one; zero if there is none.
    pub fn average_ms(&self, config: &SketchConfig) -> f64 {
        match self.timed_count() {
            0 => 0.0,
            count => ratio::nearest(self.timed_sum_ns(config), u128::from(count) * u128::from(NS_PER_MS)),
        }
    }

    /// Returns the shortest duration; zero if there is none. It has only the accuracy of a quantile if there are untimed values, and it
    /// may belong to a request without an outcome, or to one of many failures.
    pub fn timed_min(&self, config: &SketchConfig) -> ResponseTime {
        let Range { start: untimed, end } = self.ranks_of_zero(config);
        let sketch = match &self.values {
            _ if end > untimed || untimed == self.count => return ResponseTime(0),
            _ if untimed == 0 => return self.min,
            Values::Exact(values) => return ResponseTime(values[untimed as usize]),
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

    /// Returns the longest duration; zero if there is none.
    pub fn timed_max(&self, config: &SketchConfig) -> ResponseTime {
        if self.ranks_of_zero(config).end < self.count { self.max } else { ResponseTime(0) }
    }

    /// Returns the distribution of the durations.
    pub fn timed_values(&self, config: &SketchConfig) -> Cow<'_, Values> {
        if self.lacks_times() {
            return Cow::default();
        }
        let (untimed, instant) = (self.untimed_count(), self.instant_failures(config));
        if untimed + instant == 0 {
            return Cow::Borrowed(&self.values);
        }
        let zeros = self.ranks_of_zero(config);
        Cow::Owned(match &self.values {
            Values::Exact(values) => {
                let others = values[zeros.end as usize..].iter().copied();
                Values::Exact(zeros.map(|_| 0).chain(others).collect())
            }
            Values::Sketch(sketch) => {
                let mut stored = Sketch::of_zeros(sketch.zeros());
                if instant > 0 {
                    stored.add_copies(ResponseTime::INSTANT, instant, config);
                }
                let mut timed = sketch.without(&stored).unwrap_or_default();
                timed.merge(&Sketch::of_zeros(zeros.end - zeros.start));
                Values::Sketch(timed)
            }
        })
    }

    /// Returns the ranks of the stored times that are durations of 0 ms. The ranks before them are untimed.
    #[inline]
    pub(in crate::domain) fn ranks_of_zero(&self, config: &SketchConfig) -> Range<u64> {
        if self.lacks_times() {
            return self.count..self.count;
        }
        if self.min > ResponseTime::INSTANT {
            return 0..0;
        }
        self.untimed_count()..self.count.min(self.zeros() + self.instant_failures(config))
    }

    /// Returns whether its requests have durations, of which nothing is known.
    #[inline]
    pub(in crate::domain) fn lacks_times(&self) -> bool {
        self.buckets().is_some_and(BucketBounds::lacks_times)
    }

    /// Returns how many failures took 0 ms.
    fn instant_failures(&self, config: &SketchConfig) -> u64 {
        const INSTANT: ResponseTime = ResponseTime::INSTANT;
        let Some(failures) = self.part(OutcomeKind::Error).filter(|failures| failures.min <= INSTANT) else { return 0 };
        match &failures.values {
            Values::Exact(values) => values.iter().filter(|ns| **ns == INSTANT.0).count() as u64,
            // Even the widest bin ends before 2 ns.
            Values::Sketch(sketch) => {
                sketch.bins().next().filter(|(key, _)| Some(*key) == config.bin(INSTANT)).map_or(0, |(_, count)| count)
            }
        }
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
    use crate::domain::{Outcome, Quantile, Statistic};

    /// Some requests: their status, their duration in ms, and their number.
    type Group = (u64, Option<u64>, usize);

    fn rollup_of(groups: &[Group], config: &SketchConfig) -> Rollup {
        let mut rollup = Rollup::default();
        for (status, ms, count) in groups {
            let outcome = Outcome::new(Some(*status), None);
            let duration = ms.map(|ms| ResponseTime(ms * NS_PER_MS));
            let stored = duration.map_or(ResponseTime(0), |duration| duration.stored(outcome));
            assert_eq!(stored.duration(outcome), duration);
            rollup.record_with(outcome, std::iter::repeat_n(stored, *count), 0, config);
        }
        rollup
    }

    /// Returns the minimum, the 5th percentile and the average.
    fn statistics(groups: &[Group]) -> [f64; 3] {
        let config = SketchConfig::default();
        let rollup = rollup_of(groups, &config);
        let quantiles = rollup.quantiles(&[0.0, 0.05].map(|q| Quantile::new(q).unwrap()), &config);
        assert_eq!(quantiles[0].value_ms, rollup.timed_min(&config).as_ms());
        [quantiles[0].value_ms, quantiles[1].value_ms.round(), rollup.average_ms(&config)]
    }

    #[test]
    fn failures_without_a_duration_are_in_no_response_time() {
        for count in [1, 10, 100] {
            assert_eq!(statistics(&[(200, Some(50), 9 * count), (504, None, count)]), [50.0; 3]);
            for (zeros, average) in [(2, 40.0), (5, 25.0), (9, 5.0)] {
                let groups =
                    [(200, Some(50), (10 - zeros) * count), (200, Some(0), zeros * count), (504, None, 10 * count)];
                assert_eq!(statistics(&groups), [0.0, 0.0, average], "{groups:?}");
            }
        }
        assert_eq!(statistics(&[(200, Some(50), 90), (502, Some(20), 10), (504, None, 10)]), [20.0, 20.0, 47.0]);
    }

    #[test]
    fn a_failure_of_0_ms_took_exactly_0_ms() {
        let accuracies = [SketchConfig::RELATIVE_ACCURACY_MIN, SketchConfig::RELATIVE_ACCURACY_MAX];
        for config in accuracies.map(|accuracy| SketchConfig::new(accuracy).unwrap()) {
            for (count, untimed) in [(1, 0), (1, 5), (30, 0), (30, 5), (100, 0), (100, 100)] {
                let failures = [(502, Some(0), 3 * count), (504, None, untimed)];
                let rollup = rollup_of(&failures, &config);
                assert_eq!((rollup.timed_max(&config).0, rollup.timed_sum_ns(&config)), (0, 0));
                assert_eq!(rollup.quantile(Quantile::new(1.0).unwrap(), &config).high_ms, 0.0);

                let rollup = rollup_of(&[failures[0], failures[1], (200, Some(40), count)], &config);
                assert_eq!(rollup.untimed_count(), untimed as u64);
                assert_eq!((rollup.timed_min(&config).0, rollup.average_ms(&config)), (0, 10.0));
                assert_eq!(rollup.quantile(Quantile::MEDIAN, &config).exact, Some(ResponseTime(0)));
                let successes = rollup_of(&[(200, Some(0), 3 * count), (200, Some(40), count)], &config);
                assert_eq!(*rollup.timed_values(&config), successes.values);
            }
        }
    }

    #[test]
    fn a_failure_without_a_duration_is_below_no_limit() {
        let config = SketchConfig::default();
        for count in [1, 100] {
            let rollup = rollup_of(&[(200, Some(50), count), (502, Some(0), count), (504, None, 2 * count)], &config);
            let shares = |statistic: Statistic| {
                let share = statistic.of(&rollup, &config);
                [share.low, share.value, share.high]
            };
            for (limit_ns, share) in [(0, 0.0), (1, 0.25), (10 * NS_PER_MS, 0.25), (u64::MAX, 0.5)] {
                assert_eq!(shares(Statistic::Below(limit_ns)), [share; 3], "{limit_ns}");
            }
            assert_eq!(shares(Statistic::Apdex(100 * NS_PER_MS)), [0.5; 3]);
        }
    }

    #[test]
    fn only_failures_without_a_duration_have_no_average_and_no_quantile() {
        let config = SketchConfig::default();
        for count in [1, 100] {
            let rollup = rollup_of(&[(504, None, count)], &config);
            assert!(!Statistic::Average.is_known(&rollup) && !Statistic::Quantile(Quantile::MEDIAN).is_known(&rollup));
            assert_eq!(Statistic::Apdex(NS_PER_MS).of(&rollup, &config).high, 0.0);
            assert_eq!(statistics(&[(504, None, count)]), [0.0; 3]);
        }
    }

    #[test]
    fn one_outcome_of_a_histogram_that_mixes_them_has_no_durations() {
        let config = SketchConfig::default();
        for count in [5, 500] {
            let mut rollup = rollup_of(&[(200, Some(10), count), (500, Some(30), count)], &config);
            rollup.mark_buckets(&BucketBounds::NARROWEST.with_mixed_outcomes(true).into());
            assert_eq!((rollup.untimed_count(), rollup.average_ms(&config)), (0, 20.0));
            for only in OutcomeKind::ALL.map(|kind| rollup.only(kind).unwrap()) {
                assert_eq!((only.count(), only.timed_count(), only.timed_sum_ns(&config)), (count as u64, 0, 0));
                assert_eq!([only.timed_min(&config), only.timed_max(&config)], [ResponseTime(0); 2]);
                assert_eq!(only.quantiles(&[Quantile::MEDIAN], &config)[0].value_ms, 0.0);
                assert_eq!(*only.timed_values(&config), Values::default());
                let share = Statistic::Below(20 * NS_PER_MS);
                let bounds = share.of(&only, &config);
                assert_eq!((share.is_known(&only), bounds.low, bounds.high), (false, 0.0, 1.0));
            }
        }
    }
}
