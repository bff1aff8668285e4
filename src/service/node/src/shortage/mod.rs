//! Keeps a reserve of disk space, because the store must write before it can delete. Writes stop when only the reserve is left.
//!
//! What a write costs is known only after its flush, and writes arrive faster than the disk is measured. So the node accepts only as many
//! as would fit beside the reserve in the worst case. Further writes wait while a checkpoint and a flush show the real cost.
//!
//! If the reserve is gone all the same, a deletion gets the [`ballast`].
//!
//! Before writes stop, the node gives up its oldest retained events, and tells the evaluator about it.
//!
//! Retained events are a copy of what the rollups have counted, so they are worth less than the writes that a full disk would reject.
//!
//! Between nodes, the request is a sealed layout (version 135, CRC32C) without content. The response has a boolean in postcard.

mod ballast;

use super::warnings::DiskOutlook;
use super::{peers, retained};
use bytes::Bytes;
use cluster::Cluster;
use cluster::environment::{DiskUsage, Environment, lock};
use futures::future::join_all;
use hourmark_aggregate::Aggregation;
use hourmark_detect::Notice;
use hourmark_metrics::Metrics;
use hourmark_model::format::{NodeRequest, codec};
use hourmark_store::space::{GROWTH_FACTOR_MAX, Needs, Reclaimer};
use hourmark_store::{Store, events};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

const VERSION: u8 = NodeRequest::DiskShortage as u8;

/// Retained events leave a tenth of the space that the node could use, up to this much. The alert for a low disk comes earlier.
const EVENTS_MARGIN_BYTES_MAX: u64 = 1 << 30;

/// Writes leave a thirty-second of that space, up to this much, for what other nodes and other programs write between two measurements.
const WRITES_MARGIN_BYTES_MAX: u64 = 512 << 20;

/// Measuring lists all files of the node, so it is rare while there is much room. In between, only the free space is read.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// The pause between two measurements while writes wait. They wait for several times as long before they are rejected.
const PAUSE_WHILE_WRITES_WAIT: Duration = Duration::from_millis(200);

/// A shortage counts for this long after events were last given up. That is several flushes, each of which may bring the next file.
const REMEMBERED_FOR: Duration = Duration::from_mins(5);

/// Writes count as stopped for this long after one was too large, unless another one is accepted. Senders retry sooner.
const STOPPED_FOR: Duration = Duration::from_mins(1);

/// How long a deletion in one partition waits with the ballast for those in other partitions, whose backlog would otherwise be flushed into
/// the freed space. After that time they are probably stuck, and need what this deletion frees.
const BALLAST_WAIT_MAX: Duration = Duration::from_mins(2);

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
    pub aggregation: Aggregation,
    pub shortage: Shortage,
    pub outlook: Arc<DiskOutlook>,
    pub metrics: Metrics,
    /// The size of a segment of the log.
    pub segment_bytes: u64,
}

/// When a write was last too large for the disk, and when that was last logged.
#[derive(Default)]
struct LargeWrites {
    rejected_at: Option<Instant>,
    warned_at: Option<Instant>,
}

impl Shortage {
    /// Responds to another node.
    pub fn serve(&self) -> Bytes {
        codec::seal_value(VERSION, &self.is_recent())
    }

    /// Returns a notice that names the nodes that have recently given up events, if there are any.
    pub async fn notice(cluster: &Cluster) -> Option<Notice> {
        let responses = peers::ask_holders(cluster, NodeRequest::DiskShortage, Instant::now() + CALL_TIMEOUT).await;
        let short = cluster.status().nodes.into_iter().filter(|node| responses.get(&node.id) == Some(&true));
        Some(short.map(|node| node.name).collect::<Vec<_>>()).filter(|names| !names.is_empty()).map(Notice::DiskShort)
    }

    fn is_recent(&self) -> bool {
        lock(&self.0).is_some_and(|at| at.elapsed() < REMEMBERED_FOR)
    }
}

impl DiskWatch {
    /// Starts the tasks. Marks and compactions have their own tasks, because they can wait for long while the free space changes.
    pub fn start(self) {
        let tasks = self.environment.tasks.clone();
        tasks.spawn("given-up events", append_missing_marks(self.cluster.clone(), self.store.clone()));
        let full = Arc::new(Notify::new());
        tasks.spawn("reclaimed space", reclaim_when_full(self.store.clone(), full.clone()));
        tasks.spawn("disk watch", async move {
            let mut large_writes = LargeWrites::default();
            let mut deleting_since = None;
            loop {
                if let Err(error) = self.look(&full, &mut large_writes, &mut deleting_since).await {
                    tracing::warn!(%error, "cannot keep disk space free; retrying");
                    sleep(PAUSE_MIN).await;
                }
            }
        });
    }

