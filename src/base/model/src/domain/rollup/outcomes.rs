//! The successes and failures among a rollup's values, and their counts by status.
//!
//! Values whose outcome is unknown are in neither part. Like the rollup itself, the parts do not depend on the order of recording and
//! merging. A read may count such values as successes: see [`Marking`](super::Marking).

use super::Rollup;
use crate::domain::{BucketBounds, Outcome, OutcomeKind, SketchConfig};
use std::sync::Arc;

/// The outcomes of a rollup. At least one of its values has one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Outcomes {
    /// Indexed by [`OutcomeKind`].
    parts: [Part; 2],
    /// The outcomes that have a status, ascending, with their counts.
    statuses: Vec<(Outcome, u64)>,
}

/// The values of one kind of outcome. Most rollups have only successes, and then need no copy of their values.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
enum Part {
    #[default]
    Nothing,
    Everything,
    /// More than nothing and less than everything, as a [plain](Rollup::plain) rollup.
    Some(Box<Rollup>),
}

impl Rollup {
    /// Returns the rollup that has the count, extremes and distribution of the successes or failures; `None` if there are none. Its own
    /// outcomes and quarters mean nothing: use [`Rollup::only`] for a rollup that stands alone.
    pub fn part(&self, kind: OutcomeKind) -> Option<&Rollup> {
        match &self.outcomes.as_ref()?.parts[kind as usize] {
            Part::Nothing => None,
            Part::Everything => Some(self),
            Part::Some(part) => Some(part),
        }
    }

    /// Returns a rollup of only the successes or failures, without quarters; `None` if there are none.
    pub fn only(&self, kind: OutcomeKind) -> Option<Rollup> {
        let mut only = self.part(kind)?.plain();
        let mut outcomes = Outcomes::default();
        outcomes.parts[kind as usize] = Part::Everything;
        outcomes.statuses.extend(self.statuses().iter().filter(|(outcome, _)| outcome.kind() == Some(kind)));
        only.outcomes = Some(Box::new(outcomes));
        if let Some(bounds) = only.buckets.as_mut().filter(|bounds| bounds.mixes_outcomes()) {
            *bounds = Arc::new(BucketBounds::clone(bounds).of_one_outcome());
        }
        Some(only)
    }

    /// Returns how many values are successes, or failures.
    pub fn count_of(&self, kind: OutcomeKind) -> u64 {
        self.part(kind).map_or(0, Rollup::count)
    }

    /// Returns how many values have a known outcome.
    pub fn outcome_count(&self) -> u64 {
        self.count_of(OutcomeKind::Ok) + self.count_of(OutcomeKind::Error)
    }

    /// Returns whether some value has no known outcome.
    pub fn has_unknown_outcomes(&self) -> bool {
        self.outcome_count() < self.count
    }

    /// Returns the number of failures; `None` if no value has a known outcome.
    pub fn error_count(&self) -> Option<u64> {
        self.outcomes.is_some().then(|| self.count_of(OutcomeKind::Error))
    }

    /// Returns the fraction of failures among the values with a known outcome; `None` if there are none.
    pub fn error_rate(&self) -> Option<f64> {
        self.error_count().map(|errors| errors as f64 / self.outcome_count() as f64)
    }

    /// Returns the outcomes that have a status, with their counts, ascending by status. A status is listed twice if it has both
    /// successes and failures.
    pub fn statuses(&self) -> &[(Outcome, u64)] {
        self.outcomes.as_ref().map_or(&[], |outcomes| &outcomes.statuses)
    }

