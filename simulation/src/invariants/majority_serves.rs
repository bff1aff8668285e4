//! Each node of a connected majority serves within a stated time, however long the other nodes stay faulty.
//!
//! Source: docs/start/guarantees.md, "Failures".

use super::violation::Violation;
use std::time::Duration;

/// How long a cluster may take to adapt to lasting faults.
pub const SETTLED_WITHIN: Duration = Duration::from_secs(10);

/// How long a request may take after that. A write has two rounds, each of which can cross three slow links.
const SERVED_WITHIN: Duration = Duration::from_secs(5);

/// Checks that a request to a healthy node, with its retries, ends in time.
pub async fn majority_serves<T>(host: &str, what: &str, request: impl Future<Output = T>) -> Result<T, Violation> {
    tokio::time::timeout(SERVED_WITHIN, request).await.map_err(|_| {
        let detail = format!("{host} has a connected majority, but did not serve {what} within {SERVED_WITHIN:?}");
        Violation::new("majority-serves", detail)
    })
}

/// Checks that a settled cluster does not keep changing its leaders. Balancing may still move each partition once.
pub fn leaders_stay(takeovers: u64, partitions: u16) -> Result<(), Violation> {
    if takeovers <= u64::from(partitions) {
        return Ok(());
    }
    let detail = format!("the leaders of {partitions} partitions changed {takeovers} times without a new fault");
    Err(Violation::new("majority-serves", detail))
}
