//! The watermark of a partition: how far event time has advanced, and so which events are late.
//!
//! Event time, watermark and allowed lateness are those of Akidau et al., "The Dataflow Model", VLDB 2015. The watermark is the
//! highest event time aggregated so far. Wrong clocks must not seal other apps' hours, so no event moves it beyond the
//! clock of the node that received the event, and an event far ahead of that clock does not move it at all.
//!
//! Late events are labelled, not dropped: they are aggregated like all others and amend hours that were sealed.

use hourmark_model::domain::{CLOCK_AHEAD_MAX_MS, EventTime, MS_PER_HOUR};
use hourmark_model::format::ClockMark;

/// The watermark of one partition. It goes back only if a wrong clock has moved it into the future.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Watermark {
    reached_ms: u64,
    lateness_ms: u64,
}

impl Watermark {
    /// A watermark that has reached `reached_ms`; windows are sealed `lateness_ms` after their end.
    pub fn new(reached_ms: u64, lateness_ms: u64) -> Watermark {
        Watermark { reached_ms, lateness_ms }
    }

    /// Event time reached, in ms since the Unix epoch.
    pub fn reached_ms(self) -> u64 {
        self.reached_ms
    }

    /// Advances the watermark by an event at `time`. `stamp_ms` is what the clock of the node that received it showed.
    pub fn observe(&mut self, time: EventTime, stamp_ms: u64) {
        if time.0 <= stamp_ms.saturating_add(CLOCK_AHEAD_MAX_MS) {
            self.reached_ms = self.reached_ms.max(time.0.min(stamp_ms));
        }
    }

    /// Advances the watermark to that of a restored backup.
    pub fn raise(&mut self, reached_ms: u64) {
        self.reached_ms = self.reached_ms.max(reached_ms);
    }

    /// Moves the watermark to the present if the mark proves that it lies in the future.
    pub(crate) fn correct(&mut self, mark: ClockMark) {
        self.reached_ms = mark.correct(self.reached_ms);
    }

    /// Advances the watermark to `lag_ms` before the wall clock, because no events arrive that would, but only if that seals a
    /// window. Returns whether it did.
    pub fn advance_idle(&mut self, now_ms: u64, lag_ms: u64) -> bool {
        let candidate = now_ms.saturating_sub(lag_ms);
        if candidate <= self.reached_ms {
            return false;
        }
        let sealed_before = self.sealed_hours();
        let moved = Watermark { reached_ms: candidate, ..*self };
        if moved.sealed_hours() == sealed_before {
            return false;
        }
        *self = moved;
        true
    }

    /// How many hours since the epoch are sealed, that is, the watermark has passed their end plus the allowed lateness.
    pub fn sealed_hours(self) -> u64 {
        self.reached_ms.saturating_sub(self.lateness_ms) / MS_PER_HOUR
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: u64 = MS_PER_HOUR;

    #[test]
    fn hour_is_sealed_when_the_watermark_passes_end_plus_lateness() {
        let mut watermark = Watermark::new(0, HOUR);
        watermark.observe(EventTime(12 * HOUR - 1), u64::MAX);
        assert_eq!(watermark.sealed_hours(), 10, "hour 10 ends at 11:00, lateness lasts to 12:00");
        watermark.observe(EventTime(12 * HOUR), u64::MAX);
        assert_eq!(watermark.sealed_hours(), 11);
    }

    #[test]
    fn event_ahead_of_the_clock_seals_nothing() {
        let mut watermark = Watermark::new(0, 0);
        watermark.observe(EventTime(900 * HOUR), 100 * HOUR);
        assert_eq!(watermark.reached_ms(), 0);
        watermark.observe(EventTime(50 * HOUR), 100 * HOUR);
        assert_eq!(watermark.reached_ms(), 50 * HOUR);
    }

    #[test]
    fn events_of_clocks_that_are_a_little_ahead_move_it_as_far_as_the_nodes_clock() {
        let mut watermark = Watermark::new(0, 0);
        watermark.observe(EventTime(9 * HOUR + 200), 9 * HOUR);
        assert_eq!(watermark.reached_ms(), 9 * HOUR);
        watermark.observe(EventTime(10 * HOUR + CLOCK_AHEAD_MAX_MS + 1), 10 * HOUR);
        assert_eq!(watermark.reached_ms(), 9 * HOUR);
    }

    #[test]
    fn watermark_never_goes_back() {
        let mut watermark = Watermark::new(10 * HOUR, 0);
        watermark.observe(EventTime(3 * HOUR), u64::MAX);
        assert!(!watermark.advance_idle(5 * HOUR, 0));
        assert_eq!(watermark.reached_ms(), 10 * HOUR);
    }

    #[test]
    fn idle_time_moves_it_only_when_a_window_is_sealed_by_that() {
        let mut watermark = Watermark::new(10 * HOUR, HOUR);
        assert!(!watermark.advance_idle(10 * HOUR + 5000, 1000), "no further hour would be sealed");
        assert_eq!(watermark.reached_ms(), 10 * HOUR);
        assert!(watermark.advance_idle(11 * HOUR + 1000, 1000));
        assert_eq!(watermark.sealed_hours(), 10);
    }
}