    /// Attaches decoded outcomes. `parts` are plain rollups, indexed by [`OutcomeKind`]. `None` if the numbers contradict each other.
    pub(crate) fn with_outcomes(mut self, parts: [Option<Rollup>; 2], statuses: Vec<(Outcome, u64)>) -> Option<Rollup> {
        let mut unlisted = parts.each_ref().map(|part| part.as_ref().map_or(0, Rollup::count));
        let known = unlisted[0] + unlisted[1];
        for (outcome, count) in &statuses {
            let left = &mut unlisted[outcome.kind().filter(|_| outcome.status().is_some() && *count > 0)? as usize];
            *left = left.checked_sub(*count)?;
        }
        if known > self.count || !statuses.is_sorted_by(|one, next| one.0 < next.0) {
            return None;
        }
        let parts = parts.map(|part| match part {
            Some(part) if part.count == self.count => Part::Everything,
            Some(part) if part.count > 0 => Part::Some(Box::new(part)),
            _ => Part::Nothing,
        });
        self.outcomes = (known > 0).then(|| Box::new(Outcomes { parts, statuses }));
        Some(self)
    }

    /// Makes a [plain](Rollup::plain) rollup its successes, which must include those that it has. `None` stands for all of its values.
    pub(super) fn set_successes(&mut self, successes: Option<Rollup>) {
        let part = successes.map_or(Part::Everything, |successes| Part::Some(Box::new(successes)));
        self.outcomes.get_or_insert_default().parts[OutcomeKind::Ok as usize] = part;
    }

    /// Accounts for `count` values with this outcome, before they are added to the rollup itself. `add` adds them to a part.
    #[inline]
    pub(super) fn add_outcome(&mut self, outcome: Outcome, count: u64, add: impl Fn(&mut Rollup)) {
        if self.outcomes.is_none() && outcome == Outcome::UNKNOWN {
            return;
        }
        let mut outcomes = self.outcomes.take().unwrap_or_default();
        for kind in OutcomeKind::ALL {
            outcomes.parts[kind as usize].grow(self, true, (outcome.kind() == Some(kind)).then_some(&add));
        }
        if outcome.status().is_some() {
            outcomes.count_status(outcome, count);
        }
        self.outcomes = Some(outcomes);
    }

    /// Accounts for the outcomes of `other`, which is not empty, before its values are added to the rollup itself.
    pub(super) fn merge_outcomes(&mut self, other: &Rollup, config: &SketchConfig) {
        if self.outcomes.is_none() && other.outcomes.is_none() {
            return;
        }
        let mut outcomes = self.outcomes.take().unwrap_or_default();
        for kind in OutcomeKind::ALL {
            let add = other.part(kind).map(|added| move |part: &mut Rollup| part.merge_plain(added, config));
            outcomes.parts[kind as usize].grow(self, other.count_of(kind) == other.count, add);
        }
        other.statuses().iter().for_each(|(outcome, count)| outcomes.count_status(*outcome, *count));
        self.outcomes = Some(outcomes);
    }
}

impl Outcomes {
    fn count_status(&mut self, outcome: Outcome, count: u64) {
        match self.statuses.binary_search_by_key(&outcome, |(outcome, _)| *outcome) {
            Ok(place) => self.statuses[place].1 += count,
            Err(place) => self.statuses.insert(place, (outcome, count)),
        }
    }

    /// Returns the parts that have values of their own.
    pub(super) fn parts_mut(&mut self) -> impl Iterator<Item = &mut Rollup> {
        self.parts.iter_mut().filter_map(|part| if let Part::Some(part) = part { Some(&mut **part) } else { None })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let part_bytes = |part: &Part| if let Part::Some(part) = part { part.memory_bytes() } else { 0 };
        size_of::<Outcomes>()
            + self.parts.iter().map(part_bytes).sum::<usize>()
            + self.statuses.capacity() * size_of::<(Outcome, u64)>()
    }
}

