//! Corrects the arrival times of retained events after the log's clock has shifted. Pure.
//!
//! Files of events never change, so their times are corrected whenever they are read. When the clock is set back, the arrival times of the
//! existing events are capped at the new time. Arrival times thus still never decrease within a partition. If the clock later jumps forward
//! by the same amount, the nodes' clocks were behind, and the stored times are valid again.

use super::page::Span;
use crate::dedup::lead_after_repair;
use serde::{Deserialize, Serialize};

/// The corrections that concern the retained entries of a partition. All times are in ms since the epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Arrivals {
    /// The corrections that cannot be undone, each with its offset and its time. Offsets and times both ascend. Only logs of release 0.6.0
    /// add such corrections.
    pub limits: Vec<(u64, u64)>,
    /// The later corrections, oldest first.
    pub corrections: Vec<Correction>,
    /// The latest time to which a repair has moved any arrival; 0 if no repair has. Cursors with earlier times may be out of date.
    pub raised_to_ms: u64,
}

/// The effect of a clock mark at `offset` on the earlier entries. `to_ms` is the time of the mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Correction {
    /// Arrival times are capped at `to_ms`. Repairs that add up to `lead_ms` undo the cap, and restore `first_ms` of the retention mark.
    Back { offset: u64, to_ms: u64, lead_ms: u64, first_ms: u64 },
    /// The entries from `start` on arrived while the clocks were behind, and count as having arrived at `to_ms`.
    Undone { offset: u64, to_ms: u64, start: u64 },
    /// The entries have not aged during a jump of `by_ms`.
    Skipped { offset: u64, to_ms: u64, by_ms: u64 },
}

impl Arrivals {
    /// Records permanently that no entry before `offset` has arrived after `time_ms`.
    pub fn limit(&mut self, offset: u64, time_ms: u64) {
        self.limits.retain(|(_, limit_ms)| *limit_ms < time_ms);
        self.limits.push((offset, time_ms));
    }

    /// Records that the mark at `offset` has set the clock back by `lead_ms`, to `to_ms`. `first_ms` comes from the retention mark.
    pub fn set_back(&mut self, offset: u64, lead_ms: u64, to_ms: u64, first_ms: u64) {
        self.raised_to_ms = self.raised_to_ms.min(to_ms + 1);
        self.corrections.push(Correction::Back { offset, to_ms, lead_ms, first_ms });
    }

    /// Records that the mark at `offset` has repaired the clock by `by_ms`, to `to_ms`. If the repair undoes corrections, returns the
    /// `first_ms` from before these corrections.
    pub fn repair(&mut self, offset: u64, by_ms: u64, to_ms: u64) -> Option<u64> {
        // Offset the jump against the earlier steps back, newest first. A step is undone only if the jump cancels its lead.
        let mut left_ms = by_ms;
        let mut undone = None;
        for (index, correction) in self.corrections.iter_mut().enumerate().rev() {
            let Correction::Back { offset: start, lead_ms, first_ms, .. } = correction else { continue };
            if let Some(remaining_ms) = lead_after_repair(*lead_ms, left_ms) {
                *lead_ms = remaining_ms;
                break;
            }
            left_ms = left_ms.saturating_sub(*lead_ms);
            undone = Some((index, *start, *first_ms));
        }
        if let Some((index, start, _)) = undone {
            // A page ends a millisecond after its last entry.
            self.raised_to_ms = self.raised_to_ms.max(to_ms + 1);
            self.corrections.truncate(index);
            self.corrections.push(Correction::Undone { offset, to_ms, start });
        }

        // The rest of the jump must not make any entry older.
        self.corrections.push(Correction::Skipped { offset, to_ms, by_ms: left_ms });
        undone.map(|(.., first_ms)| first_ms.min(to_ms))
    }

    /// Forgets the corrections that concern only entries before the offset `first`.
    pub fn expire(&mut self, first: u64) {
        self.limits.retain(|(offset, _)| *offset > first);
        self.corrections.retain(|correction| correction.offset() > first);
    }

    /// Returns the arrival time of the entry at `offset`, for which `stored_ms` is stored.
    pub fn time(&self, offset: u64, stored_ms: u64) -> u64 {
        let moves = |correction: &&Correction| !matches!(correction, Correction::Skipped { .. });
        self.corrected(offset, stored_ms, self.corrections.iter().filter(moves))
    }

