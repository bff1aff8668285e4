//! What a rollup tells of the distribution of its values: quantiles, and how many are below a limit. Both come with bounds.

use super::{Below, BucketBounds, NS_PER_MS, Quantile, ResponseTime, Rollup, SketchConfig, Values, ms_from_ns};

/// Relative error that rounding may add to the edges of a bin. `ln` and the division after it err by some 3e-13 of a bin for keys
/// up to 1,320, which is 6e-15 of the value; this is far above it.
const EDGE_SLACK: f64 = 1e-12;

/// The part of the way between two values that may be lost because a double cannot hold a quantile such as 0.99.
const PLACE_SLACK: f64 = 1e-13;

/// The value of a quantile in ms, with bounds for the true value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Estimate {
    /// The estimate. It is exact if both bounds are equal.
    pub value_ms: f64,
    /// The true value is not below this.
    pub low_ms: f64,
    /// The true value is not above this.
    pub high_ms: f64,
    /// The true value, if it is known and whole nanoseconds. A double cannot hold all digits of a long one.
    pub exact: Option<ResponseTime>,
}

impl Rollup {
    /// The values of quantiles, in the given order; empty if the rollup is. One that lies between two values is interpolated, as
    /// spreadsheets and NumPy do it. That keeps the relative accuracy: it is a weighted mean of two estimates that have it.
    pub fn quantiles(&self, quantiles: &[Quantile], config: &SketchConfig) -> Vec<Estimate> {
        let estimator = match self.values() {
            Values::Exact(exact) if exact.is_empty() => return Vec::new(),
            Values::Exact(_) => None,
            Values::Sketch(sketch) => Some(sketch.estimator(config)),
        };
        let estimate = |rank| estimator.as_ref().map_or(0.0, |estimator| estimator(rank));
        quantiles.iter().map(|quantile| self.interpolated(*quantile, config, estimate)).collect()
    }

    /// The same for one quantile of a rollup that is not empty, in a tenth of the time: a ranking asks this of every app.
    pub(super) fn quantile(&self, quantile: Quantile, config: &SketchConfig) -> Estimate {
        let estimator = self.quick_estimator(config);
        self.interpolated(quantile, config, estimator)
    }

    /// How many durations are less than `limit`. Only those in the bin of the limit are in doubt, or in its bucket if they come from
    /// histograms. A failure without a duration is below no limit.
    ///
    /// A bucket includes its end. If the limit is such an end, the requests of exactly that time therefore count too.
    pub fn below(&self, limit: ResponseTime, config: &SketchConfig) -> Below {
        if self.lacks_times() {
            return Below { count: 0, low: 0, high: self.count() };
        }
        let zeros = self.ranks_of_zero(config);
        let least = if limit == ResponseTime::INSTANT { zeros.end } else { 0 };
        let Below { count, low, high } = self.below_with_buckets(limit, config);
        let [count, low, high] = [count, low, high].map(|stored| stored.max(least).saturating_sub(zeros.start));
        Below { count, low, high }
    }

    /// Like [`Rollup::stored_below`], with the bounds of the buckets.
    fn below_with_buckets(&self, limit: ResponseTime, config: &SketchConfig) -> Below {
        let stored = self.stored_below(limit, config);
        let Some(buckets) = self.buckets().filter(|buckets| buckets.lacks_max() || limit <= self.max()) else {
            return stored;
        };
        Below {
            count: stored.count,
            low: self.stored_below(buckets.surely_below(limit), config).low,
            high: self.stored_below(buckets.possibly_below(limit), config).high,
        }
    }

    /// Like [`Rollup::below`], but as if values from histograms had been measured, and failures without a duration had taken 0 ms.
    pub fn stored_below(&self, limit: ResponseTime, config: &SketchConfig) -> Below {
        let exactly = |count| Below { count, low: count, high: count };
        match self.values() {
            Values::Exact(exact) => exactly(exact.partition_point(|value| *value < limit.0) as u64),
            Values::Sketch(_) if limit <= self.min() => exactly(0),
            Values::Sketch(_) if limit > self.max() => exactly(self.count()),
            Values::Sketch(sketch) => {
                let Below { count, low, high } = sketch.below(limit, config);
                let possible = |count: u64| count.clamp(1, self.count() - 1);
                Below { count: possible(count), low: possible(low), high: possible(high) }
            }
        }
    }

