//! The state of a partition on this replica: its parts in memory and in rows, and the locks that guard them.
//!
//! ```text
//!   log:   0 ─────────── durable ─────── consumed ──────────── applied
//!                           │  rows, synced │  summary, recent,   │  tail,
//!                           │               │  identities_at_     │  identities_at_
//!                           │               │  consumed           │  applied
//! ```
//!
//! Invariants:
//! - `summary`, `identities_at_consumed`, the hours of apps and `segments` are all as of `consumed`. The hours of apps are the rows of
//!   `generation`, overridden by the rows in `recent`.
//! - The tail has all entries after `consumed`, up to `applied`. Applying them to `identities_at_consumed` gives `identities_at_applied`.
//! - A flush is one batch, as of one `consumed`.
//! - Only [`crate::state::apply`] and [`crate::snapshot::install`] change the state, and the log calls them one at a
//!   time. Flushes, snapshots and reads run at the same time.
//! - `consumed` and `generation` change only under both locks. So neither changes while the lock of `recent` is held.
//!
//! Both locks are mutexes, and are never held across an `.await` or while rows are written. Code that needs both locks `recent` before
//! `inner`. A checkpoint may hold the lock of `recent` for milliseconds. Applying events therefore never needs that lock, and reads that
//! may have to wait ([`Shared::may_wait`]) run on a thread for blocking work.

pub mod apply;
pub mod breakdowns;
pub mod checkpoint_runs;
pub mod freshness;
pub mod load;
pub mod open;
pub mod quarantine;
pub mod recent;
pub mod recent_row;
pub mod restore;
pub mod summary;
pub mod tail;
pub mod time;

use super::blocks::Blocks;
use super::error::Error;
use super::rows::{RowStore, flush_since};
use crate::dedup::{Identities, ProducerUsage};
use crate::delete::tombstones::Tombstones;
use crate::events::list::EventList;
use crate::read::lossy_apps::LossyApps;
use crate::rows::damage::Damage;
use crate::rows::keys;
use crate::rows::keys::Generation;
use crate::segments::file::Files;
use crate::segments::list::SegmentList;
use crate::snapshot::overlay::Overlay;
use breakdowns::StoredMinutes;
use cluster_base::environment::{Environment, lock};
use cluster_base::{Durable, LogPosition, Offset, PartitionId};
use freshness::Freshness;
use hourmark_model::domain::{Acceptance, AppId, Erased, Expiry, Hour, Rollup, SketchConfig};
use hourmark_model::format::{Checkpoint, Consumed, MinuteLimits, SourceId, Tally, TopicOffsets};
use hourmark_model::segment::Bucket;
use hourmark_scan::QuarantinedHours;
use recent::{Amount, Recent};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;
use summary::{Digest, StateSummary};
use tail::{Tail, TailKind};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

/// The bytes of runs count this many times towards a partition's share of memory, because each run slows reads down and a flush is cheap.
const RUN_WEIGHT: usize = 3;

/// An import counts as paused after this long without a checkpoint of imported data. This exceeds the default checkpoint interval.
const IMPORT_PAUSE_MIN: Duration = Duration::from_secs(3);

/// A partition's state machine on this node. Cheap to clone.
#[derive(Clone)]
pub struct PartitionState {
    pub(crate) shared: Arc<Shared>,
}

