//! A key, and how all keys are stored in the cluster's metadata: a sealed layout (version 1, CRC32C) of a map by name in postcard.
//! No key in that map has [`Permission::Respond`]. Version 2 adds the set of those that do, and is written only if there are any.

use super::quota::Quota;
use super::scope::Scope;
use bytes::Bytes;
use cluster_base::SecretHash;
use hourmark_model::format::codec;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

const VERSION: u8 = 1;
const WITH_RESPONDERS: u8 = 2;

/// What the secret of a key begins with.
pub const KEY_PREFIX: &str = "hm_";

/// All keys are written at each change of the metadata.
pub const KEYS_MAX: usize = 1000;

/// A permission of an API key: `write`, `read`, `admin`, or `respond`, which adds the actions on incidents to `read`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Permission {
    /// Send events.
    Write,
    /// Run queries. A key for all apps can also read the cluster's status and metrics.
    Read,
    /// Do what the other permissions allow, and erase data. A key for all apps can also change the cluster and its API keys.
    Admin,
    /// Acknowledge and close incidents, mute apps and set objectives. Such a key is also given [`Permission::Read`].
    Respond,
}

impl fmt::Display for Permission {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Permission::Write => "write",
            Permission::Read => "read",
            Permission::Admin => "admin",
            Permission::Respond => "respond",
        })
    }
}

/// What a cluster knows of a key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Key {
    /// The hash of the secret. The secret itself is never stored.
    pub hash: SecretHash,
    /// The kinds of requests that the key may make.
    pub permissions: BTreeSet<Permission>,
    /// The apps that the key may read and write.
    pub apps: Scope,
    /// In ms since 1970.
    pub created_ms: u64,
    /// When the key expires, in ms since 1970; `None` if never.
    pub expires_ms: Option<u64>,
    /// The limits that each node applies to the key.
    pub quota: Quota,
}

/// Keys by name.
pub type Keys = BTreeMap<String, Key>;

impl Key {
    /// Whether the key has this permission. An admin key has all permissions.
    pub fn can(&self, permission: Permission) -> bool {
        self.permissions.contains(&permission) || self.permissions.contains(&Permission::Admin)
    }

    /// Whether it may do everything. Such a key closes the cluster, also after it has expired.
    pub fn is_unlimited_admin(&self) -> bool {
        self.can(Permission::Admin) && self.apps.is_all()
    }

    /// Whether the key has expired at `now_ms`, in ms since 1970.
    pub fn has_expired(&self, now_ms: u64) -> bool {
        self.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms)
    }
}

/// Checks the name of a key. The error does not repeat it: it may be a secret that was pasted in the wrong place.
pub fn check_name(name: &str) -> Result<(), &'static str> {
    let is_plain = |letter: u8| letter.is_ascii_alphanumeric() || b"-_.".contains(&letter);
    if name.starts_with(KEY_PREFIX) {
        return Err("expected the name of an API key, but this looks like a secret");
    }
    match name.len() <= 64 && name.bytes().all(is_plain) && name.starts_with(char::is_alphanumeric) {
        true => Ok(()),
        false => {
            Err("must have 1 to 64 letters, digits, hyphens, underscores or dots, and start with a letter or digit")
        }
    }
}

/// Encodes all keys for the cluster's metadata.
pub fn encode(keys: &Keys) -> Bytes {
    let mut keys = keys.clone();
    let mut responders = BTreeSet::new();
    for key in keys.values_mut() {
        if key.permissions.remove(&Permission::Respond) {
            responders.insert(key.hash);
        }
    }
    if responders.is_empty() {
        codec::seal_value(VERSION, &keys)
    } else {
        codec::seal_value(WITH_RESPONDERS, &(keys, responders))
    }
}

/// Decodes what [`encode`] wrote. No bytes are no keys.
pub fn decode(bytes: &[u8]) -> Result<Keys, codec::Error> {
    let (mut keys, responders): (Keys, BTreeSet<SecretHash>) = match bytes.first() {
        None => Default::default(),
        Some(&WITH_RESPONDERS) => codec::open("keys", WITH_RESPONDERS, bytes)?.last_value()?,
        Some(_) => (codec::open("keys", VERSION, bytes)?.last_value()?, BTreeSet::new()),
    };
    for key in keys.values_mut().filter(|key| responders.contains(&key.hash)) {
        key.permissions.insert(Permission::Respond);
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    #[test]
    fn stored_keys_are_read_as_ever() {
        let key = Key {
            hash: SecretHash::of(b"secret"),
            permissions: [Permission::Write, Permission::Admin].into(),
            apps: Scope::parse(&["a".into(), "b*".into()]).unwrap(),
            created_ms: 1,
            expires_ms: Some(2),
            quota: Quota { events_per_second: Some(3), new_apps_per_hour: Some(4), bytes_in_flight: Some(5) },
        };
        let keys = Keys::from([("name".to_owned(), key)]);
        golden::check("keys-v1", &encode(&keys));
        assert_eq!(decode(&golden::read("keys-v1")).unwrap(), keys);
    }

    #[test]
    fn the_permission_to_respond_is_stored_beside_the_keys() {
        let key = |secret: &[u8], permissions: &[Permission]| Key {
            hash: SecretHash::of(secret),
            permissions: permissions.iter().copied().collect(),
            apps: Scope::all(),
            created_ms: 1,
            expires_ms: None,
            quota: Quota::default(),
        };
        let keys = |on_call: &[Permission]| {
            Keys::from([
                ("on-call".to_owned(), key(b"a", on_call)),
                ("reader".to_owned(), key(b"b", &[Permission::Read])),
            ])
        };
        let stored = codec::seal_value(2, &(keys(&[Permission::Read]), vec![SecretHash::of(b"a")]));
        let current = keys(&[Permission::Read, Permission::Respond]);
        assert_eq!(encode(&current), stored);
        assert_eq!(decode(&stored).unwrap(), current);
    }
}
