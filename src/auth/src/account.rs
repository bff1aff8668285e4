//! What a key has used on this node, and what one of its requests may still do.

use super::key::Key;
use super::quota::{Bucket, Quota};
use super::scope::Scope;
use cluster_base::environment::lock;
use hourmark_model::domain::format_bytes;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A key on this node.
#[derive(Debug)]
pub struct Account {
    /// The name of the key.
    pub name: String,
    /// The key's rights, scope and quotas.
    pub key: Key,
    events: Option<Mutex<Bucket>>,
    new_apps: Option<Mutex<Bucket>>,
    bytes: AtomicU64,
}

/// Why a request may not go on. Nothing of this attempt was stored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// It is about an app that its key is not for.
    #[error("API key {key} cannot access {app:?}: its scope is {scope}")]
    OutOfScope {
        /// The key's name.
        key: String,
        /// The key's apps.
        scope: String,
        /// The first app, or the pattern, outside of them.
        app: String,
    },
    /// Its key has used up a quota.
    #[error("API key {key} exceeded its limit of {limit} on this node")]
    OverQuota {
        /// The key's name.
        key: String,
        /// Continues "may".
        limit: String,
        /// When there is room again.
        wait: Duration,
    },
    /// It has more new apps than its key may ever begin at once.
    #[error(
        "this request has {apps} new apps, but API key {key} is limited to {most} new apps per hour: split the \
         request, or use another key"
    )]
    TooManyAtOnce {
        /// The key's name.
        key: String,
        /// Its quota.
        most: u64,
        /// New apps of the request.
        apps: u64,
    },
    /// It has new apps, and the cluster as many as it may.
    #[error(
        "cannot create app {app:?}: the cluster has reached its limit of {apps_max} apps. Check that app names do \
         not contain variable parts such as IDs, then erase unused apps or raise apps_max"
    )]
    TooManyApps {
        /// The limit.
        apps_max: usize,
        /// One of the new apps.
        app: String,
    },
    /// It cannot be found out now whether its apps are new.
    #[error("cannot check whether the apps in this request are new: {0}")]
    Unknown(String),
}

impl Account {
    pub(crate) fn new(name: &str, key: Key) -> Account {
        let bucket = |size: Option<u64>, period| size.map(|size| Mutex::new(Bucket::new(size, period)));
        let events = bucket(key.quota.events_per_second, Duration::from_secs(1));
        let new_apps = bucket(key.quota.new_apps_per_hour, Duration::from_hours(1));
        Account { name: name.to_owned(), key, events, new_apps, bytes: AtomicU64::new(0) }
    }

    /// Whether handlers have anything to check.
    pub fn is_limited(&self) -> bool {
        !self.key.apps.is_all() || self.key.quota != Quota::default()
    }

    /// Counts events; none only asks whether any may come.
    pub fn count_events(&self, events: u64) -> Result<(), Denied> {
        let (Some(bucket), Some(size)) = (&self.events, self.key.quota.events_per_second) else { return Ok(()) };
        lock(bucket).borrow(events).map_err(|wait| self.over(format!("{size} events per second"), wait))
    }

    fn over(&self, limit: String, wait: Duration) -> Denied {
        Denied::OverQuota { key: self.name.clone(), limit, wait }
    }

    fn outside(&self, app: String) -> Denied {
        Denied::OutOfScope { key: self.name.clone(), scope: self.key.apps.texts().join(", "), app }
    }
}

/// What one request may do. The default has no limits.
#[derive(Debug, Default)]
pub struct RequestQuota {
    account: Option<Arc<Account>>,
    /// Its share of the key's bytes in flight, given back when it is dropped.
    bytes: u64,
}

impl RequestQuota {
    /// That of a request with this key.
    pub fn of(account: Option<Arc<Account>>) -> RequestQuota {
        RequestQuota { account, bytes: 0 }
    }

