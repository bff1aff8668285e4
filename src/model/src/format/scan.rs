//! What a scan of a partition selects and returns: the rollups of many apps, one for each of some periods of time.
//!
//! As in [`super::reads`], types that are serialized are parts of messages, so their fields keep their order and types.

use super::StoredAt;
use crate::domain::{AppId, Hour, QuarterHour, Rollup, SketchConfig};
use serde::{Deserialize, Serialize};
use std::ops::{Bound, Range};

/// Which apps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppFilter {
    /// The name, or its beginning.
    pub text: String,
    /// Whether it is the beginning.
    pub is_prefix: bool,
    /// What the name must have anywhere in it; ASCII letters in either case.
    pub part: String,
}

/// Periods of time, none of them empty, each beginning and ending later than the one before. They may overlap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Periods(pub Vec<Range<QuarterHour>>);

/// Selects one page of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScanSelection {
    /// The apps.
    pub apps: AppFilter,
    /// Only names after this one.
    pub after: Option<AppId>,
    /// The periods.
    pub periods: Periods,
    /// The page ends with the app at which about so many apps and hours are read.
    pub reads_max: usize,
}

/// The rollups of an app.
#[derive(Debug, Clone, PartialEq)]
pub struct AppRollups {
    /// The app.
    pub app: AppId,
    /// The periods that have events, ascending, each with its place in [`Periods`].
    pub rollups: Vec<(usize, Rollup)>,
}

/// A page of a scan.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Scanned {
    /// Those with events in any period, in the order of their names.
    pub apps: Vec<AppRollups>,
    /// The page tells of all apps up to and including this name; `None` if of all that are selected.
    pub through: Option<AppId>,
    /// Whether a period begins or ends within an hour that has events but no quarters. These are missing then.
    pub is_undivided: bool,
}

/// A page of stored rows.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredScan {
    /// The state that it is of.
    pub at: StoredAt,
    /// The page.
    pub scanned: Scanned,
}

impl AppFilter {
    /// One app.
    pub fn named(app: &AppId) -> AppFilter {
        AppFilter { text: app.to_string(), is_prefix: false, part: String::new() }
    }

    /// Whether the name begins rightly. Those that do are next to each other.
    pub fn spans(&self, name: &str) -> bool {
        if self.is_prefix { name.starts_with(&self.text) } else { name == self.text }
    }

    /// Whether it has this app.
    pub fn has(&self, name: &str) -> bool {
        let part = self.part.as_bytes();
        let has_part = || name.as_bytes().windows(part.len()).any(|found| found.eq_ignore_ascii_case(part));
        self.spans(name) && (part.is_empty() || has_part())
    }
}

impl ScanSelection {
    /// Where the names of the page begin.
    pub fn first_name(&self) -> Bound<&str> {
        match self.after.as_ref().map(AppId::as_str) {
            Some(after) if after >= self.apps.text.as_str() => Bound::Excluded(after),
            _ => Bound::Included(&self.apps.text),
        }
    }
}

impl Periods {
    /// The hours from the first period to the last.
    pub fn span(&self) -> Range<Hour> {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or_else(Range::default, |(first, last)| first.start.hour()..last.end.next_hour())
    }

    /// The first hour from `hour` on that a period has some of.
    pub fn next_hour(&self, hour: Hour) -> Option<Hour> {
        self.0.get(self.first_after(hour)).map(|period| period.start.hour().max(hour))
    }

    /// Whether any of them begins or ends within an hour.
    pub fn cut_hours(&self) -> bool {
        self.0.iter().any(|period| period.start.place() != 0 || period.end.place() != 0)
    }

    /// The place of the first period that ends after the start of `hour`.
    fn first_after(&self, hour: Hour) -> usize {
        self.0.partition_point(|period| period.end <= QuarterHour::of(hour))
    }
}

impl AppRollups {
    /// Merges a rollup into that of the period at `place`.
    pub fn add(&mut self, place: usize, rollup: &Rollup, sketch: &SketchConfig) {
        add_to(&mut self.rollups, place, rollup, sketch);
    }

    /// The rollup of the period at `place`, if that has events.
    pub fn of(&self, place: usize) -> Option<&Rollup> {
        self.rollups.binary_search_by_key(&place, |(place, _)| *place).ok().map(|found| &self.rollups[found].1)
    }
}

/// Merges a rollup into a list like [`AppRollups::rollups`].
pub fn add_to(rollups: &mut Vec<(usize, Rollup)>, place: usize, rollup: &Rollup, sketch: &SketchConfig) {
    if rollup.count() == 0 {
        return;
    }
    let found = rollups.binary_search_by_key(&place, |(place, _)| *place).unwrap_or_else(|missing| {
        // Most lists have one, and a `Vec` would begin with room for four.
        rollups.reserve_exact(usize::from(rollups.is_empty()));
        rollups.insert(missing, (place, Rollup::default()));
        missing
    });
    rollups[found].1.merge_whole(rollup, sketch);
}

impl Scanned {
    /// Adds an hour to the periods that have some of it. The app must be the last one so far, or come after it.
    pub fn add(&mut self, app: &AppId, hour: Hour, rollup: &Rollup, periods: &Periods, sketch: &SketchConfig) {
        let (start, end) = (QuarterHour::of(hour), QuarterHour::of(Hour(hour.0.saturating_add(1))));
        let later = periods.0.iter().enumerate().skip(periods.first_after(hour));
        for (place, period) in later.take_while(|(_, period)| period.start < end) {
            let (first, last) = (period.start.max(start).0 - start.0, period.end.clamp(start, end).0 - start.0);
            let parts = match rollup.quarters() {
                _ if period.start <= start && end <= period.end => std::slice::from_ref(rollup),
                Some(quarters) => quarters.get(first as usize..last as usize).unwrap_or_default(),
                None => {
                    self.is_undivided = true;
                    &[]
                }
            };
            for part in parts.iter().filter(|part| part.count() > 0) {
                if self.apps.last().is_none_or(|last| last.app != *app) {
                    self.apps.push(AppRollups { app: app.clone(), rollups: Vec::new() });
                }
                self.apps.last_mut().expect("it was just added").add(place, part, sketch);
            }
        }
    }

    /// Two pages of the same selection as one, which ends where the shorter one does.
    pub fn merge(self, other: Scanned, sketch: &SketchConfig) -> Scanned {
        let through = self.through.into_iter().chain(other.through).min();
        let mut apps = self.apps;
        apps.extend(other.apps);
        apps.retain(|found| through.as_ref().is_none_or(|through| found.app <= *through));
        // Two sorted runs, which this merges in one pass.
        apps.sort_by(|one, other| one.app.cmp(&other.app));
        apps.dedup_by(|later, earlier| {
            let is_same = later.app == earlier.app;
            later.rollups.iter().filter(|_| is_same).for_each(|(place, rollup)| earlier.add(*place, rollup, sketch));
            is_same
        });
        Scanned { apps, through, is_undivided: self.is_undivided || other.is_undivided }
    }
}
