//! An erasure takes all that was acked before it and nothing else, once, and what has expired does not come back.
//!
//! Source: docs/guides/deleting-data.md.

use super::violation::Violation;
use crate::answer::Hour;
use crate::oracle::Tally;
use serde_json::Value;

/// Checks that an erasure says how many hours and events it took.
pub fn check_erased(path: &str, answer: &Value, (hours, events): (u64, u64)) -> Result<(), Violation> {
    if answer["hours"] == hours && answer["events"] == events {
        return Ok(());
    }
    Err(Violation::new(
        "erased-exactly",
        format!("DELETE {path} should erase {events} events in {hours} hours, but returned {answer}"),
    ))
}

/// Checks that an hour has exactly the events that are left of it.
pub fn check_left(place: &str, answer: Option<&Hour>, left: Option<&Tally>) -> Result<(), Violation> {
    let (found, left) = (answer.map(|hour| (hour.count, hour.sum_ns())), left.map(|left| (left.count, left.sum)));
    if found == left {
        return Ok(());
    }
    Err(Violation::new("erased-exactly", format!("{place}: count and sum are {found:?}, expected {left:?}")))
}
