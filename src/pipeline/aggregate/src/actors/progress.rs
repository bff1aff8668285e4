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
    wake_is_in_flight: AtomicBool,
    is_small_pull: AtomicBool,
    /// The entry that is being aggregated.
    aggregating: Mutex<Option<Offset>>,
    /// The last aggregated offset plus one; 0 when nothing was aggregated.
    aggregated_count: AtomicU64,
    pace: Mutex<Pace>,
    waits_for_log: AtomicBool,
    is_reading_store: AtomicBool,
    has_read_store: AtomicBool,
    checkpoint_is_wanted: AtomicBool,
}

impl Progress {
    /// Takes the only permit to send a wake; `false` if a wake is in flight already.
    pub fn take_wake_permit(&self) -> bool {
        !self.wake_is_in_flight.swap(true, AcqRel)
    }

    /// Returns the permit. The aggregator must call this before it looks for new entries. It then finds the entries
    /// that were applied before the call, and later entries cause another wake.
    pub fn return_wake_permit(&self) {
        self.wake_is_in_flight.swap(false, AcqRel);
    }

    /// Notes whether the last pull was small and no reads are expected, so that the next wake may come later.
    pub fn set_small_pull(&self, is_small_pull: bool) {
        self.is_small_pull.store(is_small_pull, Relaxed);
    }

    /// Whether the last pull was small.
    pub fn is_small_pull(&self) -> bool {
        self.is_small_pull.load(Relaxed)
    }

    /// Notes whether a checkpoint is in flight. An aggregator that waits for it does not count as stalled.
    pub fn set_waits_for_log(&self, waits: bool) {
        self.waits_for_log.store(waits, Relaxed);
    }

    /// Whether a checkpoint is in flight.
    pub fn waits_for_log(&self) -> bool {
        self.waits_for_log.load(Relaxed)
    }

    /// Runs a read of the store. A slow read does not count as a stall, and is not blamed on the current entry.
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

    /// Requests a checkpoint soon, even if no events were aggregated.
    pub fn want_checkpoint(&self) {
        self.checkpoint_is_wanted.store(true, Relaxed);
    }

    /// Whether a checkpoint was requested since the last call.
    pub fn take_wanted_checkpoint(&self) -> bool {
        self.checkpoint_is_wanted.swap(false, Relaxed)
    }

    /// Notes that the entry at `offset` is about to be aggregated.
    pub fn aggregating(&self, offset: Offset) {
        *lock(&self.aggregating) = Some(offset);
    }

    /// Notes that the entry has been aggregated.
    pub fn not_aggregating(&self) {
        *lock(&self.aggregating) = None;
    }

    /// Takes the entry that was being aggregated when the aggregator died.
    pub fn take_aggregating(&self) -> Option<Offset> {
        lock(&self.aggregating).take()
    }

    /// Notes that everything up to `offset` has been aggregated.
    pub fn aggregated(&self, offset: Option<Offset>) {
        self.aggregated_count.store(offset.map_or(0, |offset| offset.0 + 1), Relaxed);
    }

    /// Notes whether entries wait to be aggregated.
    pub fn set_behind(&self, is_behind: bool) {
        lock(&self.pace).note(self.aggregated_count.load(Relaxed), is_behind, Instant::now());
    }

    /// Estimates the time until `offset` is aggregated; `None` unless the aggregator has been behind for long enough to
    /// measure its pace.
    pub fn time_to_aggregate(&self, offset: Offset) -> Option<Duration> {
        lock(&self.pace).time_for(self.aggregated_count.load(Relaxed), offset.0 + 1, Instant::now())
    }

    /// The last aggregated offset.
    pub fn last_aggregated(&self) -> Option<Offset> {
        self.aggregated_count.load(Relaxed).checked_sub(1).map(Offset)
    }
}
