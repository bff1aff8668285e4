//! A consumer that follows its cursors gets each counted and unerased event once, in the order of its app. It gets `410` only if it has
//! fallen behind the retention, counting the time that the clocks have skipped, or if a disk has been full since it last caught up.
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

/// How long a node may still act on its last measurement of a full disk, or of the clocks.
const STALE_MAX: Duration = Duration::from_secs(2);

/// An acknowledged event that is not erased.
pub struct Retained {
    /// The line that a consumer must get.
    pub line: Value,
    /// When its first attempt began.
    pub sent_at: Instant,
}

/// A fault that makes the events from before its end seem older.
#[derive(Debug, Clone, Copy)]
pub struct Aging {
    /// When the fault ends, since the run began.
    pub until: Duration,
    /// How much older the events seem.
    pub by: Duration,
}

/// Which events may have expired.
pub enum Expirable {
    /// None, because the read began at a cursor that was accepted.
    Nothing,
    /// Those that seem older than the retention after these faults.
    Aged(Vec<Aging>),
}

impl Expirable {
    fn includes(&self, age: Duration, now: Duration) -> bool {
        let Expirable::Aged(faults) = self else { return false };
        let later = faults.iter().filter(|fault| now.saturating_sub(fault.until) <= age + STALE_MAX);
        later.fold(age, |age, fault| age.saturating_add(fault.by)) >= EVENT_RETENTION - ARRIVAL_SLACK
    }
}

/// Checks that the lines are the expected events. Each app may lack its first ones, if they are `expirable`.
pub fn replayed_once(expected: &[Retained], lines: &[Value], expirable: &Expirable) -> Result<(), Violation> {
    let apps =
        BTreeSet::from_iter(expected.iter().map(|event| &event.line).chain(lines).map(|line| line["app_id"].as_str()));
    for app in apps {
        let found = Vec::from_iter(lines.iter().filter(|line| line["app_id"].as_str() == app));
        let of_app = Vec::from_iter(expected.iter().filter(|event| event.line["app_id"].as_str() == app));
        let expirable =
            of_app.iter().take_while(|event| expirable.includes(event.sent_at.elapsed(), time::now())).count();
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
pub fn expiry_justified(caught_up_at: Instant, expirable: &Expirable, response: &Value) -> Result<(), Violation> {
    if expirable.includes(caught_up_at.elapsed(), time::now()) {
        return Ok(());
    }
    Err(Violation::new("replayed-once", format!("a cursor has expired after {:?}: {response}", caught_up_at.elapsed())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_ages_only_earlier_events_and_only_by_its_size() {
        let seconds = Duration::from_secs;
        let expired_ages = |until, by| {
            let expirable = Expirable::Aged(vec![Aging { until: seconds(until), by: seconds(by) }]);
            (0..100).find(|age| expirable.includes(seconds(*age), seconds(100)))
        };
        assert_eq!(expired_ages(10, 3600), Some(23));
        assert_eq!(expired_ages(90, 3600), Some(8));
        assert_eq!(expired_ages(100, 11), Some(12));
    }
}
