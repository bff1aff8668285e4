//! What a follower learns from heartbeats: how far the log was committed, and when. Pure.
//!
//! A heartbeat does not say when it was sent, and may have waited in a socket while this process was paused. So it is dated by the arrival
//! of the one before it, and counts only if it has not come right behind that one.

use cluster_base::Offset;
use std::time::Duration;
use tokio::time::Instant;

/// The heartbeats that have come.
#[derive(Debug)]
pub struct Heartbeats {
    /// Those that come closer together have waited somewhere.
    gap_min: Duration,
    last_came: Option<Instant>,
    committed: Option<(Instant, Offset)>,
}

impl Heartbeats {
    /// For leaders that send one every `interval`.
    pub fn new(interval: Duration) -> Heartbeats {
        Heartbeats { gap_min: interval / 4, last_came: None, committed: None }
    }

    /// Notes one of the current leader.
    pub fn note(&mut self, came: Instant, committed: Offset) {
        if let Some(before) = self.last_came.replace(came).filter(|before| *before + self.gap_min <= came) {
            self.committed = Some((before, committed));
        }
    }

    /// A moment, and an offset after which nothing was committed by then.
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