    /// Like [`Arrivals::time`] for a page.
    pub(super) fn span(&self, span: Span) -> Span {
        let end_ms = self.time(span.end - 1, span.end_ms - 1) + 1;
        Span { start_ms: self.time(span.start, span.start_ms), end_ms, ..span }
    }

    /// Returns the time from which a page ages: the end of the page, plus the clock jumps that were skipped.
    pub(super) fn aging_from_ms(&self, span: Span) -> u64 {
        self.corrected(span.end - 1, span.end_ms - 1, self.corrections.iter()) + 1
    }

    fn corrected<'a>(&self, offset: u64, stored_ms: u64, corrections: impl Iterator<Item = &'a Correction>) -> u64 {
        let limit = self.limits.iter().find(|(end, _)| offset < *end);
        let limited_ms = limit.map_or(stored_ms, |(_, limit_ms)| stored_ms.min(*limit_ms));
        let later = corrections.filter(|correction| offset < correction.offset());
        later.fold(limited_ms, |time_ms, correction| match *correction {
            Correction::Undone { to_ms, start, .. } if offset >= start => to_ms,
            Correction::Back { to_ms, .. } | Correction::Undone { to_ms, .. } => time_ms.min(to_ms),
            Correction::Skipped { to_ms, by_ms, .. } => time_ms.saturating_add(by_ms).min(to_ms),
        })
    }
}

impl Correction {
    fn offset(self) -> u64 {
        let (Correction::Back { offset, .. } | Correction::Undone { offset, .. } | Correction::Skipped { offset, .. }) =
            self;
        offset
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::MS_PER_HOUR as HOUR;

    /// Returns the arrival and the start of the aging of entries with these stored times, all in hours.
    fn hours(arrivals: &Arrivals, stored: &[u64]) -> [Vec<u64>; 2] {
        let spans = (0..).zip(stored).map(|(start, hour)| Span {
            start,
            end: start + 1,
            start_ms: hour * HOUR,
            end_ms: hour * HOUR + 1,
        });
        [
            spans.clone().map(|span| arrivals.span(span).start_ms / HOUR).collect(),
            spans.map(|span| arrivals.aging_from_ms(span) / HOUR).collect(),
        ]
    }

    fn back(offset: u64, from: u64, to: u64) -> Correction {
        Correction::Back { offset, to_ms: to * HOUR, lead_ms: (from - to) * HOUR, first_ms: 900 * HOUR }
    }

    #[test]
    fn times_never_decrease_after_several_corrections() {
        let stored = [10, 900, 21, 800, 31, 32, 25];
        let mut arrivals = Arrivals::default();
        let times = |arrivals: &Arrivals| Vec::from_iter((0..).zip(stored).map(|(at, ms)| arrivals.time(at, ms)));
        arrivals.limit(2, 20);
        arrivals.limit(4, 30);
        assert_eq!(times(&arrivals)[..6], [10, 20, 21, 30, 31, 32]);
        arrivals.limit(6, 24);
        assert_eq!(times(&arrivals), [10, 20, 21, 24, 24, 24, 25]);
    }

    #[test]
    fn a_repair_in_two_steps_restores_the_arrival_times_and_makes_nothing_older() {
        let stored = [990, 1000, 101, 701];
        let mut arrivals = Arrivals { corrections: vec![back(2, 1000, 100)], ..Arrivals::default() };
        assert_eq!(hours(&arrivals, &stored[..3]), [[100, 100, 101], [100, 100, 101]]);
        assert_eq!(arrivals.repair(3, 600 * HOUR, 701 * HOUR), None);
        assert_eq!(hours(&arrivals, &stored), [[100, 100, 101, 701], [700, 700, 701, 701]]);
        assert_eq!(arrivals.repair(4, 305 * HOUR, 1006 * HOUR), Some(900 * HOUR));
        assert_eq!(hours(&arrivals, &stored), [[990, 1000, 1006, 1006], [995, 1005, 1006, 1006]]);
    }

    #[test]
    fn a_short_error_is_undone_in_a_log_that_was_really_ahead_before() {
        let stored = [9000, 1000, 1010, 500];
        let corrections = vec![back(1, 9000, 990), back(3, 1010, 500)];
        let mut arrivals = Arrivals { corrections, ..Arrivals::default() };
        arrivals.repair(4, 510 * HOUR, 1010 * HOUR);
        assert_eq!(hours(&arrivals, &stored), [[990, 1000, 1010, 1010], [990, 1000, 1010, 1010]]);
    }
}
