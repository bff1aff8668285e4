//! A set of hours that mostly stand in long runs. Pure.

use hourmark_model::domain::Hour;
use std::ops::Range;

/// A set of hours.
#[derive(Debug, Default)]
pub struct HourSet {
    /// Ascending. None is empty, and no two touch.
    runs: Vec<Range<Hour>>,
}

impl HourSet {
    /// Whether it has this hour.
    pub fn contains(&self, hour: Hour) -> bool {
        self.runs.get(self.runs.partition_point(|run| run.end <= hour)).is_some_and(|run| run.start <= hour)
    }

    /// How many runs it has, which is what takes memory.
    pub fn runs(&self) -> usize {
        self.runs.len()
    }

    /// Adds hours.
    pub fn add(&mut self, hours: Range<Hour>) {
        if hours.is_empty() {
            return;
        }
        let first = self.runs.partition_point(|run| run.end < hours.start);
        let end = self.runs.partition_point(|run| run.start <= hours.end);
        let touched = self.runs[first..end].iter();
        let joined = touched.fold(hours, |all, run| all.start.min(run.start)..all.end.max(run.end));
        self.runs.drain(first..end);
        self.runs.insert(first, joined);
    }

    /// The runs within `hours` that it does not have, ascending.
    pub fn missing(&self, hours: Range<Hour>) -> Vec<Range<Hour>> {
        let (mut missing, mut from) = (Vec::new(), hours.start);
        let first = self.runs.partition_point(|run| run.end <= hours.start);
        for run in self.runs[first..].iter().take_while(|run| run.start < hours.end) {
            missing.push(from..run.start);
            from = run.end;
        }
        missing.push(from..hours.end);
        missing.retain(|run| !run.is_empty());
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn it_agrees_with_a_flag_for_each_hour(
            added in proptest::collection::vec((0u32..60, 0u32..8), 0..12),
            (from, to) in (0u32..70, 0u32..70),
        ) {
            let (mut set, mut flags) = (HourSet::default(), [false; 70]);
            for (start, length) in added {
                set.add(Hour(start)..Hour(start + length));
                flags[start as usize..(start + length) as usize].fill(true);
            }
            prop_assert!((0..70).all(|hour| set.contains(Hour(hour)) == flags[hour as usize]));
            prop_assert_eq!(set.runs(), flags.split(|flag| !flag).filter(|run| !run.is_empty()).count());
            let missing = set.missing(Hour(from)..Hour(to)).into_iter().flat_map(|run| run.start.0..run.end.0);
            prop_assert!(missing.eq((from..to).filter(|hour| !flags[*hour as usize])));
        }
    }
}
