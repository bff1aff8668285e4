//! A [`RollupSource`] that keeps rollups in memory.

use async_trait::async_trait;
use futures::{StreamExt, stream};
use hourmark_detect::{Edge, Error, Group, RollupPage, RollupPages, RollupSource, Selection};
use hourmark_model::domain::{
    AppId, Hour, Label, Minute, Outcome, ResponseTime, Rollup, Route, SketchConfig, Weight, is_companion,
};
use hourmark_scan::{Forgotten, LabelFilter, RouteFilter, SeriesRollups, group_name};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::OnceLock;

/// The widths of the cached windows. Without the shorter ones, each round would merge the same minutes again.
const WINDOW_MINUTES: [u32; 3] = [60, 15, 5];

/// The rollups of apps, routes and label values. Nothing expires, and there are no limits.
#[derive(Default)]
pub struct Memory {
    apps: BTreeMap<AppId, App>,
    sketch: SketchConfig,
    /// Whether all apps are counted from histograms.
    pub has_histograms: bool,
    /// How far a source has read all apps.
    pub read_until: Option<hourmark_model::domain::EventTime>,
    /// The weight of the events that are recorded from now on.
    pub weight: Weight,
}

#[derive(Default)]
struct App {
    total: Series,
    groups: BTreeMap<Group, Series>,
    /// Those of a companion, by target and operation.
    operations: BTreeMap<(Route, Route), Series>,
}

#[derive(Default)]
struct Series {
    minutes: BTreeMap<u32, Rollup>,
    /// For each width, the windows that have events, by their first minute. They are merged when they are first read.
    windows: [BTreeMap<u32, OnceLock<Rollup>>; WINDOW_MINUTES.len()],
}

impl Memory {
    /// Adds an event to its app, its route and each of its labels. The label of a call is its operation.
    pub fn record(
        &mut self,
        app: &AppId,
        minute: Minute,
        route: Option<&Route>,
        labels: &[Label],
        time: ResponseTime,
        outcome: Outcome,
    ) {
        self.record_in(app, None, minute, &[(outcome, time)]);
        if let (true, Some(target), [operation]) = (is_companion(app.as_str()), route, labels) {
            let operations = &mut self.apps.entry(app.clone()).or_default().operations;
            operations.entry((target.clone(), operation.value.clone())).or_default().record(
                minute,
                &[(outcome, time)],
                self.weight,
                &self.sketch,
            );
        }
        for group in labels.iter().cloned().map(Group::Label).chain(route.cloned().map(Group::Route)) {
            self.record_in(app, Some(&group), minute, &[(outcome, time)]);
        }
    }

    /// Adds events to one group only, or with `None` to the app's total only. It is fastest if they are sorted by outcome.
    pub fn record_in(
        &mut self,
        app: &AppId,
        group: Option<&Group>,
        minute: Minute,
        events: &[(Outcome, ResponseTime)],
    ) {
        if events.is_empty() {
            return;
        }
        let app = self.apps.entry(app.clone()).or_default();
        let series = match group {
            Some(group) => app.groups.entry(group.clone()).or_default(),
            None => &mut app.total,
        };
        series.record(minute, events, self.weight, &self.sketch);
    }

    fn rollups(&self, parts: &[&Series], selection: &Selection) -> Vec<(usize, Rollup)> {
        let sums = selection.periods.0.iter().map(|period| {
            let mut sum = Rollup::default();
            for series in parts {
                for part in selection.times.parts_of(period.clone()) {
                    series.add_to(&mut sum, part.start.0..part.end.0, &self.sketch);
                }
            }
            sum
        });
        sums.enumerate().filter(|(_, sum)| sum.count() > 0).collect()
    }
}

#[async_trait]
impl RollupSource for Memory {
    fn partitions(&self) -> Vec<u16> {
        vec![0]
    }

    fn partition_of(&self, _: &str) -> u16 {
        0
    }

    async fn scan(&self, _: u16, selection: Selection) -> Result<RollupPages, Error> {
        assert_valid(&selection);
        let mut page = Vec::new();
        for (id, app) in &self.apps {
            if Some(id) > selection.after.as_ref() && selection.apps.iter().any(|filter| filter.has(id.as_str())) {
                for (route, parts) in app.select(&selection) {
                    page.push(SeriesRollups { app: id.clone(), route, rollups: self.rollups(&parts, &selection) });
                }
            }
        }
        page.retain(|series| !series.rollups.is_empty());
        Ok(stream::iter([Ok(RollupPage { series: page, undivided: None })]).boxed())
    }

    fn has_histograms(&self, _: &AppId, _: Range<Minute>) -> bool {
        self.has_histograms
    }

    fn read_until(&self, _: &AppId) -> Option<hourmark_model::domain::EventTime> {
        self.read_until
    }