    /// Measures the disk, acts on a shortage, and returns when it is time to look again.
    async fn look(
        &self,
        full: &Notify,
        large_writes: &mut LargeWrites,
        deleting_since: &mut Option<Instant>,
    ) -> io::Result<()> {
        let allowance = self.cluster.allowance();
        let unmeasured = allowance.begin_measurement();
        let wanted_bytes = GROWTH_FACTOR_MAX * allowance.take_wanted_bytes();
        let (disk, store) = (self.environment.disk.clone(), self.store.clone());
        // In this order, a flush that ends in between is counted twice. In the other order, it would be missed.
        let measure = move || io::Result::Ok((store.space_needs()?, disk.usage()?, ballast::held_bytes(&*disk)?));
        let (needs, usage, held_bytes) = self.environment.tasks.blocking(measure).await?;
        let mut reserves = Reserves::of(&usage, needs, self.segment_bytes);
        // Writes must not take the space of a ballast that was released.
        let ballast_bytes = ballast::wanted_bytes(usage.used_bytes.saturating_sub(held_bytes));
        reserves.writes += ballast_bytes.saturating_sub(held_bytes);
        reserves.events += ballast_bytes.saturating_sub(held_bytes);
        let keeps_reserve = !cluster::planted::has("keeps-no-reserve");
        if !keeps_reserve {
            reserves.writes = 0;
        }
        // A write that cannot fit even without the retained events must not cost them.
        let retained_bytes: u64 =
            self.store.partitions().iter().filter_map(events::usage).map(|usage| usage.bytes).sum();
        let available_bytes = usage.free_bytes.saturating_add(retained_bytes);
        let for_write = Some(reserves.writes + wanted_bytes).filter(|bytes| *bytes <= available_bytes);
        let freed = self.give_up_events(&usage, reserves.events.max(for_write.unwrap_or(0))).await?;

        self.metrics.disk_reserve_bytes.set(reserves.writes);
        let free_bytes = usage.free_bytes.saturating_add(freed);
        let accepts_writes = self.cluster.keep_free(reserves.writes, free_bytes);
        let is_short = free_bytes < reserves.writes || self.store.is_disk_full();
        let next_bytes = match self.is_deletion_ready(deleting_since) {
            _ if !is_short => ballast_bytes,
            true => 0,
            // Nothing else can use the space that is too little for the flush, so the next deletion gets most of it.
            false if self.store.is_disk_full() => {
                ballast::grown_bytes(held_bytes, free_bytes).min(ballast_bytes.max(held_bytes))
            }
            false => held_bytes,
        };
        if next_bytes != held_bytes {
            let disk = self.environment.disk.clone();
            self.environment.tasks.blocking(move || ballast::resize(&*disk, next_bytes)).await?;
        }
        let unreserved_bytes = free_bytes.saturating_sub(reserves.writes);
        if keeps_reserve {
            allowance.grant(unmeasured, unreserved_bytes.saturating_sub(needs.uncertain) / GROWTH_FACTOR_MAX);
        }
        let returned_by_flush = if needs.uncertain > 0 { needs.flush } else { 0 };
        let is_write_too_large = wanted_bytes > unreserved_bytes.saturating_add(returned_by_flush);
        if is_write_too_large && accepts_writes {
            large_writes.note_rejection(wanted_bytes, unreserved_bytes);
        }
        // If all senders have large requests, the reserve is never reached, but the disk is full for them.
        let is_stopped =
            allowance.is_stalled() && large_writes.rejected_at.is_some_and(|at| at.elapsed() < STOPPED_FOR);
        let room_bytes = if accepts_writes && !is_stopped { unreserved_bytes } else { 0 };
        self.outlook.record(self.environment.clock.now_ms(), usage.used_bytes, room_bytes);
        self.outlook.record_largest_replica(needs.replica, free_bytes);
        if !accepts_writes || is_write_too_large {
            // Each step of a deletion waits for a flush, and a flush lowers the reserve.
            self.store.request_flush();
            full.notify_one();
            // Writes must resume as soon as there is room, so this does not wait for the space to shrink.
            sleep(PAUSE_MIN).await;
            return Ok(());
        }
        if wanted_bytes > 0 {
            self.flush_backlog();
            sleep(PAUSE_WHILE_WRITES_WAIT).await;
            return Ok(());
        }
        if is_stopped {
            sleep(PAUSE_MIN).await;
            return Ok(());
        }
        self.wait_for_less_than((usage.free_bytes / 2).max(2 * reserves.events)).await
    }

