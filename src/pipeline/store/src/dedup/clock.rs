//! The time by which a partition remembers and forgets requests. Pure.
//!
//! The true time is known only within bounds. A request is *dated* by the upper bound, and *ages* by the lower bound, so its computed age
//! never exceeds its true age. For example, a request that arrives while the bounds are 10:00 and 12:00 is dated 12:00, and begins to age
//! when the lower bound passes 12:00. Both times come from the log's [`ClockMark`]s.
//!
//! If a mark is earlier than the log, either the log was ahead or the clocks are behind, and nobody can tell which. The log follows the
//! mark, and remembers the difference as its *lead*. A later jump that may be the repair of those clocks then makes nothing older. See
//! decision 39.

use super::Identities;
use super::sequence_windows::{SequenceWindows, Slot};
use super::sources::NEVER_IDLE;
use hourmark_model::domain::{CLOCK_AHEAD_MAX_MS, MS_PER_HOUR};
use hourmark_model::format::ClockMark;
use serde::{Deserialize, Serialize};

/// A jump of less than the error of the clocks divided by this number is a downtime, and not a repair. A repair sets a clock to about the
/// true time, and a log that was really years ahead must not ignore downtimes until they add up to those years.
const REPAIR_DIVISOR: u64 = 10;

/// The time of a partition's log. All times are in ms since the epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LogClock {
    /// The largest stamp of any entry, unless a mark has corrected it.
    pub stamp_ms: u64,
    /// The bounds that the clock marks give. Before the first mark, the stamps are trusted, as in releases before 0.6.0.
    pub marked: Option<MarkedTime>,
    /// `None` until a mark has set this clock back.
    pub lead: Option<Lead>,
}

/// How far the nodes' clocks may be behind, because they have set a log's clock back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lead {
    /// The sum of the steps back. It becomes 0 when the clock jumps forward by just as much.
    pub total_ms: u64,
    /// The smallest error that the clocks have ever had. After a log was really ahead, a later error can be much smaller than the sum.
    pub least_ms: u64,
}

/// A change of a log's clock that is not the passing of time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shift {
    /// The clock goes back by so many ms.
    Back(u64),
    /// The clock jumps forward by so many ms, which may be the repair of clocks that were behind.
    Repair(u64),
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

    /// Returns the lead in hours, rounded up.
    pub fn lead_hours(self) -> u32 {
        self.lead.map_or(0, |lead| whole_hours(lead.total_ms))
    }

    /// Returns the largest step between two marks that counts as the passing of time; `None` if every step does.
    pub fn step_ms_max(self) -> Option<u64> {
        let lead = self.lead.filter(|lead| lead.total_ms > 0)?;
        Some((lead.least_ms.min(lead.total_ms) / REPAIR_DIVISOR).max(CLOCK_AHEAD_MAX_MS))
    }

    /// Returns the time from which the next step is measured.
    pub fn marked_ms(self) -> u64 {
        self.marked.map_or(0, |marked| marked.latest_ms)
    }

    /// Returns whether a step to this time may be a repair of the clocks.
    pub fn is_repair(self, time_ms: u64) -> bool {
        self.step_ms_max().is_some_and(|step_ms_max| time_ms.saturating_sub(self.marked_ms()) > step_ms_max)
    }

    /// Returns how a mark shifts the clock, if it does.
    pub fn shift(self, mark: ClockMark) -> Option<Shift> {
        if !mark.is_revocable || cluster_base::planted::has("corrects-permanently") {
            return None;
        }
        // The upper bound of an earlier mark is left out, because a single wrong clock can raise it.
        let shown_ms = self.reached_ms().max(self.stamp_ms);
        if mark.contradicts(shown_ms) {
            return Some(Shift::Back(shown_ms - mark.latest_ms));
        }
        let latest_ms = self.latest_after(mark);
        self.is_repair(latest_ms).then(|| Shift::Repair(latest_ms - self.marked_ms()))
    }

    /// Returns the clock after a mark. A time goes back only if the mark contradicts it.
    #[must_use]
    pub fn after(self, mark: ClockMark) -> LogClock {
        let reached_ms = if mark.contradicts(self.reached_ms()) { 0 } else { self.reached_ms() };
        let latest_ms = self.latest_after(mark);
        let marked = Some(MarkedTime { reached_ms: reached_ms.max(mark.reached_ms), latest_ms });
        let next = LogClock { stamp_ms: mark.correct(self.stamp_ms), marked, ..self };
        let Lead { total_ms, least_ms } = self.lead.unwrap_or(Lead { total_ms: 0, least_ms: u64::MAX });
        match self.shift(mark) {
            None => next,
            Some(Shift::Back(by_ms)) => {
                let lead = Lead { total_ms: total_ms.saturating_add(by_ms), least_ms: least_ms.min(by_ms) };
                LogClock { lead: Some(lead), ..next }
            }
            Some(Shift::Repair(by_ms)) => {
                // Any other jump may as well be a downtime, after which the clocks are still behind.
                let total_ms = if by_ms.abs_diff(total_ms) <= CLOCK_AHEAD_MAX_MS { 0 } else { total_ms };
                let least_ms = lead_after_repair(least_ms, by_ms).unwrap_or(least_ms);
                // If the jump came from a single wrong clock, a later mark contradicts this stamp, which brings the lead back.
                LogClock { stamp_ms: latest_ms, lead: Some(Lead { total_ms, least_ms }), ..next }
            }
        }
    }

    fn latest_after(self, mark: ClockMark) -> u64 {
        mark.correct(self.latest_ms()).max(mark.latest_ms)
    }
}

