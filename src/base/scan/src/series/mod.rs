//! What a scan of a partition selects and returns: the rollups of many series, one for each of some periods of time.
//!
//! A *series* is an app, or one of its routes. As in [`super::reads`], types that are serialized are parts of messages, so their fields
//! keep their order and types.

mod collector;

pub use collector::Collector;

use super::StoredAt;
use super::apart::ApartHours;
use super::apps::AppFilter;
use super::labels::{LabelFilter, RouteFilter};
use cluster_base::Offset;
use hourmark_model::domain::{
    AppId, Hour, Label, LabelName, LabelValue, MINUTES, Minute, OutcomeKind, Rollup, Route, SketchConfig,
};
use hourmark_model::segment::SeriesParts;
use serde::{Deserialize, Serialize};
use std::ops::{Bound, Range};

/// Periods of time, none of them empty, each beginning and ending later than the one before. They may overlap.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spans(pub Vec<Range<Minute>>);

/// The minutes whose events count in the periods of a scan, such as business hours. By default, all minutes.
///
/// Its spans are in ascending order, and no two of them touch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeFilter(Spans);

const ALL_TIME: Range<Minute> = Minute(0)..Minute(u32::MAX / MINUTES * MINUTES);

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
    /// The labels. They must be [stored](LabelFilter::is_stored_with) together with the routes.
    pub labels: LabelFilter,
    /// The only groups that are needed, ascending. If it is empty, all are. A message has them separately.
    #[serde(skip)]
    pub groups: Vec<LabelValue>,
    /// The minutes of the periods that count. A message has them separately.
    #[serde(skip)]
    pub times: TimeFilter,
    /// Hours to leave out besides those that the page finds by itself, because another table of the replica has a label apart in them.
    #[serde(skip)]
    pub apart: ApartHours,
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
    /// The hours that it leaves out, because they do not have its combination of labels.
    pub apart: ApartHours,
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

impl Spans {
    /// Returns the hours from the first period to the last.
    pub fn hours(&self) -> Range<Hour> {
        let ends = self.0.first().zip(self.0.last());
        ends.map_or_else(Range::default, |(first, last)| first.start.hour()..last.end.next_hour())
    }

    /// Returns the first hour from `hour` on that overlaps a period.
    fn next_hour(&self, hour: Hour) -> Option<Hour> {
        self.0.get(self.first_after(Minute::of(hour))).map(|period| period.start.hour().max(hour))
    }

    /// Returns whether any period begins or ends within an hour.
    fn cut_hours(&self) -> bool {
        self.0.iter().any(|period| period.start.place() != 0 || period.end.place() != 0)
    }

    /// Returns whether a period has some, but not all, of this hour.
    fn cut(&self, hour: Hour) -> bool {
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

impl TimeFilter {
    /// Selects these spans, which must be in ascending order and not overlap. They may be empty.
    pub fn new(spans: impl IntoIterator<Item = Range<Minute>>) -> TimeFilter {
        let mut joined: Vec<Range<Minute>> = Vec::new();
        for span in spans.into_iter().filter(|span| !span.is_empty()) {
            match joined.last_mut() {
                Some(last) if last.end == span.start => last.end = span.end,
                _ => joined.push(span),
            }
        }
        TimeFilter(Spans(joined))
    }

    /// Returns whether it is the default, which filters nothing.
    pub fn is_all(&self) -> bool {
        self.0.0 == [ALL_TIME]
    }

    /// Returns the selected parts of `minutes`, in ascending order.
    pub fn parts_of(&self, minutes: Range<Minute>) -> impl Iterator<Item = Range<Minute>> + Clone + use<'_> {
        let spans = self.0.overlapping(&minutes);
        spans.map(move |(_, span)| common(span, &minutes)).filter(|part| !part.is_empty())
    }

    /// Returns whether all of these minutes are selected.
    pub fn covers(&self, minutes: &Range<Minute>) -> bool {
        self.0.overlapping(minutes).any(|(_, span)| contains(span, minutes))
    }

    /// Returns the starts and ends of its spans that lie within an hour.
    pub fn inner_borders(&self) -> impl Iterator<Item = Minute> {
        self.0.0.iter().flat_map(|span| [span.start, span.end]).filter(|border| border.place() != 0)
    }

    /// Returns whether some, but not all, minutes of an hour are selected.
    pub fn cuts(&self, hour: Hour) -> bool {
        self.0.cut(hour)
    }

    /// Returns the first hour from `hour` on that has selected minutes.
    pub fn next_hour(&self, hour: Hour) -> Option<Hour> {
        self.0.next_hour(hour)
    }
}

impl Default for TimeFilter {
    fn default() -> TimeFilter {
        TimeFilter(Spans(vec![ALL_TIME]))
    }
}

fn common(one: &Range<Minute>, other: &Range<Minute>) -> Range<Minute> {
    one.start.max(other.start)..one.end.min(other.end)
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
        SeriesSelection {
            apps,
            routes: RouteFilter::Merged,
            outcome: None,
            after: None,
            periods,
            reads_max,
            labels: LabelFilter::Merged,
            groups: Vec::new(),
            times: TimeFilter::default(),
            apart: ApartHours::default(),
        }
    }

