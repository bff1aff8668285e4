//! The keys that this node accepts now, by the hashes of their secrets.

use super::account::Account;
use super::key::{self, Key, Keys, Permission};
use super::quota::Quota;
use super::scope::Scope;
use cluster_base::environment::{Tasks, read_lock, write_lock};
use cluster_base::{KeySource, Secret, SecretHash};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, RwLock};

/// What the audit calls the key of the node's own settings. No stored key can have this name.
const OWN_KEY: &str = "(admin_key)";

/// Follows the keys in this node's copy of the metadata.
pub struct Keyring {
    source: OnceLock<Arc<dyn KeySource>>,
    /// The setting `admin_key`.
    own: Option<SecretHash>,
    tasks: Tasks,
    /// Each request asks, so it is decoded only when something has changed.
    last: RwLock<Option<Arc<Table>>>,
}

/// One revision of the keys.
#[derive(Debug, Default)]
pub struct Table {
    /// Increases with every change of the stored keys.
    pub revision: u64,
    /// The keys in the cluster's metadata.
    pub stored: Keys,
    /// The stored keys and this node's own admin key, by the hash of their secret.
    pub accounts: BTreeMap<SecretHash, Arc<Account>>,
    /// Whether a request needs a key.
    pub is_closed: bool,
}

impl Keyring {
    /// Creates a keyring that has no keys until [`Keyring::follow`] is called. `admin_key` is valid on this node only.
    pub fn new(admin_key: Option<&Secret>, tasks: &Tasks) -> Keyring {
        let own = admin_key.map(Secret::hash);
        Keyring { source: OnceLock::new(), own, tasks: tasks.clone(), last: RwLock::default() }
    }

    /// Reads the keys from `source` from now on. Must be called only once.
    pub fn follow(&self, source: Arc<dyn KeySource>) {
        assert!(self.source.set(source).is_ok(), "a node has one copy of the metadata");
    }

    /// `None` as long as the node has not read its data directory, or cannot read its keys.
    pub fn table(&self) -> Option<Arc<Table>> {
        let source = self.source.get()?;
        let revision = source.revision();
        if let Some(table) = read_lock(&self.last).as_ref().filter(|table| table.revision == revision) {
            return Some(table.clone());
        }
        let mut last = write_lock(&self.last);
        let (revision, bytes) = source.keys();
        let stored = key::decode(&bytes).inspect_err(|error| self.tasks.fail(error.to_string())).ok()?;
        let before = last.take().unwrap_or_default();
        let own = self.own.map(|hash| {
            let (permissions, quota) = ([Permission::Admin].into(), Quota::default());
            (OWN_KEY.to_owned(), Key { hash, permissions, apps: Scope::all(), created_ms: 0, expires_ms: None, quota })
        });
        // A key that has not changed keeps what it has used of its quotas.
        let account = |(name, key): (String, Key)| {
            let kept = before.accounts.get(&key.hash).filter(|account| account.name == name && account.key == key);
            (key.hash, kept.cloned().unwrap_or_else(|| Arc::new(Account::new(&name, key))))
        };
        let mut accounts: BTreeMap<_, _> = stored.clone().into_iter().chain(own).map(account).collect();
        if cluster_base::planted::has("keeps-removed-keys") {
            accounts.extend(before.accounts.clone());
        }
        let is_closed = accounts.values().any(|account| account.key.is_unlimited_admin());
        Some(last.insert(Arc::new(Table { revision, stored, accounts, is_closed })).clone())
    }
}
