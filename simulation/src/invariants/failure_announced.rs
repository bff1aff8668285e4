//! An app that clearly fails is announced within a bound, once its partition and the metadata are available.
//!
//! Source: docs/start/guarantees.md, "Notifications".

use super::violation::Violation;
use std::time::Duration;

/// A new evaluator waits 10 s, a round that has begun too early costs 20 s, and the next one waits up to 10 s for other partitions. The
/// rest is for a receiver that is slow or drops connections.
const ANNOUNCED_WITHIN: Duration = Duration::from_secs(80);

/// Checks a failing app that has not been announced, although its partition and the metadata have been available for this long.
pub fn failure_announced(app: &str, available: Duration) -> Result<(), Violation> {
    if available <= ANNOUNCED_WITHIN {
        return Ok(());
    }
    let detail =
        format!("{app} fails every request, and was not announced in {} s of availability", available.as_secs());
    Err(Violation::new("failure-announced", detail))
}
