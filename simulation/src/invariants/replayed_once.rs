//! A consumer that follows its cursors gets each counted and unerased event once, in the order of its app. It gets `410` only if it has
//! fallen behind the retention, or if a disk has been full or the time has skipped ahead since it last caught up.
//!
//! Source: docs/guides/events.md.

use super::violation::Violation;
use crate::kernel::time;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The retention that the run sets.
pub const EVENT_RETENTION: Duration = Duration::from_secs(35);
/// By how much an event's arrival time may precede its place in the log: the deadline of its request, and the error of a node's clock.
const ARRIVAL_SLACK: Duration = Duration::from_secs(12);

/// How long a node may still act on its last measurement of a full disk.
const GIVING_UP_MAX: Duration = Duration::from_secs(2);

/// An acknowledged event that is not erased.
pub struct Retained {
    /// The line that a consumer must get.
    pub line: Value,
    /// When its first attempt began.
    pub sent_at: Instant,
}

/// Which events may have expired.
#[derive(Clone, Copy)]
pub enum Expirable {
    /// None, because the read began at a cursor that was accepted.
    Nothing,
    /// Those that were sent at least this long ago.
    OlderThan(Duration),
}

impl Expirable {
    /// Returns those that are older than the retention, and those that were sent before a fault that loses events had ended.
    pub fn after(losing_until: Option<Duration>) -> Expirable {
        let given_up = losing_until.map_or(Duration::MAX, |until| time::now().saturating_sub(until));
        Expirable::OlderThan(given_up.saturating_sub(GIVING_UP_MAX).min(EVENT_RETENTION - ARRIVAL_SLACK))
    }

    fn includes(self, sent_at: Instant) -> bool {
        matches!(self, Expirable::OlderThan(age) if sent_at.elapsed() >= age)
    }
}

/// Checks that the lines are the expected events. Each app may lack its first ones, if they are `expirable`.
pub fn replayed_once(expected: &[Retained], lines: &[Value], expirable: Expirable) -> Result<(), Violation> {
    let apps =
        BTreeSet::from_iter(expected.iter().map(|event| &event.line).chain(lines).map(|line| line["app_id"].as_str()));
    for app in apps {
        let found = Vec::from_iter(lines.iter().filter(|line| line["app_id"].as_str() == app));
        let of_app = Vec::from_iter(expected.iter().filter(|event| event.line["app_id"].as_str() == app));
        let expirable = of_app.iter().take_while(|event| expirable.includes(event.sent_at)).count();
        let wanted = Vec::from_iter(
            of_app.iter().skip(expirable.min(of_app.len().saturating_sub(found.len()))).map(|event| &event.line),
        );
        if found != wanted {
            let place = found.iter().zip(&wanted).take_while(|(found, wanted)| found == wanted).count();
            let [found, wanted] =
                [found, wanted].map(|lines| lines.get(place).map_or("nothing".to_owned(), ToString::to_string));
            return Err(Violation::new("replayed-once", format!("a consumer got {found} instead of {wanted}")));
        }
    }
    Ok(())
}

/// Checks the `410` for a cursor that had all events at this time.
pub fn expiry_justified(caught_up_at: Instant, expirable: Expirable, response: &Value) -> Result<(), Violation> {
    if expirable.includes(caught_up_at) {
        return Ok(());
    }
    Err(Violation::new("replayed-once", format!("a cursor has expired after {:?}: {response}", caught_up_at.elapsed())))
}