    fn quick_estimator(&self, config: &SketchConfig) -> impl Fn(u64) -> f64 + use<> {
        let estimator =
            if let Values::Sketch(sketch) = self.values() { Some(sketch.quick_estimator(config)) } else { None };
        move |rank| estimator.as_ref().map_or(0.0, |estimator| estimator(rank))
    }

    /// `estimate`: what the sketch says of the value of a rank.
    fn interpolated(&self, quantile: Quantile, config: &SketchConfig, estimate: impl Fn(u64) -> f64) -> Estimate {
        let zeros = self.ranks_of_zero(config);
        let untimed = zeros.start;
        if untimed == self.count() {
            return Estimate::exact(ResponseTime(0));
        }
        let stored = |rank: u64| match self.values() {
            _ if zeros.contains(&rank) => Estimate::exact(ResponseTime(0)),
            Values::Exact(exact) => Estimate::exact(ResponseTime(exact[rank as usize])),
            Values::Sketch(_) if rank == 0 => Estimate::exact(self.min()),
            Values::Sketch(_) if rank + 1 == self.count() => Estimate::exact(self.max()),
            Values::Sketch(_) if untimed > 0 => {
                let min_ms = self.timed_min(config).as_ms();
                let found = self.bounded(estimate(rank), config.relative_accuracy());
                let value_ms = if rank == untimed { min_ms } else { found.value_ms.max(min_ms) };
                Estimate { value_ms, low_ms: found.low_ms.min(value_ms), high_ms: found.high_ms.max(value_ms), ..found }
            }
            Values::Sketch(_) => self.bounded(estimate(rank), config.relative_accuracy()),
        };
        let of_rank = |rank| self.buckets().map_or_else(|| stored(rank), |buckets| self.widened(stored(rank), buckets));
        let (rank, part) = quantile.place(self.count() - untimed);
        let rank = untimed + rank;
        if part == 0.0 { of_rank(rank) } else { of_rank(rank).towards(of_rank(rank + 1), part) }
    }

    /// Returns the estimate of a request from that of the event that was generated for it.
    fn widened(&self, event: Estimate, buckets: &BucketBounds) -> Estimate {
        // No request has taken longer than all of them together.
        let longest_ms = if buckets.lacks_max() { ms_from_ns(self.sum_ns()) } else { self.max().as_ms() };
        Estimate {
            value_ms: event.value_ms,
            low_ms: buckets.least_ms(event.low_ms),
            high_ms: buckets.most_ms(event.high_ms).min(longest_ms),
            exact: None,
        }
    }

    /// An estimate with its bounds, limited to the exact minimum and maximum.
    fn bounded(&self, estimate_ms: f64, accuracy: f64) -> Estimate {
        let (min, max) = (self.min().as_ms(), self.max().as_ms());
        Estimate {
            value_ms: estimate_ms.clamp(min, max),
            low_ms: (estimate_ms / (1.0 + accuracy) * (1.0 - EDGE_SLACK)).clamp(min, max),
            high_ms: (estimate_ms / (1.0 - accuracy) * (1.0 + EDGE_SLACK)).clamp(min, max),
            exact: None,
        }
    }
}

/// Returns the same as [`Rollup::quantiles`] of a rollup that is not empty, in a tenth of the time: a table has thousands of rollups.
pub fn table_quantiles(rollup: &Rollup, quantiles: &[Quantile], config: &SketchConfig) -> Vec<Estimate> {
    let estimator = rollup.quick_estimator(config);
    quantiles.iter().map(|quantile| rollup.interpolated(*quantile, config, &estimator)).collect()
}

impl Estimate {
    fn exact(value: ResponseTime) -> Estimate {
        let value_ms = value.as_ms();
        Estimate { value_ms, low_ms: value_ms, high_ms: value_ms, exact: Some(value) }
    }

