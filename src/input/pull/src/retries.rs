//! Starts a reader over after each failure, and remembers why. A reader keeps nothing that it cannot load again.

use cluster_base::environment::{Backoff, Environment, lock};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use std::panic::AssertUnwindSafe;
use std::sync::Mutex;
use tokio::time::sleep;

/// A source stops after this many crashes at the same offsets. Otherwise, it would meet the same input again forever, on any node.
const CRASHES_MAX: u32 = 3;

/// The attempts of one reader.
pub struct Retries {
    source: String,
    environment: Environment,
    backoff: Mutex<Backoff>,
    health: Mutex<Health>,
}

/// How the last round of a reader has ended.
#[derive(Debug, Clone, Default)]
pub struct Health {
    /// Whether it has succeeded.
    pub is_running: bool,
    /// Why it has failed.
    pub error: Option<String>,
}

/// A reader keeps panicking at the same offsets.
#[derive(Debug, thiserror::Error)]
#[error(
    "its reader has crashed {CRASHES_MAX} times, which is a bug; the node's log has the details. Run `hourmark source resume {0}` to try \
     again"
)]
pub struct Crashed(String);

/// The crashes of a reader since it last committed anything.
#[derive(Default)]
struct Crashes {
    count: u32,
    offsets: Vec<u64>,
}

impl Retries {
    /// Creates the retries of the source with this name.
    pub fn new(source: &str, environment: &Environment, backoff: Backoff) -> Retries {
        let (source, environment) = (source.to_owned(), environment.clone());
        Retries { source, environment, backoff: Mutex::new(backoff), health: Mutex::default() }
    }

    /// Repeats an attempt until it returns no error. `offsets` returns how far the reader has got.
    pub async fn run<'a, T>(
        &self,
        attempt: impl Fn() -> BoxFuture<'a, Result<T, String>>,
        offsets: impl Fn() -> Vec<u64>,
    ) -> Result<T, Crashed> {
        let mut crashes = Crashes::default();
        loop {
            let error = match AssertUnwindSafe(attempt()).catch_unwind().await {
                Ok(Ok(outcome)) => return Ok(outcome),
                Ok(Err(error)) => error,
                Err(_) if crashes.is_stuck_after(offsets()) => return Err(Crashed(self.source.clone())),
                Err(_) => "the reader panicked, which is a bug in Hourmark".to_owned(),
            };
            self.note_failure(error);
            let wait = lock(&self.backoff).next_random_wait(&*self.environment.entropy);
            sleep(wait).await;
        }
    }

    /// Returns how the last round has ended.
    pub fn health(&self) -> Health {
        lock(&self.health).clone()
    }

    /// Notes that something was committed, so that the next wait is short.
    pub fn note_progress(&self) {
        lock(&self.backoff).reset();
    }

    /// Notes that a whole round has succeeded.
    pub fn note_success(&self) {
        self.note_progress();
        let mut health = lock(&self.health);
        health.is_running = true;
        if health.error.take().is_some() {
            tracing::info!(source = self.source, "the source has recovered");
        }
    }

    fn note_failure(&self, error: String) {
        let mut health = lock(&self.health);
        if health.error.as_ref() != Some(&error) {
            tracing::warn!(source = self.source, error, "cannot read the source; retrying");
        }
        *health = Health { is_running: false, error: Some(error) };
    }
}

impl Crashes {
    /// Notes a crash at these offsets, and returns whether the source must stop.
    fn is_stuck_after(&mut self, offsets: Vec<u64>) -> bool {
        self.count = if offsets == self.offsets { self.count + 1 } else { 1 };
        self.offsets = offsets;
        self.count >= CRASHES_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_crashes_at_the_same_offsets_stop_a_source() {
        let mut crashes = Crashes::default();
        let verdicts = [5, 5, 9, 9, 9].map(|offset| crashes.is_stuck_after(vec![offset]));
        assert_eq!(verdicts, [false, false, false, false, true]);
    }
}
