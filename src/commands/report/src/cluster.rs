//! Prints the report of a cluster's time range, which `hourmark-cli` has fetched, in the tables and on the page of a run.

use super::document::{AppEntry, Document, Entry, Provenance, RouteEntry};
use super::page::{Charts, PageData};
use super::sections::Highlights;
use super::verdict::{self, Format};
use hourmark_console::failure::Outcome;
use hourmark_console::output::row::Row;
use hourmark_query::response::overview::Point;
use hourmark_result_rows::{Comparison, Measured, Times};
use std::collections::BTreeMap;

/// What a cluster has reported about a time range.
pub struct ClusterReport {
    /// Names the selected apps.
    pub subject: String,
    /// The time range.
    pub range: Period,
    /// The range before it, if the rows have changes.
    pub compared: Option<Period>,
    /// All selected apps together.
    pub total: Row,
    /// The apps of the tables.
    pub apps: Ranked,
    /// Their routes in the tables.
    pub routes: Ranked,
    /// What all routes of each of these apps add up to.
    pub app_routes: BTreeMap<String, AppRoutes>,
    /// What comes before the tables.
    pub highlights: Highlights,
}

/// A time range of a report.
pub struct Period {
    /// Its ends.
    pub times: Times,
    /// The same for people, in their time zone.
    pub text: String,
}

/// All routes of an app, including those that the tables leave out.
#[derive(Debug, Clone, Copy)]
pub struct AppRoutes {
    /// Their number.
    pub count: u64,
    /// The requests of the app that have none of them.
    pub count_without_route: u64,
    /// Whether some routes count as `(other)`.
    pub has_overflow: bool,
}

/// Some rows of a ranking.
pub struct Ranked {
    /// The rows, the busiest first. The page shows the histograms that those of apps have.
    pub rows: Vec<Row>,
    /// The number of rows without a limit.
    pub count: u64,
    /// The time that their counts are divided by.
    pub seconds: f64,
    /// The rows whose rates end earlier, because a source has read only a part of the time.
    pub read: Option<Box<Ranked>>,
}

/// The points of a page's charts.
pub struct Curves {
    /// The length of a step.
    pub step_ms: u64,
    /// Whether some hours or days are left out.
    pub has_selected_hours: bool,
    /// Those of the total, with histograms. There is at least one.
    pub total: Vec<Point>,
    /// Those of the first apps.
    pub apps: Vec<Vec<Point>>,
}

impl ClusterReport {
    /// Prints it to stdout.
    pub fn print(&self, format: Option<Format>) -> Outcome {
        verdict::print_document(&self.document(), format)
    }

    /// Returns the data of its page as JSON.
    pub fn page_data(&self, curves: Curves) -> String {
        let charts = |row: &Row, points| Charts {
            histogram: row.measured.histogram.clone().unwrap_or_default(),
            points,
            baseline_points: Vec::new(),
        };
        let mut of_apps = curves.apps.into_iter();
        let page = PageData {
            report: self.document(),
            sections: self.highlights.sections_for_people(),
            step_ms: curves.step_ms,
            baseline_step_ms: None,
            has_selected_hours: curves.has_selected_hours,
            total: charts(&self.total, curves.total),
            apps: self.apps.rows.iter().map(|app| charts(app, of_apps.next().unwrap_or_default())).collect(),
        };
        serde_json::to_string(&page).expect("a report is valid JSON")
    }

    fn document(&self) -> Document<'_> {
        Document {
            source: Provenance { active_seconds: Some(self.apps.seconds), ..self.provenance(&self.range) },
            app_count: self.apps.count as usize,
            apps: self.apps.rows.iter().map(|app| self.app(app)).collect(),
            total: self.apps.total_entry(&self.total),
            change: self.change(&self.total),
            compared: self.compared.as_ref().map(|period| self.provenance(period)),
            caveat: None,
            mismatch: None,
            missing: Vec::new(),
            conditions: &[],
            examples: None,
            highlights: Some(&self.highlights),
        }
    }

    fn provenance<'a>(&'a self, Period { times, text }: &'a Period) -> Provenance<'a> {
        Provenance {
            files: std::slice::from_ref(&self.subject),
            from: times.from.clone(),
            to: times.to.clone(),
            active_seconds: None,
            period: Some(text),
            tz: None,
        }
    }

    fn app<'a>(&'a self, app: &'a Row) -> AppEntry<'a> {
        let own = self.routes.rows.iter().filter(|route| route.context.app_id == app.context.app_id);
        let routes = Vec::from_iter(own.map(|row| RouteEntry {
            route: row.context.route.as_deref().unwrap_or_default(),
            entry: self.routes.entry(row),
            change: self.change(row),
        }));
        let all = self.app_routes[&app.context.app_id];
        AppEntry {
            app_id: &app.context.app_id,
            entry: self.apps.entry(app),
            change: self.change(app),
            route_count: all.count as usize,
            count_without_route: all.count_without_route,
            overflowed: all.has_overflow,
            routes,
        }
    }

    fn change(&self, row: &Row) -> Option<Comparison> {
        let change = row.context.change.as_deref().filter(|_| self.compared.is_some())?;
        Some(Comparison { before: without_histogram(&change.before), ..change.clone() })
    }
}

impl Ranked {
    fn entry(&self, row: &Row) -> Entry {
        let read = self.read.as_deref().and_then(|read| read.rate(read.row_like(row)?));
        Entry { measured: without_histogram(&row.measured), rate_per_second: read.or(self.rate(row)) }
    }

    /// The rate of the total is the sum of the rates of its rows.
    fn total_entry(&self, total: &Row) -> Entry {
        let unread = |row: &Row| Some(self.entry(row).rate_per_second? - self.rate(row)?);
        let rate_per_second = self.rate(total).map(|rate| rate + self.rows.iter().filter_map(unread).sum::<f64>());
        Entry { measured: without_histogram(&total.measured), rate_per_second }
    }

    fn rate(&self, row: &Row) -> Option<f64> {
        (self.seconds > 0.0).then(|| row.measured.numbers.count as f64 / self.seconds)
    }

    fn row_like(&self, other: &Row) -> Option<&Row> {
        let other = &other.context;
        self.rows.iter().find(|row| row.context.app_id == other.app_id && row.context.route == other.route)
    }
}

/// Keeps the JSON output the same with and without a page.
fn without_histogram(measured: &Measured) -> Measured {
    Measured { histogram: None, ..measured.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_console::output::row::Context;
    use serde_json::json;

    fn row(app: &str, count: u64) -> Row {
        let numbers = json!({"count": count, "late": 0, "sum_ms": 1, "average_ms": 1, "min_ms": 1, "max_ms": 1,
            "median_ms": 1, "quantiles": [], "relative_accuracy": 0.01});
        let context = Context { app_id: app.to_owned(), ..Context::default() };
        Row { measured: serde_json::from_str(&numbers.to_string()).unwrap(), context }
    }

    #[test]
    fn the_rate_of_an_app_ends_where_its_source_has_read() {
        let read = Ranked { rows: vec![row("shop", 18_000)], count: 1, seconds: 180.0, read: None };
        let rows = vec![row("shop", 21_000), row("web", 15_000)];
        let apps = Ranked { rows, count: 2, seconds: 300.0, read: Some(Box::new(read)) };
        let entries = [apps.entry(&apps.rows[0]), apps.entry(&apps.rows[1]), apps.total_entry(&row("", 36_000))];
        assert_eq!(entries.map(|entry| entry.rate_per_second), [100.0, 50.0, 150.0].map(Some));
    }
}
