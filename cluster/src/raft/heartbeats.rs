//! Tracks what a follower learns from heartbeats: how far the log was committed, and when. Pure.
//!
//! A heartbeat has no timestamp, and may have waited in a socket while this process was paused. So a heartbeat is dated by the arrival of
//! the previous heartbeat, and counts only if it did not arrive directly after that previous heartbeat.

use cluster_base::Offset;
use std::time::Duration;
use tokio::time::Instant;

/// The heartbeats that have arrived.
#[derive(Debug)]
pub struct Heartbeats {
    /// Heartbeats that arrive closer together than this were delayed on the way.
    gap_min: Duration,
    last_came: Option<Instant>,
    committed: Option<(Instant, Offset)>,
}

impl Heartbeats {
    /// Creates the state for leaders that send a heartbeat every `interval`.
    pub fn new(interval: Duration) -> Heartbeats {
        Heartbeats { gap_min: interval / 4, last_came: None, committed: None }
    }

    /// Records a heartbeat of the current leader.
    pub fn note(&mut self, came: Instant, committed: Offset) {
        if let Some(before) = self.last_came.replace(came).filter(|before| *before + self.gap_min <= came) {
            self.committed = Some((before, committed));
        }
    }

    /// Returns a time and an offset. No later offset was committed by that time.
    pub fn committed(&self) -> Option<(Instant, Offset)> {
        self.committed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_that_have_waited_say_nothing_of_the_time_since() {
        let (begin, mut heartbeats) = (Instant::now(), Heartbeats::new(Duration::from_millis(200)));
        let known = [0, 200, 400, 5000, 5001, 5002, 5200].map(|ms| {
            heartbeats.note(begin + Duration::from_millis(ms), Offset(7));
            heartbeats.committed().map(|(at, _)| (at - begin).as_millis())
        });
        assert_eq!(known, [None, Some(0), Some(200), Some(400), Some(400), Some(400), Some(5002)]);
    }
}
