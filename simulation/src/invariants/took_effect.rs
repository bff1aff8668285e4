//! An administrative command that has returned has taken effect.
//!
//! Source: docs/start/guarantees.md, "Administrative commands".

use super::violation::Violation;
use std::ops::RangeInclusive;

/// Checks the count of an app against the counts that the commands so far allow.
pub fn took_effect(app: &str, count: u64, allowed: RangeInclusive<u64>) -> Result<(), Violation> {
    if allowed.contains(&count) {
        return Ok(());
    }
    Err(Violation::new(
        "took-effect",
        format!("{app} has {count} events, but the commands that have returned allow {allowed:?}"),
    ))
}
