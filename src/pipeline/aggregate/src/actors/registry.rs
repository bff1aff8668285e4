//! Finds the aggregators that run on this node, by partition.

use super::messages::{AggregatorMessage, READS_WAITING_MAX};
use super::progress::Progress;
use cluster_base::PartitionId;
use cluster_base::environment::lock;
use ractor::ActorRef;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::Semaphore;

/// The aggregators that run on this node. Cheap to clone; clones share one table.
#[derive(Clone, Default)]
pub struct Registry(Arc<Mutex<BTreeMap<PartitionId, Running>>>);

/// An aggregator that runs.
#[derive(Clone)]
pub struct Running {
    /// Takes reads.
    pub aggregator: ActorRef<AggregatorMessage>,
    /// Takes requests for checkpoints.
    pub progress: Arc<Progress>,
    /// Permits for reads in flight, at most [`READS_WAITING_MAX`].
    pub reads: Arc<Semaphore>,
}

impl Registry {
    /// Registers the partition's aggregator in place of an earlier one.
    pub fn put(&self, id: PartitionId, aggregator: ActorRef<AggregatorMessage>, progress: Arc<Progress>) {
        let reads = Arc::new(Semaphore::new(READS_WAITING_MAX));
        self.lock().insert(id, Running { aggregator, progress, reads });
    }

    /// Forgets the partition's aggregator, if it has one.
    pub fn remove(&self, id: PartitionId) {
        self.lock().remove(&id);
    }

    /// The partition's aggregator, if one runs.
    pub fn get(&self, id: PartitionId) -> Option<Running> {
        self.lock().get(&id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Running>> {
        lock(&self.0)
    }
}
