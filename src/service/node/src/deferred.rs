//! Hides deferred checkpoints from those who look at a replica's stored state instead of querying it.

use cluster::Offset;
use hourmark_aggregate::{Aggregation, DEFERRAL_MAX, PROMPT_INTERVAL};
use hourmark_store::PartitionState;
use std::time::Duration;
use tokio::time::timeout;

/// How long a reader waits for the checkpoint that it has asked for. It then continues with the older state.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A checkpoint is overdue after this long. The margin covers building and applying a large one.
const OVERDUE_AFTER: Duration = DEFERRAL_MAX.saturating_add(Duration::from_secs(5));

/// Makes a checkpoint now if this node leads the partition and has been deferring it.
pub async fn store(aggregation: &Aggregation, state: &PartitionState) {
    let aggregated = aggregation.aggregated(state.id());
    if aggregated.is_none() || state.deferred_for() <= PROMPT_INTERVAL {
        return;
    }
    aggregation.checkpoint_now(state.id());
    let _ = timeout(WAIT_MAX, wait_consumed(state, aggregated)).await;
}

/// Waits until the stored rollups include `offset`. Returns `false` if the replica is closed first.
pub async fn wait_consumed(state: &PartitionState, offset: Option<Offset>) -> bool {
    state.watch_consumed().wait_for(|consumed| consumed.through >= offset).await.is_ok()
}

/// Returns the age of the oldest event that is behind schedule: its checkpoint is overdue, or this node leads and has not aggregated it.
pub fn lag(aggregation: &Aggregation, state: &PartitionState) -> Duration {
    let unstored = state.waiting_time_after(None);
    match aggregation.aggregated(state.id()) {
        _ if unstored > OVERDUE_AFTER => unstored,
        Some(aggregated) => state.waiting_time_after(Some(aggregated)),
        None => Duration::ZERO,
    }
}