    /// The apps that it may touch; `None` for all.
    pub fn scope(&self) -> Option<&Scope> {
        self.account.as_ref().map(|account| &account.key.apps).filter(|scope| !scope.is_all())
    }

    /// Checks that it may touch this app.
    pub fn check_app(&self, app: &str) -> Result<(), Denied> {
        let outside = self.account.as_ref().filter(|account| !account.key.apps.has(app));
        outside.map_or(Ok(()), |account| Err(account.outside(app.to_owned())))
    }

    /// Checks that it may touch all apps whose names begin so.
    pub fn check_prefix(&self, prefix: &str) -> Result<(), Denied> {
        let outside = self.account.as_ref().filter(|account| !account.key.apps.has_all_with(prefix));
        outside.map_or(Ok(()), |account| Err(account.outside(format!("{prefix}*"))))
    }

    /// Counts its events.
    pub fn count_events(&self, events: u64) -> Result<(), Denied> {
        self.account.as_ref().map_or(Ok(()), |account| account.count_events(events))
    }

    /// Takes back the count of events that were refused for another reason.
    pub fn refund_events(&self, events: u64) {
        if let Some(bucket) = self.account.as_ref().and_then(|account| account.events.as_ref()) {
            lock(bucket).refund(events);
        }
    }

    /// Whether its new apps are counted.
    pub(crate) fn counts_new_apps(&self) -> bool {
        self.account.as_ref().is_some_and(|account| account.new_apps.is_some())
    }

    pub(crate) fn count_new_apps(&self, apps: u64) -> Result<(), Denied> {
        let Some(account) = &self.account else { return Ok(()) };
        let (Some(bucket), Some(size)) = (&account.new_apps, account.key.quota.new_apps_per_hour) else {
            return Ok(());
        };
        if apps > size {
            return Err(Denied::TooManyAtOnce { key: account.name.clone(), most: size, apps });
        }
        lock(bucket).take(apps).map_err(|wait| account.over(format!("{size} new apps per hour"), wait))
    }

    /// Counts bytes that it is about to hold. A key's only request may exceed the quota, or it could never pass.
    pub fn hold(&mut self, bytes: u64) -> Result<(), Denied> {
        let Some(account) = &self.account else { return Ok(()) };
        let before = account.bytes.fetch_add(bytes, Ordering::Relaxed);
        let is_alone = before == self.bytes;
        self.bytes += bytes;
        let Some(bytes_max) = account.key.quota.bytes_in_flight.filter(|most| before + bytes > *most && !is_alone)
        else {
            return Ok(());
        };
        let limit = format!("{} in flight", format_bytes(usize::try_from(bytes_max).unwrap_or(usize::MAX)));
        let denied = account.over(limit, Duration::from_secs(1));
        self.release(bytes);
        Err(denied)
    }

    /// Gives back bytes that it held.
    pub fn release(&mut self, bytes: u64) {
        if let Some(account) = &self.account {
            self.bytes -= bytes;
            account.bytes.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

impl Drop for RequestQuota {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use cluster_base::SecretHash;

    pub fn account(quota: Quota) -> Option<Arc<Account>> {
        let (hash, rights) = (SecretHash::of(b""), [].into());
        let key = Key { hash, rights, apps: Scope::all(), created_ms: 0, expires_ms: None, quota };
        Some(Arc::new(Account::new("key", key)))
    }

    #[test]
    fn bytes_are_shared_by_the_requests_of_a_key_until_they_end() {
        let account = account(Quota { bytes_in_flight: Some(100), ..Quota::default() });
        let (mut first, mut second) = (RequestQuota::of(account.clone()), RequestQuota::of(account));
        assert_eq!((first.hold(60), second.hold(40)), (Ok(()), Ok(())));
        assert!(matches!(second.hold(1), Err(Denied::OverQuota { .. })));
        drop(first);
        assert_eq!(second.hold(1000), Ok(()), "it is alone");
    }
}
