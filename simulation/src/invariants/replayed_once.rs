//! A consumer that follows its cursors gets each counted and unerased event once, in the order of its app. It gets `410` only if it has
//! fallen behind the retention.
//!
//! Source: docs/guides/events.md.

use super::violation::Violation;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::Instant;

/// The retention that the run sets.
pub const EVENT_RETENTION: Duration = Duration::from_secs(35);
/// By how much an event's arrival time may precede its place in the log: the deadline of its request, and the error of a node's clock.
const ARRIVAL_SLACK: Duration = Duration::from_secs(12);

/// An acknowledged event that is not erased.
pub struct Retained {
    /// The line that a consumer must get.
    pub line: Value,
    /// When its first attempt began.
    pub sent_at: Instant,
}

/// Checks that the lines are the expected events. If the read `is_from_earliest`, each app may lack its first ones, once they have expired.
pub fn replayed_once(expected: &[Retained], lines: &[Value], is_from_earliest: bool) -> Result<(), Violation> {
    let apps =
        BTreeSet::from_iter(expected.iter().map(|event| &event.line).chain(lines).map(|line| line["app_id"].as_str()));
    for app in apps {
        let found = Vec::from_iter(lines.iter().filter(|line| line["app_id"].as_str() == app));
        let of_app = Vec::from_iter(expected.iter().filter(|event| event.line["app_id"].as_str() == app));
        let expirable = of_app.iter().take_while(|event| is_from_earliest && may_have_expired(event.sent_at)).count();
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
pub fn expiry_justified(caught_up_at: Instant, response: &Value) -> Result<(), Violation> {
    if may_have_expired(caught_up_at) {
        return Ok(());
    }
    Err(Violation::new("replayed-once", format!("a cursor has expired after {:?}: {response}", caught_up_at.elapsed())))
}

fn may_have_expired(since: Instant) -> bool {
    since.elapsed() + ARRIVAL_SLACK >= EVENT_RETENTION
}
