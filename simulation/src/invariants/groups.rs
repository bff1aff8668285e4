//! Checks a ranking that divides an app into groups: its routes, or the values of a label.

use crate::counts::Counts;
use crate::oracle::{Bounds, Cell};
use serde_json::Value;

/// The names of a ranking's fields.
pub(super) struct Fields {
    rows: &'static str,
    name: &'static str,
    rest: &'static str,
}

pub(super) const ROUTE_FIELDS: Fields = Fields { rows: "routes", name: "route", rest: "count_without_route" };
pub(super) const LABEL_FIELDS: Fields = Fields { rows: "groups", name: "value", rest: "count_without_label" };

/// Checks that the groups and the events without a group add up to the total, and that each of them is within the bounds.
pub(super) fn check_groups(
    ranking: &Value,
    fields: &Fields,
    bounds: &Bounds,
    group_of: fn(&Cell) -> Option<&'static str>,
) -> Result<(), String> {
    let mut groups = Vec::new();
    for row in ranking[fields.rows].as_array().map(Vec::as_slice).unwrap_or_default() {
        groups.push((row[fields.name].as_str(), Counts::read(row)?));
    }
    let total = Counts::read(&ranking["total"])?;
    let grouped: Counts = groups.iter().map(|(_, counts)| *counts).sum();
    let ungrouped = ranking[fields.rest].as_u64().unwrap_or(0);
    let Some(rest) = total.without(grouped).filter(|rest| rest.total() == ungrouped) else {
        let Fields { rows, rest, .. } = fields;
        return Err(format!("the {rows} have {grouped:?} and {rest} is {ungrouped}, but the total is {total:?}"));
    };
    groups.push((None, rest));
    let found = groups.into_iter().flat_map(|(group, counts)| counts.by_kind(group));
    bounds.check(found, |cell| Some((group_of(cell), cell.kind)))
}
