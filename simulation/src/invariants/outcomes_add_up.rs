//! Successes, failures and unknown outcomes add up to the count, and each outcome and status has the events that clients sent with it.
//!
//! Source: docs/internals/decisions/0023-errors-routes-and-minutes.md.

use super::violation::Violation;
use crate::counts::{Counts, Kind};
use crate::oracle::Bounds;
use serde_json::Value;

/// Checks the numbers of an app over all hours: those of `outcome=ok`, of `outcome=error`, and of all events, queried in this order.
pub fn outcomes_add_up(place: &str, numbers: [&Value; 3], bounds: &Bounds) -> Result<(), Violation> {
    check(numbers, bounds).map_err(|detail| Violation::new("outcomes-add-up", format!("{place}: {detail}")))
}

fn check([ok, error, all]: [&Value; 3], bounds: &Bounds) -> Result<(), String> {
    let ok = Counts::read(ok)?;
    let error = Counts::read(error)?;
    let whole = Counts::read(all)?;
    let parts = Counts { successes: ok.total(), failures: error.total(), unknown: whole.unknown };
    if ok.successes != ok.total() || error.failures != error.total() || !bounds.add_up(parts, whole) {
        return Err(format!("outcome=ok returns {ok:?} and outcome=error {error:?}, but the app has {whole:?}"));
    }
    let found = [(Kind::Success, parts.successes), (Kind::Failure, parts.failures), (Kind::Unknown, parts.unknown)];
    bounds.check(found, |cell| Some(cell.kind))?;
    let statuses = all["statuses"].as_object().into_iter().flatten();
    let found = statuses.map(|(status, count)| (format!("status {status}"), count.as_u64().unwrap_or(0)));
    bounds.check(found, |cell| cell.status.map(|status| format!("status {status}")))
}