    /// What lies a `part` of the way from this value to the next one.
    fn towards(self, next: Estimate, part: f64) -> Estimate {
        if let (Some(low), Some(high)) = (self.exact, next.exact) {
            let way_ns = (high.0 - low.0) as f64;
            let step_ns = part * way_ns;
            if (step_ns - step_ns.round()).abs() <= way_ns * PLACE_SLACK {
                return Estimate::exact(ResponseTime(high.0.min(low.0 + step_ns.round() as u64)));
            }
            let value_ms = (low.0 as f64 + step_ns) / NS_PER_MS as f64;
            return Estimate { value_ms, low_ms: value_ms, high_ms: value_ms, exact: None };
        }
        let between = |one: f64, other: f64| (one + part * (other - one)).min(one.max(other));
        Estimate {
            value_ms: between(self.value_ms, next.value_ms),
            low_ms: between(self.low_ms, next.low_ms),
            high_ms: between(self.high_ms, next.high_ms),
            exact: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn rollup_of(values: &[u64], config: &SketchConfig) -> Rollup {
        let mut rollup = Rollup::default();
        values.iter().for_each(|value| rollup.record(ResponseTime(*value), false, config));
        rollup
    }

    #[test]
    fn few_values_give_what_a_spreadsheet_gives() {
        let config = SketchConfig::default();
        let quantile = |ms: &[u64], q| {
            let ns: Vec<u64> = ms.iter().map(|ms| ms * NS_PER_MS).collect();
            rollup_of(&ns, &config).quantiles(&[Quantile::new(q).unwrap()], &config)[0]
        };
        assert_eq!(quantile(&[10, 20], 0.5), Estimate::exact(ResponseTime(15_000_000)));
        assert_eq!(quantile(&[1, 2, 3, 4, 5, 6, 7, 8, 9, 100], 0.99), Estimate::exact(ResponseTime(91_810_000)));
        assert_eq!(quantile(&[7], 0.3).value_ms, 7.0);
        assert_eq!(rollup_of(&[1, 2], &config).quantiles(&[Quantile::MEDIAN], &config)[0].value_ms, 0.000_001_5);
        assert!(Rollup::default().quantiles(&[Quantile::MEDIAN], &config).is_empty());
    }

    #[test]
    fn bounds_hold_for_values_on_the_edges_of_bins() {
        let config = SketchConfig::default();
        for key in -690..1266 {
            let edge = (f64::from(key) * (1.01f64 / 0.99).ln()).exp() * 1e6;
            for ns in (edge as u64).saturating_sub(1).max(2)..=(edge as u64 + 2).min(ResponseTime::MAX.0 - 1) {
                let mut rollup = rollup_of(&[ns; 100], &config);
                rollup.record(ResponseTime(1), false, &config);
                rollup.record(ResponseTime::MAX, false, &config);
                let (truth, estimate) = (ResponseTime(ns).as_ms(), rollup.quantiles(&[Quantile::MEDIAN], &config)[0]);
                assert!(estimate.low_ms <= truth && truth <= estimate.high_ms, "{truth} in {estimate:?}");
            }
        }
    }

    fn values() -> impl Strategy<Value = Vec<u64>> {
        let of = |most: u64| prop::collection::vec(0..=most, 1..200);
        prop_oneof![of(3), of(1000), of(ResponseTime::MAX.0)]
    }

    /// The edges of two senders in ms. They have 10, 100 and 1000 in common.
    const EDGES: [&[u64]; 2] = [&[3, 10, 30, 100, 300, 1000], &[10, 25, 50, 100, 250, 500, 1000, 2500]];

    fn bounds_of(edges_ms: &[u64]) -> BucketBounds {
        let width = edges_ms.windows(2).map(|pair| pair[1] as f64 / pair[0] as f64).fold(1.0, f64::max);
        let bounds = BucketBounds::new(width, edges_ms[0] as f64, edges_ms[edges_ms.len() - 1] as f64).unwrap();
        bounds.with_edges_ns(Some(edges_ms.iter().map(|ms| ms * NS_PER_MS))).without_max()
    }

    /// Times of up to 3 s in ns, many of them on an edge, or within a bin of one.
    fn times() -> impl Strategy<Value = u64> {
        let distance = prop_oneof![-1..=1_i64, -200_000..200_000_i64];
        let near = (prop::sample::select(EDGES.concat()), distance);
        prop_oneof![1..3000 * NS_PER_MS, near.prop_map(|(ms, by)| (ms * NS_PER_MS).strict_add_signed(by))]
    }

    /// Moves a time into the bucket of a request.
    fn into_bucket(ns: u64, request_ns: u64, edges_ms: &[u64]) -> u64 {
        let edges = || edges_ms.iter().map(|ms| ms * NS_PER_MS);
        let start = edges().rfind(|edge| *edge < request_ns).unwrap_or(0);
        ns.clamp(start + 1, edges().find(|edge| *edge >= request_ns).unwrap_or(u64::MAX))
    }

    proptest! {
        /// A request is measured, or is in a histogram of one of two senders. Its event then has any other time in its bucket.
        #[test]
        fn the_edges_of_buckets_bound_the_truth(
            mut requests in prop::collection::vec((times(), times(), 0..3_usize), 1..300),
            senders in 1..=2_usize,
            limit in times(),
        ) {
            let config = SketchConfig::default();
            // The sum bounds the slowest request, and these events do not keep it. A slow measured request makes up for that.
            requests.push((3000 * NS_PER_MS, 0, EDGES.len()));
            let event = |&(ns, other, sender): &(u64, u64, usize)| {
                EDGES[..senders].get(sender).map_or(ns, |edges| into_bucket(other, ns, edges))
            };
            let mut rollup = rollup_of(&Vec::from_iter(requests.iter().map(event)), &config);
            EDGES[..senders].iter().for_each(|edges| rollup.mark_buckets(&bounds_of(edges).into()));
            let mut real = Vec::from_iter(requests.iter().map(|(ns, ..)| *ns));
            real.sort_unstable();

            for quantile in (0..=20).map(|step| Quantile::new(f64::from(step) / 20.0).unwrap()) {
                let (rank, part) = quantile.place(real.len() as u64);
                let [one, next] = [rank, rank + 1].map(|rank| ResponseTime(real[(rank as usize).min(real.len() - 1)]).as_ms());
                let (truth, found) = (one + part * (next - one), rollup.quantile(quantile, &config));
                prop_assert!(found.low_ms - 1e-9 <= truth && truth <= found.high_ms + 1e-9, "{truth} in {found:?}");
            }
            let found = rollup.below(ResponseTime(limit), &config);
            let is_edge = rollup.buckets().unwrap().has_edge(ResponseTime(limit));
            let truth = real.partition_point(|ns| *ns < limit || (is_edge && *ns == limit)) as u64;
            prop_assert!(found.low <= truth.min(found.count) && truth.max(found.count) <= found.high, "{truth} in {found:?}");
        }

        #[test]
        fn quantiles_rise_and_bound_the_truth(mut values in values()) {
            let config = SketchConfig::default();
            let rollup = rollup_of(&values, &config);
            values.sort_unstable();
            let quantiles: Vec<Quantile> = (0..=100).map(|step| Quantile::new(f64::from(step) / 100.0).unwrap()).collect();
            let estimates = rollup.quantiles(&quantiles, &config);
            prop_assert_eq!(&table_quantiles(&rollup, &quantiles, &config), &estimates);
            for (step, estimate) in estimates.iter().enumerate() {
                // In hundredths, so that the truth needs no rounding before its last step.
                let (rank, part) = (step * (values.len() - 1) / 100, (step * (values.len() - 1) % 100) as u128);
                let next = u128::from(values[(rank + 1).min(values.len() - 1)]);
                let truth = (u128::from(values[rank]) * (100 - part) + next * part) as f64 / 1e8;
                let rounding = next as f64 / 1e6 * 1e-12;
                prop_assert!(estimate.low_ms - rounding <= truth && truth <= estimate.high_ms + rounding, "{truth} in {estimate:?}");
                prop_assert!((estimate.value_ms - truth).abs() <= truth * 0.01 + rounding);
                prop_assert_eq!(*estimate, rollup.quantile(quantiles[step], &config));
            }
            prop_assert!(estimates.windows(2).all(|pair| pair[0].value_ms <= pair[1].value_ms));
        }

        #[test]
        fn only_values_near_a_limit_are_in_doubt(values in values(), near: prop::sample::Index, beside in 0u64..3) {
            let config = SketchConfig::default();
            let limit = (near.get(&values) + beside).saturating_sub(1);
            let Below { count, low, high } = rollup_of(&values, &config).below(ResponseTime(limit), &config);
            let truth = values.iter().filter(|value| **value < limit).count() as u64;
            prop_assert!((low..=high).contains(&truth) && (low..=high).contains(&count), "{truth}, {count} in {low}..={high}");
            let close = values.iter().filter(|value| value.abs_diff(limit) as f64 <= limit as f64 * 0.021).count() as u64;
            prop_assert!(high - low <= close);
        }
    }
}
