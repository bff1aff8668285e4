//! How much a key may send to one node, and the buckets that count it.

use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

/// The limits of a key; `None` is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quota {
    /// The rate at which the key may send events.
    pub events_per_second: Option<u64>,
    /// The rate at which the key may send the first event of an app.
    pub new_apps_per_hour: Option<u64>,
    /// Of the bodies of its requests in progress, after decompression.
    pub bytes_in_flight: Option<u64>,
}

/// A token bucket that holds what one period adds, and is full at first. Errors say how long to wait.
#[derive(Debug)]
pub struct Bucket {
    size: f64,
    period: Duration,
    /// Below zero after [`Bucket::borrow`].
    level: f64,
    at: Instant,
}

impl Bucket {
    /// `size` must not be zero.
    pub fn new(size: u64, period: Duration) -> Bucket {
        Bucket { size: size as f64, period, level: size as f64, at: Instant::now() }
    }

    /// Takes `count` if there are so many.
    pub fn take(&mut self, count: u64) -> Result<(), Duration> {
        self.check(count as f64).map(|()| self.level -= count as f64)
    }

    /// Takes `count` if there is any at all: a request above the size could otherwise never pass. Later ones wait for it.
    pub fn borrow(&mut self, count: u64) -> Result<(), Duration> {
        self.check(1.0).map(|()| self.level -= count as f64)
    }

    /// Takes `count`, however few there are.
    pub fn charge(&mut self, count: u64) {
        self.refill();
        self.level -= count as f64;
    }

    /// Gives back what was taken in vain.
    pub fn refund(&mut self, count: u64) {
        self.level = (self.level + count as f64).min(self.size);
    }

    fn refill(&mut self) {
        let now = Instant::now();
        self.level = (self.level + self.size * (now - self.at).div_duration_f64(self.period)).min(self.size);
        self.at = now;
    }

    fn check(&mut self, needed: f64) -> Result<(), Duration> {
        self.refill();
        match needed <= self.level {
            true => Ok(()),
            false => Err(self.period.mul_f64((needed - self.level) / self.size)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_large_request_passes_and_the_next_waits_for_it() {
        let mut bucket = Bucket::new(8, SECOND);
        advance(100 * SECOND).await;
        assert_eq!((bucket.borrow(31), bucket.borrow(1)), (Ok(()), Err(3 * SECOND)));
        advance(3 * SECOND).await;
        assert_eq!(bucket.borrow(1), Ok(()));
    }

    #[tokio::test(start_paused = true)]
    async fn what_is_refused_takes_nothing() {
        let mut bucket = Bucket::new(4, 4 * SECOND);
        assert!(bucket.take(5).is_err());
        assert_eq!((bucket.take(3), bucket.take(3), bucket.take(1)), (Ok(()), Err(2 * SECOND), Ok(())));
    }
}
