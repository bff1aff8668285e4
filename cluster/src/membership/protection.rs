//! The part of the metadata that says who may do what, and who did: keys, certificates, join tokens, the audit.

use bytes::Bytes;
use cluster_base::{NodeId, SecretHash};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};

/// Records of the audit that are kept. The metadata is written as a whole at each change: this is half a megabyte of it.
pub const AUDIT_RECORDS_MAX: usize = 4096;

/// Join tokens that have not expired.
const TOKENS_MAX: usize = 1024;

/// What came with the third feature level.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protection {
    /// How often `keys` have changed.
    pub keys_revision: u64,
    /// The product's keys, opaque.
    pub keys: Bytes,
    /// The name that each node's certificate must have. Empty while nodes may talk in plain text; never empty again.
    pub certified: BTreeMap<NodeId, String>,
    /// Those that are used up stay until they expire, so that a repeated command does not bring them back.
    pub tokens: BTreeMap<SecretHash, JoinToken>,
    /// The oldest first.
    pub audit: VecDeque<AuditRecord>,
}

/// What lets nodes into a cluster whose nodes have certificates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinToken {
    /// Its end, in ms since 1970.
    pub expires_ms: u64,
    /// How many more nodes it lets in.
    pub uses: u32,
}

/// Something that somebody has asked for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuditRecord {
    /// Drawn at random. A second record with it only adds the outcome.
    pub id: u128,
    /// When, in ms since 1970.
    pub at_ms: u64,
    /// Who has asked.
    pub who: String,
    /// From which address.
    pub from: String,
    /// At which node.
    pub node: NodeId,
    /// For what.
    pub what: String,
    /// What became of it; `None` as long as that is not known.
    pub outcome: Option<String>,
}

impl Protection {
    /// Whether nodes talk to each other by TLS only.
    pub fn is_encrypted(&self) -> bool {
        !self.certified.is_empty()
    }

    /// Returns the revision that has these keys; `None` if `base` is not the current one.
    pub(super) fn change_keys(&mut self, base: u64, keys: Bytes) -> Option<u64> {
        if self.keys != keys {
            if base != self.keys_revision {
                return None;
            }
            (self.keys_revision, self.keys) = (base + 1, keys);
        }
        Some(self.keys_revision)
    }

    /// Returns whether the token is there now.
    pub(super) fn add_token(&mut self, hash: SecretHash, token: JoinToken, now_ms: u64) -> bool {
        self.tokens.retain(|_, token| token.expires_ms > now_ms);
        if self.tokens.len() < TOKENS_MAX {
            self.tokens.entry(hash).or_insert(token);
        }
        self.tokens.contains_key(&hash)
    }

    /// Uses the first of these tokens that is valid. Returns whether there was one.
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

/// What stands in for the token of a node that creates a cluster together with others: the cluster expects it at this address.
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
