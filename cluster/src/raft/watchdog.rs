//! A watchdog that suspends the Raft ticks of a blocked group.
//!
//! While a disk hangs, openraft's main task waits for it, and takes no notifications. Its ticks go on, 25 a second. After 44 minutes they
//! have filled the queue that the same task has to write to when the disk goes on: the group would be stuck for good.

use super::applier::Raft;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Time between two probes of a responsive group.
const INTERVAL: Duration = Duration::from_secs(1);

/// After so long without an answer the group's ticks stop. Far longer than an election, so that one that is only slow keeps them.
const BLOCKED_AFTER: Duration = Duration::from_secs(30);

/// Probes the group periodically, and suspends its ticks while a probe is overdue. Ends with the group.
pub async fn watch(raft: Raft) {
    if cluster_base::planted::has("ticks-go-on") {
        return;
    }
    loop {
        let mut answer = std::pin::pin!(raft.with_raft_state(|_| ()));
        let answered = match timeout(BLOCKED_AFTER, &mut answer).await {
            Ok(answered) => answered,
            Err(_) => {
                raft.runtime_config().tick(false);
                let answered = answer.await;
                raft.runtime_config().tick(true);
                answered
            }
        };
        if answered.is_err() {
            return;
        }
        sleep(INTERVAL).await;
    }
}