/// The data that all clones of a partition's state share.
pub(crate) struct Shared {
    pub id: PartitionId,
    pub rows: Arc<dyn RowStore>,
    pub files: Files,
    pub event_files: Files,
    pub environment: Environment,
    pub sketch: SketchConfig,
    /// The generation that was found damaged and is being replaced. Zero if its number is unknown.
    pub damaged_generation: Option<Generation>,
    /// Whether the state is being verified during its opening. Nothing has used the state yet, so damage need not stop the node.
    is_on_trial: AtomicBool,
    /// Rollups in memory, as of `consumed`.
    pub recent: Mutex<Recent>,
    pub inner: Mutex<Inner>,
    /// How many [`LongHold`]s there are.
    long_holds: AtomicUsize,
    /// Ensures that only one task changes the rows at a time: a flush, the installation of a snapshot, the joining of blocks, or the
    /// removal of old rows.
    pub writing: Arc<tokio::sync::Mutex<()>>,
    /// Locked while segments are merged, or a file of events is rewritten.
    pub compacting: tokio::sync::Mutex<()>,
    /// When the last check of the stored data began and ended.
    pub last_check: Mutex<Option<std::ops::Range<tokio::time::Instant>>>,
    /// The cached result of [`Reader::quarantined_hours`](crate::Reader::quarantined_hours).
    pub quarantined_hours: Mutex<Option<(QuarantineVersion, Arc<QuarantinedHours>)>>,
    pub lossy_apps: Mutex<LossyApps>,
    /// When the replica was opened.
    pub opened_at: tokio::time::Instant,
    pub consumed: watch::Sender<Consumed>,
    pub durable: watch::Sender<Option<LogPosition>>,
}

/// The generation, [`Inner::quarantine_changes`] and the number of quarantined entries. One of them changes whenever the quarantine does.
pub(crate) type QuarantineVersion = (Generation, usize, u64);

/// Whether the state in memory may be read, flushed or sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The state is complete and may be used.
    Sound,
    /// Applying an entry failed, possibly halfway through its changes, so the state must not be used. The node stops, unless the cause was
    /// a damaged file.
    Broken,
    /// The partition was removed or opened again: the rows no longer belong to this state.
    Closed,
}

/// While this guard exists, `recent` may stay locked for milliseconds, so readers should use a thread for blocking work.
pub(crate) struct LongHold<'a>(&'a AtomicUsize);

impl Drop for LongHold<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A partition's share of the node's memory for changed rows.
#[derive(Clone)]
pub(crate) struct Share {
    pub amount: Amount,
    /// Wakes the task that flushes.
    pub used_up: Arc<Notify>,
}

/// The data that the lock of `inner` guards: everything except the rollups in memory.
pub(crate) struct Inner {
    pub generation: Generation,
    /// The log position, counters and digests of the state, as of `consumed`.
    pub summary: StateSummary,
    /// The deduplication records of producers and ingest nodes, as of `consumed`.
    pub identities_at_consumed: Identities,
    /// The deduplication records as of `applied`.
    pub identities_at_applied: Identities,
    pub tail: Tail,
    /// The tombstones that hide erased rows in the row store, as of `consumed`.
    pub tombstones: Tombstones,
    /// The routes and minutes, as of `consumed`.
    pub segments: SegmentList,
    /// The retained events, as of `consumed`.
    pub events: EventList,
    /// In a [salvaged](crate::salvage) state, the buckets that lack events, each with a description of the damage.
    pub lost: BTreeMap<Bucket, String>,
    /// Counts the changes that erasures and replays have made to quarantined entries. Any such change aborts the snapshots being read.
    pub quarantine_changes: usize,
    /// How many restore steps were merged since the opening.
    pub restore_steps: u64,
    /// A copy of [`Recent::dirty`], which can be read without the lock of `recent`.
    pub recent_dirty: Amount,
    /// The part of [`Inner::dirty`] that the running flush has captured.
    pub flushing: Amount,
    /// The limit for unflushed changes; `None` until the store has assigned it.
    pub share: Option<Share>,
    /// Whether the last batch for this partition failed. The row store may have only a part of the batch, and may still lose even a
    /// complete batch.
    pub has_failed_write: bool,
    /// The position of the last flush or installation.
    pub durable: Durable,
    /// Incremented by every erasure, installation and capture for a flush. A reader compares the epoch before and after reading the row
    /// store. If the epoch has changed, the rows may be newer than the data from memory, so the reader reads both again.
    pub epoch: u64,
    /// The overlays of snapshots that are being sent.
    pub snapshots: Vec<Weak<Mutex<Overlay>>>,
    pub condition: Condition,
    /// Set while a checkpoint changes the state under the lock of `recent`. After a panic the flag stays set, and the state must not
    /// be used.
    pub is_changing: bool,
    /// The age of local responses.
    pub freshness: Freshness,
    /// When `consumed` last advanced, or the replica was opened.
    pub consumed_at: Instant,
    /// When the oldest entry that is consumed but not flushed was applied; `None` if `consumed` has not advanced since the last flush.
    pub behind_since: Option<Instant>,
    /// When a checkpoint last contained the large runs of an import.
    pub imported_at: Option<Instant>,
    /// The total size of the entries that this replica has applied, consumed and made durable. Only the differences between the three
    /// numbers matter.
    pub applied_bytes: u64,
    pub consumed_bytes: u64,
    pub durable_bytes: u64,
}

