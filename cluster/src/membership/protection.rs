//! The part of the metadata for access control and auditing: keys, certificates, join tokens and the audit log.

use bytes::Bytes;
use cluster_base::{NodeId, SecretHash};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// The most audit records that are kept. The whole metadata is written at each change, and this many records add half a megabyte.
pub const AUDIT_RECORDS_MAX: usize = 4096;

/// The most unexpired join tokens that are stored.
const TOKENS_MAX: usize = 1024;

/// The metadata that feature level 3 has added.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    /// How often `keys` have changed.
    pub keys_revision: u64,
    /// The product's keys, opaque.
    pub keys: Bytes,
    /// The name that each node's certificate must have. The map is empty while plain text is allowed, and never becomes empty again.
    pub certified: BTreeMap<NodeId, String>,
    /// The join tokens. A token that is used up stays until it expires, so that a retried command does not restore the token.
    pub tokens: BTreeMap<SecretHash, JoinToken>,
    /// The audit log, oldest record first.
    pub audit: VecDeque<AuditRecord>,
}

/// Admits nodes to a cluster whose nodes have certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// When the token expires, in ms since 1970.
    pub expires_ms: u64,
    /// How many more nodes the token admits.
    pub uses: u32,
}

/// A request that is recorded in the audit log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// A random number. A second record with the same id only adds the outcome.
    pub id: u128,
    /// When the request was made, in ms since 1970.
    pub at_ms: u64,
    /// Who made the request.
    pub who: String,
    /// The address that the request came from.
    pub from: String,
    /// The node that received the request.
    pub node: NodeId,
    /// What was requested.
    pub what: String,
    /// The result of the request; `None` while the result is unknown.
    pub outcome: Option<String>,
}

impl Protection {
    /// Whether nodes talk to each other by TLS only.
    pub fn is_encrypted(&self) -> bool {
        !self.certified.is_empty()
    }

    /// Replaces the keys, and returns their revision. Returns `None` if the keys differ and `base` is not the current revision.
    pub(super) fn change_keys(&mut self, base: u64, keys: Bytes) -> Option<u64> {
        if self.keys != keys {
            if base != self.keys_revision {
                return None;
            }
            (self.keys_revision, self.keys) = (base + 1, keys);
        }
        Some(self.keys_revision)
    }

    /// Drops the expired tokens, and adds a token unless the table is full. Returns whether the token is now stored.
    pub(super) fn add_token(&mut self, hash: SecretHash, token: JoinToken, now_ms: u64) -> bool {
        self.tokens.retain(|_, token| token.expires_ms > now_ms);
        if self.tokens.len() < TOKENS_MAX {
            self.tokens.entry(hash).or_insert(token);
        }
        self.tokens.contains_key(&hash)
    }

    /// Uses the first valid token of `hashes`. Returns whether any token was valid.
    pub(super) fn use_token(&mut self, hashes: &[SecretHash], now_ms: u64) -> bool {
        hashes.iter().any(|hash| {
            let valid = self.tokens.get_mut(hash).filter(|token| token.uses > 0 && token.expires_ms > now_ms);
            valid.map(|token| token.uses -= 1).is_some()
        })
    }

    pub(super) fn record(&mut self, record: AuditRecord) {
        if let Some(known) = self.audit.iter_mut().rev().find(|known| known.id == record.id) {
            known.outcome = known.outcome.take().or(record.outcome);
            return;
        }
        if self.audit.len() == AUDIT_RECORDS_MAX {
            self.audit.pop_front();
        }
        self.audit.push_back(record);
    }
}

/// Returns the substitute for the join token of a node that creates a cluster together with other nodes. The substitute is derived from the
/// address at which the cluster expects the node.
pub fn invitation(address: &str) -> SecretHash {
    SecretHash::of(format!("invited at {address}").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_limited_in_time_and_uses_although_its_command_is_repeated() {
        let (mut protection, hash) = (Protection::default(), SecretHash::of(b"token"));
        let token = JoinToken { expires_ms: 100, uses: 2 };
        assert!(protection.add_token(hash, token, 0));
        assert!(!protection.use_token(&[SecretHash::of(b"other")], 0));
        assert!(!protection.use_token(&[hash], 100));
        assert!(protection.use_token(&[SecretHash::of(b"other"), hash], 99) && protection.use_token(&[hash], 99));
        assert!(protection.add_token(hash, token, 0));
        assert!(!protection.use_token(&[hash], 99));
    }

    #[test]
    fn a_record_keeps_its_outcome_and_the_oldest_go() {
        let record = |id, outcome: Option<&str>| AuditRecord {
            id,
            at_ms: 0,
            who: String::new(),
            from: String::new(),
            node: NodeId(1),
            what: String::new(),
            outcome: outcome.map(str::to_owned),
        };
        let mut protection = Protection::default();
        [None, Some("done"), None].into_iter().for_each(|outcome| protection.record(record(0, outcome)));
        assert_eq!(protection.audit, [record(0, Some("done"))]);
        (1..=AUDIT_RECORDS_MAX as u128).for_each(|id| protection.record(record(id, None)));
        assert_eq!((protection.audit.len(), protection.audit[0].id), (AUDIT_RECORDS_MAX, 1));
    }
}
