//! Corrects the arrival times of events that were retained while a clock was ahead. Pure.
//!
//! Files of events never change, so their times are corrected whenever they are read. An event that seems to have arrived after the
//! correction of the log's clock counts as having arrived at that moment. Arrival times thus still never decrease within a partition.

use super::page::Span;
use serde::{Deserialize, Serialize};

/// For each correction, its offset and its time in ms since the epoch. Both ascend.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArrivalLimits(Vec<(u64, u64)>);

impl ArrivalLimits {
    /// Notes that no entry before `offset` has arrived after `time_ms`.
    pub fn add(&mut self, offset: u64, time_ms: u64) {
        self.0.retain(|(_, limit_ms)| *limit_ms < time_ms);
        self.0.push((offset, time_ms));
    }

    /// Forgets the limits that concern only entries before the offset `first`.
    pub fn expire(&mut self, first: u64) {
        self.0.retain(|(offset, _)| *offset > first);
    }

    /// Returns the true arrival time of the entry at `offset`, for which `stored_ms` is stored.
    pub fn time(&self, offset: u64, stored_ms: u64) -> u64 {
        let limit = self.0.iter().find(|(end, _)| offset < *end);
        limit.map_or(stored_ms, |(_, limit_ms)| stored_ms.min(*limit_ms))
    }

    /// Like [`ArrivalLimits::time`] for a page.
    pub(super) fn span(&self, span: Span) -> Span {
        let end_ms = self.time(span.end - 1, span.end_ms - 1) + 1;
        Span { start_ms: self.time(span.start, span.start_ms), end_ms, ..span }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_never_decrease_after_several_corrections() {
        let stored = [10, 900, 21, 800, 31, 32, 25];
        let mut limits = ArrivalLimits::default();
        let times = |limits: &ArrivalLimits| Vec::from_iter((0..).zip(stored).map(|(at, ms)| limits.time(at, ms)));
        limits.add(2, 20);
        limits.add(4, 30);
        assert_eq!(times(&limits)[..6], [10, 20, 21, 30, 31, 32]);
        limits.add(6, 24);
        assert_eq!(times(&limits), [10, 20, 21, 24, 24, 24, 25]);
    }
}
