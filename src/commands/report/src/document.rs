//! The report as data. Its JSON has the fields of `/v1/top`, and all other outputs are made from it.

use super::baseline::Baseline;
use super::check::Evaluation;
use super::examples::ExampleLists;
use super::matching::mismatch;
use super::run::{App, Row, Run};
use super::sections::Highlights;
use hourmark_console::output::row::{self, Context};
use hourmark_model::domain::{EventTime, Rollup, Route};
use hourmark_model::zone::Zone;
use hourmark_query::judge::Judge;
use hourmark_query::request::measures::Measures;
use hourmark_result_rows::{Comparison, Measured};
use serde::{Serialize, Serializer};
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
    /// Present in the report of a cluster.
    #[serde(flatten)]
    pub highlights: Option<&'a Highlights>,
}

/// Where and when the events of a run are from.
#[derive(Serialize)]
pub struct Provenance<'a> {
    pub files: &'a [String],
    pub from: String,
    /// Exclusive: 1 ms after the last event.
    pub to: String,
    /// The divisor of rates. It is unknown for the earlier range of a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub active_seconds: Option<f64>,
    /// The range of a cluster, in words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub period: Option<&'a str>,
    /// The zone that was named for files. A cluster's is in its [`Highlights`].
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "zone_name")]
    pub tz: Option<&'a Zone>,
}

fn zone_name<S: Serializer>(zone: &Option<&Zone>, serializer: S) -> Result<S::Ok, S::Error> {
    zone.map(Zone::to_string).serialize(serializer)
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
    /// Includes the routes that `routes` leaves out.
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
            highlights: None,
        }
    }

    /// Returns each app, followed by its routes.
    pub fn rows(&self) -> Vec<row::Row> {
        let mut rows = Vec::new();
        for app in &self.apps {
            let routes = app.routes.iter().map(|route| (Some(route.route), &route.entry, &route.change));
            for (route, entry, change) in [(None, &app.entry, &app.change)].into_iter().chain(routes) {
                let context = Context {
                    app_id: app.app_id.to_owned(),
                    route: route.map(str::to_owned),
                    change: change.clone().map(Box::new),
                    ..Context::default()
                };
                rows.push(row::Row { measured: entry.measured.clone(), context });
            }
        }
        rows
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
            active_seconds: Some(run.active_ms as f64 / 1000.0),
            period: None,
            tz: run.zone.as_ref(),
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
        let judge = Judge::new(sum.row(row)?.0, &noise, [sum.missing, self.run.missing]);
        Some(self.measures.compare(judge, self.run.span_ratio(sum)))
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
