//! Tracks the age of `local` responses: the time since the replica's rollups last contained every acknowledged event.
//! Pure.
//!
//! This differs from the time since the rollups last changed. A quiet partition stays complete for hours without a
//! change, while a replica that is catching up changes all the time.

use cluster_base::Offset;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Moments that are remembered until the rollups reach them. With more, the newest replace each other, and the age is overstated.
const WAITING_MAX: usize = 64;

/// What a replica knows of its age.
#[derive(Debug)]
pub struct Freshness {
    /// A moment, and the age then.
    known: (Instant, Duration),
    /// Moments, oldest first, each with the offset that was committed by then, which the rollups have not reached yet.
    waiting: VecDeque<(Instant, Offset)>,
}

impl Freshness {
    /// Returns the state of a replica that has not heard from a leader yet, given an upper bound of its age.
    pub fn new(age: Duration) -> Freshness {
        Freshness { known: (Instant::now(), age), waiting: VecDeque::new() }
    }

    /// Notes that nothing after `committed` was acked `at` a moment. The rollups have all events and erasures up to `complete`.
    pub fn note(&mut self, at: Instant, committed: Offset, complete: Option<Offset>) {
        if self.waiting.len() == WAITING_MAX || self.waiting.back().is_some_and(|(_, last)| *last == committed) {
            self.waiting.pop_back();
        }
        self.waiting.push_back((at, committed));
        while let Some((at, _)) = self.waiting.pop_front_if(|(_, committed)| Some(*committed) <= complete) {
            self.known = (at, Duration::ZERO);
        }
    }

    /// The age now.
    pub fn age(&self) -> Duration {
        let (at, age) = self.known;
        age + at.elapsed()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn the_age_is_that_of_the_newest_moment_which_the_rollups_have_reached() {
        let mut freshness = Freshness::new(100 * SECOND);
        let mut ages = Vec::new();
        // It catches up, is quiet, gets an event, and has its checkpoint.
        for (committed, complete) in [(5, 1), (6, 2), (7, 5), (7, 7), (7, 7), (8, 7), (9, 9)] {
            freshness.note(Instant::now(), Offset(committed), Some(Offset(complete)));
            ages.push(freshness.age().as_secs());
            tokio::time::advance(SECOND).await;
        }
        assert_eq!(ages, [100, 101, 2, 0, 0, 1, 0]);
        tokio::time::advance(9 * SECOND).await;
        assert_eq!(freshness.age(), 10 * SECOND, "without a leader it grows");
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_is_far_behind_never_looks_younger_than_it_is() {
        let mut freshness = Freshness::new(Duration::ZERO);
        for second in 0..500 {
            freshness.note(Instant::now(), Offset(second), Some(Offset(second / 2)));
            assert!(freshness.age().as_secs() >= second - second / 2 && freshness.waiting.len() <= WAITING_MAX);
            tokio::time::advance(SECOND).await;
        }
    }
}
