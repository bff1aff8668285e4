//! How far a server's scrapes reach. The node's clock must not decide that, because a server can be behind, or get its samples late.

use crate::response::Newest;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE};
use std::ops::Range;

/// A scrape has the time at which it began, and becomes visible when it has ended. Its default timeout is 10 seconds.
const SETTLE_MS: u64 = 15_000;

/// How long a target without a new scrape holds the source back.
const HOLD_MS_MAX: u64 = 2 * MS_PER_MINUTE;

/// With a larger difference between the clocks, requests are in the wrong minute.
const SKEW_MS_MAX: u64 = MS_PER_MINUTE;

/// What the newest scrapes of a server's current targets show.
pub struct Horizon {
    /// The time before which all scrapes are visible.
    pub complete: EventTime,
    newest: EventTime,
    server_now: EventTime,
}

impl Horizon {
    /// Returns `None` if there is no target.
    pub fn of(targets: &[Newest]) -> Option<Horizon> {
        let Newest { scrape_ms: newest_ms, server_ms } = *targets.iter().max_by_key(|target| target.scrape_ms)?;
        let current = targets.iter().map(|target| target.scrape_ms).filter(|ms| ms + HOLD_MS_MAX >= newest_ms);
        let complete = EventTime(current.min()?.saturating_sub(SETTLE_MS));
        Some(Horizon { complete, newest: EventTime(newest_ms), server_now: EventTime(server_ms) })
    }

    /// Says what is wrong with the server's times. `asked` is when the node's query began and ended.
    pub fn advice(&self, asked: Range<EventTime>) -> Option<String> {
        let [ahead_ms, behind_ms] =
            [self.server_now.0.saturating_sub(asked.end.0), asked.start.0.saturating_sub(self.server_now.0)];
        if ahead_ms.max(behind_ms) > SKEW_MS_MAX {
            let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
            return Some(format!(
                "the clock of Prometheus is {} seconds {side} the node's, so requests get wrong times, and the source waits for the \
                 slower clock. Synchronize them",
                ahead_ms.max(behind_ms) / 1000
            ));
        }
        (self.newest.0 + HOLD_MS_MAX < self.server_now.0).then(|| {
            format!("the newest scrape in Prometheus is from {}, and the source waits for later ones", self.newest)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_and_an_old_scrape_are_named_but_a_slow_query_is_not() {
        let advice = |scrape_s: u64, server_s: u64| {
            let horizon = Horizon::of(&[Newest { scrape_ms: 1000 * scrape_s, server_ms: 1000 * server_s }]).unwrap();
            horizon.advice(EventTime(10_000_000)..EventTime(10_100_000)).unwrap_or_default()
        };
        assert_eq!([advice(9990, 10_000), advice(10_090, 10_100)], ["", ""]);
        assert!(advice(11_890, 11_900).contains("1800 seconds ahead"));
        assert!(advice(2790, 2800).contains("7200 seconds behind"));
        assert!(advice(9800, 10_000).contains("waits for later ones"));
    }
}
