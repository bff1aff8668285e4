//! Adds the events of one batch to the series of their routes and labels, and to the candidates for exemplars. Pure.

use super::cells::{CellKey, WindowKey};
use super::exemplars::Thresholds;
use super::imports::Arrival;
use super::labels::HashedLabel;
use super::open_apps::{self, OpenApp};
use super::routes::RouteName;
use super::series::{Admission, SeriesName};
use super::watermark::Watermark;
use hourmark_model::domain::{
    EventTime, Exemplar, Hour, LabelName, Link, Minute, ResponseTime, SketchConfig, is_companion,
};
use hourmark_model::format::{Batch, Detail, LabelSet, LabelTable};
use std::ops::Range;

/// What is needed to aggregate the events of one part.
pub struct Pass<'a> {
    pub arrival: Arrival<'a>,
    pub watermark: &'a mut Watermark,
    pub config: &'a SketchConfig,
    /// The minutes that are kept apart.
    pub minutes: Range<Minute>,
    /// The routes of its batch.
    pub routes: Vec<RouteName<'a>>,
    /// For each route, the series of its last event, and what else that depended on. It saves most lookups by name.
    pub last_series: Vec<Option<(SeriesContext, u32)>>,
    /// The same for each label.
    pub last_label_series: Vec<Option<(SeriesContext, u32)>>,
    /// Counts the apps so far.
    pub app_number: u32,
    /// The labels of its batch, and the sets that refer to them.
    pub labels: Vec<HashedLabel<'a>>,
    pub label_table: &'a LabelTable<'a>,
    /// The time of its newest event so far.
    pub newest_ms: u64,
    /// Its batch, if that has annotations.
    pub annotated: Option<&'a Batch<'a>>,
    /// The number of the series of each event so far, if the batch has annotations.
    pub series: Vec<u32>,
}

/// The number of an app in its batch, an hour, and the index of the label that shares the series of a route, or [`NO_LABEL`].
pub type SeriesContext = (u32, Hour, u32);

const NO_LABEL: u32 = u32::MAX;

impl Pass<'_> {
    /// Returns whether a label shares the series of the app's routes, see [`LabelName::per_route`].
    #[inline(always)]
    fn is_per_route(&self, app: &OpenApp, label: u32) -> bool {
        self.labels[label as usize].name == LabelName::per_route(app.id.as_str())
    }

    /// Adds an event to the series of its route, with its version or operation. Returns about how many more bytes its cell takes in a
    /// checkpoint.
    #[inline(always)]
    pub fn add_to_route(&mut self, app: &mut OpenApp, event: Placed, admission: &mut Admission<'_>) -> usize {
        let series = if event.detail.route == 0 { 0 } else { self.series_of_route(app, event, admission) };
        if self.annotated.is_some() {
            self.series.push(series);
        }
        app.by_route.add_detailed(
            CellKey::new(event.window, series),
            event.value,
            event.detail,
            event.is_late,
            self.config,
        )
    }

    #[inline(always)]
    fn series_of_route(&mut self, app: &mut OpenApp, event: Placed, admission: &mut Admission<'_>) -> u32 {
        let index = event.detail.route as usize - 1;
        let hour = event.window.hour();
        let members = self.label_table.members(event.labels).iter().copied();
        let label = members.rev().find(|label| self.is_per_route(app, *label)).unwrap_or(NO_LABEL);
        let context = (self.app_number, hour, label);
        let is_not_found = event.detail.outcome.status() == Some(404);
        match self.last_series[index] {
            Some((known, series)) if known == context && !is_not_found => series,
            _ => self.look_up_route(app, index, context, is_not_found && !is_companion(app.id.as_str()), admission),
        }
    }

    fn look_up_route(
        &mut self,
        app: &mut OpenApp,
        index: usize,
        context: SeriesContext,
        is_not_found: bool,
        admission: &mut Admission<'_>,
    ) -> u32 {
        let (_, hour, label) = context;
        let label = self.labels.get(label as usize);
        let mut route = self.routes[index];
        if is_not_found {
            // A route that has events in this hour has its place.
            if let Some(series) = app.by_route.series.current(SeriesName { route: Some(&route), label }, hour) {
                return series;
            }
            route = admission.routes.name_of_not_found(&app.id, hour.day(), route, admission.stored_routes);
        }
        let series = app.by_route.series.number(&app.id, SeriesName { route: Some(&route), label }, hour, admission);
        if !is_not_found {
            self.last_series[index] = Some((context, series));
        }
        series
    }

    /// Finds the candidates among the events that were added last. Returns about how many bytes they take in a checkpoint.
    pub fn add_candidates(
        &self,
        app: &mut OpenApp,
        events: &[(EventTime, ResponseTime)],
        details: &[Detail],
        labels: &[LabelSet],
        thresholds: &mut Thresholds,
    ) -> usize {
        let Some(batch) = self.annotated else { return 0 };
        let first = self.series.len() - events.len();
        // The rotation tells an app from a route of the same name.
        let app_hash = open_apps::hash(app.id.as_str()).rotate_left(7);
        let mut text = String::new();
        let mut bytes = 0;
        for (index, (&(time, response_time), &series)) in events.iter().zip(&self.series[first..]).enumerate() {
            if !self.minutes.contains(&Minute::at(time)) {
                continue;
            }
            let route = app_hash ^ app.by_route.series.hash(series);
            if let Some(link) = batch.link(first + index).map(|hash| Link::at(time, hash))
                && thresholds.admit_link(route, link)
            {
                bytes += app.candidates.get_or_insert_default().push_link(series, link);
            }
            let (trace_id, message) = batch.annotation(first + index);
            let event =
                Exemplar { time, response_time, outcome: details[index].outcome, trace_id, message, labels: "" };
            if !(trace_id.is_none() && message.is_empty()) && thresholds.admit(route, &event) {
                Exemplar::write_labels(self.label_table.of(labels.get(index).copied().unwrap_or_default()), &mut text);
                bytes += app.candidates.get_or_insert_default().push(series, Exemplar { labels: &text, ..event });
            }
        }
        bytes
    }

    /// Like [`Pass::add_to_route`], for the series of its other labels.
    pub fn add_to_labels(
        &mut self,
        app: &mut OpenApp,
        event: Placed,
        admission: &mut Admission<'_>,
        pending_max: usize,
    ) -> usize {
        let per_route = LabelName::per_route(app.id.as_str());
        let by_label = app.by_label.get_or_insert_default();
        by_label.expect_details();
        let context = (self.app_number, event.window.hour(), NO_LABEL);
        let mut bytes = 0;
        for index in self.label_table.members(event.labels).iter().map(|index| *index as usize) {
            let label = &self.labels[index];
            if event.detail.route != 0 && label.name == per_route {
                continue;
            }
            let series = match self.last_label_series[index] {
                Some((known, series)) if known == context => series,
                _ => {
                    let name = SeriesName { route: None, label: Some(label) };
                    let series = by_label.series.number(&app.id, name, context.1, admission);
                    self.last_label_series[index] = Some((context, series));
                    series
                }
            };
            if series != 0 {
                let cell = CellKey::new(event.window, series);
                bytes += by_label.add_detailed(cell, event.value, event.detail, event.is_late, self.config);
            }
        }
        bytes + by_label.record_if_full(pending_max, self.config)
    }
}

/// An event with optional fields, whose window is known.
#[derive(Clone, Copy)]
pub struct Placed {
    pub window: WindowKey,
    pub is_late: bool,
    pub value: ResponseTime,
    pub detail: Detail,
    pub labels: LabelSet,
}
