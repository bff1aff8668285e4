//! Decides which minutes the range of a request metric covers.
//!
//! A range has only complete windows, so a rate does not dip when a window begins. Both ends are rounded down: to a minute where the
//! query can use minutes, and to an hour elsewhere. A count is then scaled to the length that was asked for. All numbers are minutes since
//! the Unix epoch.
//!
//! A minute that a source has not read is not complete either. A range moves back to the end of the data, so that it keeps its length. It
//! is cut there instead if it must keep its start, or if the source lags, because old minutes must not pass for current ones.

use super::ends::DataEnd;
use hourmark_model::domain::{EventTime, Hour, MINUTES, MS_PER_MINUTE, Minute};
use std::ops::Range;

/// Milliseconds in a minute.
pub const MINUTE_MS: i64 = MS_PER_MINUTE as i64;

/// Milliseconds in a second.
pub const SECOND_MS: i64 = 1000;

/// Milliseconds in an hour.
pub const HOUR_MS: i64 = HOUR * MINUTE_MS;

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

/// A total has at least this many minutes. A shorter range, such as `[90s]`, begins on a whole minute by chance.
const TOTAL_MINUTES_MIN: i64 = 2;

/// A range as a query has written it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Asked {
    pub end_ms: i64,
    pub range_ms: i64,
    /// Whether it is evaluated at one time only, as `[$__range]` is, and does not slide with the steps of a chart.
    pub is_fixed: bool,
    /// Where the data ends, if a source reads it.
    pub data_end: Option<DataEnd>,
}

impl Minutes {
    /// Returns the same without the minutes before the current hour.
    pub(super) fn of_current_hour(self) -> Minutes {
        Minutes { from: self.from.map(|from| from.max(self.now.hour())), ..self }
    }

    /// Returns the complete minutes of a range.
    pub(super) fn exact(self, asked: Asked) -> Range<i64> {
        let all = self.rounded(asked);
        let past = all.start.min(self.running())..all.end.min(self.running());
        let end = past.end.min(self.incomplete(asked));
        let moves = asked.data_end.is_some_and(|data| !data.is_lagging) && self.kept_start(asked).is_none();
        if moves { end - (past.end - past.start)..end } else { past.start.min(end)..end }
    }

    /// Returns the ms that a count over the [exact](Minutes::exact) minutes is to stand for.
    ///
    /// The future is not extrapolated. Nor is the last, incomplete minute of a total such as "today so far".
    pub(super) fn wanted_ms(self, asked: Asked) -> f64 {
        let (all, exact) = (self.rounded(asked), self.exact(asked));
        let is_total = self.kept_start(asked).is_some() && all.end - all.start >= TOTAL_MINUTES_MIN;
        let minute_ms = if is_total { MINUTE_MS as f64 } else { asked.range_ms as f64 / (all.end - all.start) as f64 };
        (exact.end - exact.start) as f64 * minute_ms
    }

    /// Returns at least one minute for a range, also in the future.
    fn rounded(self, asked: Asked) -> Range<i64> {
        let end = self.end_at(asked.end_ms);
        self.kept_start(asked).map_or(end - length(asked.range_ms)..end, |start| start..end.max(start + 1))
    }

    /// Returns the whole minute on which a fixed range begins. Grafana rounds `$__range` to seconds, so the start can be a second off.
    ///
    /// A range of whole minutes keeps its length instead. Otherwise `[5m]` would lose a minute in the last second of each minute.
    fn kept_start(self, asked: Asked) -> Option<i64> {
        let shifted_ms = asked.end_ms - asked.range_ms + SECOND_MS;
        let start = shifted_ms.div_euclid(MINUTE_MS);
        let is_whole = shifted_ms.rem_euclid(MINUTE_MS) <= 2 * SECOND_MS;
        // "Today" has nothing during its first minute, whereas a rate up to now needs the previous minute.
        let is_usable = start < self.incomplete(asked) || asked.end_ms - SECOND_MS > (self.running() + 1) * MINUTE_MS;
        (asked.is_fixed && asked.range_ms % MINUTE_MS != 0 && is_whole && is_usable).then_some(start)
    }

    /// Returns the minutes that are read for a range that directly follows another one. Each minute is in exactly one such range.
    pub(super) fn tile(self, asked: Asked) -> Range<i64> {
        let border = |time_ms| self.border(self.end_at(time_ms).min(self.incomplete(asked)));
        border(asked.end_ms - asked.range_ms)..border(asked.end_ms)
    }

    /// Returns the first minute after a range that ends at this time. Grafana ends a day at 23:59:59, and means its last minute too.
    fn end_at(self, time_ms: i64) -> i64 {
        let own = time_ms.div_euclid(MINUTE_MS);
        if own == self.running() { own } else { (time_ms + SECOND_MS).div_euclid(MINUTE_MS) }
    }

    /// Returns the minutes that are read for a range. Of two sliding ranges, the later one never begins or ends earlier.
    pub(super) fn covered(self, asked: Asked) -> Range<i64> {
        let exact = self.exact(asked);
        let rounded = self.border(exact.start)..self.border(exact.end);
        if !rounded.is_empty() || exact.is_empty() || length(asked.range_ms) >= HOUR {
            return rounded;
        }
        // The range lies within an hour without minutes. That hour stands in for it, or the previous one while it is incomplete.
        let end = (rounded.end + HOUR).min(self.border(self.incomplete(asked)));
        end - HOUR..end
    }

    /// Returns the first minute that does not have all its requests yet.
    fn incomplete(self, asked: Asked) -> i64 {
        asked.data_end.map_or(self.running(), |data| self.running().min(data.minute.0.into()))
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
