//! Gives up the oldest retained events before they fill this node's disk, and tells the evaluator about it.
//!
//! Retained events are a copy of what the rollups have counted, so they are worth less than the writes that a full disk would reject.
//!
//! Between nodes, the request is a sealed layout (version 135, CRC32C) without content. The response has a boolean in postcard.

use super::{peers, retained};
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{DiskUsage, Environment, lock};
use futures::future::join_all;
use hourmark_detect::Notice;
use hourmark_metrics::Metrics;
use hourmark_model::format::{LEVEL_0_4, NodeRequest, codec};
use hourmark_store::{Store, events};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const VERSION: u8 = NodeRequest::DiskShortage as u8;

/// The reserve for the store is a tenth of the space that the node could use, up to this much. The alert for a low disk comes earlier.
const STORE_RESERVE_BYTES_MAX: u64 = 1 << 30;

/// Measuring lists all files of the node. It is repeated before writes at this rate could have reached the reserve.
const FILL_BYTES_PER_SECOND: u64 = 100 << 20;
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// A shortage counts for this long after events were last given up. That is several flushes, each of which may bring the next file.
const REMEMBERED_FOR: Duration = Duration::from_mins(5);

/// How long the evaluator waits for the other nodes.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// When this node last gave up events. Cheap to clone.
#[derive(Clone, Default)]
pub struct Shortage(Arc<Mutex<Option<Instant>>>);

/// The parts of the node that watch the disk.
pub struct DiskWatch {
    pub environment: Environment,
    pub cluster: Cluster,
    pub store: Store,
    pub shortage: Shortage,
    pub metrics: Metrics,
    /// The size of a segment of the log.
    pub segment_bytes: u64,
}

impl Shortage {
    /// Responds to another node.
    pub fn serve(&self) -> Bytes {
        codec::seal_value(VERSION, &self.is_recent())
    }

    /// Returns a notice that names the nodes that have recently given up events, if there are any.
    pub async fn notice(cluster: &Cluster) -> Option<Notice> {
        if cluster.feature_level() < LEVEL_0_4 {
            return None;
        }
        let responses = peers::ask_holders(cluster, NodeRequest::DiskShortage, Instant::now() + CALL_TIMEOUT).await;
        let short = cluster.status().nodes.into_iter().filter(|node| responses.get(&node.id) == Some(&true));
        Some(short.map(|node| node.name).collect::<Vec<_>>()).filter(|names| !names.is_empty()).map(Notice::DiskShort)
    }

    fn is_recent(&self) -> bool {
        lock(&self.0).is_some_and(|at| at.elapsed() < REMEMBERED_FOR)
    }
}

impl DiskWatch {
    /// Starts the tasks. Marks have their own task, because an append may wait for a leader while the disk keeps filling.
    pub fn start(self) {
        let tasks = self.environment.tasks.clone();
        tasks.spawn("given-up events", append_missing_marks(self.cluster.clone(), self.store.clone()));
        tasks.spawn("disk watch", async move {
            loop {
                let pause = self.look().await.unwrap_or_else(|error| {
                    tracing::warn!(%error, "cannot keep disk space free; retrying later");
                    PAUSE_MAX
                });
                sleep(pause).await;
            }
        });
    }

    /// Gives up as many events as the reserve needs, and returns when to look again.
    async fn look(&self) -> io::Result<Duration> {
        if self.store.partitions().iter().all(|state| !events::mark(state).is_on) {
            return Ok(PAUSE_MIN);
        }
        let disk = self.environment.disk.clone();
        let usage = self.environment.tasks.blocking(move || disk.usage()).await?;
        let reserve = reserve_bytes(&usage, self.segment_bytes);

        let freed = self.give_up_files(reserve.saturating_sub(usage.free_bytes)).await?;
        self.metrics.events_given_up_bytes.inc_by(freed);
        // Consumers can still read the events in memory, so these go only if they may be what a failed flush has no room for.
        let is_flush_stuck = self.store.is_disk_full() && usage.free_bytes + freed < reserve;
        let queued =
            self.store.partitions().iter().filter(|state| is_flush_stuck && events::give_up_queued(state)).count();
        if freed > 0 || queued > 0 {
            self.note(usage.free_bytes);
        }

        let spare_bytes = usage.free_bytes.saturating_sub(reserve);
        Ok(Duration::from_secs(spare_bytes / FILL_BYTES_PER_SECOND).clamp(PAUSE_MIN, PAUSE_MAX))
    }

    /// Removes the oldest files of any partitions until they add up to `bytes`, or none is left. Returns their size.
    async fn give_up_files(&self, bytes: u64) -> io::Result<u64> {
        let mut freed = 0;
        while freed < bytes {
            let aged =
                self.store.partitions().into_iter().filter_map(|state| Some((events::oldest_file_ms(&state)?, state)));
            let Some((_, oldest)) = aged.min_by_key(|(arrival_ms, _)| *arrival_ms) else { break };
            freed += events::give_up_oldest_file(&oldest).await?;
        }
        Ok(freed)
    }

    fn note(&self, free_bytes: u64) {
        if !self.shortage.is_recent() {
            tracing::warn!(
                free_bytes,
                "giving up the oldest retained events, because the disk is almost full; enlarge it, or lower --event-disk-max"
            );
        }
        *lock(&self.shortage.0) = Some(Instant::now());
    }
}

/// Expires on all replicas what this node has given up. Otherwise a repair or a snapshot would bring the events back.
async fn append_missing_marks(cluster: Cluster, store: Store) {
    loop {
        sleep(PAUSE_MIN).await;
        let states = store.partitions();
        let missing = states
            .iter()
            .filter_map(|state| Some(retained::append(&cluster, state.id(), events::missing_mark(state)?)));
        for error in join_all(missing).await.into_iter().filter_map(Result::err) {
            tracing::debug!(%error, "cannot expire the events that were given up at the moment");
        }
    }
}

/// Returns how much space retained events must leave free: the log's next segment, and room for the store.
fn reserve_bytes(usage: &DiskUsage, segment_bytes: u64) -> u64 {
    segment_bytes + (usage.used_bytes.saturating_add(usage.free_bytes) / 10).min(STORE_RESERVE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_fits_small_disks_and_is_bounded_on_large_ones() {
        let reserve_mib = |used: u64, free: u64| {
            reserve_bytes(&DiskUsage { used_bytes: used << 20, free_bytes: free << 20 }, 64 << 20) >> 20
        };
        assert_eq!([reserve_mib(130, 100), reserve_mib(5000, 500_000)], [64 + 23, 64 + 1024]);
    }
}
