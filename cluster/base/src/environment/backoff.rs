//! Exponential backoff between attempts.

use super::entropy::Entropy;
use std::time::Duration;

/// The delays between repeated attempts. Each delay is twice as long as the previous delay, up to a maximum.
#[derive(Debug, Clone)]
pub struct Backoff {
    next: Duration,
    min: Duration,
    max: Duration,
}

impl Backoff {
    /// Creates a backoff whose delays grow from `min` to `max`.
    pub fn new(min: Duration, max: Duration) -> Backoff {
        assert!(min <= max, "the first wait {min:?} is longer than the longest {max:?}");
        Backoff { next: min, min, max }
    }

    /// The next wait.
    pub fn next_wait(&mut self) -> Duration {
        let wait = self.next;
        self.next = (wait * 2).min(self.max);
        wait
    }

    /// Returns the next delay, of which half is random, so that callers that failed together do not retry together.
    pub fn next_random_wait(&mut self, entropy: &dyn Entropy) -> Duration {
        let half = self.next_wait() / 2;
        let half_us = u64::try_from(half.as_micros()).unwrap_or(u64::MAX).max(1);
        half + Duration::from_micros(entropy.next_u64() % half_us)
    }

    /// Returns to the shortest delay, after a successful attempt.
    pub fn reset(&mut self) {
        self.next = self.min;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Fixed(u64);

    impl Entropy for Fixed {
        fn next_u64(&self) -> u64 {
            self.0
        }
    }

    #[test]
    fn waits_double_up_to_the_maximum_and_begin_anew_after_a_success() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(20), ms(100));
        assert_eq!([(); 5].map(|()| backoff.next_wait()), [20, 40, 80, 100, 100].map(ms));
        backoff.reset();
        assert_eq!(backoff.next_random_wait(&Fixed(3)), ms(10) + Duration::from_micros(3));
        assert_eq!(backoff.next_random_wait(&Fixed(20_000)), ms(20), "less than the whole wait");
    }
}
