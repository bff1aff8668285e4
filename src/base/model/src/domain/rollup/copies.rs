//! Records many equal events in the time of one. The rollup is the same as if each had been recorded alone.

use super::{EXACT_VALUES_MAX, Rollup, Values};
use crate::domain::{Outcome, ResponseTime, Sketch, SketchConfig};
use std::num::NonZeroU32;

impl Rollup {
    /// Adds `count` equal events. Each is a sample, so the rollup does not become estimated. The result has no quarters.
    pub fn record_copies(
        &mut self,
        outcome: Outcome,
        value: ResponseTime,
        count: NonZeroU32,
        is_late: bool,
        config: &SketchConfig,
    ) {
        let count = u64::from(count.get());
        let late = if is_late { count } else { 0 };
        self.quarters = None;
        self.has_minutes = false;
        self.add_outcome(outcome, count, |part| part.record_plain_copies(value, count, late, config));
        self.record_plain_copies(value, count, late, config);
    }

    fn record_plain_copies(&mut self, value: ResponseTime, count: u64, late: u64, config: &SketchConfig) {
        self.min = if self.count == 0 { value } else { self.min.min(value) };
        self.max = self.max.max(value);
        self.count += count;
        self.late += late;
        self.sum_ns += u128::from(value.0) * u128::from(count);
        match &mut self.values {
            Values::Sketch(sketch) => sketch.add_copies(value, count, config),
            Values::Exact(exact) if self.count <= EXACT_VALUES_MAX as u64 => {
                let place = exact.partition_point(|other| *other <= value.0);
                exact.splice(place..place, std::iter::repeat_n(value.0, count as usize));
            }
            Values::Exact(exact) => {
                let mut sketch = Sketch::of(exact, config);
                sketch.add_copies(value, count, config);
                self.values = Values::Sketch(sketch);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn copies_are_the_same_as_single_events(
            rows in prop::collection::vec(
                (prop::option::of(498u64..502), prop_oneof![Just(0), 0u64..1 << 30], prop_oneof![1u32..9, 1u32..400], any::<bool>()),
                1..12,
            ),
        ) {
            let (config, mut copied, mut single) = (SketchConfig::default(), Rollup::default(), Rollup::default());
            for (status, ns, count, is_late) in rows {
                let outcome = Outcome::new(status, None);
                copied.record_copies(outcome, ResponseTime(ns), count.try_into().unwrap(), is_late, &config);
                (0..count).for_each(|_| single.record_with(outcome, [ResponseTime(ns)].into_iter(), is_late.into(), &config));
            }
            prop_assert_eq!(copied, single);
        }
    }
}
