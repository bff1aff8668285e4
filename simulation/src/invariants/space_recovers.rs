//! A command that frees space is accepted while disks are full, and writes resume without a restart once there is room.
//!
//! Source: docs/operations/runbook.md, "A disk is full".

use super::violation::Violation;
use std::time::Duration;

/// This includes the elections after the other faults, and the longest pause between two attempts to flush.
const WITHIN: Duration = Duration::from_secs(60);

/// Checks that a request, with its retries, ends in time. `what` continues "the cluster did not accept".
pub async fn space_recovers<T>(what: &str, request: impl Future<Output = T>) -> Result<T, Violation> {
    let late = |_| Violation::new("space-recovers", format!("the cluster did not accept {what} within {WITHIN:?}"));
    tokio::time::timeout(WITHIN, request).await.map_err(late)
}
