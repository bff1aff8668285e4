//! Tests of recording and merging.

use super::*;
use crate::domain::NS_PER_MS;
use proptest::prelude::*;

fn rollup_of(values: &[u64], config: &SketchConfig) -> Rollup {
    let mut rollup = Rollup::default();
    values.iter().for_each(|value| rollup.record(ResponseTime(*value), false, config));
    rollup
}

#[test]
fn small_rollup_is_exact() {
    let config = SketchConfig::default();
    let rollup = rollup_of(&[3_000_000, 1_000_000, 2_000_000, 10_000_000], &config);
    assert_eq!(rollup.average_ms(&SketchConfig::default()), 4.0);
    assert_eq!((rollup.min().as_ms(), rollup.max().as_ms()), (1.0, 10.0));
}

#[test]
fn late_events_count_and_are_counted_apart() {
    let config = SketchConfig::default();
    let mut rollup = rollup_of(&[1, 2], &config);
    rollup.record(ResponseTime(3), true, &config);
    assert_eq!((rollup.count(), rollup.late()), (3, 1));
    rollup.merge(&rollup.clone(), &config);
    assert_eq!((rollup.count(), rollup.late()), (6, 2));
}

#[test]
fn the_longest_response_times_sum_exactly() {
    let rollup = rollup_of(&[ResponseTime::MAX.0; 1000], &SketchConfig::default());
    assert_eq!((rollup.sum_ns(), rollup.average_ms(&SketchConfig::default())), (100_000_000_000_000_000_000, 1e11));
}

#[test]
fn contradicting_numbers_are_refused() {
    let [min, max] = [1, 1000].map(ResponseTime);
    let sketch = |count| Sketch::of_bins(0, (-690, count), std::iter::empty()).unwrap();
    let of = |late, sum, min, max, count| Rollup::of_sketch(late, sum, min, max, sketch(count));
    assert!(of(100, 5000, min, max, 100).is_some());
    for invalid in [
        of(101, 5000, min, max, 100),
        of(0, 99, min, max, 100),
        of(0, 100_001, min, max, 100),
        of(0, 5000, max, min, 100),
        of(0, 5000, min, ResponseTime(u64::MAX), 100),
        of(0, 640, min, max, 64),
        of(0, 1 << 58, min, max, COUNT_MAX + 1),
        Rollup::of_exact(2, vec![1]),
        Rollup::of_exact(0, vec![2, 1]),
        Rollup::of_exact(0, vec![ResponseTime::MAX.0 + 1]),
        Rollup::of_exact(0, vec![1; 65]),
    ] {
        assert_eq!(invalid, None);
    }
}

proptest! {
    #[test]
    fn values_together_are_the_same_as_one_by_one(
        runs in prop::collection::vec((prop::collection::vec(0u64..=ResponseTime::MAX.0, 0..50), any::<bool>()), 0..5),
    ) {
        let config = SketchConfig::default();
        let (mut together, mut single) = (Rollup::default(), Rollup::default());
        for (values, are_late) in runs {
            let late = if are_late { values.len() / 2 } else { 0 };
            together.record_in(None, values.iter().map(|value| ResponseTime(*value)), late, &config);
            for (index, value) in values.iter().enumerate() {
                single.record(ResponseTime(*value), index < late, &config);
            }
            prop_assert_eq!(&together, &single);
        }
    }

    #[test]
    fn the_average_is_the_nearest_double(values in prop::collection::vec(0u64..=ResponseTime::MAX.0, 1..100)) {
        let rollup = rollup_of(&values, &SketchConfig::default());
        let divisor = values.len() as u128 * u128::from(NS_PER_MS);
        let mut rest = rollup.sum_ns() % divisor;
        let mut text = format!("{}.", rollup.sum_ns() / divisor);
        for _ in 0..60 {
            rest *= 10;
            text += &(rest / divisor).to_string();
            rest %= divisor;
        }
        prop_assert_eq!(rollup.average_ms(&SketchConfig::default()), text.parse::<f64>().unwrap());
    }

    #[test]
    fn any_order_and_grouping_gives_the_same_rollup(
        values in prop::collection::vec(0u64..=ResponseTime::MAX.0, 0..200),
        cuts in prop::collection::vec(0usize..200, 0..4),
    ) {
        let config = SketchConfig::default();
        let whole = rollup_of(&values, &config);
        let mut cuts: Vec<usize> = cuts.into_iter().map(|cut| cut.min(values.len())).collect();
        cuts.extend([0, values.len()]);
        cuts.sort_unstable();
        let mut merged = Rollup::default();
        for pair in cuts.windows(2).rev() {
            merged.merge(&rollup_of(&values[pair[0]..pair[1]], &config), &config);
        }
        prop_assert_eq!(&merged, &whole);
        let again = match whole.values().clone() {
            Values::Exact(exact) => Rollup::of_exact(whole.late(), exact),
            Values::Sketch(sketch) => Rollup::of_sketch(whole.late(), whole.sum_ns(), whole.min(), whole.max(), sketch),
        };
        prop_assert_eq!(again, Some(whole));
    }

    #[test]
    fn quarters_are_kept_in_any_order_unless_a_value_came_without_one(
        mut parts in prop::collection::vec((prop::option::weighted(0.9, 0u8..4), prop::collection::vec(0u64..999, 0..50)), 0..8),
    ) {
        let config = SketchConfig::default();
        let (mut recorded, mut merged) = (Rollup::default(), Rollup::default());
        let record = |rollup: &mut Rollup, (place, values): &(Option<u8>, Vec<u64>)| {
            rollup.record_in(*place, values.iter().copied().map(ResponseTime), 0, &config);
        };
        parts.iter().for_each(|part| record(&mut recorded, part));
        for part in parts.iter().rev() {
            let mut delta = Rollup::default();
            record(&mut delta, part);
            merged.merge(&delta, &config);
        }
        prop_assert_eq!(&merged, &recorded);
        parts.retain(|(_, values)| !values.is_empty());
        let values_of = |wanted: &dyn Fn(Option<u8>) -> bool| {
            let values: Vec<u64> = parts.iter().filter(|part| wanted(part.0)).flat_map(|part| part.1.clone()).collect();
            rollup_of(&values, &config)
        };
        let is_divided = !parts.is_empty() && parts.iter().all(|(place, _)| place.is_some());
        let quarters = is_divided.then(|| [0, 1, 2, 3].map(|wanted| values_of(&|place| place == Some(wanted))));
        prop_assert_eq!(merged.quarters(), quarters.as_ref());
        let mut whole = Rollup::default();
        whole.merge_whole(&merged, &config);
        prop_assert_eq!(whole, values_of(&|_| true));
    }
}
