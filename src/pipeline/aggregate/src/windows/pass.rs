//! Adds the events of one batch to the series of their routes and labels, and to the candidates for exemplars. Pure.

use super::cells::{CellKey, WindowKey};
use super::exemplars::Thresholds;
use super::imports::Arrival;
use super::label_sets::ResolvedSets;
use super::open_apps::{self, OpenApp};
use super::routes::RouteName;
use super::series::{Admission, SeriesName};
use super::watermark::Watermark;
use hourmark_model::domain::{EventTime, Exemplar, Hour, Link, Minute, ResponseTime, SketchConfig, is_companion};
use hourmark_model::format::{Batch, Detail, LabelSet, Repetitions};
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
    /// Counts the apps so far.
    pub app_number: u32,
    /// The label sets of its batch.
    pub label_sets: ResolvedSets<'a>,
    /// The repetitions of the rows that are still to come, if its batch has any.
    pub repetitions: &'a [Repetitions],
    /// The time of its newest event so far.
    pub newest_ms: u64,
    /// Its batch, if that has annotations.
    pub annotated: Option<&'a Batch<'a>>,
    /// The number of the series of each event so far, if the batch has annotations.
    pub series: Vec<u32>,
}

/// The number of an app in its batch, an hour, and the index of the label that shares the series of a route.
pub type SeriesContext = (u32, Hour, Option<u32>);

impl Pass<'_> {
    /// Begins the events of another app.
    #[inline]
    pub fn begin_app(&mut self, app: &str) {
        self.app_number += 1;
        self.label_sets.begin_app(app);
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
            event.repetitions,
            event.is_late,
            self.config,
        )
    }

    #[inline(always)]
    fn series_of_route(&mut self, app: &mut OpenApp, event: Placed, admission: &mut Admission<'_>) -> u32 {
        let index = event.detail.route as usize - 1;
        let hour = event.window.hour();
        let context = (self.app_number, hour, self.label_sets.per_route(event.labels));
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
        let label = label.map(|index| self.label_sets.label(index));
        let mut route = self.routes[index];
        if is_not_found {
            // A route that has events in this hour has its place.
            if let Some(series) = app.by_route.series.current(SeriesName::new(Some(&route), label), hour) {
                return series;
            }
            route = admission.routes.name_of_not_found(&app.id, hour.day(), route, admission.stored_routes);
        }
        let series = app.by_route.series.number(&app.id, SeriesName::new(Some(&route), label), hour, admission);
        if !is_not_found {
            self.last_series[index] = Some((context, series));
        }
        series
    }

    /// Finds the candidates among the events that were added last.
    pub fn add_candidates(
        &mut self,
        app: &mut OpenApp,
        events: &[(EventTime, ResponseTime)],
        details: &[Detail],
        labels: &[LabelSet],
        thresholds: &mut Thresholds,
    ) {
        let Some(batch) = self.annotated else { return };
        let first = self.series.len() - events.len();
        // The rotation tells an app from a route of the same name.
        let app_hash = open_apps::hash(app.id.as_str()).rotate_left(7);
        for (index, (&(time, response_time), &series)) in events.iter().zip(&self.series[first..]).enumerate() {
            if !self.minutes.contains(&Minute::at(time)) {
                continue;
            }
            let route = app_hash ^ app.by_route.series.hash(series);
            if let Some(link) = batch.link(first + index).map(|hash| Link::at(time, hash))
                && thresholds.admit_link(route, link)
            {
                app.candidates.get_or_insert_default().push_link(series, link);
            }
            let (trace_id, message) = batch.annotation(first + index);
            let event =
                Exemplar { time, response_time, outcome: details[index].outcome, trace_id, message, labels: "" };
            if !(trace_id.is_none() && message.is_empty()) && thresholds.admit(route, &event) {
                let candidates = app.candidates.get_or_insert_default();
                let labels = self.label_sets.text(labels.get(index).copied().unwrap_or_default(), candidates);
                candidates.push(series, &event, labels);
            }
        }
    }

    /// Adds an event to the series of its set of labels, and to those of the labels that are stored apart.
    pub fn add_to_labels(
        &mut self,
        app: &mut OpenApp,
        event: Placed,
        admission: &mut Admission<'_>,
        pending_max: usize,
    ) {
        let by_label = app.by_label.get_or_insert_default();
        by_label.expect_details();
        let context = (event.window.hour(), event.detail.route != 0);
        let all_series = self.label_sets.series(event.labels, context, &app.id, &mut by_label.series, admission);
        for series in all_series.iter().filter(|series| **series != 0) {
            let cell = CellKey::new(event.window, *series);
            by_label.add_detailed(cell, event.value, event.detail, event.repetitions, event.is_late, self.config);
        }
        by_label.record_if_full(pending_max, self.config);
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
    pub repetitions: Repetitions,
}
