//! Tracks the age of `local` responses: the time since the replica's rollups last contained every acknowledged event.
//! Pure.
//!
//! This differs from the time since the rollups last changed. A quiet partition stays complete for hours without a
//! change, while a replica that is catching up changes all the time.

use cluster_base::Offset;
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// How many observations are remembered until the rollups reach their offsets. At the limit, each new observation replaces the newest one,
/// so the age is overstated. Five arrive in a second, and a checkpoint can be a minute away.
const WAITING_MAX: usize = 512;

/// The data from which a replica computes its age.
#[derive(Debug)]
pub struct Freshness {
    /// A point in time, and the age at that time.
    known: (Instant, Duration),
    /// The observations that the rollups have not reached yet, oldest first. Each is a time and the commit offset at that time.
    waiting: VecDeque<(Instant, Offset)>,
    has_caught_up: bool,
}

impl Freshness {
    /// Returns the state of a replica that has not heard from a leader yet, given an upper bound of its age.
    pub fn new(age: Duration) -> Freshness {
        Freshness { known: (Instant::now(), age), waiting: VecDeque::new(), has_caught_up: false }
    }

    /// Records that no entry after `committed` had been acknowledged at the time `at`. The rollups contain all events and erasures up
    /// to `complete`.
    pub fn note(&mut self, at: Instant, committed: Offset, complete: Option<Offset>) {
        if self.waiting.len() == WAITING_MAX || self.waiting.back().is_some_and(|(_, last)| *last == committed) {
            self.waiting.pop_back();
        }
        self.waiting.push_back((at, committed));
        while let Some((at, _)) = self.waiting.pop_front_if(|(_, committed)| Some(*committed) <= complete) {
            self.known = (at, Duration::ZERO);
            self.has_caught_up = true;
        }
    }

    /// Returns whether the rollups have reached a commit offset since the replica was opened.
    pub fn has_caught_up(&self) -> bool {
        self.has_caught_up
    }

    /// Returns the age of a state that has all entries up to `complete`, which is not before the rollups.
    pub fn age(&self, complete: Option<Offset>) -> Duration {
        let reached = self.waiting.partition_point(|(_, committed)| Some(*committed) <= complete);
        let (at, age) = reached.checked_sub(1).map_or(self.known, |last| (self.waiting[last].0, Duration::ZERO));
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
        // The replica catches up, is idle, gets an event, and applies the event's checkpoint.
        for (committed, complete) in [(5, 1), (6, 2), (7, 5), (7, 7), (7, 7), (8, 7), (9, 9)] {
            freshness.note(Instant::now(), Offset(committed), Some(Offset(complete)));
            ages.push(freshness.age(None).as_secs());
            tokio::time::advance(SECOND).await;
        }
        assert_eq!(ages, [100, 101, 2, 0, 0, 1, 0]);
        tokio::time::advance(9 * SECOND).await;
        assert_eq!(freshness.age(None), 10 * SECOND, "without a leader it grows");
    }

    #[tokio::test(start_paused = true)]
    async fn a_checkpoint_makes_the_rollups_young_before_the_next_observation() {
        let mut freshness = Freshness::new(Duration::ZERO);
        for second in 0..60 {
            freshness.note(Instant::now(), Offset(second + 1), Some(Offset(0)));
            tokio::time::advance(SECOND).await;
        }
        assert_eq!([0, 30, 60].map(|complete| freshness.age(Some(Offset(complete))).as_secs()), [60, 31, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_replica_that_is_far_behind_never_looks_younger_than_it_is() {
        let mut freshness = Freshness::new(Duration::ZERO);
        for second in 0..2000 {
            freshness.note(Instant::now(), Offset(second), Some(Offset(second / 2)));
            assert!(freshness.age(None).as_secs() >= second - second / 2 && freshness.waiting.len() <= WAITING_MAX);
            tokio::time::advance(SECOND).await;
        }
    }
}
