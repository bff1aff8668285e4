//! Lets the small requests of periodic senders wait for each other, because a round of consensus costs far more than their events.
//!
//! They wait for the next *tick* of the wall clock. Ticks are simultaneous on all nodes and for all partitions, so a partition needs one
//! round for each tick, and a node's replicas share their fsyncs. Clocks that disagree only cause more rounds.

use std::time::Duration;

/// The time between two ticks.
pub const TICK: Duration = Duration::from_millis(250);

/// Senders are counted over this many ticks. That is five seconds, the default interval of OpenTelemetry's SDKs.
const WINDOW_TICKS: u128 = 20;

/// With fewer senders, most ticks would have one request or none, and waiting would save nothing.
const SENDERS_MIN: u64 = 2 * WINDOW_TICKS as u64;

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
        let tick = since_epoch.as_nanos() / TICK.as_nanos();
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
    TICK - Duration::from_nanos((since_epoch.as_nanos() % TICK.as_nanos()) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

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
