//! Measures the speed of an aggregator that has a backlog, to estimate how long a read would have to wait. Pure.

use std::time::Duration;
use tokio::time::Instant;

/// Aggregation pauses at each checkpoint, so a shorter measurement is not meaningful.
const OBSERVED_MIN: Duration = Duration::from_secs(2);
/// The pace is that of the last one to two spans of this length.
const SPAN: Duration = Duration::from_secs(10);

/// How many entries were aggregated at a moment.
type Mark = (Instant, u64);

/// The pace of one aggregator.
#[derive(Debug, Default)]
pub struct Pace {
    /// The beginnings of the last two spans, the older first. `None` while no entry waits.
    marks: Option<[Mark; 2]>,
}

impl Pace {
    /// Notes how many entries of the log are aggregated, and whether further ones wait.
    pub fn note(&mut self, aggregated: u64, is_behind: bool, now: Instant) {
        self.marks = match self.marks {
            _ if !is_behind => None,
            None => Some([(now, aggregated); 2]),
            Some([_, newer]) if now - newer.0 >= SPAN => Some([newer, (now, aggregated)]),
            marks => marks,
        };
    }

    /// Estimates the time to advance from `aggregated` entries to `wanted` entries; `None` if the pace is unknown.
    pub fn time_for(&self, aggregated: u64, wanted: u64, now: Instant) -> Option<Duration> {
        let [(since, before), _] = self.marks.filter(|[(since, _), _]| now - *since >= OBSERVED_MIN)?;
        // A stalled aggregator is treated as if it had processed one entry, so the estimate grows during the stall.
        let times = wanted.saturating_sub(aggregated) as f64 / aggregated.checked_sub(before)?.max(1) as f64;
        Some((now - since).mul_f64(times))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_aggregator_that_stands_still_is_known_to_take_long() {
        let (mut pace, begun) = (Pace::default(), Instant::now());
        pace.note(7, true, begun);
        assert_eq!(pace.time_for(7, 17, begun + OBSERVED_MIN / 2), None);
        assert_eq!(pace.time_for(7, 17, begun + OBSERVED_MIN), Some(OBSERVED_MIN * 10));
    }
}
