//! An app's routes and its events without a route add up to the app, and each has the events that clients sent for it.
//!
//! Source: docs/internals/decisions/0023-errors-routes-and-minutes.md.

use super::violation::Violation;
use crate::counts::Counts;
use crate::oracle::Bounds;
use serde_json::Value;

/// Checks the ranking of all routes of an app over all hours.
pub fn routes_add_up(place: &str, ranking: &Value, bounds: &Bounds) -> Result<(), Violation> {
    check(ranking, bounds).map_err(|detail| Violation::new("routes-add-up", format!("{place}: {detail}")))
}

fn check(ranking: &Value, bounds: &Bounds) -> Result<(), String> {
    let mut routes = Vec::new();
    for row in ranking["routes"].as_array().map(Vec::as_slice).unwrap_or_default() {
        routes.push((row["route"].as_str(), Counts::read(row)?));
    }
    let app = Counts::read(&ranking["total"])?;
    let with_route: Counts = routes.iter().map(|(_, counts)| *counts).sum();
    let without_route = ranking["count_without_route"].as_u64().unwrap_or(0);
    let Some(rest) = app.without(with_route).filter(|rest| rest.total() == without_route) else {
        return Err(format!(
            "the routes have {with_route:?} and {without_route} events have no route, but the app has {app:?}"
        ));
    };
    routes.push((None, rest));
    let found = routes.into_iter().flat_map(|(route, counts)| counts.by_kind(route));
    bounds.check(found, |cell| Some((cell.route, cell.kind)))
}