/// The digest of a replica, and the accounting of the events in its log: `events` = `tally.counted` + `tally.duplicate` +
/// `tally.quarantined` + `pending`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Account {
    /// The digest of the state as of `consumed`.
    pub digest: Digest,
    /// Events of the log up to `applied`.
    pub events: u64,
    /// How many events up to `consumed` were counted, duplicate or quarantined.
    pub tally: Tally,
    /// Events after `consumed`.
    pub pending: u64,
    /// Counted events that were erased or have expired.
    pub erased: u64,
}

/// Statistics of a replica, for status and metrics.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Gauges {
    /// The newest offset in the stored rollups.
    pub consumed: Option<Offset>,
    /// The newest offset that survives a power cut.
    pub durable: Option<Offset>,
    /// The newest offset applied.
    pub applied: Option<Offset>,
    /// Events applied and not in the stored rollups yet.
    pub lag_events: u64,
    /// Rows that changed since the last flush.
    pub dirty_rows: usize,
    /// Bytes of the log that cannot be purged before the next flush.
    pub log_bytes: u64,
    /// How many rollups there are.
    pub rollups: u64,
    /// The number of quarantined entries.
    pub quarantined_entries: u64,
}

impl PartitionState {
    /// Returns the ID of the partition.
    pub fn id(&self) -> PartitionId {
        self.shared.id
    }

    /// Notes that no entry after `committed` had been acknowledged at the time `at`. The age of local responses is
    /// derived from this.
    pub fn note_committed(&self, at: Instant, committed: Offset) {
        let mut inner = self.shared.lock();
        let is_complete = inner.tail.events() == 0 && !inner.tail.has_commands();
        let complete = if is_complete { inner.applied() } else { inner.summary.offset() };
        inner.freshness.note(at, committed, complete);
    }

    /// Returns an age such that the applied entries include all that were acknowledged at least that long ago.
    pub fn applied_age(&self) -> Duration {
        let inner = self.shared.lock();
        inner.freshness.age(inner.applied())
    }

    /// Returns how long ago the oldest event was applied that is neither in the stored rollups nor in an entry up to `offset`.
    pub fn waiting_time_after(&self, offset: Option<Offset>) -> Duration {
        self.shared.lock().tail.first_applied_after(offset).map_or(Duration::ZERO, |at| at.elapsed())
    }

    /// Returns for how long events have been waiting without any checkpoint. While checkpoints work through a backlog, this is short.
    pub fn deferred_for(&self) -> Duration {
        let inner = self.shared.lock();
        match inner.tail.first_applied_after(None) {
            None => Duration::ZERO,
            // The events that a start has applied again may have waited for any time before it.
            Some(_) if !inner.freshness.has_caught_up() => Duration::MAX,
            Some(at) => at.max(inner.consumed_at).elapsed(),
        }
    }

    /// Returns how far the applied checkpoints have aggregated the log.
    pub fn consumed(&self) -> Consumed {
        self.shared.lock().summary.reached()
    }

