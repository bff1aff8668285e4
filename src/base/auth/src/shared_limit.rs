//! A limited resource of a node, of which one API key can hold at most half.
//!
//! A request waits first for its key's share and then for the node's total. So the backlog of one key queues behind that key's own
//! share, and never in front of other keys. Requests without a key cannot be told apart, and are limited by the total only.

use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A number of units of some resource.
#[derive(Debug)]
pub struct SharedLimit {
    units_max: u32,
    total: Arc<Semaphore>,
    shares: Mutex<BTreeMap<String, Arc<Semaphore>>>,
}

/// Units of a [`SharedLimit`], which are released when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    total: OwnedSemaphorePermit,
    share: Option<OwnedSemaphorePermit>,
}

impl SharedLimit {
    /// Creates a limit of `units_max` units.
    pub fn new(units_max: u32) -> SharedLimit {
        SharedLimit { units_max, total: Arc::new(Semaphore::new(units_max as usize)), shares: Mutex::default() }
    }

    /// The most units that all requests with this key can hold together.
    pub fn units_max(&self, key: Option<&str>) -> u32 {
        if key.is_some() { self.units_max.div_ceil(2) } else { self.units_max }
    }

    /// The units that nobody holds or waits for.
    pub fn available(&self) -> usize {
        self.total.available_permits()
    }

    /// Waits until `units` are available to `key`. They must not exceed [`SharedLimit::units_max`] (asserted).
    pub async fn reserve(&self, key: Option<&str>, units: u32) -> Reservation {
        assert!(units <= self.units_max(key), "{units} units can never be available");
        let share = match key {
            Some(key) => Some(self.share(key).acquire_many_owned(units).await.expect("it is never closed")),
            None => None,
        };
        let total = self.total.clone().acquire_many_owned(units).await.expect("it is never closed");
        Reservation { total, share }
    }

    /// Reserves `units` if they are available to `key` now.
    pub fn try_reserve(&self, key: Option<&str>, units: u32) -> Option<Reservation> {
        let share = key.map(|key| self.share(key).try_acquire_many_owned(units)).transpose().ok()?;
        let total = self.total.clone().try_acquire_many_owned(units).ok()?;
        Some(Reservation { total, share })
    }

    fn share(&self, key: &str) -> Arc<Semaphore> {
        let mut shares = lock(&self.shares);
        if let Some(share) = shares.get(key) {
            return share.clone();
        }
        // Keys come and go, so shares that nobody uses are dropped.
        shares.retain(|_, share| Arc::strong_count(share) > 1);
        let share = Arc::new(Semaphore::new(self.units_max(Some(key)) as usize));
        shares.insert(key.to_owned(), share.clone());
        share
    }
}

impl Reservation {
    /// The units that it holds.
    pub fn units(&self) -> u32 {
        u32::try_from(self.total.num_permits()).expect("it holds no more than the limit")
    }

    /// Changes the number of units without waiting. Returns `false`, and changes nothing, if more units are not available.
    #[must_use]
    pub fn try_resize(&mut self, units: u32) -> bool {
        let Some(more) = units.checked_sub(self.units()) else {
            let fewer = (self.units() - units) as usize;
            drop(self.total.split(fewer));
            drop(self.share.as_mut().map(|share| share.split(fewer)));
            return true;
        };
        let acquire = |held: &OwnedSemaphorePermit| held.semaphore().clone().try_acquire_many_owned(more);
        let Ok(share) = self.share.as_ref().map(acquire).transpose() else { return false };
        let Ok(total) = acquire(&self.total) else { return false };
        self.total.merge(total);
        if let Some((held, more)) = self.share.as_mut().zip(share) {
            held.merge(more);
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt as _;

    #[tokio::test]
    async fn the_backlog_of_one_key_does_not_delay_another() {
        let limit = SharedLimit::new(4);
        let held = limit.reserve(Some("greedy"), 2).await;
        let mut backlog = Box::pin(limit.reserve(Some("greedy"), 1));
        assert!((&mut backlog).now_or_never().is_none());
        assert!(limit.reserve(Some("other"), 2).now_or_never().is_some());
        drop(held);
        assert_eq!(backlog.await.units(), 1);
    }

    #[test]
    fn requests_without_a_key_can_use_the_total() {
        let limit = SharedLimit::new(4);
        assert!(limit.try_reserve(Some("key"), 3).is_none());
        let _all = limit.try_reserve(None, 4).unwrap();
        assert!(limit.try_reserve(None, 1).is_none() && limit.try_reserve(Some("key"), 1).is_none());
    }

    #[test]
    fn a_reservation_grows_only_within_the_share_and_the_total() {
        let limit = SharedLimit::new(10);
        let mut own = limit.try_reserve(Some("key"), 1).unwrap();
        assert!(own.try_resize(5) && !own.try_resize(6) && own.try_resize(2));
        let others = limit.try_reserve(None, 7).unwrap();
        assert!(!own.try_resize(4));
        assert_eq!((own.units(), limit.available()), (2, 1));
        drop(others);
        assert!(own.try_resize(5), "a failed attempt keeps nothing");
        drop(own);
        assert_eq!(limit.available(), 10);
    }
}
