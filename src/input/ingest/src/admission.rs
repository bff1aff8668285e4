//! Limits the requests in progress on this node, and the memory of their bodies. A request over the limit is refused, not queued.

use cluster_base::environment::lock;
use hourmark_auth::{Denied, RequestQuota};
use hourmark_metrics::Level;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The node's budget for requests that are not answered yet.
#[derive(Clone)]
pub struct Admission {
    budget: Arc<Budget>,
}

struct Budget {
    bytes_max: u64,
    requests_max: u64,
    used: Mutex<Used>,
    level: Level,
}

#[derive(Default)]
struct Used {
    bytes: u64,
    requests: u64,
    /// When waiting requests were last refused to free a part of the budget.
    shed_at: Option<Instant>,
}

/// How often the batcher of a partition that does not answer checks whether the budget is nearly used up.
pub const CHECK_INTERVAL: Duration = Duration::from_millis(20);

/// The part of a budget that one API key may use. The rest, by default two bodies of the largest size, is left for other keys. The
/// part exceeds the three quarters at which [`Admission::excess`] begins, so that also works if all events come with one key.
pub fn key_share(budget: u64) -> u64 {
    budget - budget / 8
}

/// A budget is used up: try again later.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Overloaded {
    /// The node's, or the share of it that one key may use.
    #[error("this node has reached its limit of events in flight")]
    Node,
    /// That of the request's key.
    #[error(transparent)]
    Key(Denied),
}

impl Admission {
    /// A budget of bytes (after decompression) and requests; `level` shows the bytes in use.
    pub fn new(bytes_max: u64, requests_max: u64, level: Level) -> Admission {
        Admission { budget: Arc::new(Budget { bytes_max, requests_max, used: Mutex::default(), level }) }
    }

    /// Lets one request in, with no bytes yet.
    pub fn admit(&self) -> Result<Permit, Overloaded> {
        self.budget.acquire(0, 1)?;
        Ok(Permit { budget: self.budget.clone(), bytes: 0, allowance: RequestQuota::default() })
    }

    /// Bytes and requests in use beyond three quarters of the budget. The caller rejects up to this many.
    ///
    /// Zero for [`CHECK_INTERVAL`] after any batcher has refused some ([`Admission::mark_shed`]): their permits are dropped a moment
    /// later, and must not be counted twice.
    pub fn excess(&self, now: Instant) -> (u64, u64) {
        let Budget { bytes_max, requests_max, .. } = *self.budget;
        let used = self.budget.used();
        if used.shed_at.is_some_and(|shed_at| now < shed_at + CHECK_INTERVAL) {
            return (0, 0);
        }
        (used.bytes.saturating_sub(bytes_max / 4 * 3), used.requests.saturating_sub(requests_max / 4 * 3))
    }

    /// Whether less than a sixteenth of the bytes is free: half of what [`key_share`] leaves to other keys.
    pub fn is_almost_full(&self) -> bool {
        self.budget.bytes_max - self.budget.used().bytes < self.budget.bytes_max / 16
    }

    /// Records that a batcher refuses requests to free a part of the budget.
    pub fn mark_shed(&self, now: Instant) {
        self.budget.used().shed_at = Some(now);
    }
}

impl Budget {
    fn acquire(&self, bytes: u64, requests: u64) -> Result<(), Overloaded> {
        let mut used = self.used();
        let (bytes, requests) = (used.bytes.saturating_add(bytes), used.requests + requests);
        if bytes > self.bytes_max || requests > self.requests_max {
            return Err(Overloaded::Node);
        }
        (used.bytes, used.requests) = (bytes, requests);
        self.level.set(bytes);
        Ok(())
    }

    fn release(&self, bytes: u64, requests: u64) {
        let mut used = self.used();
        let Used { bytes: used_bytes, requests: used_requests, .. } = *used;
        assert!(
            bytes <= used_bytes && requests <= used_requests,
            "{bytes} bytes and {requests} requests are released, but only {used_bytes} and {used_requests} are in use"
        );
        used.bytes -= bytes;
        used.requests -= requests;
        self.level.set(used.bytes);
    }

    fn used(&self) -> MutexGuard<'_, Used> {
        lock(&self.used)
    }
}

/// A request's share of the budget, released when dropped.
pub struct Permit {
    budget: Arc<Budget>,
    bytes: u64,
    allowance: RequestQuota,
}

impl Permit {
    /// Counts its further bytes against the quota of a key as well. If it has some already, it must not shrink.
    pub fn within(mut self, allowance: RequestQuota) -> Permit {
        self.allowance = allowance;
        self
    }

    /// What the request's key allows.
    pub fn allowance(&self) -> &RequestQuota {
        &self.allowance
    }

    /// Reserves `bytes` more. Call this before they are held in memory.
    pub fn grow(&mut self, bytes: usize) -> Result<(), Overloaded> {
        let bytes = bytes as u64;
        self.allowance.hold(bytes).map_err(Overloaded::Key)?;
        let acquired = match self.allowance.key_holds_more_than(key_share(self.budget.bytes_max)) {
            true => Err(Overloaded::Node),
            false => self.budget.acquire(bytes, 0),
        };
        acquired.inspect_err(|_| self.allowance.release(bytes))?;
        self.bytes += bytes;
        Ok(())
    }

    /// Whether it has a key whose requests together hold at most a sixteenth of the node's bytes.
    pub(crate) fn has_small_key(&self) -> bool {
        let small = self.budget.bytes_max / 16;
        self.allowance.key_name().is_some() && self.bytes <= small && !self.allowance.key_holds_more_than(small)
    }

    /// The bytes that are reserved.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Releases `bytes` of those reserved.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = (bytes as u64).min(self.bytes);
        self.bytes -= bytes;
        self.allowance.release(bytes);
        self.budget.release(bytes, 0);
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.budget.release(self.bytes, 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_over_the_budget_are_refused_until_others_are_done() {
        let level = Level::default();
        let admission = Admission::new(100, 10, level.clone());
        let mut first = admission.admit().unwrap();
        let mut second = admission.admit().unwrap();
        first.grow(60).unwrap();
        second.grow(40).unwrap();
        assert_eq!(second.grow(1), Err(Overloaded::Node));
        assert_eq!(level.get(), 100);
        first.shrink(1);
        assert_eq!(second.grow(1), Ok(()));
        drop(first);
        assert_eq!(level.get(), 41);
        assert_eq!(second.grow(59), Ok(()));
        assert_eq!(second.grow(usize::MAX), Err(Overloaded::Node));
        drop(second);
        assert_eq!(level.get(), 0);
    }

    #[test]
    fn requests_over_the_budget_are_refused_until_others_are_done() {
        let admission = Admission::new(100, 2, Level::default());
        let first = admission.admit().unwrap();
        let _second = admission.admit().unwrap();
        assert!(admission.admit().is_err());
        drop(first);
        assert!(admission.admit().is_ok());
    }
}
