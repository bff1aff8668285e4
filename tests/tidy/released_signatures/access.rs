//! The released signatures of `hourmark::access`.

use super::Implementor;
use axum::http::Extensions;
use bytes::Bytes;
use cluster::environment::{Environment, Tasks};
use cluster::{Cluster, KeySource, Secret, SecretHash};
use hourmark::access;
use hourmark::access::account::InProgress;
use hourmark::access::key::{Key, Keys};
use hourmark::access::keyring::{Keyring, Table};
use hourmark::access::quota::{Bucket, Quota};
use hourmark::access::{
    Account, AppList, Audit, AuditEntry, AuditResponse, Caller, Denied, JoinTokenRequest, JoinTokenResponse, KeyChange,
    KeyGate, KeyRequest, KeyResponse, KeysResponse, KnownApps, Pattern, RequestQuota, Reservation, Right, Scope,
    SharedLimit, TokensRevoked, Worker, Workers, key,
};
use hourmark::domain::AppId;
use hourmark::format::Error;
use hourmark::http::{Endpoints, Problem};
use hourmark::metrics::{AccessMetrics, Overload, Resource};
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const _: &str = access::KEY_PREFIX;
const _: fn(&str) -> Result<(), &'static str> = access::check_name;
const _: fn(KeyGate) -> Endpoints = access::endpoints;
const _: usize = key::KEYS_MAX;
const _: Option<&Keys> = None::<&BTreeMap<String, Key>>;
const _: fn(&[u8]) -> Result<Keys, Error> = key::decode;
const _: fn(&Keys) -> Bytes = key::encode;
const _: fn(&[u8]) -> Option<Cow<'_, [u8]>> = access::presented_secret;

const _: fn(&str, Key) -> Account = Account::new;
const _: fn(&Arc<Account>, u64) -> Result<InProgress, Denied> = Account::begin_request;
const _: fn(&Account) -> bool = Account::is_limited;
const _: fn(&Account, u64) -> Result<(), Denied> = Account::count_events;

const _: fn(Option<Arc<Account>>) -> RequestQuota = RequestQuota::of;
const _: fn(&RequestQuota) -> Option<&str> = RequestQuota::key_name;
const _: fn(&RequestQuota) -> Option<&Scope> = RequestQuota::scope;
const _: fn(&RequestQuota, &str) -> Result<(), Denied> = RequestQuota::check_app;
const _: fn(&RequestQuota, &str) -> Result<(), Denied> = RequestQuota::check_prefix;
const _: fn(&RequestQuota, u64) -> Result<(), Denied> = RequestQuota::count_events;
const _: fn(&RequestQuota, u64) = RequestQuota::refund_events;
const _: fn(&RequestQuota, u64) = RequestQuota::count_rejected_lines;
const _: fn(&mut RequestQuota, u64) -> Result<(), Denied> = RequestQuota::hold;
const _: fn(&RequestQuota, u64) -> bool = RequestQuota::key_holds_more_than;
const _: fn(&mut RequestQuota, u64) = RequestQuota::release;

#[async_trait::async_trait]
impl AppList for Implementor {
    async fn page(&self, _: Option<&AppId>) -> Result<Vec<AppId>, String> {
        unreachable!()
    }
    async fn has(&self, _: &str) -> Result<bool, String> {
        unreachable!()
    }
}

async fn audit_begin(a: &Audit, b: &str, c: bool) -> Result<(), Problem> {
    Audit::begin(a, b, c).await
}

const _: fn(&Extensions) -> Caller = Caller::of;

const _: fn(&Environment, Option<&Secret>, bool, AccessMetrics) -> KeyGate = KeyGate::new;
const _: fn(&Environment, Option<&Secret>, bool, AccessMetrics, Overload) -> KeyGate = KeyGate::with_overload;
const _: fn(&KeyGate, u64) = KeyGate::limit_requests_per_key;
const _: fn(&KeyGate, Arc<dyn KeySource>) = KeyGate::follow;
const _: fn(&KeyGate, &Cluster) = KeyGate::enter;
const _: fn(&KeyGate) -> bool = KeyGate::is_closed;

const _: fn(&Environment, Arc<dyn AppList>, usize) -> KnownApps = KnownApps::start;
const _: fn(&KnownApps) -> (usize, usize) = KnownApps::usage;
const _: fn(&KnownApps) = KnownApps::request_recount;
fn known_apps_unknown<'a>(a: &KnownApps, b: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    KnownApps::unknown(a, b)
}
async fn known_apps_admit(a: &KnownApps, b: Vec<&str>, c: &RequestQuota) -> Result<(), Denied> {
    KnownApps::admit(a, b, c).await
}

const _: fn(&Pattern, &str) -> bool = Pattern::fits;
const _: fn(&str) -> Result<Pattern, String> = Pattern::parse;

