//! The time by which a partition remembers and forgets requests. Pure.
//!
//! The true time is known only within bounds. A request is *dated* by the upper bound, and *ages* by the lower bound, so its computed age
//! never exceeds its true age. For example, a request that arrives while the bounds are 10:00 and 12:00 is dated 12:00, and begins to age
//! when the lower bound passes 12:00. Both times come from the log's [`ClockMark`]s. See decision 39.

use super::Identities;
use super::sequence_windows::{SequenceWindows, Slot};
use super::sources::NEVER_IDLE;
use hourmark_model::domain::MS_PER_HOUR;
use hourmark_model::format::ClockMark;
use serde::{Deserialize, Serialize};

/// The time of a partition's log. All times are in ms since the epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogClock {
    /// The largest stamp of any entry, unless a mark has corrected it.
    pub stamp_ms: u64,
    /// The bounds that the clock marks give. Before the first mark, the stamps are trusted, as in releases before 0.6.0.
    pub marked: Option<MarkedTime>,
}

/// The bounds of the true time after all marks so far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MarkedTime {
    /// See [`ClockMark::reached_ms`].
    pub reached_ms: u64,
    /// See [`ClockMark::latest_ms`].
    pub latest_ms: u64,
}

/// The hours since the epoch by which requests are dated, and by which they age.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hours {
    pub latest: u32,
    pub reached: u32,
}

impl LogClock {
    /// Returns the latest time that the log has seen.
    pub fn latest_ms(self) -> u64 {
        self.marked.map_or(0, |marked| marked.latest_ms).max(self.stamp_ms)
    }

    /// Returns the time that has certainly been reached.
    pub fn reached_ms(self) -> u64 {
        let marked = self.marked.filter(|_| !cluster_base::planted::has("trusts-any-clock"));
        marked.map_or(self.stamp_ms, |marked| marked.reached_ms)
    }

    /// Returns both times as hours.
    pub fn hours(self) -> Hours {
        Hours { latest: hour_of(self.latest_ms()), reached: hour_of(self.reached_ms()) }
    }

    /// Returns the clock after a mark. A time goes back only if the mark contradicts it.
    #[must_use]
    pub fn after(self, mark: ClockMark) -> LogClock {
        let reached_ms = if mark.contradicts(self.reached_ms()) { 0 } else { self.reached_ms() };
        let marked = MarkedTime {
            reached_ms: reached_ms.max(mark.reached_ms),
            latest_ms: mark.correct(self.latest_ms()).max(mark.latest_ms),
        };
        LogClock { stamp_ms: mark.correct(self.stamp_ms), marked: Some(marked) }
    }
}

impl Identities {
    /// Applies the mark at `offset`. Requests that were dated in the future are remembered as if they had arrived now.
    pub fn mark_time(&mut self, offset: u64, mark: ClockMark) {
        self.clock = self.clock.after(mark);
        // A restore merges records by their original dates, so the dates must not change yet. The first mark after the restore corrects
        // them.
        if self.restore_phase.is_restoring() {
            return;
        }
        let hour = self.clock.hours().latest;
        correct_dates(&mut self.producers, hour);
        correct_dates(&mut self.ingest_nodes, hour);
        correct_dates(&mut self.bodies.pages, hour);
        self.bodies.correct_names(self.clock.stamp_ms, offset);
    }
}

fn correct_dates<T: Slot>(table: &mut SequenceWindows<T>, hour: u32) {
    for owner in table.seen_within(hour.saturating_add(1)..NEVER_IDLE) {
        table.set_seen_hour(&owner, hour);
    }
}

fn hour_of(time_ms: u64) -> u32 {
    u32::try_from(time_ms / MS_PER_HOUR).unwrap_or(u32::MAX)
}
