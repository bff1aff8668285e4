//! How many bytes clients may append before the product has measured the disk again.
//!
//! An entry takes its space in the log immediately. The product needs space for the entry later, and measures the disk only periodically.
//! So each measurement grants a number of bytes. The entries of all groups use up the grant, including groups that other nodes lead. Only
//! the leader holds back appends, and only the appends of clients. Without a grant there is no limit.
//!
//! An entry counts with its size and its [surcharge](cluster_base::StateMachine::surcharge_bytes).

use cluster_base::environment::lock;
use std::sync::{Arc, Mutex};
use tokio::sync::Notify;

/// The allowance of one log. Cheap to clone.
#[derive(Clone, Default)]
pub struct Allowance {
    counts: Arc<Mutex<Counts>>,
    exceeded: Arc<Notify>,
}

/// The point from which a grant counts. A measurement may have missed the entries after this point.
#[derive(Clone, Copy)]
pub struct Unmeasured(u64);

/// A guard that counts an append until Raft is done with the append.
pub(crate) struct Allowed {
    allowance: Allowance,
    bytes: u64,
}

#[derive(Default)]
struct Counts {
    /// The payload bytes of all entries that the log has accepted since it was opened, and the surcharges of those that were applied.
    logged_bytes: u64,
    /// The payload bytes that are allowed and not applied yet. Payloads that are already logged briefly count twice.
    in_flight_bytes: u64,
    grant: Option<(Unmeasured, u64)>,
    /// The largest payload that was held back since the product last asked.
    wanted_bytes: u64,
    /// Whether the last append of a client was held back.
    is_stalled: bool,
}

impl Allowance {
    /// Returns the point that the next grant needs. Call it before measuring.
    pub fn begin_measurement(&self) -> Unmeasured {
        let counts = lock(&self.counts);
        Unmeasured(counts.logged_bytes.saturating_sub(counts.in_flight_bytes))
    }

    /// Replaces the previous grant, and allows `bytes` of payload from the point `from` on.
    pub fn grant(&self, from: Unmeasured, bytes: u64) {
        lock(&self.counts).grant = Some((from, bytes));
    }

    /// Returns whether the grant should be renewed, so that no append has to wait.
    pub fn is_half_used(&self) -> bool {
        let counts = lock(&self.counts);
        counts.grant.is_some_and(|(from, bytes)| counts.used_since(from) > bytes / 2)
    }

    /// Returns the size of the largest payload that was held back since the last call, or 0.
    pub fn take_wanted_bytes(&self) -> u64 {
        std::mem::take(&mut lock(&self.counts).wanted_bytes)
    }

    /// Returns whether the last append of a client was held back.
    pub fn is_stalled(&self) -> bool {
        lock(&self.counts).is_stalled
    }

    /// Completes when an append is held back.
    pub async fn exceeded(&self) {
        self.exceeded.notified().await;
    }

    /// Counts a client's append. Returns `None` if it has to wait for a larger grant.
    pub(crate) fn take(&self, bytes: u64) -> Option<Allowed> {
        let mut counts = lock(&self.counts);
        counts.is_stalled = counts.grant.is_some_and(|(from, granted)| counts.used_since(from) + bytes > granted);
        if counts.is_stalled {
            counts.wanted_bytes = counts.wanted_bytes.max(bytes);
            self.exceeded.notify_one();
            return None;
        }
        counts.in_flight_bytes += bytes;
        Some(Allowed { allowance: self.clone(), bytes })
    }

    pub(super) fn note_logged(&self, bytes: u64) {
        lock(&self.counts).logged_bytes += bytes;
    }
}

impl Counts {
    fn used_since(&self, from: Unmeasured) -> u64 {
        self.logged_bytes - from.0 + self.in_flight_bytes
    }
}

impl Drop for Allowed {
    fn drop(&mut self) {
        lock(&self.allowance.counts).in_flight_bytes -= self.bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_grant_is_used_up_by_appends_in_flight_and_by_the_entries_of_other_leaders() {
        let allowance = Allowance::default();
        assert!(allowance.take(1 << 40).is_some(), "nothing is granted yet");
        allowance.grant(allowance.begin_measurement(), 100);
        let _in_flight = allowance.take(40).unwrap();
        assert!(!allowance.is_half_used());
        allowance.note_logged(40);
        assert!(allowance.is_half_used() && allowance.take(21).is_none() && allowance.take(20).is_some());
        assert_eq!([allowance.take_wanted_bytes(), allowance.take_wanted_bytes()], [21, 0]);
    }

    #[test]
    fn an_append_that_is_applied_during_a_measurement_counts_against_its_grant() {
        let allowance = Allowance::default();
        let in_flight = allowance.take(60).unwrap();
        allowance.note_logged(60);
        let from = allowance.begin_measurement();
        drop(in_flight);
        allowance.grant(from, 100);
        assert!(allowance.take(41).is_none() && allowance.is_stalled());
        allowance.grant(allowance.begin_measurement(), 100);
        assert!(allowance.take(100).is_some() && !allowance.is_stalled());
    }
}
