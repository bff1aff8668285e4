//! Converts the rows of responses to those of tables. Pure.

use hourmark_console::output::row::{Context, Row};
use hourmark_query::response::overview::{Point, TopApp, TopGroup, TopResponse, TopRoute};
use hourmark_query::response::{HourResponse, SummaryResponse};
use hourmark_result_rows::{Comparison, Coverage, Measured};

/// Converts an hour.
pub fn of_hour(HourResponse { app_id, hour, state, numbers, coverage, .. }: HourResponse) -> Row {
    let context =
        Context { app_id, from: hour, state: Some(state.as_str().to_owned()), coverage, ..Context::default() };
    Row { measured: Measured { numbers, below: None, apdex: None, slo: None, histogram: None }, context }
}

/// Converts a point of a series.
pub fn of_point(Point { times, measured, coverage }: Point) -> Row {
    Row { measured, context: Context { from: times.from, to: Some(times.to), coverage, ..Context::default() } }
}

/// Converts a summary.
pub fn of_summary(SummaryResponse { app_id, from, to, hours, measured, change, caveats, .. }: SummaryResponse) -> Row {
    let change = change.map(Box::new);
    let coverage = caveats.coverage;
    let context = Context { app_id, from, to: Some(to), hours: Some(hours), change, coverage, ..Context::default() };
    Row { measured, context }
}

/// Returns the apps, the routes or the label values of a ranking.
pub fn ranked(top: &TopResponse) -> Vec<Row> {
    let apps = top.apps.iter().map(|TopApp { app_id, measured, change, curve, coverage }| {
        row(Some(app_id), None, measured, change.as_ref(), curve.as_deref(), coverage.as_ref())
    });
    let routes = top.routes.iter().flatten().map(|TopRoute { app_id, route, measured, change, curve }| {
        row(app_id.as_deref(), Some(route), measured, change.as_ref(), curve.as_deref(), None)
    });
    let groups = top.groups.iter().flatten().map(|TopGroup { app_id, value, measured, change, curve }| {
        row(app_id.as_deref(), Some(value), measured, change.as_ref(), curve.as_deref(), None)
    });
    apps.chain(routes).chain(groups).collect()
}

/// Returns the total of a ranking under a name, unless there are no events.
pub fn total(top: &TopResponse, name: &str) -> Option<Row> {
    Some(row(Some(name), None, top.total.as_ref()?, top.change.as_ref(), None, top.caveats.coverage.as_ref()))
}

fn row(
    app: Option<&str>,
    route: Option<&str>,
    measured: &Measured,
    change: Option<&Comparison>,
    curve: Option<&[Option<f64>]>,
    coverage: Option<&Coverage>,
) -> Row {
    let context = Context {
        app_id: app.unwrap_or_default().to_owned(),
        route: route.map(str::to_owned),
        change: change.cloned().map(Box::new),
        curve: curve.map(<[_]>::to_vec),
        coverage: coverage.cloned(),
        ..Context::default()
    };
    Row { measured: measured.clone(), context }
}
