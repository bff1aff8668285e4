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
//! - `summary`, `identities_at_consumed`, the hours of apps (the rows of `generation`, replaced by those in `recent`) and `segments` are
//!   all as of `consumed`.
//! - `identities_at_applied` is `identities_at_consumed` after the entries of the tail, which has all from `consumed` to `applied`.
//! - A flush is one batch, as of one `consumed`.
//! - Only [`crate::state::apply`] and [`crate::snapshot::install`] change the state, and the log calls them one at a
//!   time. Flushes, snapshots and reads run at the same time.
//! - `consumed` and `generation` change only under both locks. So neither changes while the lock of `recent` is held.
//!
//! The locks are mutexes. They are never held across an `.await` or while rows are written. If both are needed, that of `recent`
//! is locked first. A checkpoint may hold it for milliseconds, so applying events never needs it, and reads that may have to wait
//! for it ([`Shared::may_wait`]) run on a thread for blocking work.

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

/// The bytes of runs count this many times towards a partition's share of memory. A read has to go through each run, and a flush is cheap.
const RUN_WEIGHT: usize = 3;

/// An import has paused if it has brought no checkpoint for this long. That is more than the default interval between two.
const IMPORT_PAUSE_MIN: Duration = Duration::from_secs(3);

/// A partition's state machine on this node. Cheap to clone.
#[derive(Clone)]
pub struct PartitionState {
    pub(crate) shared: Arc<Shared>,
}

/// What all clones share.
pub(crate) struct Shared {
    pub id: PartitionId,
    pub rows: Arc<dyn RowStore>,
    pub files: Files,
    pub event_files: Files,
    pub environment: Environment,
    pub sketch: SketchConfig,
    /// The generation that was found damaged, and is being replaced by a new one. Zero if its number is unknown.
    pub damaged_generation: Option<Generation>,
    /// Whether the state is only being checked while it opens. Nothing has used it then, so damage need not stop the node.
    is_on_trial: AtomicBool,
    /// Rollups in memory, as of `consumed`.
    pub recent: Mutex<Recent>,
    pub inner: Mutex<Inner>,
    /// How many [`LongHold`]s there are.
    long_holds: AtomicUsize,
    /// Locked by flushes, installations of snapshots, joining of blocks and removals of old rows, so that only one of them
    /// changes the rows at a time.
    pub writing: Arc<tokio::sync::Mutex<()>>,
    /// Locked while segments are merged, or a file of events is rewritten.
    pub compacting: tokio::sync::Mutex<()>,
    /// When the last check of the stored data began and ended.
    pub last_check: Mutex<Option<std::ops::Range<tokio::time::Instant>>>,
    /// When the replica was opened.
    pub opened_at: tokio::time::Instant,
    pub consumed: watch::Sender<Consumed>,
    pub durable: watch::Sender<Option<LogPosition>>,
}

/// Whether the state in memory may be read, flushed or sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The state is complete and may be used.
    Sound,
    /// Applying an entry failed, maybe after half of its changes, and nobody may use the state. The node stops, unless the cause was a
    /// damaged file.
    Broken,
    /// The partition was removed or opened again: the rows no longer belong to this state.
    Closed,
}

/// While there is one, `recent` may stay locked for milliseconds: read it on a thread for blocking work.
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

/// What the lock of `inner` guards: everything but the rollups in memory.
pub(crate) struct Inner {
    pub generation: Generation,
    /// How far the state reaches, its counters and its digests, as of `consumed`.
    pub summary: StateSummary,
    /// What is remembered of producers and ingest nodes as of `consumed`.
    pub identities_at_consumed: Identities,
    /// The same as of `applied`.
    pub identities_at_applied: Identities,
    pub tail: Tail,
    /// They hide rows of the store, as of `consumed`.
    pub tombstones: Tombstones,
    /// The routes and minutes, as of `consumed`.
    pub segments: SegmentList,
    /// The retained events, as of `consumed`.
    pub events: EventList,
    /// In a [salvaged](crate::salvage) state, the buckets that lack events, each with the damage that caused this.
    pub lost: BTreeMap<Bucket, String>,
    /// How often an erasure has changed a quarantined entry, which ends the snapshots that are being read.
    pub quarantine_changes: usize,
    /// [`Recent::dirty`], to be read without its lock.
    pub recent_dirty: Amount,
    /// What the running flush has taken of [`Inner::dirty`].
    pub flushing: Amount,
    /// How much of that there may be; `None` until the store has said so.
    pub share: Option<Share>,
    /// The last batch for this partition failed. It may be in the row store in part, or be there and still get lost.
    pub has_failed_write: bool,
    /// The position of the last flush or installation.
    pub durable: Durable,
    /// Incremented by every erasure, installation and capture for a flush. Compared before and after reading the store: if it
    /// has changed, the rows may be newer than what was read from memory, and both are read again.
    pub epoch: u64,
    /// The overlays of snapshots that are being sent.
    pub snapshots: Vec<Weak<Mutex<Overlay>>>,
    pub condition: Condition,
    /// A checkpoint is being put in place, under the lock of `recent`. If that panics, this stays set, and nobody may use the state.
    pub is_changing: bool,
    /// The age of local responses.
    pub freshness: Freshness,
    /// When `consumed` first moved after the last flush; `None` if it has not.
    pub behind_since: Option<Instant>,
    /// When a checkpoint last brought the large runs of an import.
    pub imported_at: Option<Instant>,
    /// Bytes of all entries that were applied here, those that are consumed, and those that are durable. Only their differences
    /// matter.
    pub applied_bytes: u64,
    pub consumed_bytes: u64,
    pub durable_bytes: u64,
}

