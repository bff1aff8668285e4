//! The values of a label and the events without it add up to the app, and each value has the events that clients sent for it. The same
//! holds for the routes of a version.
//!
//! Source: docs/guides/labels.md.

use super::groups::{LABEL_FIELDS, ROUTE_FIELDS, check_groups};
use super::violation::Violation;
use crate::oracle::Bounds;
use serde_json::Value;

/// Rankings of one app over all hours.
#[derive(Debug)]
pub struct LabelRankings {
    /// With `group_by=version`.
    pub versions: Value,
    /// With `group_by=instance`.
    pub instances: Value,
    /// With `group_by=region`.
    pub regions: Value,
    /// One version, and its ranking with `group_by=route`.
    pub routes: (&'static str, Value),
}

/// Checks the rankings.
pub fn labels_add_up(place: &str, found: &LabelRankings, bounds: &Bounds) -> Result<(), Violation> {
    let violation = |what: &str, detail: String| Violation::new("labels-add-up", format!("{place}, {what}: {detail}"));
    check_groups(&found.versions, &LABEL_FIELDS, bounds, |cell| cell.labels.version)
        .map_err(|detail| violation("by version", detail))?;
    check_groups(&found.instances, &LABEL_FIELDS, bounds, |cell| cell.labels.instance)
        .map_err(|detail| violation("by instance", detail))?;
    check_groups(&found.regions, &LABEL_FIELDS, bounds, |cell| cell.labels.instance)
        .map_err(|detail| violation("by region", detail))?;
    let (version, routes) = &found.routes;
    let of_version = bounds.filtered(|cell| cell.labels.version == Some(*version));
    check_groups(routes, &ROUTE_FIELDS, &of_version, |cell| cell.route)
        .map_err(|detail| violation(&format!("version {version} by route"), detail))
}
