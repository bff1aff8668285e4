//! Aggregates a partition's committed events into open hour windows, and moves them into the stored rollups with checkpoints.
//!
//! The actors run on the partition's leader:
//!
//! ```text
//!   leaderships ──▶ NodeSupervisor            one per node
//!                      └─ PartitionSupervisor  one per partition that is or was led here; handles restarts, quarantine and stalls
//!                            └─ Aggregator     one per term; reads the log and proposes checkpoints
//! ```
//!
//! Three rules make every entry count exactly once:
//! - The stored rollups contain every entry up to `consumed`.
//! - A checkpoint adds the entries after its `base`, up to and including `through`. Replicas apply it only if `base` equals `consumed`.
//!   So if two aggregators compete, for example after a restart or a leader change, only one of them adds those entries.
//! - Entries that no checkpoint has added yet are read again from the log, which keeps everything after `consumed`.

mod actors;
mod partition;
mod preview;
mod settings;
#[cfg(test)]
mod tests;
mod windows;

pub use actors::schedule::DEFERRAL_MAX;
pub use partition::{FindPartition, Partition, ProposeError};
pub use preview::{AwaitsCheckpoint, Previews};
pub use settings::{PROMPT_INTERVAL, Settings};
pub use windows::checkpoint_entry;
pub use windows::watermark::Watermark;
pub use windows::window_table::WindowTable;

use actors::messages::{AggregatorMessage, NodeMessage, Read, Wanted};
use actors::node_supervisor::{NodeArguments, NodeSupervisor};
use actors::registry::Registry;
use cluster_base::environment::Environment;
use cluster_base::{Offset, PartitionId, Term};
use futures::future::BoxFuture;
use hourmark_metrics::AggregateMetrics;
use hourmark_scan::{AppFilter, OpenExemplars, OpenSelection, OpenSeries, OpenWindows, SeriesSelection};
use ractor::{Actor, ActorRef, RpcReplyPort};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The aggregation of a node. Cheap to clone.
#[derive(Clone)]
pub struct Aggregation {
    supervisor: ActorRef<NodeMessage>,
    registry: Registry,
    previews: Previews,
}

/// Why a read of open windows failed. The caller may always retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// No aggregator of that partition runs here at the moment.
    #[error("the partition's aggregator is not running on this node")]
    NotAggregating,
    /// The aggregator did not aggregate far enough in time, ended meanwhile, or has too many reads waiting.
    #[error("timed out waiting for the aggregator")]
    NoAnswer,
    /// The aggregator would need about this long to aggregate far enough, which is beyond the deadline.
    #[error("the aggregator is {0:.1?} behind")]
    Behind(Duration),
}

impl Aggregation {
    /// Starts the supervisors; they follow `leaderships` from now on.
    pub fn start(
        environment: Environment,
        settings: Settings,
        metrics: AggregateMetrics,
        partitions: FindPartition,
        mut leaderships: watch::Receiver<BTreeMap<PartitionId, Term>>,
    ) -> BoxFuture<'static, Result<Aggregation, ractor::SpawnErr>> {
        Box::pin(async move {
            let registry = Registry::default();
            let previews = Previews::new(environment.clone(), settings.clone(), metrics.clone(), partitions.clone());
            let arguments = NodeArguments {
                partitions,
                settings,
                registry: registry.clone(),
                environment: environment.clone(),
                metrics,
            };
            let (supervisor, _) = Actor::spawn(None, NodeSupervisor, arguments).await?;
            let receiver = supervisor.clone();
            environment.tasks.spawn("leaderships to aggregation", async move {
                loop {
                    let current = leaderships.borrow_and_update().clone();
                    if receiver.cast(NodeMessage::Leaderships(current)).is_err() || leaderships.changed().await.is_err()
                    {
                        return;
                    }
                }
            });
            Ok(Aggregation { supervisor, registry, previews })
        })
    }

    /// Returns what local reads add to the stored rollups.
    pub fn previews(&self) -> &Previews {
        &self.previews
    }

    /// Returns the last entry that the partition's aggregator has read; `None` if it has read none, or does not run on this node.
    pub fn aggregated(&self, partition: PartitionId) -> Option<Offset> {
        self.registry.get(partition)?.progress.last_aggregated()
    }

    /// Waits until everything up to `after` has been aggregated, and returns what is not in the stored rollups yet.
    pub async fn open_windows(
        &self,
        partition: PartitionId,
        after: Option<Offset>,
        selection: OpenSelection,
        deadline: Instant,
    ) -> Result<OpenWindows, ReadError> {
        self.read(partition, after, |reply| Wanted::Windows(selection, reply), deadline).await
    }

    /// Like [`Aggregation::open_windows`], for a page of a scan. Returns one page for each table, oldest first.
    pub async fn open_series(
        &self,
        partition: PartitionId,
        after: Option<Offset>,
        selection: SeriesSelection,
        deadline: Instant,
    ) -> Result<Vec<OpenSeries>, ReadError> {
        self.read(partition, after, |reply| Wanted::Series(Box::new(selection), reply), deadline).await
    }

    /// Like [`Aggregation::open_series`], for exemplars.
    pub async fn open_exemplars(
        &self,
        partition: PartitionId,
        after: Option<Offset>,
        selection: AppFilter,
        deadline: Instant,
    ) -> Result<OpenExemplars, ReadError> {
        self.read(partition, after, |reply| Wanted::Exemplars(Box::new(selection), reply), deadline).await
    }

    async fn read<T: Send + 'static>(
        &self,
        partition: PartitionId,
        after: Option<Offset>,
        wanted: impl FnOnce(RpcReplyPort<T>) -> Wanted,
        deadline: Instant,
    ) -> Result<T, ReadError> {
        let running = self.registry.get(partition).ok_or(ReadError::NotAggregating)?;
        let _permit = running.reads.try_acquire().map_err(|_| ReadError::NoAnswer)?;
        let timeout = deadline.saturating_duration_since(Instant::now());
        if let Some(time) =
            after.and_then(|after| running.progress.time_to_aggregate(after)).filter(|time| *time > timeout)
        {
            // This makes the log wait for the aggregator from now on, so that a later read can succeed.
            let _ = running.aggregator.cast(AggregatorMessage::ReadRejected);
            return Err(ReadError::Behind(time));
        }
        let response = running
            .aggregator
            .call(|reply| AggregatorMessage::Read(Read { after, wanted: wanted(reply) }), Some(timeout));
        match response.await {
            Ok(ractor::rpc::CallResult::Success(windows)) => Ok(windows),
            _ => Err(ReadError::NoAnswer),
        }
    }

    /// Requests a checkpoint from the partition's aggregator, if it runs on this node. The checkpoint is made even if
    /// it has no events, because the log can be purged only up to a checkpoint. This call is cheap.
    pub fn request_checkpoint(&self, partition: PartitionId) {
        if let Some(running) = self.registry.get(partition) {
            running.progress.want_checkpoint();
        }
    }

    /// Like [`Aggregation::request_checkpoint`], without waiting for the next tick. Each call queues a message, so callers pause.
    pub fn checkpoint_now(&self, partition: PartitionId) {
        if let Some(running) = self.registry.get(partition) {
            running.progress.want_checkpoint();
            // An error means that the aggregator has ended.
            let _ = running.aggregator.cast(AggregatorMessage::Tick);
        }
    }

    /// Stops all actors, in order of partition, and waits for their end.
    pub async fn shutdown(&self) {
        // An error means that it has ended already.
        let _ = self.supervisor.stop_and_wait(None, None).await;
    }
}
