//! The distribution of a rollup's response times, in buckets whose bounds are the same for all rollups.

use hourmark_model::domain::{NS_PER_MS, ResponseTime, Rollup, SketchConfig};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const BUCKETS_PER_DOUBLING: f64 = 4.0;

/// The bucket that contains 1 µs. It also holds all shorter response times, which limits a histogram to 187 buckets.
const FIRST_BUCKET: i32 = -40;

/// A bucket of a histogram. The bounds are 2^(i/4) ms for a whole number i, except that the lowest bucket begins at 0.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = HistogramBucket)]
pub struct Bucket {
    /// The lower bound, inclusive.
    #[schema(example = 128.0)]
    pub low_ms: f64,
    /// The upper bound, exclusive.
    #[schema(example = 152.2)]
    pub high_ms: f64,
    /// The number of events. An event within twice the relative accuracy of a bound may count in the adjacent bucket.
    pub count: u64,
}

/// Returns the buckets that have events, in ascending order. Their counts add up to the requests with a duration.
pub fn buckets(rollup: &Rollup, sketch: &SketchConfig) -> Vec<Bucket> {
    let bound_ms = |index: i32| (f64::from(index) / BUCKETS_PER_DOUBLING).exp2();
    // One bucket early, in case the logarithm was rounded up.
    let first = (rollup.min().as_ms().log2() * BUCKETS_PER_DOUBLING).floor() - 1.0;
    let mut index = first.max(f64::from(FIRST_BUCKET)) as i32;
    let mut buckets = Vec::new();
    let mut counted = 0;
    while counted < rollup.timed_count() {
        let high_ms = bound_ms(index + 1);
        let below = rollup.below(ResponseTime((high_ms * NS_PER_MS as f64).ceil() as u64), sketch).count;
        if below > counted {
            let low_ms = if index == FIRST_BUCKET { 0.0 } else { bound_ms(index) };
            buckets.push(Bucket { low_ms, high_ms, count: below - counted });
            counted = below;
        }
        index += 1;
    }
    buckets
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn every_event_counts_once_in_or_next_to_its_bucket(
            values in prop::collection::vec(prop_oneof![0..2000u64, 0..NS_PER_MS * 900, 0..=ResponseTime::MAX.0], 1..200),
        ) {
            let sketch = SketchConfig::default();
            let mut rollup = Rollup::default();
            values.iter().for_each(|ns| rollup.record(ResponseTime(*ns), false, &sketch));
            let below = |ms: f64| values.iter().filter(|ns| ResponseTime(**ns).as_ms() < ms).count() as u64;
            let mut counted = 0;
            let mut end_ms = 0.0;
            for Bucket { low_ms, high_ms, count } in buckets(&rollup, &sketch) {
                prop_assert!(count > 0 && end_ms <= low_ms && low_ms < high_ms);
                prop_assert!(low_ms == 0.0 || low_ms > 0.001);
                counted += count;
                end_ms = high_ms;
                prop_assert!((below(high_ms / 1.025)..=below(high_ms * 1.025)).contains(&counted));
            }
            prop_assert_eq!(counted, rollup.count());
        }
    }
}
