//! Collects the rows of a cluster's report from several rankings, and chooses those of its tables. Pure.

use hourmark_console::output::row::Row;
use hourmark_model::domain::Route;
use hourmark_report::{AppRoutes, ROWS_MAX, Regressions};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Each app in the tables has at least this many of its routes, however busy the other apps are.
const APP_ROUTES_MIN: usize = 20;

/// Adds those of the `further` rows that are not among the `rows` yet, and puts the busiest first.
pub fn add(rows: &mut Vec<Row>, mut further: Vec<Row>) {
    let known = BTreeSet::from_iter(rows.iter().map(|row| (&row.context.app_id, &row.context.route)));
    further.retain(|row| !known.contains(&(&row.context.app_id, &row.context.route)));
    rows.append(&mut further);
    rows.sort_by_key(|row| Reverse(row.measured.numbers.count));
}

/// Adds up the routes of an app. `routes` must have all of them.
pub fn app_routes(app: &Row, routes: &[Row]) -> AppRoutes {
    let own = Vec::from_iter(routes.iter().filter(|route| route.context.app_id == app.context.app_id));
    let requests: u64 = own.iter().map(|route| route.measured.numbers.count).sum();
    AppRoutes {
        count: own.len() as u64,
        count_without_route: app.measured.numbers.count.saturating_sub(requests),
        has_overflow: own.iter().any(|route| route.context.route.as_deref() == Some(Route::OTHER)),
    }
}

/// Returns the routes that the tables have for these apps: the busiest of all apps, the busiest of each app, and those with problems.
pub fn shown_routes(apps: &[Row], routes: Vec<Row>, regressions: &Regressions) -> Vec<Row> {
    let mut by_app: BTreeMap<String, (usize, Vec<Row>)> = BTreeMap::new();
    for (place, route) in routes.into_iter().enumerate() {
        let (busiest, own) = by_app.entry(route.context.app_id.clone()).or_default();
        *busiest += usize::from(place < ROWS_MAX);
        own.push(route);
    }
    let mut shown = Vec::new();
    for app in apps.iter().map(|app| &app.context.app_id) {
        let (busiest, mut own) = by_app.remove(app).unwrap_or_default();
        regressions.cut_routes(app, &mut own, busiest.max(APP_ROUTES_MIN), |route| {
            (route.context.route.as_deref().unwrap_or_default(), &route.measured)
        });
        shown.append(&mut own);
    }
    shown
}