    /// Returns whether a deletion waits for nothing but disk space. `since` is when a deletion was first seen.
    fn is_deletion_ready(&self, since: &mut Option<Instant>) -> bool {
        let states = self.store.partitions();
        *since = states.iter().any(|state| state.is_deleting()).then(|| since.unwrap_or_else(Instant::now));
        let are_all_executed = || states.iter().all(|state| state.pending_erasures().is_empty());
        since.is_some_and(|since| since.elapsed() >= BALLAST_WAIT_MAX || are_all_executed())
    }

    /// Requests the checkpoints and the flush that replace the worst case by the real cost.
    fn flush_backlog(&self) {
        for state in self.store.partitions().iter().filter(|state| state.waits_for_checkpoint()) {
            self.aggregation.checkpoint_now(state.id());
        }
        self.store.request_flush();
    }

    /// Returns when less than this is free, when the allowance for writes runs low, or after [`PAUSE_MAX`].
    async fn wait_for_less_than(&self, free_bytes: u64) -> io::Result<()> {
        let deadline = Instant::now() + PAUSE_MAX;
        let allowance = self.cluster.allowance();
        loop {
            if timeout(PAUSE_MIN, allowance.exceeded()).await.is_ok() || allowance.is_half_used() {
                return Ok(());
            }
            let disk = self.environment.disk.clone();
            if self.environment.tasks.blocking(move || disk.free_bytes()).await? < free_bytes
                || Instant::now() >= deadline
            {
                return Ok(());
            }
        }
    }

    /// Gives up as many events as `reserve` needs, and returns the freed bytes.
    async fn give_up_events(&self, usage: &DiskUsage, reserve: u64) -> io::Result<u64> {
        if self.store.partitions().iter().all(|state| !events::mark(state).is_on) {
            return Ok(0);
        }
        let freed = self.give_up_files(reserve.saturating_sub(usage.free_bytes)).await?;
        self.metrics.events_given_up_bytes.inc_by(freed);
        // Consumers can still read the events in memory, so these go only if they may be what a failed flush has no room for.
        let is_flush_stuck = self.store.is_disk_full() && usage.free_bytes + freed < reserve;
        let queued =
            self.store.partitions().iter().filter(|state| is_flush_stuck && events::give_up_queued(state)).count();
        if freed > 0 || queued > 0 {
            self.note(usage.free_bytes);
        }
        Ok(freed)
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

impl LargeWrites {
    fn note_rejection(&mut self, wanted_bytes: u64, unreserved_bytes: u64) {
        self.rejected_at = Some(Instant::now());
        if self.warned_at.is_none_or(|at| at.elapsed() >= REMEMBERED_FOR) {
            self.warned_at = self.rejected_at;
            tracing::warn!(
                wanted_bytes,
                unreserved_bytes,
                "rejecting large writes, because the disk is almost full; free space, or send smaller requests"
            );
        }
    }
}

async fn reclaim_when_full(store: Store, full: Arc<Notify>) {
    let mut reclaimer = Reclaimer::default();
    loop {
        full.notified().await;
        if let Err(error) = reclaimer.reclaim(&store).await {
            tracing::warn!(%error, "cannot compact the row store; delete more data, or enlarge the disk");
        }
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

/// How many bytes must stay free.
struct Reserves {
    /// Below this, writes are rejected.
    writes: u64,
    /// Below this, retained events are given up. It also covers the log's next segment.
    events: u64,
}

impl Reserves {
    fn of(usage: &DiskUsage, needs: Needs, segment_bytes: u64) -> Reserves {
        let capacity = usage.used_bytes.saturating_add(usage.free_bytes);
        // A copy of the rows can be as large as their files. It begins after the segments have been rewritten.
        let store = needs.flush + needs.segment.max(needs.rows);
        Reserves {
            writes: store + (capacity / 32).min(WRITES_MARGIN_BYTES_MAX),
            events: store + (capacity / 10).min(EVENTS_MARGIN_BYTES_MAX) + segment_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserves_fit_small_disks_and_are_bounded_on_large_ones() {
        let reserves_mib = |used: u64, free: u64, rows: u64| {
            let needs = Needs { flush: 1 << 20, segment: 2 << 20, rows: rows << 20, ..Needs::default() };
            let reserves = Reserves::of(&DiskUsage { used_bytes: used << 20, free_bytes: free << 20 }, needs, 64 << 20);
            [reserves.writes >> 20, reserves.events >> 20]
        };
        assert_eq!(reserves_mib(220, 100, 1), [3 + 10, 3 + 32 + 64]);
        assert_eq!(reserves_mib(220, 100, 200), [201 + 10, 201 + 32 + 64]);
        assert_eq!(reserves_mib(5000, 500_000, 999), [1000 + 512, 1000 + 1024 + 64]);
    }
}