impl Part {
    /// Follows `whole`, which is about to get more values. `add` adds those of this part's kind, if there are any, and `is_all` says
    /// whether that is all of them.
    fn grow(&mut self, whole: &Rollup, is_all: bool, add: Option<impl FnOnce(&mut Rollup)>) {
        let gets_all = is_all && add.is_some();
        match self {
            Part::Nothing if gets_all && whole.count == 0 => *self = Part::Everything,
            Part::Nothing if add.is_some() => *self = Part::Some(Box::default()),
            Part::Everything if !gets_all => *self = Part::Some(Box::new(whole.plain())),
            _ => {}
        }
        if let (Part::Some(part), Some(add)) = (self, add) {
            add(part);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{ResponseTime, Weight};
    use crate::format::StoredRollup;
    use proptest::prelude::*;
    use std::num::NonZeroU16;

    type Sample = (u64, Outcome, u16);

    fn samples() -> impl Strategy<Value = Vec<Sample>> {
        let status = prop::option::of(prop::sample::select(vec![200u64, 404, 500]));
        let any_outcome = (status, any::<Option<bool>>()).prop_map(|(status, failed)| Outcome::new(status, failed));
        let ok = || Just(Outcome::new(Some(200), None));
        let outcomes = [ok().boxed(), prop_oneof![20 => ok(), 1 => any_outcome.clone()].boxed(), any_outcome.boxed()];
        let weights = [Just(1u16).boxed(), prop_oneof![9 => 1u16..3, 1 => 1u16..].boxed()];
        (0..3usize, 0..2usize).prop_flat_map(move |(outcome, weight)| {
            let value = (0u64..50).prop_map(|value| value * value * 1_000_000);
            prop::collection::vec((value, outcomes[outcome].clone(), weights[weight].clone()), 1..150)
        })
    }

    fn rollup_of(samples: &[Sample], config: &SketchConfig) -> Rollup {
        let mut rollup = Rollup::default();
        for (value, outcome, weight) in samples {
            let (weight, is_late) = (Weight(NonZeroU16::new(*weight).unwrap()), value % 7 == 0);
            match weight {
                Weight::ONE => rollup.record_with(*outcome, [ResponseTime(*value)].into_iter(), is_late.into(), config),
                _ => rollup.merge(&Rollup::weighted(ResponseTime(*value), weight, *outcome, is_late, config), config),
            }
        }
        rollup
    }

    proptest! {
        #[test]
        fn each_part_is_the_rollup_of_its_own_values(samples in samples()) {
            let config = SketchConfig::default();
            let rollup = rollup_of(&samples, &config);
            for kind in OutcomeKind::ALL {
                let own: Vec<_> = samples.iter().copied().filter(|sample| sample.1.kind() == Some(kind)).collect();
                prop_assert_eq!(rollup.only(kind), (!own.is_empty()).then(|| rollup_of(&own, &config)));
            }
            let weight = |keep: &dyn Fn(Outcome) -> bool| -> u64 {
                samples.iter().filter(|sample| keep(sample.1)).map(|sample| u64::from(sample.2)).sum()
            };
            prop_assert_eq!((rollup.count(), rollup.events()), (weight(&|_| true), samples.len() as u64));
            prop_assert_eq!(rollup.outcome_count(), weight(&|outcome| outcome.kind().is_some()));
            prop_assert_eq!(rollup.error_count().is_none(), rollup.outcome_count() == 0);
            let listed: u64 = rollup.statuses().iter().map(|(_, count)| count).sum();
            prop_assert_eq!(listed, weight(&|outcome| outcome.status().is_some()));
        }

        #[test]
        fn any_grouping_gives_the_same_rollup_and_it_round_trips(samples in samples(), size in 1usize..80, has_quarters: bool) {
            let config = SketchConfig::default();
            let mut merged = Rollup::default();
            for (place, group) in samples.chunks(size).rev().enumerate() {
                merged.merge_in(has_quarters.then_some(place as u8 % 4), &rollup_of(group, &config), &config);
            }
            merged.set_has_minutes(size % 2 == 0);
            let stored = StoredRollup { revision: 1, rollup: merged };
            prop_assert_eq!(&StoredRollup::decode(&stored.encode()).unwrap(), &stored);
            let mut whole = Rollup::default();
            whole.merge_whole(&stored.rollup, &config);
            prop_assert_eq!(whole, rollup_of(&samples, &config));
        }
    }
}
