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
    /// The key's permissions, scope and quotas.
    pub key: Key,
    events: Option<Mutex<Bucket>>,
    new_apps: Option<Mutex<Bucket>>,
    bytes: AtomicU64,
    requests: AtomicU64,
}

/// A request that counts towards its key's requests in progress until this is dropped.
#[derive(Debug)]
pub struct InProgress(Arc<Account>);

impl InProgress {
    /// The name of the request's key.
    pub fn key_name(&self) -> &str {
        &self.0.name
    }
}

impl Drop for InProgress {
    fn drop(&mut self) {
        self.0.requests.fetch_sub(1, Ordering::Relaxed);
    }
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
    /// Creates the account of a key that has used nothing yet.
    pub fn new(name: &str, key: Key) -> Account {
        let bucket = |size: Option<u64>, period| size.map(|size| Mutex::new(Bucket::new(size, period)));
        let events = bucket(key.quota.events_per_second, Duration::from_secs(1));
        let new_apps = bucket(key.quota.new_apps_per_hour, Duration::from_hours(1));
        Account { name: name.to_owned(), key, events, new_apps, bytes: AtomicU64::new(0), requests: AtomicU64::new(0) }
    }

    /// Counts a request, unless the key already has `requests_max` in progress.
    pub fn begin_request(self: &Arc<Self>, requests_max: u64) -> Result<InProgress, Denied> {
        let others = self.requests.fetch_add(1, Ordering::Relaxed);
        let request = InProgress(self.clone());
        if others >= requests_max {
            return Err(self.over(format!("{requests_max} requests in progress"), Duration::from_secs(1)));
        }
        Ok(request)
    }

    /// Whether the key has a scope or a quota.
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
    /// Charged when it is dropped. Any earlier, and the request would exceed the quota with its own valid lines at every attempt.
    rejected_lines: AtomicU64,
}

impl RequestQuota {
    /// That of a request with this key.
    pub fn of(account: Option<Arc<Account>>) -> RequestQuota {
        RequestQuota { account, bytes: 0, rejected_lines: AtomicU64::new(0) }
    }

    /// Returns that of a further request with the same key.
    #[must_use]
    pub fn another(&self) -> RequestQuota {
        RequestQuota::of(self.account.clone())
    }

    /// The name of its key, if it has one.
    pub fn key_name(&self) -> Option<&str> {
        self.account.as_ref().map(|account| account.name.as_str())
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

    /// Counts rejected lines like events, because they cost as much to parse. This delays the key's next requests, not this one.
    pub fn count_rejected_lines(&self, lines: u64) {
        self.rejected_lines.fetch_add(lines, Ordering::Relaxed);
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

    /// Whether its key holds more than `bytes_max`, of which other requests hold a part.
    pub fn key_holds_more_than(&self, bytes_max: u64) -> bool {
        let held = self.account.as_ref().map_or(0, |account| account.bytes.load(Ordering::Relaxed));
        held > bytes_max.max(self.bytes)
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
        if let Some(bucket) = self.account.as_ref().and_then(|account| account.events.as_ref()) {
            lock(bucket).charge(*self.rejected_lines.get_mut());
        }
        self.release(self.bytes);
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use cluster_base::SecretHash;

    pub fn account(quota: Quota) -> Option<Arc<Account>> {
        let (hash, permissions) = (SecretHash::of(b""), [].into());
        let key = Key { hash, permissions, apps: Scope::all(), created_ms: 0, expires_ms: None, quota };
        Some(Arc::new(Account::new("key", key)))
    }

    #[test]
    fn a_key_has_a_limited_number_of_requests_in_progress() {
        let account = account(Quota::default()).unwrap();
        let first = account.begin_request(1).unwrap();
        assert!(matches!(account.begin_request(1), Err(Denied::OverQuota { .. })));
        drop(first);
        assert!(account.begin_request(1).is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn rejected_lines_use_up_the_quota_of_events() {
        let account = account(Quota { events_per_second: Some(10), ..Quota::default() });
        let request = RequestQuota::of(account.clone());
        request.count_rejected_lines(108);
        assert_eq!(request.count_events(1), Ok(()), "only later requests wait");
        drop(request);
        let request = RequestQuota::of(account);
        assert!(matches!(request.count_events(1), Err(Denied::OverQuota { wait, .. }) if wait.as_secs() == 10));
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
