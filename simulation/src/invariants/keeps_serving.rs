//! Damage that no node can repair costs only its own partition: every node stays up, and serves the others.
//!
//! Source: docs/operations/runbook.md, "A file is damaged".

use super::violation::Violation;
use std::fmt::Debug;
use std::time::Duration;

/// This includes the starts and elections after the other faults.
const WITHIN: Duration = Duration::from_secs(90);

/// Checks that writes and queries for all healthy partitions, with their retries, end in time.
pub async fn keeps_serving<T>(host: &str, requests: impl Future<Output = T>) -> Result<T, Violation> {
    let late =
        |_| Violation::new("keeps-serving", format!("{host} did not serve all healthy partitions within {WITHIN:?}"));
    tokio::time::timeout(WITHIN, requests).await.map_err(late)
}

/// Describes a node that has exited although only one partition is damaged.
pub fn exited_with_healthy_partition(host: &str, how: impl Debug) -> Violation {
    Violation::new("keeps-serving", format!("{host} exited although only one partition is damaged: {how:?}"))
}
