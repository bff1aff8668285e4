//! An app's routes and its events without a route add up to the app, and each has the events that clients sent for it.
//!
//! Source: docs/internals/decisions/0023-errors-routes-and-minutes.md.

use super::groups::{ROUTE_FIELDS, check_groups};
use super::violation::Violation;
use crate::oracle::Bounds;
use serde_json::Value;

/// Checks the ranking of all routes of an app over all hours.
pub fn routes_add_up(place: &str, ranking: &Value, bounds: &Bounds) -> Result<(), Violation> {
    check_groups(ranking, &ROUTE_FIELDS, bounds, |cell| cell.route)
        .map_err(|detail| Violation::new("routes-add-up", format!("{place}: {detail}")))
}
