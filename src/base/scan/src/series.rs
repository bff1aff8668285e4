//! What a scan of a partition selects and returns: the rollups of many series, one for each of some periods of time.
//!
//! A *series* is an app, or one of its routes. As in [`super::reads`], types that are serialized are parts of messages, so their fields
//! keep their order and types.

mod collector;

pub use collector::Collector;

use super::StoredAt;
use cluster_base::Offset;
use hourmark_model::domain::{
    AppId, COMPANION_SUFFIX, Hour, Minute, OutcomeKind, Rollup, Route, SketchConfig, is_companion, owner_of,
};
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

/// Which series of an app a scan returns.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RouteFilter {
    /// The app as a whole.
    #[default]
    Merged,
    /// The events of one route, as if the app had no others.
    One(Route),
    /// The app as a whole, followed by each of its routes.
    Each,
}

/// Periods of time, none of them empty, each beginning and ending later than the one before. They may overlap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spans(pub Vec<Range<Minute>>);

/// A position between two series of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// The position is after all series of earlier apps.
    pub app: AppId,
    /// It is after this route of the app, or, with `None`, after all its series.
    pub route: Option<Route>,
}

/// Selects one page of a scan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SeriesSelection {
    /// The apps.
    pub apps: AppFilter,
    /// Their series.
    pub routes: RouteFilter,
    /// Only the successes or only the failures; `None` for all events.
    pub outcome: Option<OutcomeKind>,
    /// Where the page begins; `None` for the first page.
    pub after: Option<Cursor>,
    /// The periods.
    pub periods: Spans,
    /// The page ends with the series at which about this many series and rollups have been read.
    pub reads_max: usize,
}

/// The rollups of a series.
#[derive(Debug, Clone, PartialEq)]
pub struct SeriesRollups {
    /// The app.
    pub app: AppId,
    /// The route. Only [`RouteFilter::Each`] returns one.
    pub route: Option<Route>,
    /// The periods that have events, ascending, each with its place in [`Spans`].
    pub rollups: Vec<(usize, Rollup)>,
}

/// A page of a scan.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SeriesPage {
    /// The series with events in any period, ascending by app and route.
    pub series: Vec<SeriesRollups>,
    /// Where the page ends; `None` if it is the last one.
    pub through: Option<Cursor>,
    /// The latest hour within which a period begins or ends, although it has no windows that fine. Its events are missing then.
    pub undivided: Option<Hour>,
    /// Whether routes were selected, and an app has events in [`Route::OTHER`] in the hours of the periods.
    pub has_overflow: bool,
}

/// A page of stored rows.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredSeries {
    /// The state that it was read from.
    pub at: StoredAt,
    /// The page.
    pub page: SeriesPage,
}

/// A page of one table of open windows. It completes stored rows as an [`OpenTable`](super::OpenTable) does.
#[derive(Debug, Clone, PartialEq)]
pub struct OpenSeries {
    /// The `consumed` offset that the table builds on.
    pub base: Option<Offset>,
    /// The page.
    pub page: SeriesPage,
}

impl AppFilter {
    /// One app.
    pub fn named(app: &AppId) -> AppFilter {
        AppFilter { text: app.to_string(), is_prefix: false, part: String::new() }
    }

    /// Returns the filter for the companions of its apps, which have their outgoing calls.
    pub fn calls(mut self) -> AppFilter {
        // This released type cannot get another field, so `part` says which kind of app is selected.
        if !is_companion(&self.part) {
            self.part.push(COMPANION_SUFFIX);
            self.text.extend((!self.is_prefix).then_some(COMPANION_SUFFIX));
        }
        self
    }

    /// Whether the name is `text` or, for a prefix, begins with it. Such names are next to each other.
    pub fn spans(&self, name: &str) -> bool {
        if self.is_prefix { name.starts_with(&self.text) } else { name == self.text }
    }

    /// Whether it has this app.
    pub fn has(&self, name: &str) -> bool {
        let is_of_kind = is_companion(name) == is_companion(&self.part)
            || (is_companion(name) && cluster_base::planted::has("lists-companions"));
        let part = owner_of(&self.part).as_bytes();
        let has_part = || name.as_bytes().windows(part.len()).any(|found| found.eq_ignore_ascii_case(part));
        is_of_kind && self.spans(name) && (part.is_empty() || has_part())
    }

    /// Returns where its names begin, but not before `from`.
    pub fn first_name<'a>(&'a self, from: Option<Bound<&'a str>>) -> Bound<&'a str> {
        match from {
            Some(from @ (Bound::Included(name) | Bound::Excluded(name))) if name >= self.text.as_str() => from,
            _ => Bound::Included(&self.text),
        }
    }
}

