//! Decides whether an API key may make a request. `middleware` applies the decision to every request.

use super::policy::Policy;
use super::remote::Remote;
use crate::api::Requirement;
use crate::http::Problem;
use axum::http::StatusCode;
use cluster::environment::{Environment, lock};
use cluster::{Cluster, KeySource, SecretHash};
use hourmark_auth::account::{Account, InProgress};
use hourmark_auth::key::Permission;
use hourmark_auth::keyring::{Keyring, Table};
use hourmark_metrics::{AccessMetrics, Overload, RecentSenders, Resource};
use hourmark_model::domain::EventTime;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

/// How long the metadata group may take to decide: longer than an election.
pub(super) const DECISION_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A sender counts as active for this long. A job that sends every five minutes stays active.
const SENDER_ACTIVE_FOR: Duration = Duration::from_mins(6);

/// How a request has reached the node.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival {
    /// `None` for a request of this machine.
    pub(super) remote: Option<Remote>,
    pub(super) is_encrypted: bool,
}

/// Lets requests pass by their keys. Cheap to clone.
#[derive(Clone)]
pub struct KeyGate(Arc<Shared>);

struct Shared {
    environment: Environment,
    keyring: Keyring,
    policy: Policy,
    cluster: OnceLock<Cluster>,
    has_learned_keys: AtomicBool,
    requests_per_key_max: AtomicU64,
    metrics: AccessMetrics,
    overload: Overload,
    /// Who has written without a known key.
    keyless: Mutex<RecentSenders>,
}

impl KeyGate {
    /// A gate that lets nothing but probes pass until it [follows](KeyGate::follow) keys. It reports to `overload` when a key has too many
    /// requests in progress.
    pub fn new(environment: &Environment, policy: Policy, metrics: AccessMetrics, overload: Overload) -> KeyGate {
        let keyring = Keyring::new(policy.admin_key.as_ref(), &environment.tasks);
        let environment = environment.clone();
        KeyGate(Arc::new(Shared {
            environment,
            keyring,
            policy,
            cluster: OnceLock::new(),
            has_learned_keys: AtomicBool::new(false),
            requests_per_key_max: AtomicU64::new(u64::MAX),
            metrics,
            overload,
            keyless: Mutex::default(),
        }))
    }

    /// Limits the requests that each key may have in progress, so that no key can occupy all connections.
    pub fn limit_requests_per_key(&self, requests_max: u64) {
        self.0.requests_per_key_max.store(requests_max, Ordering::Relaxed);
    }

    /// Goes by these keys from now on.
    pub fn follow(&self, keys: Arc<dyn KeySource>) {
        self.0.keyring.follow(keys);
    }

    /// Keeps the audit in this cluster. Called once, before any route can change anything.
    pub fn enter(&self, cluster: &Cluster) {
        assert!(self.0.cluster.set(cluster.clone()).is_ok(), "a node has one cluster");
    }

    /// Whether a request to this node needs a key.
    pub fn is_closed(&self) -> bool {
        self.0.keyring.table().is_none_or(|table| table.is_closed)
    }

    /// Whether such a request needs no key.
    pub(super) fn is_open_to(&self, arrival: Arrival) -> bool {
        let Policy { rejects_plain, is_insecure, .. } = self.0.policy;
        !self.is_closed() && (arrival.remote.is_none() || is_insecure) && (arrival.is_encrypted || !rejects_plain)
    }

    /// Rejects a request that is not local while there is no admin key.
    fn check_remote(&self, secret: Option<SecretHash>, remote: Remote) -> Result<(), Problem> {
        if self.0.policy.is_insecure || self.table()?.is_closed {
            return Ok(());
        }
        // The cluster may have keys that this node has not learned yet. Senders would drop their events after a 403.
        if self.0.cluster.get().is_none_or(|cluster| secret.is_some() && cluster.check_metadata().is_err()) {
            return Err(learning_keys());
        }
        Err(remote.problem())
    }

    /// Returns whether the node has caught up with the metadata since it started. After that, a change of keys waits for it.
    fn has_learned_keys(&self) -> bool {
        let Shared { cluster, has_learned_keys, .. } = &*self.0;
        if !has_learned_keys.load(Ordering::Acquire) && cluster.get().is_some_and(Cluster::has_applied_metadata) {
            has_learned_keys.store(true, Ordering::Release);
        }
        has_learned_keys.load(Ordering::Acquire)
    }