const _: fn(&Reservation) -> u32 = Reservation::units;
const _: fn(&mut Reservation, u32) -> bool = Reservation::try_resize;

const _: fn() -> Scope = Scope::all;
const _: fn(&[String]) -> Result<Scope, String> = Scope::parse;
const _: fn(&Scope) -> bool = Scope::is_all;
const _: fn(&Scope, &str) -> bool = Scope::has;
const _: fn(&Scope, &str) -> bool = Scope::has_all_with;
const _: fn(&Scope, &str) -> Vec<Pattern> = Scope::within;
const _: fn(&Scope) -> Vec<String> = Scope::texts;

const _: fn(u32) -> SharedLimit = SharedLimit::new;
const _: fn(&SharedLimit, Option<&str>) -> u32 = SharedLimit::units_max;
const _: fn(&SharedLimit) -> usize = SharedLimit::available;
const _: fn(&SharedLimit, Option<&str>, u32) -> Option<Reservation> = SharedLimit::try_reserve;
async fn shared_limit_reserve(a: &SharedLimit, b: Option<&str>, c: u32) -> Reservation {
    SharedLimit::reserve(a, b, c).await
}

async fn worker_run<T: Send + 'static>(a: Worker<'_>, b: impl FnOnce() -> T + Send + 'static) -> T {
    Worker::run(a, b).await
}

const _: fn(&Tasks, Resource, &Overload) -> Workers = Workers::new;
async fn workers_acquire<'s>(a: &'s Workers, b: Option<&str>) -> Worker<'s> {
    Workers::acquire(a, b).await
}
async fn workers_run<T: Send + 'static>(
    a: &Arc<Workers>,
    b: Option<&str>,
    c: impl FnOnce() -> T + Send + 'static,
) -> T {
    Workers::run(a, b, c).await
}

const _: fn(&InProgress) -> &str = InProgress::key_name;

const _: fn(&Key, Right) -> bool = Key::can;
const _: fn(&Key) -> bool = Key::is_unlimited_admin;
const _: fn(&Key, u64) -> bool = Key::has_expired;

const _: fn(Option<&Secret>, &Tasks) -> Keyring = Keyring::new;
const _: fn(&Keyring, Arc<dyn KeySource>) = Keyring::follow;
const _: fn(&Keyring) -> Option<Arc<Table>> = Keyring::table;

const _: fn(u64, Duration) -> Bucket = Bucket::new;
const _: fn(&mut Bucket, u64) -> Result<(), Duration> = Bucket::take;
const _: fn(&mut Bucket, u64) -> Result<(), Duration> = Bucket::borrow;
const _: fn(&mut Bucket, u64) = Bucket::charge;
const _: fn(&mut Bucket, u64) = Bucket::refund;

fields! {
    Account { name: String, key: Key }
    AuditResponse { records: Vec<AuditEntry> }
    AuditEntry { time: String, who: String, from: String, node: u64, what: String, outcome: Option<String> }
    Caller { 0: RequestQuota }
    JoinTokenResponse { token: String, id: String, expires: String }
    JoinTokenRequest { expires: String, uses: u32 }
    KeyResponse {
        name: String, can: Vec<Right>, apps: Vec<String>, created: String, expires: Option<String>,
        events_per_second: Option<u64>, new_apps_per_hour: Option<u64>, bytes_in_flight: Option<u64>,
    }
    KeyChange { secret: Option<String>, closed: bool, pending_nodes: Vec<u64> }
    KeyRequest {
        name: String, can: Vec<Right>, apps: Option<Vec<String>>, expires: Option<String>,
        events_per_second: Option<u64>, new_apps_per_hour: Option<u64>, bytes_in_flight: Option<u64>,
        secret_sha256: Option<String>,
    }
    KeysResponse { keys: Vec<KeyResponse> }
    Pattern { text: String, is_prefix: bool }
    TokensRevoked { revoked: u64 }
    Key {
        hash: SecretHash, rights: BTreeSet<Right>, apps: Scope, created_ms: u64, expires_ms: Option<u64>, quota: Quota,
    }
    Table { revision: u64, stored: Keys, accounts: BTreeMap<SecretHash, Arc<Account>>, is_closed: bool }
    Quota { events_per_second: Option<u64>, new_apps_per_hour: Option<u64>, bytes_in_flight: Option<u64> }
}

variant_fields! {
    Denied => OutOfScope { key: String, scope: String, app: String }
    Denied => OverQuota { key: String, limit: String, wait: Duration }
    Denied => TooManyAtOnce { key: String, most: u64, apps: u64 }
    Denied => TooManyApps { apps_max: usize, app: String }
    Denied => Unknown { 0: String }
}
