//! The store of a node: its rows, the states of its partitions, and the task that flushes them.

pub mod space;

use super::error::Error;
use super::rows::{RowStore, flush_since};
use super::state::{Condition, PartitionState, Share};
use crate::dedup::Limits;
use crate::delete::remains;
use crate::engine::{self, Engine, OpenRows};
use crate::flush::{Exclusive, Policy, flush, lock_rows, try_lock_rows};
use crate::manifest;
use crate::rows::guarded::GuardedRows;
use crate::rows::keys;
use crate::rows::sled::SledRows;
use crate::segments::file::{Content, Files};
use crate::snapshot::install::remove_some;
use crate::state::open::StoredPartition;
use cluster_base::environment::{Environment, is_exhausted, lock};
use cluster_base::history::{self, Observation};
use cluster_base::{Offset, PartitionId};
use futures::future::BoxFuture;
use hourmark_metrics::StoreMetrics;
use hourmark_model::domain::{MS_PER_HOUR, Selection, SketchConfig};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, OwnedMutexGuard};
use tokio::time::Instant;

/// How often to check whether a flush is due.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// After a flush has failed on a full disk, the free space is checked at most this many times before the flush is retried.
const FULL_DISK_LOOKS_MAX: usize = 10;

/// How long compactions pause when the disk has no room for them.
const COMPACTION_PAUSE: Duration = Duration::from_secs(30);

/// The pause after a background check is this many times as long as the check, which thus takes 0.5% of the time.
const CHECK_PAUSE_FACTOR: u32 = 200;
const CHECK_PAUSE_MIN: Duration = Duration::from_mins(1);
const CHECK_PAUSE_MAX: Duration = Duration::from_hours(24);

/// How long a store that was moved aside is kept.
const ASIDE_MS: u64 = 7 * 24 * MS_PER_HOUR;

/// The least time between two background checks of sled's files, each of which writes a copy of them.
const FILE_CHECK_PAUSE_MIN: Duration = Duration::from_hours(1);

/// The stored rollups of a node. Cheap to clone.
#[derive(Clone)]
pub struct Store {
    shared: Arc<StoreShared>,
}

struct StoreShared {
    environment: Environment,
    rows: Arc<dyn RowStore>,
    sled: Option<Arc<GuardedRows<SledRows>>>,
    /// The file of sled in which the last check found damage that could not be repaired.
    damaged_file: Mutex<Option<PathBuf>>,
    /// Whether rows were swept since the store was last rewritten for lack of space.
    has_swept: AtomicBool,
    sketch: SketchConfig,
    policy: Policy,
    metrics: StoreMetrics,
    partitions: Mutex<BTreeMap<PartitionId, PartitionState>>,
    /// Wakes the flush task to flush all partitions.
    requested: Notify,
    /// Wakes the flush task to flush the partitions that are due.
    used_up: Arc<Notify>,
    is_disk_full: AtomicBool,
    /// Limits upkeep to one partition at a time, because upkeep needs memory.
    upkeep: tokio::sync::Mutex<()>,
    /// Partitions whose upkeep is not done yet.
    upkeeps_left: AtomicUsize,
    is_closing: AtomicBool,
}