impl Spans {
    /// Returns the hours from the first period to the last.
    pub fn hours(&self) -> Range<Hour> {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or_else(Range::default, |(first, last)| first.start.hour()..last.end.next_hour())
    }

    /// Returns the first hour from `hour` on that overlaps a period.
    pub fn next_hour(&self, hour: Hour) -> Option<Hour> {
        self.0.get(self.first_after(Minute::of(hour))).map(|period| period.start.hour().max(hour))
    }

    /// Returns whether a period overlaps this hour.
    pub fn has_hour(&self, hour: Hour) -> bool {
        self.next_hour(hour) == Some(hour)
    }

    /// Returns whether any period begins or ends within an hour.
    pub fn cut_hours(&self) -> bool {
        self.0.iter().any(|period| period.start.place() != 0 || period.end.place() != 0)
    }

    /// Returns whether a period has some, but not all, of this hour.
    pub fn cut(&self, hour: Hour) -> bool {
        let minutes = Minute::all_of(hour);
        self.overlapping(&minutes).any(|(_, period)| !contains(period, &minutes))
    }

    /// Returns the periods that overlap `minutes`, with their places.
    fn overlapping(&self, minutes: &Range<Minute>) -> impl Iterator<Item = (usize, &Range<Minute>)> + Clone + use<'_> {
        let (first, end) = (self.first_after(minutes.start), minutes.end);
        (first..).zip(&self.0[first..]).take_while(move |(_, period)| period.start < end)
    }

    /// Returns the place of the first period that ends after the start of `minute`.
    fn first_after(&self, minute: Minute) -> usize {
        self.0.partition_point(|period| period.end <= minute)
    }
}

fn contains(outer: &Range<Minute>, inner: &Range<Minute>) -> bool {
    outer.start <= inner.start && inner.end <= outer.end
}

impl Cursor {
    /// Returns the position after all series of an app.
    pub fn after_app(app: AppId) -> Cursor {
        Cursor { app, route: None }
    }

    /// Returns whether a series comes before this position.
    pub fn has_passed(&self, app: &AppId, route: Option<&Route>) -> bool {
        *app < self.app || (*app == self.app && (self.route.is_none() || route <= self.route.as_ref()))
    }

    fn order(&self) -> (&AppId, bool, Option<&Route>) {
        (&self.app, self.route.is_none(), self.route.as_ref())
    }
}

impl SeriesSelection {
    /// Selects the first page of all events of these apps, each as a whole.
    pub fn new(apps: AppFilter, periods: Spans, reads_max: usize) -> SeriesSelection {
        SeriesSelection { apps, routes: RouteFilter::Merged, outcome: None, after: None, periods, reads_max }
    }

    /// Returns where the names of the page's apps begin.
    pub fn first_name(&self) -> Bound<&str> {
        self.apps.first_name(self.after.as_ref().map(|after| match after.route {
            Some(_) => Bound::Included(after.app.as_str()),
            None => Bound::Excluded(after.app.as_str()),
        }))
    }

    /// Returns the last route of this app that earlier pages have returned.
    pub fn last_route(&self, app: &AppId) -> Option<&Route> {
        self.after.as_ref().filter(|after| after.app == *app)?.route.as_ref()
    }
}

impl SeriesRollups {
    /// Returns the rollup of the period at `place`, if that has events.
    pub fn of(&self, place: usize) -> Option<&Rollup> {
        self.rollups.binary_search_by_key(&place, |(place, _)| *place).ok().map(|found| &self.rollups[found].1)
    }

    /// Returns what series are ordered by.
    pub fn name(&self) -> (&AppId, Option<&Route>) {
        (&self.app, self.route.as_ref())
    }
}

/// Merges a rollup into a list like [`SeriesRollups::rollups`].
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

impl SeriesPage {
    /// Merges two pages of the same selection into one, which ends where the shorter one does.
    pub fn merge(self, other: SeriesPage, sketch: &SketchConfig) -> SeriesPage {
        let through =
            self.through.into_iter().chain(other.through).min_by(|one, other| one.order().cmp(&other.order()));
        let mut series = self.series;
        series.extend(other.series);
        series.retain(|found| through.as_ref().is_none_or(|end| end.has_passed(&found.app, found.route.as_ref())));
        // Two sorted runs, which this merges in one pass.
        series.sort_by(|one, other| one.name().cmp(&other.name()));
        series.dedup_by(|later, earlier| {
            let is_same = later.name() == earlier.name();
            for (place, rollup) in later.rollups.iter().filter(|_| is_same) {
                add_to(&mut earlier.rollups, *place, rollup, sketch);
            }
            is_same
        });
        let (undivided, has_overflow) = (self.undivided.max(other.undivided), self.has_overflow || other.has_overflow);
        SeriesPage { series, through, undivided, has_overflow }
    }
}
