//! Keeps the log small: purges what is durable in the store, and requests checkpoints and flushes if the log is too
//! large. If the disk has no space for flushes, the log must not take more entries either, as it could not be purged.

use cluster::environment::Environment;
use cluster::{Cluster, Offset, PartitionId};
use hourmark_aggregate::Aggregation;
use hourmark_store::Store;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often to look what has become durable, and whether the log is too large.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// Starts the task, for all partitions that this node holds at each time.
pub fn start(environment: &Environment, cluster: &Cluster, store: &Store, aggregation: &Aggregation) {
    let (cluster, store, aggregation) = (cluster.clone(), store.clone(), aggregation.clone());
    environment.tasks.spawn("housekeeping", async move {
        let mut seen = BTreeMap::new();
        loop {
            seen = purge(&cluster, &store, &seen);
            cluster.yield_room(store.is_disk_full());
            make_room(&cluster, &store, &aggregation);
            aggregation.previews().release_outdated();
            tokio::time::sleep(LOOK_INTERVAL).await;
        }
    });
}

/// Up to where each partition is durable in the store.
type DurableOffsets = BTreeMap<PartitionId, Option<Offset>>;

/// Purges the logs of partitions whose durable offset is not the one in `seen`. Returns the current offsets for the next
/// call.
fn purge(cluster: &Cluster, store: &Store, seen: &DurableOffsets) -> DurableOffsets {
    let durable: DurableOffsets =
        store.partitions().into_iter().map(|state| (state.id(), state.figures().durable)).collect();
    for (partition, offset) in &durable {
        if seen.get(partition) != Some(offset)
            && let Some(replica) = cluster.replica(*partition)
        {
            replica.durable_moved();
        }
    }
    durable
}

/// Requests what is needed to purge the entries that keep old segments: a flush if they are in rollups already, otherwise a
/// checkpoint, which the leader writes. Unless the log is too large, the regular flush is soon enough.
fn make_room(cluster: &Cluster, store: &Store, aggregation: &Aggregation) {
    for (partition, upto) in cluster.blocked_purges() {
        let Some(state) = store.find(partition) else { continue };
        let statistics = state.figures();
        if statistics.consumed < Some(upto) {
            aggregation.request_checkpoint(partition);
        } else if statistics.durable < Some(upto) && cluster.needs_purges() {
            store.request_flush();
        }
    }
}
