//! The numbers of a cell that has too many events to list them.
//!
//! A summary has the same information as a [`Rollup`], in a form that is cheaper to add to: three disjoint *lanes* for unknown outcomes,
//! successes and failures, instead of a whole and its parts.

mod encoding;
mod lane;

use super::sample::Sample;
use crate::domain::{EXACT_VALUES_MAX, Outcome, OutcomeKind, Rollup, SketchConfig};
use lane::Lane;

/// The largest count of a cell, as for a rollup.
const COUNT_MAX: u64 = 1 << 56;

/// Counts, sums, extremes and distributions by outcome, and counts by status.
#[derive(Debug, Default)]
pub struct Summary {
    /// Indexed by the two low bits of an outcome's code.
    pub(super) lanes: [Lane; 3],
    /// The codes of the outcomes that have a status, ascending, with their counts.
    pub(super) statuses: Vec<(u16, u64)>,
}

impl Summary {
    /// Returns the summary of a rollup; `None` if that is empty, or its parts contradict it.
    pub(super) fn of_rollup(rollup: &Rollup, config: &SketchConfig) -> Option<Summary> {
        let [ok, error] = OutcomeKind::ALL.map(|kind| rollup.part(kind).map_or(Some(Lane::default()), Lane::of));
        let (ok, error) = (ok?, error?);
        let unknown = match rollup.outcome_count() == rollup.count() {
            true => Lane::default(),
            false => Lane::of(rollup)?.without(&ok, config)?.without(&error, config)?,
        };
        let statuses = rollup.statuses().iter().map(|(outcome, count)| (outcome.code(), *count)).collect();
        Some(Summary { lanes: [unknown, ok, error], statuses }).filter(Summary::is_valid)
    }

    /// Returns samples that have this summary; `None` if it has too many values, or weights.
    ///
    /// A summary does not say which value had which status or was late, and no result depends on that.
    pub(super) fn to_samples(&self) -> Option<Vec<Sample>> {
        if self.count() > EXACT_VALUES_MAX as u64 || self.lanes.iter().any(|lane| lane.extrapolated > 0) {
            return None;
        }
        let mut samples = Vec::with_capacity(self.count() as usize);
        for (kind, lane) in (0..).zip(&self.lanes) {
            let statuses = self.statuses.iter().filter(|(code, _)| code & 3 == kind);
            let mut codes = statuses.flat_map(|(code, count)| std::iter::repeat_n(*code, *count as usize));
            for (place, value) in (0..).zip(&lane.exact) {
                let tag = codes.next().unwrap_or(kind) << 1 | u16::from(place < lane.late);
                samples.push(Sample { value: *value, tag });
            }
        }
        Some(samples)
    }

    pub(super) fn to_rollup(&self, config: &SketchConfig) -> Rollup {
        let [unknown, ok, error] = self.lanes.each_ref().map(|lane| (lane.count > 0).then(|| lane.to_rollup()));
        let (mut whole, parts) = (unknown.unwrap_or_default(), [ok, error]);
        parts.iter().flatten().for_each(|part| whole.merge_whole(part, config));
        let outcome = |code: u16| Outcome::from_code(code.into()).expect("a summary has valid outcomes");
        let statuses = self.statuses.iter().map(|(code, count)| (outcome(*code), *count)).collect();
        whole.with_outcomes(parts, statuses).expect("the statuses of a summary are within its lanes")
    }

    /// Returns the number of values.
    pub(super) fn count(&self) -> u64 {
        self.lanes.iter().map(|lane| lane.count).sum()
    }

    #[inline]
    pub(super) fn add_samples(&mut self, mut samples: &[Sample], config: &SketchConfig) {
        // Nearly all neighbours have the same tag.
        while let Some(first) = samples.first() {
            let code = first.outcome_code();
            let count = self.lanes[usize::from(code & 3)].add_alike(samples, config);
            if code >> 2 != 0 {
                self.count_status(code, count as u64);
            }
            samples = &samples[count..];
        }
    }

    pub(super) fn merge(&mut self, other: &Summary, config: &SketchConfig) {
        self.lanes.iter_mut().zip(&other.lanes).for_each(|(lane, other)| lane.merge(other, config));
        other.statuses.iter().for_each(|(code, count)| self.count_status(*code, *count));
    }

    /// Puts the exact values into the order in which they are encoded.
    pub(super) fn sort(&mut self) {
        self.lanes.iter_mut().for_each(|lane| lane.exact.sort_unstable());
    }

    pub(super) fn clear(&mut self) {
        self.lanes.iter_mut().for_each(Lane::clear);
        self.statuses.clear();
    }

    #[inline]
    fn count_status(&mut self, code: u16, count: u64) {
        match self.statuses.binary_search_by_key(&code, |(code, _)| *code) {
            Ok(place) => self.statuses[place].1 += count,
            Err(place) => self.statuses.insert(place, (code, count)),
        }
    }

    /// Returns whether some events could have these numbers, as far as [`Summary::to_rollup`] relies on that.
    fn is_valid(&self) -> bool {
        let mut unlisted = self.lanes.each_ref().map(|lane| lane.count);
        let is_listed = |(code, count): &(u16, u64)| {
            let has_status = code >> 2 != 0 && Sample::is_tag(code << 1);
            let left =
                unlisted.get_mut(usize::from(code & 3)).filter(|left| has_status && (1..=**left).contains(count));
            left.map(|left| *left -= count).is_some()
        };
        // The exact values of unknown outcomes are lost once the whole rollup is a sketch, and no result needs them then.
        let [unknown, ok, error] = &self.lanes;
        let needs_bins = |count: u64| count > EXACT_VALUES_MAX as u64;
        (1..=COUNT_MAX).contains(&self.count())
            && self.lanes.iter().all(Lane::is_valid)
            && (!unknown.has_bins || needs_bins(self.count()))
            && [ok, error].iter().all(|lane| !lane.has_bins || needs_bins(lane.count))
            && self.statuses.is_sorted_by(|one, next| one.0 < next.0)
            && self.statuses.iter().all(is_listed)
    }
}
