//! Counts an event whose frequency clients decide, and keeps its warnings from flooding the log.

use std::time::Duration;
use tokio::time::Instant;

#[derive(Debug, Clone, Copy, Default)]
pub struct Tally {
    pub count: u64,
    warned_at: Option<Instant>,
}

impl Tally {
    /// Counts one event. Returns the total if a warning is due, which is at most once in `interval`.
    pub fn add(&mut self, interval: Duration) -> Option<u64> {
        self.count += 1;
        if self.warned_at.is_some_and(|at| at.elapsed() < interval) {
            return None;
        }
        self.warned_at = Some(Instant::now());
        Some(self.count)
    }
}
