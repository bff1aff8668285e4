//! Proposes a checkpoint to the log, and retries while the log rejects it.

use super::messages::AggregatorMessage;
use crate::partition::{Partition, ProposeError};
use bytes::Bytes;
use cluster_base::environment::Backoff;
use cluster_base::{Offset, Term};
use hourmark_metrics::AggregateMetrics;
use hourmark_model::format::{CheckpointResult, ENTRY_BYTES_MAX};
use ractor::{ActorRef, ActorStatus};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Pause after the log first rejects a checkpoint. It doubles with each rejection.
const REJECTED_PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest pause between two proposals of a checkpoint.
const REJECTED_PAUSE_MAX: Duration = Duration::from_secs(5);

/// How much of a full log a large backlog leaves to deletions.
const KEPT_BYTES: usize = ENTRY_BYTES_MAX;

/// A checkpoint that is being proposed to the log.
pub struct Proposal {
    pub partition: Arc<dyn Partition>,
    pub term: Term,
    pub timeout: Duration,
    pub metrics: AggregateMetrics,
    /// The offset of the last erasure whose events are condensed in the checkpoint.
    pub condensed_until: Option<Offset>,
}

impl Proposal {
    /// Proposes the same bytes until the log returns a result or the aggregator has ended. The log may reject them
    /// because its disk is full or leadership is changing, or it may be slow to merge them. Restarting the aggregator
    /// would not help in these cases.
    pub async fn propose_with_retries(
        &self,
        entry: Bytes,
        aggregator: &ActorRef<AggregatorMessage>,
    ) -> Result<CheckpointResult, ProposeError> {
        let bytes = entry.len();
        let bytes_max = self.partition.entry_bytes_max();
        if bytes > bytes_max {
            return Err(ProposeError::Unfit(format!(
                "its size of {bytes} bytes exceeds the log's limit of {bytes_max}"
            )));
        }
        self.metrics.checkpoint_bytes.inc_by(bytes as u64);
        let mut backoff = Backoff::new(REJECTED_PAUSE_MIN, REJECTED_PAUSE_MAX);
        let mut has_warned = false;
        loop {
            let result = if self.has_room(bytes)? {
                self.partition.propose(self.term, entry.clone(), Instant::now() + self.timeout).await
            } else {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(
                        "the disk has no room to aggregate the accepted events; free space, or delete them with a lower \
                         retention or an erasure"
                    );
                }
                Err(ProposeError::NotAppended("the rest of the log is kept for deletions".to_owned()))
            };
            match result {
                Err(ProposeError::NotAppended(reason)) if !is_gone(aggregator) => {
                    self.metrics.checkpoints_failed.inc();
                    tracing::debug!(reason, "the log cannot accept a checkpoint at the moment");
                }
                result => break result,
            }
            sleep(backoff.next_wait()).await;
        }
    }

    /// Returns whether the checkpoint may be proposed. A large backlog must leave the end of a full log to a deletion, which needs
    /// checkpoints of all events before it.
    fn has_room(&self, bytes: usize) -> Result<bool, ProposeError> {
        if !self.partition.is_crowded(bytes + KEPT_BYTES) {
            return Ok(true);
        }
        match self.partition.pending_erasures().last() {
            None => Ok(false),
            Some((offset, _)) if Some(*offset) > self.condensed_until => Err(ProposeError::ErasureWaits),
            // Half of the room stays for another deletion, in case this one selects too little.
            Some(_) => Ok(!self.partition.is_crowded(2 * bytes)),
        }
    }
}

/// Returns whether an aggregator has ended.
pub fn is_gone(aggregator: &ActorRef<AggregatorMessage>) -> bool {
    matches!(aggregator.get_status(), ActorStatus::Stopping | ActorStatus::Stopped)
}
