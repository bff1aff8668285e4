//! The values of a label and the events without it add up to the app, and each value has the events that clients sent for it. The same
//! holds for the routes of a version, and for combinations of labels. A combination has no events of the hours that it names as left out,
//! which are those from before all nodes were upgraded.
//!
//! Source: docs/guides/labels.md.

use super::groups::{LABEL_FIELDS, ROUTE_FIELDS, check_groups};
use super::violation::Violation;
use crate::answer::hour_of_text;
use crate::oracle::{Bounds, Cell};
use serde_json::Value;

/// The instance that a combination selects. Its events have a version or none.
pub const COMBINED_INSTANCE: &str = "b";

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
    /// The ranking of that version with `group_by=instance`.
    pub instances_of_version: Value,
    /// With `group_by=version`, and with both the instance and the region [`COMBINED_INSTANCE`].
    pub versions_of_instance: Value,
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
        .map_err(|detail| violation(&format!("version {version} by route"), detail))?;
    check_combination(&found.instances_of_version, &of_version, |cell| cell.labels.instance)
        .map_err(|detail| violation(&format!("version {version} by instance"), detail))?;
    let of_instance = bounds.filtered(|cell| cell.labels.instance == Some(COMBINED_INSTANCE));
    check_combination(&found.versions_of_instance, &of_instance, |cell| cell.labels.version)
        .map_err(|detail| violation("one instance and region by version", detail))
}

fn check_combination(
    ranking: &Value,
    bounds: &Bounds,
    group_of: fn(&Cell) -> Option<&'static str>,
) -> Result<(), String> {
    let labels = ranking["coverage"]["labels_apart"].as_array().into_iter().flatten();
    let left_out = Vec::from_iter(labels.flat_map(|label| label["hours"].as_array().into_iter().flatten()));
    let hour = |time: &Value| hour_of_text(time.as_str()?);
    let is_left_out = |cell: &Cell| {
        left_out.iter().any(|hours| (hour(&hours["from"])..hour(&hours["to"])).contains(&Some(cell.minute.hour())))
    };
    check_groups(ranking, &LABEL_FIELDS, &bounds.filtered(|cell| !is_left_out(cell)), group_of)
}
