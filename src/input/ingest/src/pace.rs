//! Lets the small requests of periodic senders wait for each other, because a round of consensus costs far more than their events.
//!
//! They wait for the next *tick* of the wall clock. Ticks are simultaneous on all nodes and for all partitions, so a partition needs one
//! round for each tick, and a node's replicas share their fsyncs. Clocks that disagree only cause more rounds.
//!
//! The next request of such a sender is not even read until shortly before a tick. On its own, it would run with cold processor caches.

use std::time::Duration;

/// A request then waits for about 200 ms on average, and is acknowledged within half a second.
const TICKS_PER_SECOND: u32 = 3;
const TICK_NS: u32 = 1_000_000_000_u32.div_ceil(TICKS_PER_SECOND);

/// How long before a tick the waiting requests are read. Any that are not read in this time wait for another tick.
const READING_TIME: Duration = Duration::from_millis(30);

/// Senders are counted over this many ticks. That is five seconds, the default interval of OpenTelemetry's SDKs.
const WINDOW_TICKS: u128 = 5 * TICKS_PER_SECOND as u128;

/// With fewer senders, a tick would have at most one request for each partition, and waiting would save nothing.
const SENDERS_MIN: u64 = 40;

/// Counts the requests that could wait.
#[derive(Debug, Default)]
pub struct Pace {
    tick: u128,
    in_tick: u64,
    in_window: u64,
    in_last_window: u64,
}

impl Pace {
    /// Returns whether a request that could wait should do so. At most `waiting_max` do, so that they cannot use up a node's budget.
    pub fn admit(&mut self, since_epoch: Duration, waiting_max: u64) -> bool {
        let tick = u128::from((since_epoch * TICKS_PER_SECOND).as_secs());
        match (tick / WINDOW_TICKS).checked_sub(self.tick / WINDOW_TICKS) {
            _ if tick == self.tick => {}
            Some(0) => *self = Pace { tick, in_tick: 0, ..*self },
            Some(1) => *self = Pace { tick, in_last_window: self.in_window, ..Pace::default() },
            _ => *self = Pace { tick, ..Pace::default() },
        }
        self.in_tick += 1;
        self.in_window += 1;
        self.in_window.max(self.in_last_window) > SENDERS_MIN && self.in_tick <= waiting_max
    }
}

/// Returns the time until the next tick.
pub fn until_tick(since_epoch: Duration) -> Duration {
    Duration::new(0, TICK_NS - since_epoch.subsec_nanos() % TICK_NS)
}

/// Returns the time until the requests that wait for a tick are next read.
pub fn until_paced_reading(since_epoch: Duration) -> Duration {
    until_tick(since_epoch + READING_TIME)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_read_shortly_before_a_tick_whenever_they_arrive() {
        for arrival in (0..2000).map(Duration::from_millis) {
            let wait = until_paced_reading(arrival);
            assert!(wait.as_millis() <= 333, "{arrival:?}");
            assert!(until_tick(arrival + wait).abs_diff(READING_TIME).as_micros() == 0, "{arrival:?}");
        }
    }

    #[test]
    fn requests_wait_only_while_there_are_many_and_never_too_many_at_a_time() {
        let mut pace = Pace::default();
        let mut waiting = |seconds: std::ops::Range<u64>, gap_ms: usize| {
            let times = (1000 * seconds.start..1000 * seconds.end).step_by(gap_ms);
            times.filter(|ms| pace.admit(Duration::from_millis(*ms), 100)).count() as u64
        };
        assert_eq!(waiting(0..60, 500), 0);
        assert_eq!(waiting(60..120, 10), 6000 - SENDERS_MIN);
        assert_eq!(waiting(120..125, 1), 100 * WINDOW_TICKS as u64);
        assert_eq!(waiting(130..190, 500), 0);
    }
}