    /// Subscribes to changes of [`PartitionState::consumed`].
    pub fn watch_consumed(&self) -> watch::Receiver<Consumed> {
        self.shared.consumed.subscribe()
    }

    /// Subscribes to the position that survives a power cut. The log may be purged up to that position.
    pub fn watch_durable(&self) -> watch::Receiver<Option<LogPosition>> {
        self.shared.durable.subscribe()
    }

    /// The newest entry applied.
    pub fn applied(&self) -> Option<Offset> {
        self.shared.lock().applied()
    }

    /// Returns for how long a request is recognised by its body, at the recent rate.
    pub fn body_horizon(&self) -> std::time::Duration {
        let identities = &self.shared.lock().identities_at_applied;
        identities.bodies.horizon(identities.clock.stamp_ms)
    }

    /// Returns the next offset of each topic partition of which a source has committed a range, as of `applied`.
    pub fn source_offsets(&self, source: SourceId) -> TopicOffsets {
        self.shared.lock().identities_at_applied.source_offsets(source)
    }

    /// Returns the stored points of an address, as of `applied`; `None` if it is new and the table has no room for it.
    pub fn points(&self, address: hourmark_model::format::Address) -> Option<bytes::Bytes> {
        self.shared.lock().identities_at_applied.points.find(address)
    }

    /// Returns about how much memory the table of points takes.
    pub fn points_bytes(&self) -> u64 {
        self.shared.lock().identities_at_applied.points.bytes()
    }

    /// Returns which parts of the entry at `offset` count; `None` if the entry is not between `consumed` and `applied`.
    pub fn acceptance(&self, offset: Offset) -> Option<Acceptance> {
        let inner = self.shared.lock();
        Some(match &inner.tail.get(offset)?.kind {
            TailKind::Enveloped(events) => events.acceptance.clone(),
            TailKind::RestoreStep(_) => Acceptance::All,
            TailKind::Membership(_)
            | TailKind::Mark(_)
            | TailKind::Capacity(_)
            | TailKind::Clock(_)
            | TailKind::Other => Acceptance::Nothing,
        })
    }

    /// Checks that a checkpoint could be applied now. The checkpoint must start at `consumed`, end after `consumed` but not after
    /// `applied`, and account for every event in between.
    ///
    /// Call this before proposing a checkpoint, because a committed checkpoint that starts at `consumed` but miscounts its events stops
    /// every replica.
    pub fn check(&self, checkpoint: &Checkpoint) -> Result<(), Error> {
        let mut counts = DeltaCounts::default();
        checkpoint.deltas.iter().for_each(|(app, hour, delta)| counts.add(app, *hour, delta));
        let inner = self.shared.lock();
        let consumed = inner.summary.offset().map(|offset| offset.0);
        let is_next = checkpoint.base == consumed && consumed.is_none_or(|consumed| checkpoint.through > consumed);
        let is_applied = inner.applied().is_some_and(|applied| checkpoint.through <= applied.0);
        if !is_next || !is_applied {
            let what = format!(
                "the checkpoint through offset {} does not continue from the current state",
                checkpoint.through
            );
            return Err(self.shared.broken(what));
        }
        inner.check_tally(checkpoint, &counts).map_err(|what| self.shared.broken(what))
    }

    /// Returns whether a command or a restore step waits to be executed.
    pub fn has_commands(&self) -> bool {
        self.shared.lock().tail.has_commands()
    }

    /// The last expiry up to `consumed`.
    pub fn expiry(&self) -> Expiry {
        self.shared.lock().summary.erasures.expiry.clone()
    }

    /// Returns the first hour whose minutes have not expired.
    pub fn minutes_from(&self) -> Hour {
        self.shared.lock().summary.minutes_from()
    }

    /// Returns how many minutes this replica has.
    pub fn minutes(&self) -> StoredMinutes {
        let inner = self.shared.lock();
        let totals = inner.summary.breakdowns.as_ref();
        totals.map(|totals| totals.stored_minutes(|bucket| inner.segments.bytes(bucket))).unwrap_or_default()
    }