    /// Returns the first hour from `hour` on that overlaps both a period and the selected times.
    pub fn next_hour(&self, mut hour: Hour) -> Option<Hour> {
        loop {
            let in_period = self.periods.next_hour(hour)?;
            hour = self.times.next_hour(in_period)?;
            if hour == in_period {
                return Some(hour);
            }
        }
    }

    /// Returns whether an hour overlaps both a period and the selected times.
    pub fn has_hour(&self, hour: Hour) -> bool {
        self.times.next_hour(hour) == Some(hour) && self.periods.next_hour(hour) == Some(hour)
    }

    /// Returns whether a period or a span of the selected times begins or ends within any hour.
    pub fn cuts_hours(&self) -> bool {
        self.periods.cut_hours() || self.times.0.cut_hours()
    }

    /// Returns whether a period or the selected times have some, but not all, of this hour.
    pub fn cuts(&self, hour: Hour) -> bool {
        self.periods.cut(hour) || self.times.cuts(hour)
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

    /// Returns whether the total of an app has only some of its events.
    pub fn is_filtered(&self) -> bool {
        self.needs_route() || !self.labels.selected().is_empty()
    }

    /// Returns whether only events with a route are selected.
    pub fn needs_route(&self) -> bool {
        matches!(self.routes, RouteFilter::One(_) | RouteFilter::Any)
    }

    /// Returns whether a store merges the apps of a page of which only the totals are needed.
    pub fn merges_totals(&self) -> bool {
        !self.needs_breakdowns() || self.routes == RouteFilter::Any
    }

    /// Returns whether groups follow the total.
    pub fn has_groups(&self) -> bool {
        self.labels.has_groups_with(&self.routes)
    }

    /// Returns whether it needs the series of routes or labels.
    pub fn needs_breakdowns(&self) -> bool {
        self.is_filtered() || self.has_groups()
    }

    /// Returns the only route that is selected.
    pub fn route(&self) -> Option<&Route> {
        if let RouteFilter::One(route) = &self.routes { Some(route) } else { None }
    }

    /// Returns whether a series counts in the total: it has the selected route and labels.
    pub fn selects(&self, series: SeriesParts<'_>) -> bool {
        (series.route.is_some() || !self.needs_route())
            && self.route().is_none_or(|route| series.route == Some(route.as_str().as_bytes()))
            && match self.labels.selected() {
                [only] => series.summed_labels().any(|label| label == bytes_of(only)),
                all => has_all(series, all),
            }
    }

    /// Returns the groups in which a series counts. Only a scan of names can find several.
    pub fn groups_of<'a>(&self, series: SeriesParts<'a>) -> impl Iterator<Item = &'a [u8]> {
        let group = match &self.labels {
            LabelFilter::Combined(all, name) => {
                name.as_ref().filter(|_| has_all(series, all)).and_then(|name| series.value_of(name))
            }
            _ if !self.selects(series) => None,
            LabelFilter::Each(name) => {
                series.summed_labels().find(|label| label.0 == name.as_str().as_bytes()).map(|(_, value)| value)
            }
            LabelFilter::Names => None,
            LabelFilter::Merged | LabelFilter::One(_) => series.route.filter(|_| self.has_groups()),
        };
        let names = (self.labels == LabelFilter::Names).then(|| series.summed_labels().map(|(name, _)| name));
        group.into_iter().chain(names.into_iter().flatten()).filter(|group| {
            self.groups.is_empty() || self.groups.binary_search_by(|other| other.as_str().as_bytes().cmp(group)).is_ok()
        })
    }

    /// Returns whether a series is the `(other)` of the routes or of a label that the scan is about.
    pub fn is_overflow(&self, series: SeriesParts<'_>) -> bool {
        let other = Some(LabelValue::OTHER.as_bytes());
        (self.routes != RouteFilter::Merged && series.route == other)
            || self.labels.names().any(|name| series.value_of(name) == other)
    }

    /// Returns the labels of a combination that a series has apart from the others. Any of its events may belong to the combination.
    pub fn apart_in(&self, series: SeriesParts<'_>) -> impl Iterator<Item = &LabelName> {
        let is_apart = !series.is_set && self.labels.names().any(|name| series.value_of(name).is_none());
        let selected = self.labels.selected().iter().filter(move |label| has_all(series, std::slice::from_ref(label)));
        let group = self.labels.group().filter(|name| series.value_of(name).is_some());
        // Sets have the version even though it also has series of its own.
        selected.map(|label| &label.name).chain(group).filter(move |name| is_apart && !name.is_version())
    }
}

fn bytes_of(label: &Label) -> (&[u8], &[u8]) {
    (label.name.as_str().as_bytes(), label.value.as_str().as_bytes())
}

fn has_all(series: SeriesParts<'_>, labels: &[Label]) -> bool {
    labels.iter().all(|wanted| series.labels().any(|label| label == bytes_of(wanted)))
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
        let mut apart = self.apart;
        apart.add_all(&other.apart);
        SeriesPage { series, through, undivided, has_overflow, apart }
    }
}
