//! Decides what the events without an outcome mean. Many senders add a field only to a failure, as Go's `omitempty` does.
//!
//! The decision is made for one app as a whole, over the time that is read, and before apps are merged. In a comparison, that
//! time has both sides. The decision then holds for all routes, labels and windows of that app. Stored rollups never change by it.

use super::{EXACT_VALUES_MAX, Rollup, Values};
use crate::domain::{GRPC_CODE_MAX, OutcomeKind, ResponseTime, Sketch, SketchConfig, value_of_bin};

/// With this many events without an outcome for each success, the successes are exceptions, such as health checks.
const UNKNOWN_PER_SUCCESS_MIN: u128 = 10;

/// What an app's events without an outcome mean. If several apps share a rollup, the smallest of their markings holds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Marking {
    /// They stay unknown.
    #[default]
    AsSent,
    /// They count as successes, because the app marks its failures, but hardly any success.
    OnlyFailures,
}

/// The events of some windows that have not failed.
#[derive(Default)]
struct Others {
    /// Without those that have a gRPC code. Whether status 0 is a success depends on the other events of its request body, so such
    /// successes and unknown outcomes can be the same kind of request.
    successes: u128,
    unknown: u128,
}

impl Others {
    fn add(&mut self, window: &Rollup) {
        let with_code = window.statuses().iter().filter(|(outcome, _)| {
            outcome.kind() == Some(OutcomeKind::Ok) && outcome.status().is_some_and(|code| code <= GRPC_CODE_MAX)
        });
        let with_code: u64 = with_code.map(|(_, count)| count).sum();
        self.successes += u128::from(window.count_of(OutcomeKind::Ok) - with_code);
        self.unknown += u128::from(window.count() - window.outcome_count());
    }
}

impl Marking {
    /// Returns what one app's totals in some windows show.
    pub fn of<'a>(windows: impl IntoIterator<Item = &'a Rollup>) -> Marking {
        let mut all = Others::default();
        let mut beside_failures: Option<Others> = None;
        for window in windows {
            all.add(window);
            if window.count_of(OutcomeKind::Error) > 0 {
                beside_failures.get_or_insert_default().add(window);
            }
        }
        // An app that has just begun to send outcomes has few successes too. Its earlier windows must not become a baseline of 0%.
        let has_failures_among_unknown = beside_failures.is_some_and(|others| others.successes <= others.unknown);
        if has_failures_among_unknown && UNKNOWN_PER_SUCCESS_MIN * all.successes <= all.unknown {
            Marking::OnlyFailures
        } else {
            Marking::AsSent
        }
    }

    /// Returns whether [`Marking::apply`] would change a rollup.
    pub fn changes(self, rollup: &Rollup) -> bool {
        self == Marking::OnlyFailures && rollup.has_unknown_outcomes()
    }

    /// Gives the values of a rollup the outcomes that they have in an app with this marking.
    pub fn apply(self, rollup: &mut Rollup, config: &SketchConfig) {
        if !self.changes(rollup) {
            return;
        }
        match rollup.part(OutcomeKind::Error).map(|failures| without(rollup, failures, config)) {
            None => rollup.set_successes(None),
            Some(None) => {}
            Some(successes) => rollup.set_successes(successes),
        }
        rollup.quarters.iter_mut().flat_map(|all| &mut **all).for_each(|quarter| self.apply(quarter, config));
    }
}

/// Returns a plain rollup of the values that are not in `part`, of which there must be some. The counts are exact. If `whole` is a sketch,
/// the bins stand in for single values that are lost. Returns `None` if `part` has values that `whole` lacks.
fn without(whole: &Rollup, part: &Rollup, config: &SketchConfig) -> Option<Rollup> {
    let count = whole.count - part.count;
    let values = match (&whole.values, &part.values) {
        (Values::Exact(all), Values::Exact(taken)) => {
            let mut taken = taken.iter().peekable();
            Values::Exact(all.iter().copied().filter(|value| taken.next_if_eq(&value).is_none()).collect())
        }
        (Values::Sketch(all), Values::Exact(taken)) => Values::Sketch(all.without(&Sketch::of(taken, config))?),
        (Values::Sketch(all), Values::Sketch(taken)) => Values::Sketch(all.without(taken)?),
        (Values::Exact(_), Values::Sketch(_)) => return None,
    };
    let sum_ns = whole.sum_ns.saturating_sub(part.sum_ns);
    let (sum_ns, [min, max], values) = match values {
        Values::Exact(exact) => of_exact(exact),
        Values::Sketch(sketch) => {
            let value = |bin: Option<i32>| value_of_bin(bin, config).0.clamp(whole.min.0, whole.max.0);
            let bins = sketch.bins().map(|(key, count)| (value(Some(key)), count));
            let bins = std::iter::once((0, sketch.zeros())).chain(bins).filter(|(_, count)| *count > 0);
            let mut bins: Vec<(u64, u64)> = bins.collect();
            // An extreme that the part lacks is still known exactly.
            bins.first_mut().into_iter().filter(|_| whole.min < part.min).for_each(|bin| bin.0 = whole.min.0);
            bins.last_mut().into_iter().filter(|_| whole.max > part.max).for_each(|bin| bin.0 = whole.max.0);
            if count <= EXACT_VALUES_MAX as u64 {
                let values = bins.into_iter().flat_map(|(value, count)| std::iter::repeat_n(value, count as usize));
                of_exact(values.collect())
            } else {
                // The extremes must allow the exact sum.
                let [low, high] = [sum_ns / u128::from(count), sum_ns.div_ceil(u128::from(count))].map(|ns| ns as u64);
                let min = bins.first().map_or(low, |bin| bin.0.min(low));
                let min = if whole.min < part.min { whole.min.0 } else { min };
                (sum_ns, [min, bins.last().map_or(high, |bin| bin.0.max(high))], Values::Sketch(sketch))
            }
        }
    };
    let late = whole.late.saturating_sub(part.late).min(count);
    let extrapolated = whole.extrapolated.saturating_sub(part.extrapolated).min(count - 1);
    let rest = Rollup::of_numbers([count, late, extrapolated], sum_ns, (ResponseTime(min), ResponseTime(max)), values);
    Some(Rollup { buckets: whole.buckets.clone(), ..rest })
}