    /// Converts `limits` into a first hour that keeps this replica's minutes within them. The result has no limit in bytes.
    ///
    /// Segment sizes differ between replicas. The leader therefore decides by its own sizes, and its checkpoint tells the other replicas.
    pub fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        let inner = self.shared.lock();
        let totals = inner.summary.breakdowns.as_ref();
        let first =
            totals.map(|totals| totals.first_hour_within(limits.bytes_max, |bucket| inner.segments.bytes(bucket)));
        MinuteLimits { first_hour: limits.first_hour.max(first.unwrap_or_default()), bytes_max: u64::MAX }
    }

    /// Returns the outcome of the command at `offset`. Returns `None` until `consumed` has passed the command, and again after a few
    /// hundred later commands.
    pub fn outcome(&self, offset: Offset) -> Option<Erased> {
        self.shared.lock().summary.erasures.outcomes.get(&offset.0).copied()
    }

    /// Returns the offset of the last command or replay up to `consumed`. A replay must name it as it was before the entry was read.
    pub fn last_command(&self) -> Option<u64> {
        self.shared.lock().summary.erasures.last_command()
    }

    /// The digest of the state. Replicas with equal `consumed` have equal digests.
    pub fn digest(&self) -> Digest {
        self.shared.lock().summary.digest()
    }

    /// Returns the digest and the accounting of the log's events, both as of the same moment.
    pub fn account(&self) -> Account {
        let inner = self.shared.lock();
        let pending = inner.tail.events();
        let events = inner.summary.events + pending;
        Account {
            digest: inner.summary.digest(),
            events,
            tally: inner.summary.tally,
            pending,
            erased: inner.summary.erasures.events,
        }
    }

    /// Returns statistics for status and metrics.
    pub fn figures(&self) -> Gauges {
        let inner = self.shared.lock();
        Gauges {
            consumed: inner.summary.offset(),
            durable: inner.durable.position.map(|position| position.offset),
            applied: inner.applied(),
            lag_events: inner.tail.events(),
            dirty_rows: inner.dirty_rows(),
            log_bytes: inner.applied_bytes - inner.durable_bytes,
            rollups: inner.summary.rollups,
            quarantined_entries: inner.summary.quarantined_entries,
        }
    }

    /// Returns how full a replica's table of producers is.
    pub fn producer_usage(&self) -> ProducerUsage {
        self.shared.lock().identities_at_applied.usage()
    }
}

impl Shared {
    pub fn lock_recent(&self) -> MutexGuard<'_, Recent> {
        lock(&self.recent)
    }

    /// Returns whether a read may block for a long time now, on the lock of `recent` or in the row store.
    pub fn may_wait(&self) -> bool {
        self.long_holds.load(Ordering::Relaxed) > 0 || self.rows.may_wait()
    }

    /// Announces that the lock of `recent` may be held for long, until the returned guard is dropped.
    pub fn begin_long_hold(&self) -> LongHold<'_> {
        self.long_holds.fetch_add(1, Ordering::Relaxed);
        LongHold(&self.long_holds)
    }

    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        lock(&self.inner)
    }

    /// The whole key of a row of a generation.
    pub fn key(&self, generation: Generation, suffix: &[u8]) -> Vec<u8> {
        keys::key(self.id, generation, suffix)
    }

    /// The rollups of a generation in the row store.
    pub fn blocks(&self, generation: Generation) -> Blocks<'_> {
        Blocks { rows: &*self.rows, partition: self.id, generation }
    }

    /// Returns the tombstones that hide erased rollups. Call this before reading the rollups, because a sweep removes the rollups first and
    /// their tombstone afterwards.
    pub fn tombstones(&self) -> Tombstones {
        self.lock().tombstones.clone()
    }

    /// Completes a batch that failed earlier and makes it durable, so that the next batch can rely on the stored blocks. Blocks.
    pub fn settle(&self) -> io::Result<()> {
        if self.lock().has_failed_write {
            let losses = self.rows.losses();
            self.rows.finish_interrupted()?;
            flush_since(&*self.rows, losses)?;
            self.lock().has_failed_write = false;
        }
        Ok(())
    }

    pub fn broken(&self, what: String) -> Error {
        Error::Broken { partition: self.id, what }
    }

    /// Stops the node if an error says that a row of `generation` is damaged. A damaged segment file only fails the work that needs the
    /// file, until the node has repaired the file.
    pub fn report(&self, generation: Generation, error: &Error) {
        if !self.is_file_damage(error) {
            self.stop_if_damaged(generation, error);
        }
    }

    /// Returns whether an error says that a segment file is damaged.
    pub fn is_file_damage(&self, error: &Error) -> bool {
        matches!(error, Error::Damaged { what, .. } if self.files.damage().contains(what))
    }

    /// Like [`Shared::report`], for work without which the replica cannot continue. Any damage stops the node.
    pub fn stop_if_damaged(&self, generation: Generation, error: &Error) {
        if !self.is_on_trial.load(Ordering::Relaxed) {
            Damage::of_rows(&self.environment, self.id, generation).report(error);
        }
    }
}

