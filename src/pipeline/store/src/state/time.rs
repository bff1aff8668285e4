//! Compares the times in a partition with the node's clock, to decide which stamps a leader admits and which clock mark it has to append.

use super::{Inner, PartitionState, Shared};
use crate::dedup::Shift;
use hourmark_model::domain::{CLOCK_AHEAD_MAX_MS, EventTime, MS_PER_HOUR};
use hourmark_model::format::ClockMark;

/// How far the stamps in a log without clock marks may be ahead of the confirmed time. Such a log uses its stamps to decide when to
/// forget requests.
const UNMARKED_LEAD_MAX_MS: u64 = 24 * MS_PER_HOUR;

impl PartitionState {
    /// Returns the clock mark that a partition needs now, if any. A mark is due in these cases:
    /// - The partition has no mark yet.
    /// - A new hour has begun.
    /// - Times in the partition lie in the future and need a correction.
    /// - The log's clock has a lead, so the steps between its marks must stay small.
    pub fn due_clock_mark(&self) -> Option<ClockMark> {
        let range = self.shared.environment.clock.range();
        let mark = ClockMark {
            reached_ms: range.reached_ms,
            latest_ms: range.latest_ms,
            is_certain: range.is_certain,
            is_revocable: true,
        };

        let inner = self.shared.lock();
        let clock = inner.identities_at_applied.clock;
        // A correction reaches the summary only with the next checkpoint.
        let is_correcting = inner.summary.marked_time != clock.marked;
        let step_ms = mark.latest_ms.saturating_sub(clock.marked_ms());
        let is_due = clock.marked.is_none()
            || clock.after(mark).hours() != clock.hours()
            || (mark.contradicts(inner.latest_ms()) && !is_correcting)
            || clock.step_ms_max().is_some_and(|step_ms_max| step_ms > step_ms_max / 2);
        drop(inner);

        if is_due && matches!(clock.shift(mark), Some(Shift::Back(_))) {
            tracing::warn!(
                partition = %self.id(), log = %EventTime(clock.latest_ms()), clocks = %EventTime(mark.latest_ms),
                "the clocks show an earlier time than the log, so the log follows them; if they are behind, synchronize them with NTP"
            );
        }
        is_due.then_some(mark)
    }

    /// Returns the latest time in a partition, in ms since the epoch, if that time lies in the future.
    pub fn future_time(&self) -> Option<u64> {
        let limit_ms = self.shared.environment.clock.range().latest_ms.saturating_add(CLOCK_AHEAD_MAX_MS);
        Some(self.shared.lock().latest_ms()).filter(|latest_ms| *latest_ms > limit_ms)
    }
}

impl Shared {
    /// Returns whether this node, as the leader, may append an entry with this stamp.
    pub(super) fn admits_stamp(&self, stamp_ms: u64) -> bool {
        let range = self.environment.clock.range();
        if stamp_ms > range.admitted_ms.saturating_add(CLOCK_AHEAD_MAX_MS) {
            tracing::warn!(
                partition = %self.id, stamp_ms,
                "rejected a write from a node whose clock is far ahead of the confirmed time; synchronize the clocks with NTP"
            );
            return false;
        }
        stamp_ms <= range.reached_ms.saturating_add(UNMARKED_LEAD_MAX_MS) || {
            let identities = &self.lock().identities_at_applied;
            identities.clock.marked.is_some() || identities.is_unused()
        }
    }
}

impl Inner {
    fn latest_ms(&self) -> u64 {
        let summary = &self.summary;
        self.identities_at_applied.clock.latest_ms().max(summary.watermark_ms).max(summary.retained.mark.first_ms)
    }
}
