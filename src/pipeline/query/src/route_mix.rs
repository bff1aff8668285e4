//! Compares the totals of two versions as if the baseline had the new version's mix of routes (direct standardization). Pure.
//!
//! A canary often gets other routes than the baseline, so the plain totals can hide a regression or show a false one. Each route is a
//! stratum, and so are the events without a route. A stratum that the baseline lacks is compared with the whole baseline.

use crate::scan::accumulator::Criterion;
use crate::significance::{means_differ, outcome_samples, shares_differ, tick_ms};
use hourmark_model::domain::{
    BINS_MAX, NS_PER_MS, Quantile, ResponseTime, Rollup, SketchConfig, Statistic, Values, value_of_bin,
};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for the bin of zero. It is below all real keys.
const ZERO_KEY: i32 = -(BINS_MAX as i32);

/// Keeps the effective sample size defined if no stratum varies.
const VARIANCE_MIN: f64 = 1e-12;

/// The total of a version, and its routes by name.
type Version<'a> = (&'a Rollup, BTreeMap<&'a String, &'a Rollup>);

/// Two versions, divided into the same strata. Each pair has the baseline first.
#[derive(Debug)]
pub struct RouteMix<'a> {
    totals: [&'a Rollup; 2],
    /// The totals that the routes are parts of. The other requests of `totals` stand for missing ones.
    counted: [&'a Rollup; 2],
    routes: Vec<[Option<&'a Rollup>; 2]>,
    sketch: &'a SketchConfig,
}

/// A statistic of the baseline, for the new version's mix of routes.
#[derive(Debug, Clone, Copy)]
pub struct Expected {
    /// A fraction, or a response time in ms.
    pub value: f64,
    /// Whether the new version differs from the value beyond chance.
    pub differs: bool,
}

/// The sums of a number that each event has. All but `samples` include the weights of the events.
#[derive(Default, Clone, Copy)]
struct Sums {
    samples: f64,
    count: f64,
    sum: f64,
    squares: f64,
}

/// A weighted mean of the baseline's strata.
struct Mean {
    value: f64,
    squared_error: f64,
    /// The effective sample size. It is low if the result depends on strata with few events.
    samples: f64,
}

impl<'a> RouteMix<'a> {
    /// Returns `None` if all events are in one stratum, so that the plain totals are comparable. No rollup may be empty.
    pub fn new(before: Version<'a>, now: Version<'a>, sketch: &'a SketchConfig) -> Option<RouteMix<'a>> {
        let names: BTreeSet<&String> = before.1.keys().chain(now.1.keys()).copied().collect();
        let routes = names.into_iter().map(|name| [before.1.get(name).copied(), now.1.get(name).copied()]).collect();
        let totals = [before.0, now.0];
        let mix = RouteMix { totals, counted: totals, routes, sketch };
        let strata = mix.strata(|rollup| Sums::of_share(rollup, 0, rollup.count()));
        (strata.len() > 1).then_some(mix)
    }

    /// Returns the mix for totals with further requests. Their routes are unknown, so each stratum gets its share of them.
    pub(crate) fn completed<'b>(&'b self, totals: [&'b Rollup; 2]) -> RouteMix<'b> {
        RouteMix { totals, counted: self.counted, routes: self.routes.clone(), sketch: self.sketch }
    }

    /// Returns `None` for a statistic that is not weighted, or that a version lacks.
    pub fn expected(&self, criterion: Criterion) -> Option<Expected> {
        match criterion {
            Criterion::Latency(statistic) if !self.totals.iter().all(|total| statistic.is_known(total)) => None,
            Criterion::Latency(Statistic::Quantile(quantile)) => Some(self.quantile(quantile)),
            Criterion::Latency(Statistic::Average) => Some(self.average()),
            Criterion::ErrorRate => self.error_rate(),
            Criterion::Latency(_) | Criterion::ErrorCount => None,
        }
    }

    /// Returns whether the new version has a larger share above a limit if `direction` is 1, or a smaller one if it is -1, beyond chance
    /// and wherever in its bin the limit is.
    pub(crate) fn is_shifted_at(&self, limit: ResponseTime, direction: f64) -> bool {
        let key = self.key(limit);
        let [before_key, now_key] = if direction > 0.0 { [key - 1, key] } else { [key, key - 1] };
        let before = self.share_up_to(before_key);
        let now = self.sums(self.totals[1], |key| f64::from(key <= now_key));
        let share = now.sum / now.count;
        (before.value - share) * direction > 0.0 && before.differs_from_share(share, now.samples)
    }

    /// Returns `None` unless both versions have outcomes.
    fn error_rate(&self) -> Option<Expected> {
        let [before, now] = self.totals;
        let rate = before.error_rate().and(now.error_rate())?;
        let errors = |rollup: &Rollup| Sums {
            samples: outcome_samples(rollup),
            ..Sums::of_share(rollup, rollup.error_count().unwrap_or(0), rollup.outcome_count())
        };
        let mean = Mean::of(&self.strata(errors));
        Some(Expected { value: mean.value, differs: mean.differs_from_share(rate, errors(now).samples) })
    }

    /// Tests which share of the baseline lies below the new version's quantile, as Mood's median test does.
    fn quantile(&self, quantile: Quantile) -> Expected {
        let now = self.totals[1];
        let q = quantile.value();
        let keys: Vec<i32> = (ZERO_KEY..self.key(self.totals[0].max())).collect();
        let expected_key = ZERO_KEY + keys.partition_point(|key| self.share_up_to(*key).value < q) as i32;
        let now_ms = Statistic::Quantile(quantile).of(now, self.sketch).value;
        let now_key = self.key(ResponseTime((now_ms * NS_PER_MS as f64).round() as u64).min(now.max()));
        // The values of adjacent bins can be almost equal.
        let border = if now_key > expected_key { now_key - 2 } else { now_key + 1 };
        let expected_ms = self.value_ms(expected_key);
        let is_beyond_tick = (now_ms - expected_ms).abs()
            > tick_ms(self.totals, self.sketch) + (now_ms + expected_ms) * self.sketch.relative_accuracy();
        let differs = now_key.abs_diff(expected_key) > 1
            && is_beyond_tick
            && self.share_up_to(border).differs_from_share(q, now.events() as f64);
        Expected { value: expected_ms, differs }
    }

    /// Tests the average by Welch's test, as for a single route.
    fn average(&self) -> Expected {
        let times = |rollup: &Rollup| Sums {
            sum: rollup.timed_sum_ns(self.sketch) as f64 / NS_PER_MS as f64,
            ..Sums::of_share(rollup, 0, rollup.timed_count())
        };
        let value = Mean::of(&self.strata(times)).value;
        // A variance needs sums and squares of the same values, so both come from the bins.
        let binned = |rollup: &Rollup| self.sums(rollup, |key| self.value_ms(key));
        let before = Mean::of(&self.strata(binned));
        let now = binned(self.totals[1]);
        let samples = before.samples.min(now.samples);
        let squared_error = before.squared_error + now.variance() / now.samples;
        Expected {
            value,
            differs: means_differ([value, self.totals[1].average_ms(self.sketch)], squared_error, samples, self.sketch),
        }
    }

    fn share_up_to(&self, last_key: i32) -> Mean {
        Mean::of(&self.strata(|rollup| self.sums(rollup, |key| f64::from(key <= last_key))))
    }

    /// Returns the strata that have events in either version.
    fn strata(&self, measure: impl Fn(&Rollup) -> Sums) -> Vec<[Sums; 2]> {
        let counted = self.counted.map(&measure);
        let mut without_route = counted;
        let mut strata = Vec::new();
        for pair in &self.routes {
            let sums = pair.map(|rollup| rollup.map(&measure).unwrap_or_default());
            without_route = [without_route[0].minus(sums[0]), without_route[1].minus(sums[1])];
            strata.push(sums);
        }
        strata.push(without_route);
        strata.retain(|[before, now]| before.count + now.count > 0.0);
        for side in (0..2).filter(|side| self.totals[*side].count() > self.counted[*side].count()) {
            let added = measure(self.totals[side]).minus(counted[side]);
            for sums in strata.iter_mut().map(|stratum| &mut stratum[side]).filter(|sums| sums.count > 0.0) {
                *sums = sums.plus(added.times(sums.count / counted[side].count));
            }
        }
        strata
    }

    /// Sums a function of each event's bin. Exact values are binned too, so that routes add up to their total.
    fn sums(&self, rollup: &Rollup, of_key: impl Fn(i32) -> f64) -> Sums {
        let mut sums = Sums::of_share(rollup, 0, rollup.timed_count());
        let mut add = |key: i32, count: u64| {
            let value = of_key(key);
            sums.sum += count as f64 * value;
            sums.squares += count as f64 * value * value;
        };
        match &*rollup.timed_values(self.sketch) {
            Values::Exact(values) => values.iter().for_each(|ns| add(self.key(ResponseTime(*ns)), 1)),
            Values::Sketch(sketch) => {
                add(ZERO_KEY, sketch.zeros());
                sketch.bins().for_each(|(key, count)| add(key, count));
            }
        }
        sums
    }

    fn key(&self, value: ResponseTime) -> i32 {
        self.sketch.bin(value).unwrap_or(ZERO_KEY)
    }

    fn value_ms(&self, key: i32) -> f64 {
        value_of_bin((key != ZERO_KEY).then_some(key), self.sketch).as_ms()
    }
}

impl Sums {
    fn of_share(rollup: &Rollup, hits: u64, trials: u64) -> Sums {
        let samples = trials as f64 * rollup.events() as f64 / rollup.count() as f64;
        Sums { samples, count: trials as f64, sum: hits as f64, squares: hits as f64 }
    }

    /// Saturates, because routes can have events that arrived after their total was read.
    fn minus(self, part: Sums) -> Sums {
        if part.count >= self.count {
            return Sums::default();
        }
        Sums {
            samples: (self.samples - part.samples).max(1.0),
            count: self.count - part.count,
            sum: (self.sum - part.sum).max(0.0),
            squares: (self.squares - part.squares).max(0.0),
        }
    }

    fn plus(self, other: Sums) -> Sums {
        Sums {
            samples: self.samples + other.samples,
            count: self.count + other.count,
            sum: self.sum + other.sum,
            squares: self.squares + other.squares,
        }
    }

    fn times(self, factor: f64) -> Sums {
        Sums {
            samples: self.samples * factor,
            count: self.count * factor,
            sum: self.sum * factor,
            squares: self.squares * factor,
        }
    }

    fn variance(self) -> f64 {
        (self.squares / self.count - (self.sum / self.count).powi(2)).max(VARIANCE_MIN)
    }
}

impl Mean {
    fn of(strata: &[[Sums; 2]]) -> Mean {
        let count_before: f64 = strata.iter().map(|[before, _]| before.count).sum();
        let count_now: f64 = strata.iter().map(|[_, now]| now.count).sum();
        let unmatched: f64 = strata.iter().filter(|[before, _]| before.count == 0.0).map(|[_, now]| now.count).sum();
        let mut value = 0.0;
        let mut variance = 0.0;
        let mut squared_error = 0.0;
        for [before, now] in strata.iter().filter(|[before, _]| before.count > 0.0) {
            let weight = (now.count + unmatched * before.count / count_before) / count_now;
            // If nothing has changed, both versions have this variance. A few baseline events alone would understate it.
            let pooled = before.plus(*now).variance();
            value += weight * before.sum / before.count;
            variance += weight * pooled;
            squared_error += weight * weight * pooled / before.samples;
        }
        let received: f64 = strata.iter().map(|[before, _]| before.samples).sum();
        Mean { value, squared_error, samples: received.min(variance / squared_error) }
    }

    fn differs_from_share(&self, share: f64, samples: f64) -> bool {
        let whole = |share: f64, samples: f64| ((share * samples).round() as u64, samples.round() as u64);
        shares_differ(whole(self.value, self.samples), whole(share, samples))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::Outcome;

    #[test]
    fn failures_without_a_duration_are_left_out_beside_a_success_of_0_ms() {
        let sketch = SketchConfig::default();
        let [route, total] = [1, 2].map(|factor| {
            let mut rollup = Rollup::default();
            for (status, ms, count) in [(200, 100, 49), (200, 0, 1), (500, 0, 50)] {
                let values = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), factor * count);
                rollup.record_with(Outcome::new(Some(status), None), values, 0, &sketch);
            }
            rollup
        });
        let names = ["/a", "/b"].map(str::to_owned);
        let version = || (&total, names.iter().map(|name| (name, &route)).collect());
        let mix = RouteMix::new(version(), version(), &sketch).unwrap();
        assert_eq!(mix.average().value.round(), 98.0);
        assert!((mix.share_up_to(ZERO_KEY).value - 0.02).abs() < 1e-9);
    }
}