impl Inner {
    /// The newest entry applied.
    pub fn applied(&self) -> Option<Offset> {
        self.tail.last().map(|last| last.position.offset).or(self.summary.offset())
    }

    /// Returns whether an import is running. Work that can wait should then leave the CPU to the import.
    pub fn is_importing(&self) -> bool {
        self.imported_at.is_some_and(|at| at.elapsed() < IMPORT_PAUSE_MIN)
    }

    /// Rows that changed since the last flush.
    pub fn dirty_rows(&self) -> usize {
        self.recent_dirty.rows + self.identities_at_consumed.dirty()
    }

    /// The rollups and events that wait for a flush.
    pub fn dirty(&self) -> Amount {
        Amount {
            bytes: self.recent_dirty.bytes + RUN_WEIGHT * self.segments.run_bytes() + self.events.queued_bytes(),
            ..self.recent_dirty
        }
    }

    /// Returns the partition's share of memory for changed rows if the share is used up.
    pub fn used_up_share(&self) -> Option<&Share> {
        self.share.as_ref().filter(|share| self.dirty().reaches(share.amount))
    }

    /// Checks that a checkpoint accounts for every event in the log entries that it covers. `deltas` has the counts of the checkpoint's
    /// deltas. The error describes the mismatch.
    pub fn check_tally(&self, checkpoint: &Checkpoint, deltas: &DeltaCounts) -> Result<(), String> {
        let tally = self.tail.tally(checkpoint)?;
        if tally != checkpoint.tally {
            let [reported, logged] = [checkpoint.tally, tally].map(|tally| {
                format!(
                    "{} counted, {} duplicate and {} quarantined",
                    tally.counted, tally.duplicate, tally.quarantined
                )
            });
            return Err(format!("a checkpoint reports {reported} events, but the log has {logged}"));
        }
        if let Some((app, hour)) = &deltas.empty {
            return Err(format!("a checkpoint has an empty update for app {app} in hour {hour}"));
        }
        if deltas.events != tally.counted {
            return Err(format!(
                "a checkpoint's updates contain {} events instead of {}",
                deltas.events, tally.counted
            ));
        }
        Ok(())
    }
}

/// Counts the events in a checkpoint's deltas.
#[derive(Debug, Default)]
pub(crate) struct DeltaCounts {
    /// The sum over all deltas.
    events: u64,
    /// A delta without events, if any was found. Such a delta makes the checkpoint invalid.
    empty: Option<(AppId, Hour)>,
}

impl DeltaCounts {
    /// Adds a delta.
    pub fn add(&mut self, app: &AppId, hour: Hour, delta: &Rollup) {
        self.events += delta.events();
        if delta.count() == 0 {
            self.empty = Some((app.clone(), hour));
        }
    }
}
