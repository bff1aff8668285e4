//! Limits how many snapshots a node sends at a time, because snapshots share the disk and the links with the entries of writes.

use cluster_base::GroupId;
use std::sync::Arc;
use tokio::sync::{Semaphore, SemaphorePermit};

/// With two turns, a slow receiver does not block all other receivers.
const SNAPSHOTS_MAX: usize = 2;

/// The queue of one node. Clones share the same state.
#[derive(Clone)]
pub struct SnapshotTurns(Arc<Semaphore>);

impl Default for SnapshotTurns {
    fn default() -> SnapshotTurns {
        SnapshotTurns(Arc::new(Semaphore::new(SNAPSHOTS_MAX)))
    }
}

impl SnapshotTurns {
    /// Waits for a turn, which lasts until the result is dropped. The metadata needs no turn, because the metadata is small, and a new node
    /// cannot start without it.
    pub async fn wait(&self, group: GroupId) -> Option<SemaphorePermit<'_>> {
        group.partition()?;
        self.0.acquire().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::PartitionId;
    use futures::FutureExt as _;

    #[test]
    fn a_third_partition_waits_but_the_metadata_does_not() {
        let turns = SnapshotTurns::default();
        let [first, second, third] = [0, 1, 2].map(|id| turns.wait(PartitionId(id).into()).now_or_never());
        assert!(second.is_some() && third.is_none() && turns.wait(GroupId::METADATA).now_or_never().is_some());
        drop(first);
        assert!(turns.wait(PartitionId(2).into()).now_or_never().is_some());
    }
}