/// Returns what a repair leaves of a lead. A remainder that no mark would have contradicted is dropped.
pub fn lead_after_repair(lead_ms: u64, repair_ms: u64) -> Option<u64> {
    Some(lead_ms.saturating_sub(repair_ms)).filter(|left_ms| *left_ms > CLOCK_AHEAD_MAX_MS)
}

impl Identities {
    /// Applies the mark at `offset`. Requests that were dated in the future are remembered as if they had arrived now, and a repair moves
    /// all dates along with the clock.
    pub fn mark_time(&mut self, offset: u64, mark: ClockMark) {
        let shift = self.clock.shift(mark);
        self.clock = self.clock.after(mark);
        // A restore merges records by their original dates, so the dates must not change yet. The first mark after the restore corrects
        // them.
        if self.restore_phase.is_restoring() {
            return;
        }
        let hour = self.clock.hours().latest;
        if let Some(Shift::Repair(by_ms)) = shift {
            let hours = whole_hours(by_ms);
            postpone_dates(&mut self.producers, hours, hour);
            postpone_dates(&mut self.ingest_nodes, hours, hour);
            postpone_dates(&mut self.bodies.pages, hours, hour);
            postpone_dates(&mut self.points.pages, hours, hour);
        }
        correct_dates(&mut self.producers, hour);
        correct_dates(&mut self.ingest_nodes, hour);
        correct_dates(&mut self.bodies.pages, hour);
        correct_dates(&mut self.points.pages, hour);
        self.points.expire(self.clock.hours());
        self.bodies.correct_names(self.clock.stamp_ms, offset);
    }
}

/// Adds `hours` to all dates, up to the present hour.
fn postpone_dates<T: Slot>(table: &mut SequenceWindows<T>, hours: u32, present_hour: u32) {
    for owner in table.seen_within(0..present_hour) {
        let seen_hour = table.window(&owner).expect("the owner was just listed").seen_hour();
        table.set_seen_hour(&owner, seen_hour.saturating_add(hours).min(present_hour));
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

fn whole_hours(duration_ms: u64) -> u32 {
    u32::try_from(duration_ms.div_ceil(MS_PER_HOUR)).unwrap_or(u32::MAX)
}
