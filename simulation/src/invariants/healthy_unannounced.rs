//! A healthy app whose sender retries is never announced, neither by itself nor as missing telemetry.
//!
//! Source: docs/start/guarantees.md, "Notifications".

use super::violation::Violation;
use std::collections::BTreeSet;

/// Checks what a receiver has been sent: the apps of incidents, and the kinds of notices.
pub fn healthy_unannounced(app: &str, announced: &BTreeSet<String>) -> Result<(), Violation> {
    match announced.iter().find(|subject| *subject == app || *subject == "no_telemetry") {
        Some(subject) => {
            Err(Violation::new("healthy-unannounced", format!("{subject} was announced, although the senders retry")))
        }
        None => Ok(()),
    }
}