/// Returns the sum and the extremes of ascending values, and the values.
fn of_exact(values: Vec<u64>) -> (u128, [u64; 2], Values) {
    let extremes = [values.first(), values.last()].map(|value| value.copied().unwrap_or_default());
    (values.iter().map(|value| u128::from(*value)).sum(), extremes, Values::Exact(values))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{Outcome, Weight};
    use crate::format::StoredRollup;
    use proptest::prelude::*;

    fn rollup_of(events: impl IntoIterator<Item = (u64, Option<bool>, u16)>) -> Rollup {
        let (mut rollup, config) = (Rollup::default(), SketchConfig::default());
        for (ns, has_failed, weight) in events {
            let (weight, outcome) = (Weight(weight.try_into().unwrap()), Outcome::new(None, has_failed));
            rollup.merge(&Rollup::weighted(ResponseTime(ns), weight, outcome, ns % 7 == 0, &config), &config);
        }
        rollup
    }

    /// Returns a window with these numbers of failures, of successes that have `status`, and of events without an outcome.
    fn window(status: u64, counts: [usize; 3]) -> Rollup {
        let mut rollup = Rollup::default();
        let outcomes = [Outcome::new(None, Some(true)), Outcome::new(Some(status), None), Outcome::UNKNOWN];
        for (outcome, count) in outcomes.into_iter().zip(counts).filter(|(_, count)| *count > 0) {
            rollup.record_with(outcome, std::iter::repeat_n(ResponseTime(5), count), 0, &SketchConfig::default());
        }
        rollup
    }

    #[test]
    fn unknown_outcomes_are_successes_if_there_are_failures_and_hardly_any_success() {
        for (status, counts, rate) in [
            (200, [1, 0, 3], Some(0.25)),
            (200, [0, 0, 2], None),
            (200, [2, 0, 0], Some(1.0)),
            (200, [1, 1, 2], Some(0.5)),
            (200, [10, 1, 989], Some(0.01)),
            (404, [10, 90, 900], Some(0.01)),
            (200, [9, 91, 900], Some(0.09)),
            (0, [10, 490, 500], Some(0.01)),
        ] {
            let mut rollup = window(status, counts);
            Marking::of([&rollup]).apply(&mut rollup, &SketchConfig::default());
            assert_eq!(rollup.error_rate(), rate, "{status} {counts:?}");
        }
    }

    #[test]
    fn a_window_without_failures_follows_the_others_unless_those_mark_successes() {
        let before = window(200, [0, 0, 1000]);
        assert_eq!(Marking::of([&before]), Marking::AsSent);
        assert_eq!(Marking::of([&before, &window(200, [100, 5, 895])]), Marking::OnlyFailures);
        assert_eq!(Marking::of([&before, &window(200, [2, 48, 0])]), Marking::AsSent);
    }

    proptest! {
        #[test]
        fn the_successes_are_the_other_values_and_can_be_sent_between_nodes(
            events in prop::collection::vec(
                (prop_oneof![0u64..50, 5_000_000u64..5_010_000, 0..=ResponseTime::MAX.0], 0u8..100, prop_oneof![30 => Just(1u16), 1 => 2u16..100]),
                1..200,
            ),
            percent in 0u8..100,
        ) {
            let outcome = |draw: u8| if draw < percent { Some(true) } else { (draw >= 97).then_some(false) };
            let marked = |other| rollup_of(events.iter().map(|(ns, draw, weight)| (*ns, outcome(*draw).or(other), *weight)));
            let (mut rollup, truth) = (marked(None), marked(Some(false)));
            Marking::OnlyFailures.apply(&mut rollup, &SketchConfig::default());
            prop_assert_eq!(rollup.error_rate(), truth.error_rate());
            if let (Some(found), Some(truth)) = (rollup.only(OutcomeKind::Ok), truth.only(OutcomeKind::Ok)) {
                prop_assert_eq!((found.count(), found.late(), found.events()), (truth.count(), truth.late(), truth.events()));
                for (found, truth) in [(found.min().0.into(), truth.min().0.into()), (found.max().0.into(), truth.max().0.into()), (found.sum_ns(), truth.sum_ns())] {
                    prop_assert!(u128::abs_diff(found, truth) <= truth / 40 + 200, "{found} instead of {truth}");
                }
            }
            let stored = StoredRollup { revision: 0, rollup };
            prop_assert_eq!(&StoredRollup::decode(&stored.encode()).unwrap(), &stored);
        }
    }
}
