//! The scan of feature level 3: apps only, in periods of whole quarters.
//!
//! Scans are [selections of series](super::series). These types remain because they are part of the released Rust interface, and of the
//! messages that nodes exchange during a rolling upgrade. Their fields keep their order and types, and their methods only convert.

use super::StoredAt;
use super::series::{AppFilter, Collector, Cursor, SeriesPage, SeriesRollups, SeriesSelection, Spans, add_to};
use hourmark_model::domain::{AppId, Hour, Minute, QuarterHour, Rollup, SketchConfig};
use serde::{Deserialize, Serialize};
use std::ops::{Bound, Range};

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

impl ScanSelection {
    /// Where the names of the page begin.
    pub fn first_name(&self) -> Bound<&str> {
        self.apps.first_name(self.after.as_ref().map(|after| Bound::Excluded(after.as_str())))
    }

    /// Returns the same selection in this form; `None` if it needs routes, outcomes or minutes.
    pub fn of(selection: &SeriesSelection) -> Option<ScanSelection> {
        let periods = selection.periods.0.iter().map(|period| period.start.quarter()..period.end.quarter());
        let released = ScanSelection {
            apps: selection.apps.clone(),
            after: selection.after.as_ref().map(|after| after.app.clone()),
            periods: Periods(periods.collect()),
            reads_max: selection.reads_max,
        };
        (SeriesSelection::from(&released) == *selection).then_some(released)
    }
}

impl From<&ScanSelection> for SeriesSelection {
    fn from(selection: &ScanSelection) -> SeriesSelection {
        let first = SeriesSelection::new(selection.apps.clone(), (&selection.periods).into(), selection.reads_max);
        SeriesSelection { after: selection.after.clone().map(Cursor::after_app), ..first }
    }
}

impl Periods {
    /// The hours from the first period to the last.
    pub fn span(&self) -> Range<Hour> {
        Spans::from(self).hours()
    }

    /// The first hour from `hour` on that a period has some of.
    pub fn next_hour(&self, hour: Hour) -> Option<Hour> {
        Spans::from(self).next_hour(hour)
    }

    /// Whether any of them begins or ends within an hour.
    pub fn cut_hours(&self) -> bool {
        Spans::from(self).cut_hours()
    }
}

impl From<&Periods> for Spans {
    fn from(periods: &Periods) -> Spans {
        Spans(periods.0.iter().map(|period| Minute::from(period.start)..Minute::from(period.end)).collect())
    }
}

impl AppRollups {
    /// Merges a rollup into that of the period at `place`.
    pub fn add(&mut self, place: usize, rollup: &Rollup, sketch: &SketchConfig) {
        add_to(&mut self.rollups, place, rollup, sketch);
    }

    /// The rollup of the period at `place`, if that has events.
    pub fn of(&self, place: usize) -> Option<&Rollup> {
        self.rollups.iter().find(|found| found.0 == place).map(|(_, rollup)| rollup)
    }
}

impl Scanned {
    /// Adds an hour to the periods that have some of it. The app must be the last one so far, or come after it.
    pub fn add(&mut self, app: &AppId, hour: Hour, rollup: &Rollup, periods: &Periods, sketch: &SketchConfig) {
        let selection = SeriesSelection::new(AppFilter::named(app), periods.into(), 0);
        let mut collector = Collector::new(&selection, sketch);
        collector.add_hour(app, None, hour, rollup, Hour(u32::MAX));
        *self = SeriesPage::from(std::mem::take(self)).merge(collector.finish(None), sketch).into();
    }

    /// Two pages of the same selection as one, which ends where the shorter one does.
    pub fn merge(self, other: Scanned, sketch: &SketchConfig) -> Scanned {
        SeriesPage::from(self).merge(other.into(), sketch).into()
    }
}

impl From<SeriesPage> for Scanned {
    fn from(page: SeriesPage) -> Scanned {
        let apps = page.series.into_iter().map(|SeriesRollups { app, rollups, .. }| AppRollups { app, rollups });
        let through = page.through.map(|through| through.app);
        Scanned { apps: apps.collect(), through, is_undivided: page.undivided.is_some() }
    }
}

impl From<Scanned> for SeriesPage {
    fn from(page: Scanned) -> SeriesPage {
        let series =
            page.apps.into_iter().map(|AppRollups { app, rollups }| SeriesRollups { app, route: None, rollups });
        SeriesPage {
            series: series.collect(),
            through: page.through.map(Cursor::after_app),
            undivided: page.is_undivided.then_some(Hour(0)),
            has_overflow: false,
        }
    }
}