impl Store {
    /// Opens the row store, and starts the task that flushes the partitions according to `policy`.
    ///
    /// If the files do not open, they are moved aside and an empty store is opened.
    /// All partitions are then rebuilt from the log or from peers.
    pub fn open(
        environment: &Environment,
        engine: Engine,
        sketch: SketchConfig,
        policy: Policy,
        metrics: StoreMetrics,
    ) -> BoxFuture<'_, Result<Store, Error>> {
        Box::pin(async move {
            let (opening, counters) = (environment.clone(), metrics.clone());
            let OpenRows { rows, sled } =
                environment.tasks.blocking(move || engine::open(&opening, &engine, &counters)).await?;
            let shared = StoreShared {
                environment: environment.clone(),
                rows,
                sled,
                damaged_file: Mutex::default(),
                has_swept: AtomicBool::new(true),
                sketch,
                policy,
                metrics,
                partitions: Mutex::default(),
                requested: Notify::new(),
                is_disk_full: AtomicBool::new(false),
                used_up: Arc::default(),
                upkeep: tokio::sync::Mutex::default(),
                upkeeps_left: AtomicUsize::new(0),
                is_closing: AtomicBool::new(false),
            };
            let store = Store { shared: Arc::new(shared) };
            let writer = store.clone();
            environment.tasks.spawn("rollup write-out", async move { writer.run_flushes().await });
            environment.tasks.spawn("segment compaction", store.clone().run_compactions());
            environment.tasks.spawn("rollup checks", store.clone().run_checks());
            Ok(store)
        })
    }

    /// Opens a partition as of its last durable flush. If the partition is already open, the old state is closed first, without a flush. A
    /// damaged partition opens empty, and is rebuilt from the log or from another replica.
    pub fn open_partition(&self, id: PartitionId) -> BoxFuture<'_, Result<PartitionState, Error>> {
        Box::pin(async move { self.open_before_log(id, None).await })
    }

    pub(crate) async fn open_partition_with(
        &self,
        id: PartitionId,
        open: impl FnOnce(&StoredPartition) -> Result<PartitionState, Error> + Send + 'static,
    ) -> Result<PartitionState, Error> {
        let known_damage = self.find(id).and_then(|state| state.shared.damaged_generation);
        let _exclusive = self.close_partition(id).await;
        let stored = StoredPartition {
            id,
            rows: Arc::clone(&self.shared.rows),
            environment: self.shared.environment.clone(),
            sketch: self.shared.sketch.clone(),
            limits: Limits::default(),
        };
        let open = move || {
            stored.rows.finish_interrupted()?;
            open(&stored)
        };
        let opened = self.shared.environment.tasks.blocking(open).await?;
        self.lock().insert(id, opened.clone());
        self.divide_memory();
        let damage = opened.shared.damaged_generation;
        self.shared.metrics.rebuilds.inc_by(u64::from(damage.is_some() && damage != known_damage));
        let tasks = &self.shared.environment.tasks;
        tasks.spawn("old rollups", opened.clone().remove_old_generations());
        self.shared.upkeeps_left.fetch_add(1, Ordering::Relaxed);
        tasks.spawn("rollup upkeep", self.clone().keep_up(opened.clone()));
        Ok(opened)
    }

    /// Gives each open partition its share of the memory for changed rows.
    fn divide_memory(&self) {
        let states = self.lock();
        let share = Share { amount: self.shared.policy.share(states.len()), used_up: Arc::clone(&self.shared.used_up) };
        states.values().for_each(|state| state.shared.lock().share = Some(share.clone()));
    }

    /// Does the upkeep of a partition that was just opened. After the upkeep of the last partition, compacts the store to release
    /// free space.
    async fn keep_up(self, state: PartitionState) {
        let outcome = state.keep_up(&self.shared.upkeep).await;
        let is_last = self.shared.upkeeps_left.fetch_sub(1, Ordering::Relaxed) == 1;
        if let Err(error) = outcome {
            return tracing::info!(
                partition = state.id().0, %error,
                "did not finish verifying and packing the stored rollups"
            );
        }
        if is_last {
            self.compact().await;
            tracing::info!("verified and packed the stored rollups");
        }
    }

    /// Returns the space of removed rows to the file system, if most of the store is unused and the disk has room for a copy. Checking
    /// these conditions reads up to a quarter of the store.
    pub fn compact(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _turn = self.shared.upkeep.lock().await;
            let (shared, tasks) = (Arc::clone(&self.shared), &self.shared.environment.tasks);
            let compact = move || shared.rows.compact(shared.environment.disk.free_bytes()?);
            if let Err(error) = tasks.blocking(compact).await
                && !is_exhausted(&error)
                && !self.shared.is_closing.load(Ordering::Relaxed)
            {
                tasks.fail(format!("cannot compact the rollups: {error}"));
            }
        })
    }

    /// Closes a partition, so that its state can no longer change rows. Waits for a flush that is in flight. No flush can begin while the
    /// returned guard exists. Returns `None` if the partition was not open.
    async fn close_partition(&self, id: PartitionId) -> Option<OwnedMutexGuard<()>> {
        let state = self.lock().remove(&id)?;
        self.divide_memory();
        let exclusive = Arc::clone(&state.shared.writing).lock_owned().await;
        state.shared.lock().condition = Condition::Closed;
        // Wait for a running compaction, which may create or remove a file until its current step ends.
        drop(state.shared.compacting.lock().await);
        Some(exclusive)
    }

    /// The state of a partition that is open.
    pub fn find(&self, id: PartitionId) -> Option<PartitionState> {
        self.lock().get(&id).cloned()
    }

    /// All partitions that are open, in ascending order.
    pub fn partitions(&self) -> Vec<PartitionState> {
        self.lock().values().cloned().collect()
    }

    /// Closes a partition and removes all its rows and files, because this node no longer has a replica of the partition. If the disk is
    /// full, some rows may remain. After any other error the node stops, because all partitions share the store.
    pub async fn remove_partition(&self, id: PartitionId) -> Result<(), Error> {
        let _exclusive = self.close_partition(id).await;
        let (rows, disk) = (Arc::clone(&self.shared.rows), Arc::clone(&self.shared.environment.disk));
        let removed = self.shared.environment.tasks.blocking(move || {
            rows.finish_interrupted()?;
            let losses = rows.losses();
            // The first row names the current generation. Once that row is removed, any rows that a crash leaves behind are ignored.
            let (from, to) = (keys::current(id), keys::partition_end(id));
            while remove_some(&*rows, &from, &to)? > 0 {}
            flush_since(&*rows, losses)?;
            manifest::remove(&*disk, id)?;
            for content in [Content::Segments, Content::Events] {
                let (files, numbers) = Files::open(&disk, id, content)?;
                files.remove_all(&numbers)?;
            }
            Ok::<_, Error>(())
        });
        removed.await.inspect_err(|error| match error {
            Error::Rows(error) if is_exhausted(error) => {}
            error => self.shared.environment.tasks.fail(format!("cannot delete rollups: {error}")),
        })
    }

    /// Flushes all partitions that have changed; durable on return. Returns the number of rows.
    pub fn flush(&self) -> BoxFuture<'_, Result<usize, Error>> {
        Box::pin(async move { self.flush_partitions(lock_rows(self.partitions()).await).await })
    }

    /// Asks for a flush soon, so that the log can be purged. Cheap, may be called often.
    pub fn request_flush(&self) {
        self.shared.requested.notify_one();
    }

    /// Removes the erased and expired rollups of all partitions, except those that are still needed.
    ///
    /// Returns the selections of the explicit erasures that were swept completely.
    pub fn sweep(&self) -> BoxFuture<'_, Vec<Selection>> {
        Box::pin(async move {
            let mut erased = Vec::new();
            for state in self.partitions() {
                let oldest_tombstone = || state.shared.lock().tombstones.0.first().map(|tombstone| tombstone.offset);
                let before = oldest_tombstone();
                let swept = state.sweep().await;
                self.shared.has_swept.fetch_or(before.is_some() && before != oldest_tombstone(), Ordering::Relaxed);
                match swept {
                    Ok(selections) => erased.extend(selections),
                    Err(Error::Rows(error))
                        if !is_exhausted(&error) && !self.shared.is_closing.load(Ordering::Relaxed) =>
                    {
                        self.shared.environment.tasks.fail(format!("cannot delete erased rollups: {error}"));
                    }
                    Err(error) => tracing::info!(partition = state.id().0, %error, "postponed deleting erased rollups"),
                }
            }
            erased
        })
    }

    /// If rows were erased since the last scrub, rewrites the store's files without the erased bytes, and returns `true`. Each call repeats
    /// the scrub, even after a restart, until [`Store::end_scrub`] is called. Fails with `StorageFull` if there is no room for the copy.
    ///
    /// Also returns how long the copy took, excluding the wait for other upkeep.
    pub async fn begin_scrub(&self) -> (io::Result<bool>, Duration) {
        let _turn = self.shared.upkeep.lock().await;
        let begun = Instant::now();
        let is_copied = self.with_rows(|shared| {
            if !remains::begin_scrub(&*shared.rows)? {
                return Ok(false);
            }
            let free_bytes = shared.environment.disk.free_bytes()?;
            if shared.rows.scrub(free_bytes)? { Ok(true) } else { Err(io::ErrorKind::StorageFull.into()) }
        });
        (is_copied.await, begun.elapsed())
    }

    /// Returns how many of the cluster's erasures have been scrubbed from this node's log.
    pub async fn scrubbed_erasures(&self) -> io::Result<u64> {
        self.with_rows(|shared| remains::scrubbed_erasures(&*shared.rows)).await
    }

    /// Sets what [`Store::scrubbed_erasures`] returns; durable on return.
    pub async fn set_scrubbed_erasures(&self, count: u64) -> io::Result<()> {
        self.with_rows(move |shared| remains::set_scrubbed_erasures(&*shared.rows, count)).await
    }

    /// Records that the erased bytes are gone from all other files too. Logs the completion, unless a later erasure needs another scrub.
    pub async fn end_scrub(&self) -> io::Result<()> {
        // Check the tombstones before the marker row. A sweep replaces a tombstone with the marker, so the other order could miss both.
        let has_erasures = self.partitions().iter().any(PartitionState::has_unswept_erasures);
        if self.with_rows(|shared| remains::end_scrub(&*shared.rows)).await? && !has_erasures {
            tracing::info!("erased data has been scrubbed from the store and the log");
        }
        Ok(())
    }

    /// Removes the stores that were moved aside more than a week ago if any data was ever erased, because they may still contain that data.
    /// Also removes the safety copy from the node's start, once all partitions are verified.
    ///
    /// Must not be called while a replica is waiting to be rebuilt.
    pub async fn remove_asides(&self) -> io::Result<()> {
        if let Some(sled) = self.shared.sled.clone().filter(|_| self.shared.upkeeps_left.load(Ordering::Relaxed) == 0) {
            let has_removed = self.shared.environment.tasks.blocking(move || sled.rows.remove_safety_copy()).await?;
            // The safety copy may have occupied the space that a compaction needed.
            self.shared.has_swept.fetch_or(has_removed, Ordering::Relaxed);
        }
        if self.partitions().iter().all(|state| state.account().erased == 0) {
            return Ok(());
        }
        let (rows, environment) = (Arc::clone(&self.shared.rows), &self.shared.environment);
        let before_ms = environment.clock.expiry_ms().saturating_sub(ASIDE_MS);
        environment.tasks.blocking(move || rows.remove_asides(before_ms)).await
    }

    /// Changes the rows on a thread for blocking work. Any error but a full disk stops the node.
    async fn with_rows<T: Send + 'static>(
        &self,
        work: impl FnOnce(&StoreShared) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (shared, tasks) = (Arc::clone(&self.shared), &self.shared.environment.tasks);
        tasks.blocking(move || work(&shared)).await.inspect_err(|error| {
            if !is_exhausted(error) && !self.shared.is_closing.load(Ordering::Relaxed) {
                tasks.fail(format!("cannot scrub the rollups: {error}"));
            }
        })
    }

    /// Whether the last flush found the disk full.
    pub fn is_disk_full(&self) -> bool {
        self.shared.is_disk_full.load(Ordering::Relaxed)
    }

    /// Flushes all partitions and closes the files.
    pub fn close(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let written = self.flush().await;
            self.shared.is_closing.store(true, Ordering::Relaxed);
            for state in self.partitions() {
                self.close_partition(state.id()).await;
            }
            let rows = Arc::clone(&self.shared.rows);
            let closed = self.shared.environment.tasks.blocking(move || rows.close()).await;
            written?;
            Ok(closed?)
        })
    }

    async fn flush_partitions(&self, states: Vec<Exclusive>) -> Result<usize, Error> {
        let begin = Instant::now();
        let rows = flush(states).await?;
        if rows > 0 {
            self.shared.metrics.rows_written.inc_by(rows as u64);
            self.shared.metrics.write_out_seconds.observe(begin.elapsed().as_secs_f64());
        }
        Ok(rows)
    }

    /// Flushes the partitions that are due, until the node stops. On a full disk the flush is retried later, because memory and the log
    /// still have the unwritten data.
    async fn run_flushes(&self) {
        loop {
            let is_requested = tokio::select! {
                biased;
                () = self.shared.requested.notified() => true,
                () = self.shared.used_up.notified() => false,
                () = tokio::time::sleep(LOOK_INTERVAL) => false,
            };

            // After a full disk, all partitions are due, because the log accepts no writes until a flush has succeeded.
            let (now, policy) = (Instant::now(), &self.shared.policy);
            let states = self.partitions();
            let dirty: usize = states.iter().map(|state| state.backlog().dirty_rows).sum();
            self.shared.metrics.dirty_rows.set(dirty as u64);
            let partitions = states.len();
            let is_wanted = is_requested || self.is_disk_full();
            let is_due = |state: &PartitionState| is_wanted || policy.is_due(&state.backlog(), partitions, now);
            let due = states.into_iter().filter(is_due).collect();
            match self.flush_partitions(try_lock_rows(due).await).await {
                // A flush that wrote nothing does not show that the disk has room again.
                Ok(0) if dirty > 0 => {}
                Ok(_) => self.shared.is_disk_full.store(false, Ordering::Relaxed),
                Err(Error::Rows(error)) if is_exhausted(&error) => {
                    self.shared.is_disk_full.store(true, Ordering::Relaxed);
                    tracing::error!(%error, "cannot flush rollups; retrying");
                    history::record(Observation::StoreDiskFull);
                    self.flush_deletions().await;
                    self.wait_for_space().await;
                }
                Err(error) => {
                    self.shared.environment.tasks.fail(format!("cannot flush rollups: {error}"));
                    return;
                }
            }
        }
    }

    /// Flushes each partition with a deletion alone, so that the deletion can free the space that the other partitions need.
    async fn flush_deletions(&self) {
        for state in self.partitions().into_iter().filter(PartitionState::is_deleting) {
            match self.flush_partitions(try_lock_rows(vec![state]).await).await {
                Err(Error::Rows(error)) if is_exhausted(&error) => {}
                Err(error) => return self.shared.environment.tasks.fail(format!("cannot flush rollups: {error}")),
                Ok(_) => {}
            }
        }
    }

    /// Pauses after a failed flush. The pause ends early if space is freed, because the log accepts no writes until a flush has succeeded.
    async fn wait_for_space(&self) {
        let Environment { disk, tasks, .. } = &self.shared.environment;
        let free_bytes = async || {
            let disk = Arc::clone(disk);
            tasks.blocking(move || disk.free_bytes()).await.unwrap_or(0)
        };
        let before = free_bytes().await;
        for _ in 0..FULL_DISK_LOOKS_MAX {
            tokio::time::sleep(LOOK_INTERVAL).await;
            if free_bytes().await > before {
                return;
            }
        }
    }

    /// Reads all stored data of a partition, and compares it with its checksums and its digest. Damaged rows stop the node, but damaged
    /// segment files do not.
    pub fn check(&self, id: PartitionId) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let _turn = self.shared.upkeep.lock().await;
            let state = self.find(id).ok_or(Error::Closed)?;
            state.check_stored().await
        })
    }

    /// Like [`Store::open_partition`], for a log that was purged up to `purged`. A state that ends before that offset counts as damaged.
    pub fn open_before_log(
        &self,
        id: PartitionId,
        purged: Option<Offset>,
    ) -> BoxFuture<'_, Result<PartitionState, Error>> {
        Box::pin(async move {
            let open = move |stored: &StoredPartition| match stored.open_before_log(purged) {
                // Nothing has used the damaged state, so the node need not stop to rebuild it.
                Err(Error::Damaged { .. }) => stored.open(),
                opened => opened,
            };
            self.open_partition_with(id, open).await
        })
    }

    /// Reads sled's files from the disk, and repairs them if possible. [`Store::damaged_row_file`] returns the result.
    pub async fn check_row_files(&self) -> io::Result<()> {
        let Some(sled) = self.shared.sled.clone() else { return Ok(()) };
        let _turn = self.shared.upkeep.lock().await;
        let damaged = self.shared.environment.tasks.blocking(move || sled.rows.check_files()).await?;
        *lock(&self.shared.damaged_file) = damaged;
        Ok(())
    }

    /// Returns the file in which the last [`Store::check_row_files`] found damage that could not be repaired.
    pub fn damaged_row_file(&self) -> Option<PathBuf> {
        lock(&self.shared.damaged_file).clone()
    }

    /// Checks all partitions periodically, so that damage is found while other replicas are still intact.
    async fn run_checks(self) {
        // The files were already checked when the store was opened.
        let mut files_due = Instant::now() + FILE_CHECK_PAUSE_MIN;
        loop {
            tokio::time::sleep(CHECK_PAUSE_MIN).await;
            let begun = Instant::now();
            if begun >= files_due {
                if let Err(error) = self.check_row_files().await {
                    tracing::warn!(%error, "cannot check the files of the row store; retrying later");
                }
                files_due = begun + (CHECK_PAUSE_FACTOR * begun.elapsed()).clamp(FILE_CHECK_PAUSE_MIN, CHECK_PAUSE_MAX);
            }
            let states = self.partitions();
            let factor = CHECK_PAUSE_FACTOR * states.len() as u32;
            for state in states.into_iter().filter(|state| !state.waits_for_import()) {
                let _turn = self.shared.upkeep.lock().await;
                // The checks after a start and the checks on request also postpone the next periodic check.
                let last = lock(&state.shared.last_check).clone();
                if last.is_none_or(|last| last.end.elapsed() >= (factor * (last.end - last.start)).min(CHECK_PAUSE_MAX))
                    && let Err(Error::Rows(error)) = state.check_stored().await
                {
                    tracing::warn!(partition = state.id().0, %error, "cannot check the stored rollups; retrying later");
                }
            }
        }
    }

    /// Compacts the segments of all partitions, one at a time, until the node stops.
    async fn run_compactions(self) {
        loop {
            let mut pause = LOOK_INTERVAL;
            // A merge frees its inputs only with a flush, so it would use up the space that the failing flush lacks.
            for state in self.partitions().into_iter().filter(|_| !self.is_disk_full()) {
                match state.compact_segments().await {
                    // Damage has been reported, and the next merge leaves the file out.
                    Ok(()) | Err(Error::Closed | Error::Damaged { .. }) => {}
                    Err(Error::Rows(error)) if is_exhausted(&error) => {
                        tracing::warn!(partition = state.id().0, %error, "cannot merge segments; retrying later");
                        pause = COMPACTION_PAUSE;
                    }
                    Err(error) => return self.shared.environment.tasks.fail(format!("cannot merge segments: {error}")),
                }
            }
            tokio::time::sleep(pause).await;
        }
    }

    #[cfg(test)]
    pub(crate) fn upkeep(&self) -> &tokio::sync::Mutex<()> {
        &self.shared.upkeep
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<PartitionId, PartitionState>> {
        lock(&self.shared.partitions)
    }
}