    /// Notes a write that would be rejected if authentication were enabled.
    pub(super) fn note_keyless_write(&self, address: &str) {
        lock(&self.0.keyless).note(address);
    }

    /// Returns the hosts of the latest such writes, while authentication is disabled.
    pub(super) fn keyless_senders(&self) -> Vec<String> {
        if self.is_closed() { Vec::new() } else { lock(&self.0.keyless).within(SENDER_ACTIVE_FOR) }
    }

    pub(super) fn policy(&self) -> &Policy {
        &self.0.policy
    }

    pub(super) fn environment(&self) -> &Environment {
        &self.0.environment
    }

    pub(super) fn metrics(&self) -> &AccessMetrics {
        &self.0.metrics
    }

    pub(super) fn table(&self) -> Result<Arc<Table>, Problem> {
        self.0.keyring.table().ok_or_else(starting)
    }

    pub(super) fn cluster(&self) -> Result<&Cluster, Problem> {
        self.0.cluster.get().ok_or_else(starting)
    }

    /// The key with this hash, if it meets the need; `None` for anybody in an open cluster.
    pub(super) fn authorize(
        &self,
        secret: Option<SecretHash>,
        need: Requirement,
    ) -> Result<Option<Arc<Account>>, Problem> {
        let has_learned_keys = self.has_learned_keys();
        let table = self.table()?;
        let unknown = |code, detail: &str| Err(Problem::new(StatusCode::UNAUTHORIZED, code, detail));
        let account = match secret.map(|secret| table.accounts.get(&secret)) {
            Some(Some(account)) => account,
            // A proxy in front may pass on a login of its own.
            _ if !table.is_closed => return Ok(None),
            // Its own `admin_key` closes a node before it has learned the other keys. Senders would drop their events after a 401.
            Some(None) if !has_learned_keys => return Err(learning_keys()),
            Some(None) => return unknown("unknown_key", "the API key is invalid or was removed"),
            None => {
                return unknown(
                    "key_required",
                    "an API key is required: send it as Authorization: Bearer KEY, or as the password of Basic \
                     authentication",
                );
            }
        };
        let Account { name, key, .. } = &**account;
        if let Some(end) = key.expires_ms.filter(|_| key.has_expired(self.0.environment.clock.now_ms())) {
            return unknown("key_expired", &format!("API key {name} expired at {}", written(end)));
        }
        match need.lacking(account) {
            Some(right) => {
                let detail = format!("API key {name} lacks the required permission: {right}");
                Err(Problem::new(StatusCode::FORBIDDEN, "not_allowed", detail))
            }
            None => Ok(Some(account.clone())),
        }
    }

    /// Counts a request of this key until the result is dropped.
    pub(super) fn begin_request(&self, account: &Arc<Account>) -> Result<InProgress, Problem> {
        account.begin_request(self.0.requests_per_key_max.load(Ordering::Relaxed)).map_err(|denied| {
            self.0.overload.report(Resource::Requests, Some(&account.name));
            denied.into()
        })
    }

    pub(super) fn admit(
        &self,
        secret: Option<SecretHash>,
        need: Requirement,
        arrival: Arrival,
    ) -> Result<Option<Arc<Account>>, Problem> {
        if self.0.policy.rejects_plain && !arrival.is_encrypted {
            return Err(Problem::new(StatusCode::BAD_REQUEST, "tls_required", "this port requires TLS: use https://"));
        }
        if let Some(remote) = arrival.remote {
            self.check_remote(secret, remote)?;
        }
        let account = self.authorize(secret, need)?;
        match &account {
            // Before the body is read.
            Some(account) if need == Requirement::ForItsApps(Permission::Write) => account.count_events(0)?,
            Some(_) => {}
            None => drop(self.0.metrics.without_key.inc()),
        }
        if !arrival.is_encrypted {
            self.0.metrics.plain.inc();
        }
        Ok(account)
    }
}

fn learning_keys() -> Problem {
    let detail = "the node is starting: it has not learned its cluster's API keys yet; see its log";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail).retry_after(RETRY_AFTER)
}

fn starting() -> Problem {
    let detail = "the node is starting: opening its files";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail).retry_after(RETRY_AFTER)
}

/// A time in RFC 3339, to the second.
pub(super) fn written(ms: u64) -> String {
    let second = i64::try_from(ms.min(EventTime::end().0) / 1000).expect("the end of event time is near");
    jiff::Timestamp::from_second(second).expect("event times are within its years").to_string()
}
