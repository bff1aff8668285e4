//! While one node is in trouble, requests through the others are acked within a stated time.
//!
//! Source: docs/start/guarantees.md, "Failures".

use super::violation::Violation;
use std::time::Duration;

/// Checks how long a request waited for its ack at nodes that no fault affected.
pub fn writes_go_on(waited: Duration, most: Duration) -> Result<(), Violation> {
    if waited <= most {
        return Ok(());
    }
    let detail = format!("healthy nodes took {} ms to acknowledge a request", waited.as_millis());
    Err(Violation::new("writes-go-on", detail))
}
