//! Minutes add up to their hour, each has the events that clients sent for it, and an hour lacks them only for a documented reason.
//!
//! Source: docs/internals/decisions/0023-errors-routes-and-minutes.md.

use super::violation::Violation;
use crate::answer::hour_text;
use crate::counts::{Counts, Minute, Series};
use crate::exceptions::{CLOCK_ERROR_MS_MAX, Subject};
use crate::oracle::{Bounds, hour_of};
use crate::schedule::Plan;
use std::ops::Range;

/// The responses to queries for some hours of an app, in the order of the queries.
#[derive(Debug)]
pub struct Minutes {
    /// The hours, since the Unix epoch.
    pub range: Range<u64>,
    /// The name of one route, and its series with `step=1m`.
    pub route: (&'static str, Series),
    /// The app's series with `step=1m`.
    pub app: Series,
    /// The app's series with `step=hour`.
    pub hours: Series,
}

/// Returns the first hour that must have minutes at `now_ms`; `None` if any hour may lack them.
pub fn first_hour_with_minutes(plan: &Plan, now_ms: u64) -> Option<u64> {
    // The other clocks outvote a larger error.
    let error_ms = plan.world.skew_ms + plan.clock_error_ms().min(CLOCK_ERROR_MS_MAX);
    plan.allows(Subject::Minutes).then(|| hour_of(now_ms + error_ms) - plan.load.minute_hours())
}

/// Checks the minutes that the responses cover, and that they cover all hours from `required` on.
pub fn minutes_add_up(place: &str, found: &Minutes, required: Option<u64>, bounds: &Bounds) -> Result<(), Violation> {
    let violation = |detail: String| Violation::new("minutes-add-up", format!("{place}: {detail}"));
    for hour in found.app.first_hour..found.range.end {
        let first = Minute(hour * 60);
        let parts: Counts = found.app.points.range(first..Minute(first.0 + 60)).map(|(_, counts)| *counts).sum();
        let whole = found.hours.points.get(&first).copied().unwrap_or_default();
        if !bounds.add_up(parts, whole) {
            let hour = hour_text(hour);
            return Err(violation(format!("the minutes of {hour} have {parts:?}, but the hour has {whole:?}")));
        }
    }
    for (route, series) in [(None, &found.app), (Some(found.route.0), &found.route.1)] {
        let name = route.unwrap_or("all routes");
        if required.is_some_and(|required| series.first_hour > required.max(found.range.start)) {
            let hour = hour_text(series.first_hour - 1);
            return Err(violation(format!(
                "{name}: {hour} has no minutes, although it is within the minute retention"
            )));
        }
        let covered = series.first_hour..found.range.end;
        let counts = series.points.iter().flat_map(|(minute, counts)| counts.by_kind(*minute));
        let checked = bounds.check(counts, |cell| {
            let is_selected = covered.contains(&cell.minute.hour()) && (route.is_none() || route == cell.route);
            is_selected.then_some((cell.minute, cell.kind))
        });
        checked.map_err(|detail| violation(format!("{name}: {detail}")))?;
    }
    Ok(())
}