    fn has_calls(&self) -> bool {
        self.apps.keys().any(|app| is_companion(app.as_str()))
    }

    /// A target leads to the app of the same name.
    async fn edges(&self, _: Range<Hour>) -> Result<Vec<Edge>, Error> {
        let mut edges = Vec::new();
        for (companion, calls) in self.apps.iter().filter(|(app, _)| is_companion(app.as_str())) {
            for group in calls.groups.keys() {
                let Group::Route(target) = group else { continue };
                let apps = self.apps.keys().filter(|app| app.as_str() == target.as_str()).cloned().collect();
                edges.push(Edge { caller: companion.owner(), target: target.clone(), apps });
            }
        }
        Ok(edges)
    }

    fn retained_from(&self) -> Hour {
        Hour(0)
    }

    async fn forgotten(&self, _: u16, _: Hour) -> Result<Option<Forgotten>, Error> {
        Ok(None)
    }

    async fn compute(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }

    fn sketch(&self) -> &SketchConfig {
        &self.sketch
    }
}

/// Rejects what a cluster could not scan.
fn assert_valid(selection: &Selection) {
    let Selection { routes, labels, periods, .. } = selection;
    assert!(labels.is_stored_with(routes), "routes and labels: {selection:?}");
    assert!(periods.0.iter().all(|period| period.start < period.end), "an empty period: {selection:?}");
    assert!(
        periods.0.is_sorted_by(|one, next| one.end <= next.start),
        "overlapping or unordered periods: {selection:?}"
    );
}

impl App {
    /// Returns the series that add up to the total (`None`) and to each group of a scan.
    fn select(&self, selection: &Selection) -> BTreeMap<Option<Route>, Vec<&Series>> {
        let total = match (&selection.routes, &selection.labels) {
            (RouteFilter::One(route), _) => self.groups.get(&Group::Route(route.clone())),
            (_, LabelFilter::One(label)) => self.groups.get(&Group::Label(label.clone())),
            _ => Some(&self.total),
        };
        let mut selected = BTreeMap::from([(None, Vec::from_iter(total))]);
        if let (RouteFilter::One(route), LabelFilter::Each(_)) = (&selection.routes, &selection.labels) {
            let own = self.operations.iter().filter(|((target, _), _)| target == route);
            selected.extend(own.map(|((_, operation), series)| (Some(operation.clone()), vec![series])));
            return selected;
        }
        for (group, series) in &self.groups {
            let name = match (group, &selection.labels) {
                (Group::Route(route), _) if selection.routes == RouteFilter::Each => route.clone(),
                (Group::Label(label), LabelFilter::Each(name)) if label.name == *name => label.value.clone(),
                (Group::Label(label), LabelFilter::Names) => group_name(label.name.as_str().as_bytes()),
                _ => continue,
            };
            selected.entry(Some(name)).or_default().push(series);
        }
        selected
    }
}

impl Series {
    fn record(&mut self, minute: Minute, events: &[(Outcome, ResponseTime)], weight: Weight, sketch: &SketchConfig) {
        let rollup = self.minutes.entry(minute.0).or_default();
        for alike in events.chunk_by(|one, next| one.0 == next.0) {
            let (outcome, times) = (alike[0].0, alike.iter().map(|(_, time)| *time));
            if weight == Weight::ONE {
                rollup.record_with(outcome, times, 0, sketch);
            } else {
                times.for_each(|time| rollup.merge(&Rollup::weighted(time, weight, outcome, false, sketch), sketch));
            }
        }
        for (windows, width) in self.windows.iter_mut().zip(WINDOW_MINUTES) {
            windows.insert(minute.0 / width * width, OnceLock::new());
        }
    }

    /// Merges the events of `minutes` into `sum`, from the widest windows that fit.
    fn add_to(&self, sum: &mut Rollup, minutes: Range<u32>, sketch: &SketchConfig) {
        let fitting = self
            .windows
            .iter()
            .zip(WINDOW_MINUTES)
            .find(|(_, width)| minutes.start.next_multiple_of(*width) + *width <= minutes.end);
        let Some((windows, width)) = fitting else {
            self.minutes.range(minutes).for_each(|(_, rollup)| sum.merge_whole(rollup, sketch));
            return;
        };
        let covered = minutes.start.next_multiple_of(width)..minutes.end / width * width;
        for (&start, window) in windows.range(covered.clone()) {
            let window = window.get_or_init(|| {
                let mut merged = Rollup::default();
                self.minutes.range(start..start + width).for_each(|(_, rollup)| merged.merge_whole(rollup, sketch));
                merged
            });
            sum.merge_whole(window, sketch);
        }
        self.add_to(sum, minutes.start..covered.start, sketch);
        self.add_to(sum, covered.end..minutes.end, sketch);
    }
}
