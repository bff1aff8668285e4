//! What an aggregator shows its waker and its supervisor while it works. It survives the aggregator's death.

use super::pace::Pace;
use cluster_base::Offset;
use cluster_base::environment::lock;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::AcqRel, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;

/// Progress of one aggregator, shared with its waker and its supervisor.
#[derive(Debug, Default)]
pub struct Progress {
    wake_is_under_way: AtomicBool,
    is_small_pull: AtomicBool,
    /// The entry that is being folded.
    folding: Mutex<Option<Offset>>,
    /// The last folded offset plus one; 0 when nothing was folded.
    folded_count: AtomicU64,
    pace: Mutex<Pace>,
    waits_for_log: AtomicBool,
    is_reading_store: AtomicBool,
    has_read_store: AtomicBool,
    checkpoint_is_wanted: AtomicBool,
}

impl Progress {
    /// Takes the only permit to send a wake; `false` if a wake is under way already.
    pub fn take_wake_permit(&self) -> bool {
        !self.wake_is_under_way.swap(true, AcqRel)
    }

    /// Gives the permit back. Must come before the aggregator looks for new entries: those applied before it are then found by
    /// that look, and those applied after it send another wake.
    pub fn return_wake_permit(&self) {
        self.wake_is_under_way.swap(false, AcqRel);
    }

    /// Notes whether the last pull was small and no reads are expected, so that the next wake may come later.
    pub fn set_small_pull(&self, is_small_pull: bool) {
        self.is_small_pull.store(is_small_pull, Relaxed);
    }

    /// Whether the last pull was small.
    pub fn is_small_pull(&self) -> bool {
        self.is_small_pull.load(Relaxed)
    }

    /// Notes whether a checkpoint is on its way. An aggregator that waits for it does not count as stalled.
    pub fn set_waits_for_log(&self, waits: bool) {
        self.waits_for_log.store(waits, Relaxed);
    }

    /// Whether a checkpoint is on its way.
    pub fn waits_for_log(&self) -> bool {
        self.waits_for_log.load(Relaxed)
    }

    /// Runs a read of the store. However slow that is, it is no stall, and no fault of the entry that is being folded.
    pub fn reading_store<T>(&self, read: impl FnOnce() -> T) -> T {
        self.is_reading_store.store(true, Relaxed);
        let read = read();
        self.has_read_store.store(true, Relaxed);
        self.is_reading_store.store(false, Relaxed);
        read
    }

    /// Whether the store is being read, or was since the last call.
    pub fn take_store_reads(&self) -> bool {
        self.has_read_store.swap(false, Relaxed) || self.is_reading_store.load(Relaxed)
    }

    /// Asks for a checkpoint soon, even if no events were folded.
    pub fn want_checkpoint(&self) {
        self.checkpoint_is_wanted.store(true, Relaxed);
    }

    /// Whether a checkpoint was asked for since the last call.
    pub fn take_wanted_checkpoint(&self) -> bool {
        self.checkpoint_is_wanted.swap(false, Relaxed)
    }

    /// Notes that the entry at `offset` is about to be folded.
    pub fn folding(&self, offset: Offset) {
        *lock(&self.folding) = Some(offset);
    }

    /// Notes that the entry has been folded.
    pub fn not_folding(&self) {
        *lock(&self.folding) = None;
    }

    /// Takes the entry that was being folded when the aggregator died.
    pub fn take_folding(&self) -> Option<Offset> {
        lock(&self.folding).take()
    }

    /// Notes that everything up to `offset` has been folded.
    pub fn folded(&self, offset: Option<Offset>) {
        self.folded_count.store(offset.map_or(0, |offset| offset.0 + 1), Relaxed);
    }

    /// Notes whether entries wait to be folded.
    pub fn set_behind(&self, is_behind: bool) {
        lock(&self.pace).note(self.folded_count.load(Relaxed), is_behind, Instant::now());
    }

    /// About how long it will take until `offset` is folded, if the aggregator has been behind for long enough to say.
    pub fn time_to_fold(&self, offset: Offset) -> Option<Duration> {
        lock(&self.pace).time_for(self.folded_count.load(Relaxed), offset.0 + 1, Instant::now())
    }

    /// The last folded offset.
    pub fn last_folded(&self) -> Option<Offset> {
        self.folded_count.load(Relaxed).checked_sub(1).map(Offset)
    }
}
