//! Which results of a partition may lack quarantined events.

use super::apps::AppFilter;
use hourmark_model::domain::Hour;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, Range};

/// The apps and hours that have events in a partition's quarantine.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuarantinedHours {
    /// The hours by the name of their app.
    pub apps: BTreeMap<String, BTreeSet<Hour>>,
    /// Whether some events cannot be decoded. They may belong to any app and hour.
    pub has_unreadable: bool,
}

impl QuarantinedHours {
    /// Returns whether any of these apps may have quarantined events in any of these ranges.
    pub fn overlaps(&self, apps: &AppFilter, ranges: &[Range<Hour>]) -> bool {
        let from_first = self.apps.range::<str, _>((apps.first_name(None), Bound::Unbounded));
        let mut selected = from_first.take_while(|(name, _)| apps.spans(name)).filter(|(name, _)| apps.has(name));
        let has_hour = |hours: &BTreeSet<Hour>| {
            ranges.iter().any(|range| hours.range(range.start..).next().is_some_and(|hour| *hour < range.end))
        };
        self.has_unreadable || selected.any(|(_, hours)| has_hour(hours))
    }
}