/// The digest of a replica, and what became of the events of its log: `events` = `tally.counted` + `tally.duplicate` +
/// `tally.quarantined` + `pending`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Account {
    /// The digest of the state as of `consumed`.
    pub digest: Digest,
    /// Events of the log up to `applied`.
    pub events: u64,
    /// What became of those up to `consumed`.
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
    /// How long the oldest of them has been waiting.
    pub lag: Duration,
    /// Rows that changed since the last flush.
    pub dirty_rows: usize,
    /// Bytes of the log that cannot be purged before the next flush.
    pub log_bytes: u64,
    /// How many rollups there are.
    pub rollups: u64,
    /// Entries that were set aside.
    pub quarantined_entries: u64,
}

impl PartitionState {
    /// Which partition it is.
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

    /// How far applied checkpoints have aggregated the log.
    pub fn consumed(&self) -> Consumed {
        self.shared.lock().summary.reached()
    }

    /// Follows [`PartitionState::consumed`].
    pub fn watch_consumed(&self) -> watch::Receiver<Consumed> {
        self.shared.consumed.subscribe()
    }

    /// Follows the position that survives a power cut. The log may be purged up to there.
    pub fn watch_durable(&self) -> watch::Receiver<Option<LogPosition>> {
        self.shared.durable.subscribe()
    }

    /// The newest entry applied.
    pub fn applied(&self) -> Option<Offset> {
        self.shared.lock().applied()
    }

    /// Returns for how long a request is recognised by its body, at the recent rate. Not part of the stable interface.
    #[doc(hidden)]
    pub fn body_horizon(&self) -> std::time::Duration {
        let identities = &self.shared.lock().identities_at_applied;
        identities.bodies.horizon(identities.clock.stamp_ms)
    }

    /// Returns the next offset of each topic partition of which a source has committed a range, as of `applied`.
    pub fn source_offsets(&self, source: SourceId) -> TopicOffsets {
        self.shared.lock().identities_at_applied.source_offsets(source)
    }

    /// Which parts of the entry at `offset` count; `None` if it is not between `consumed` and `applied`.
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

    /// Checks that a checkpoint could be applied now: that it builds on `consumed`, reaches further but not beyond `applied`, and
    /// accounts for every event in between. To be called before proposing one, because a committed checkpoint that builds on
    /// `consumed` but miscounts its events stops every replica.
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

    /// Whether a command or a restore step waits to be carried out.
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

    /// Returns limits whose first hour alone keeps this replica's minutes within `limits`. Not part of the stable interface.
    ///
    /// The size of segments differs between replicas, so the leader decides by its own, and its checkpoint tells the others.
    #[doc(hidden)]
    pub fn minutes_within(&self, limits: MinuteLimits) -> MinuteLimits {
        let inner = self.shared.lock();
        let totals = inner.summary.breakdowns.as_ref();
        let first =
            totals.map(|totals| totals.first_hour_within(limits.bytes_max, |bucket| inner.segments.bytes(bucket)));
        MinuteLimits { first_hour: limits.first_hour.max(first.unwrap_or_default()), bytes_max: u64::MAX }
    }

    /// What the command at `offset` has found; `None` before `consumed` has passed it, and after some hundred further ones.
    pub fn outcome(&self, offset: Offset) -> Option<Erased> {
        self.shared.lock().summary.erasures.outcomes.get(&offset.0).copied()
    }

    /// The digest of the state. Replicas with equal `consumed` have equal digests.
    pub fn digest(&self) -> Digest {
        self.shared.lock().summary.digest()
    }

    /// The digest, and what became of the events of the log, all as of one moment.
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
        let oldest = inner.tail.oldest_events();
        Gauges {
            consumed: inner.summary.offset(),
            durable: inner.durable.position.map(|position| position.offset),
            applied: inner.applied(),
            lag_events: inner.tail.events(),
            lag: oldest.map_or(Duration::ZERO, |events| events.applied_at.elapsed()),
            dirty_rows: inner.dirty_rows(),
            log_bytes: inner.applied_bytes - inner.durable_bytes,
            rollups: inner.summary.rollups,
            quarantined_entries: inner.summary.quarantined_entries,
        }
    }
}

impl Shared {
    pub fn lock_recent(&self) -> MutexGuard<'_, Recent> {
        lock(&self.recent)
    }

    /// Whether a read may block for long now, because of the lock of `recent` or of the row store.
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

    /// What hides erased rollups among these. To be called before they are read: a tombstone goes after its rollups.
    pub fn tombstones(&self) -> Tombstones {
        self.lock().tombstones.clone()
    }

    /// Completes what a failed batch has left and makes it durable, so that the next batch can build on the stored
    /// blocks. Blocks.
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

    /// Stops the node if an error says that a row of `generation` is damaged. A damaged segment file only fails the work that needs it,
    /// until the node has repaired it.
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

    /// Returns whether an import is running. Work that can wait should then leave the processor to it.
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

    /// The share of memory for changed rows, if it is used up.
    pub fn used_up_share(&self) -> Option<&Share> {
        self.share.as_ref().filter(|share| self.dirty().reaches(share.amount))
    }

    /// Checks that a checkpoint accounts for every event of its stretch. `deltas`: what its deltas count. The error says what is
    /// wrong.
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
    /// A delta without events, if there is one. None may be.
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

/// Returns how full a replica's table of producers is.
pub fn producer_usage(state: &PartitionState) -> ProducerUsage {
    state.shared.lock().identities_at_applied.usage()
}
