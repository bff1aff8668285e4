//! Decides which minutes the range of a request metric covers.
//!
//! A range has only complete windows, so a rate does not dip when a window begins. Both ends are rounded down: to a minute where the
//! query can use minutes, and to an hour elsewhere. All numbers are minutes since the Unix epoch.

use hourmark_model::domain::{EventTime, Hour, MINUTES, MS_PER_MINUTE, Minute};
use std::ops::Range;

/// Milliseconds in a minute.
pub const MINUTE_MS: i64 = MS_PER_MINUTE as i64;

/// Milliseconds in a second.
pub const SECOND_MS: i64 = 1000;

/// Minutes in an hour.
const HOUR: i64 = MINUTES as i64;

/// The minutes that a query can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Minutes {
    /// The first hour in which it can use them; `None` if there is none.
    pub from: Option<Hour>,
    /// The current time. Its minute is incomplete.
    pub now: EventTime,
}

impl Minutes {
    /// Returns the same without the minutes before the current hour.
    pub(super) fn of_current_hour(self) -> Minutes {
        Minutes { from: self.from.map(|from| from.max(self.now.hour())), ..self }
    }

    /// Returns the complete minutes of a range that ends at `end_ms`.
    pub(super) fn exact(self, end_ms: i64, range_ms: i64) -> Range<i64> {
        let end = self.end_at(end_ms);
        (end - length(range_ms)).min(self.running())..end.min(self.running())
    }

    /// Returns the minutes that are read for a range that directly follows another one. Each minute is in exactly one such range.
    pub(super) fn tile(self, end_ms: i64, range_ms: i64) -> Range<i64> {
        let border = |time_ms| self.border(self.end_at(time_ms).min(self.running()));
        border(end_ms - range_ms)..border(end_ms)
    }

    /// Returns the first minute after a range that ends at this time. Grafana ends a day at 23:59:59, and means its last minute too.
    fn end_at(self, time_ms: i64) -> i64 {
        let next = (time_ms + SECOND_MS).div_euclid(MINUTE_MS);
        if next <= self.running() { next } else { time_ms.div_euclid(MINUTE_MS) }
    }

    /// Returns the minutes that are read for that range. A later range never begins or ends earlier.
    pub(super) fn covered(self, end_ms: i64, range_ms: i64) -> Range<i64> {
        let exact = self.exact(end_ms, range_ms);
        let rounded = self.border(exact.start)..self.border(exact.end);
        if !rounded.is_empty() || exact.is_empty() || length(range_ms) >= HOUR {
            return rounded;
        }
        // The range lies within an hour without minutes. That hour stands in for it, or the previous one while it is incomplete.
        let end = (rounded.end + HOUR).min(self.border(self.running()));
        end - HOUR..end
    }

    fn running(self) -> i64 {
        i64::from(Minute::at(self.now).0)
    }

    /// Rounds down to the start of a window.
    fn border(self, minute: i64) -> i64 {
        let has_minutes = self.from.is_some_and(|from| minute >= i64::from(from.0) * HOUR);
        if has_minutes { minute } else { minute - minute.rem_euclid(HOUR) }
    }
}

/// Returns how many minutes cover a range.
pub fn length(range_ms: i64) -> i64 {
    ((range_ms + MINUTE_MS - 1) / MINUTE_MS).max(1)
}
