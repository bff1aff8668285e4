//! The report as data. Its JSON has the fields of `/v1/top`, and all other outputs are made from it.

use super::baseline::Baseline;
use super::check::Evaluation;
use super::examples::ExampleLists;
use super::matching::mismatch;
use super::run::{App, Row, Run};
use hourmark_model::domain::{EventTime, Rollup, Route};
use hourmark_query::request::measures::Measures;
use hourmark_result_rows::{Comparison, Measured};
use serde::Serialize;
use std::cmp::Reverse;

/// The whole report.
#[derive(Serialize)]
pub struct Document<'a> {
    #[serde(flatten)]
    pub source: Provenance<'a>,
    pub app_count: usize,
    /// The busiest first.
    pub apps: Vec<AppEntry<'a>>,
    pub total: Entry,
    /// The change of `total`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Comparison>,
    /// The baseline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compared: Option<Provenance<'a>>,
    /// Says so if the variation between runs is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caveat: Option<&'static str>,
    /// Says so if most requests have no row in the baseline.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mismatch: Option<String>,
    /// The apps and routes that only the baseline has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Missing<'a>>,
    pub conditions: &'a [Evaluation],
    #[serde(flatten)]
    pub examples: Option<&'a ExampleLists>,
}

/// Where and when the events of a run are from.
#[derive(Serialize)]
pub struct Provenance<'a> {
    pub files: &'a [String],
    pub from: String,
    /// Exclusive: 1 ms after the last event.
    pub to: String,
    pub active_seconds: f64,
}

/// The statistics of a rollup.
#[derive(Serialize)]
pub struct Entry {
    #[serde(flatten)]
    pub measured: Measured,
    pub rate_per_second: Option<f64>,
}

#[derive(Serialize)]
pub struct AppEntry<'a> {
    pub app_id: &'a str,
    #[serde(flatten)]
    pub entry: Entry,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Comparison>,
    pub route_count: usize,
    pub count_without_route: u64,
    pub overflowed: bool,
    /// The busiest first.
    pub routes: Vec<RouteEntry<'a>>,
}

#[derive(Serialize)]
pub struct RouteEntry<'a> {
    pub route: &'a str,
    #[serde(flatten)]
    pub entry: Entry,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub change: Option<Comparison>,
}

#[derive(Serialize)]
pub struct Missing<'a> {
    pub app_id: &'a str,
    /// `None` if the whole app is missing.
    pub route: Option<&'a str>,
}

/// Measures the rollups of a run.
struct Meter<'a> {
    run: &'a Run,
    measures: &'a Measures,
    baseline: Option<&'a Baseline>,
    /// The number of routes in all apps.
    route_count: usize,
}

impl<'a> Document<'a> {
    pub fn new(
        run: &'a Run,
        baseline: Option<&'a Baseline>,
        conditions: &'a [Evaluation],
        measures: &Measures,
    ) -> Self {
        let meter = Meter { run, measures, baseline, route_count: run.apps.values().map(|app| app.routes.len()).sum() };
        let caveat = baseline.and_then(Baseline::caveat);
        let baseline = baseline.map(Baseline::sum);
        let mut apps = Vec::new();
        for (name, app) in &run.apps {
            apps.push(meter.app(name, app));
        }
        apps.sort_by_key(|app| Reverse(app.entry.measured.numbers.count));
        Document {
            source: Provenance::of(run),
            app_count: apps.len(),
            apps,
            total: meter.entry(&run.total),
            change: meter.change(Row::Total, 1),
            caveat,
            compared: baseline.map(Provenance::of),
            mismatch: baseline.and_then(|baseline| mismatch(run, baseline)),
            missing: baseline.map(|baseline| missing(run, baseline)).unwrap_or_default(),
            conditions,
            examples: run.examples.as_ref(),
        }
    }

    /// Returns advice for the apps whose routes look wrong.
    pub fn notices(&self) -> impl Iterator<Item = String> {
        self.apps.iter().flat_map(|app| {
            let routes = Vec::from_iter(app.routes.iter().map(|route| (route.route, &route.entry.measured.numbers)));
            hourmark_result_rows::notices(app.app_id, &app.entry.measured.numbers, &routes)
        })
    }
}

impl<'a> Provenance<'a> {
    fn of(run: &'a Run) -> Provenance<'a> {
        Provenance {
            files: &run.files,
            from: run.first.to_string(),
            to: EventTime(run.last.0 + 1).to_string(),
            active_seconds: run.active_ms as f64 / 1000.0,
        }
    }
}

impl Meter<'_> {
    fn app<'a>(&self, name: &'a str, app: &'a App) -> AppEntry<'a> {
        let mut routes = Vec::new();
        for (route, rollup) in &app.routes {
            let change = self.change(Row::Route(name, route), self.route_count);
            routes.push(RouteEntry { route, entry: self.entry(rollup), change });
        }
        routes.sort_by_key(|route| Reverse(route.entry.measured.numbers.count));
        AppEntry {
            app_id: name,
            entry: self.entry(&app.rollup),
            change: self.change(Row::App(name), self.run.apps.len()),
            route_count: routes.len(),
            count_without_route: app.rollup.count().saturating_sub(app.routes.values().map(Rollup::count).sum()),
            overflowed: app.routes.contains_key(Route::OTHER),
            routes,
        }
    }

    fn entry(&self, rollup: &Rollup) -> Entry {
        Entry { measured: self.measures.of(rollup), rate_per_second: self.run.rate(rollup) }
    }

    /// Compares a row that is one of `rows` of its kind.
    fn change(&self, row: Row<'_>, rows: usize) -> Option<Comparison> {
        let noise = self.baseline?.noise(self.run, row, rows)?;
        let sum = self.baseline?.sum();
        Some(self.measures.compare(&noise, sum.row(row)?.0, self.run.span_ratio(sum)))
    }
}

fn missing<'a>(run: &Run, baseline: &'a Run) -> Vec<Missing<'a>> {
    let mut missing = Vec::new();
    for (app_id, before) in &baseline.apps {
        let Some(app) = run.apps.get(app_id) else {
            missing.push(Missing { app_id, route: None });
            continue;
        };
        for route in before.routes.keys().filter(|route| !app.routes.contains_key(*route)) {
            missing.push(Missing { app_id, route: Some(route.as_str()) });
        }
    }
    missing
}
