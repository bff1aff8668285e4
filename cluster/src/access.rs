//! The interface for access control: keys, join tokens and the audit log.

use crate::membership::command::{Command, Outcome};
use crate::membership::machine;
use crate::membership::protection::{AuditRecord, JoinToken};
use crate::membership::state::State;
use crate::node::Node;
use crate::partition::AppendError;
use crate::transport::Roster as _;
use bytes::Bytes;
use cluster_base::{GroupId, NodeId, SecretHash};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Reads and changes a cluster's keys, join tokens and audit log. Cheap to clone.
#[derive(Clone)]
pub struct Access {
    pub(crate) node: Arc<Node>,
}

impl Access {
    /// Whether nodes talk to each other by TLS only.
    pub fn is_encrypted(&self) -> bool {
        self.node.state().protection.is_encrypted()
    }

    /// Returns whether this node accepts nodes that have no certificate.
    pub fn allows_plain(&self) -> bool {
        self.node.config().tls.is_none() || self.node.trust.allows_plain()
    }

    /// Returns the revision and the bytes of the product's keys, as far as this node knows. Initially, the revision is 0 and the bytes are
    /// empty.
    pub fn keys(&self) -> (u64, Bytes) {
        let protection = &self.node.state().protection;
        (protection.keys_revision, protection.keys.clone())
    }

    /// Replaces revision `base` of the product's keys, and returns the revision that has the new keys. Returns `None` if another change has
    /// set different keys in the meantime.
    pub async fn change_keys(&self, base: u64, keys: Bytes, deadline: Instant) -> Result<Option<u64>, AppendError> {
        let Outcome::Revision(revision) = self.decide(&Command::ChangeKeys { base, keys }, deadline).await? else {
            return Ok(None);
        };
        self.until(|state| state.protection.keys_revision >= revision, deadline).await?;
        Ok(Some(revision))
    }

    /// Waits until all live members have this revision of the keys on their disks. Returns the members that still lack the revision.
    pub async fn pending_nodes(&self, revision: u64, deadline: Instant) -> Vec<NodeId> {
        let is_pending = |id| {
            let mut progress = self.node.reports.progress(Duration::MAX);
            progress.insert(self.node.id(), self.node.progress());
            progress.get(&id).is_none_or(|known| known.keys_revision < revision)
        };
        self.node.wait_for_members(is_pending, deadline).await
    }

    /// Stores a join token. Returns `false` if there are too many tokens.
    pub async fn add_token(&self, hash: SecretHash, token: JoinToken, deadline: Instant) -> Result<bool, AppendError> {
        let now_ms = self.node.environment().clock.now_ms();
        Ok(self.decide(&Command::AddToken { hash, token, now_ms }, deadline).await? == Outcome::Done)
    }

    /// Revokes the valid join tokens that this node knows, and returns their number.
    pub async fn revoke_tokens(&self, deadline: Instant) -> Result<usize, AppendError> {
        let (state, now_ms) = (self.node.state(), self.node.environment().clock.now_ms());
        let valid = state.protection.tokens.iter().filter(|(_, token)| token.uses > 0 && token.expires_ms > now_ms);
        let hashes: Vec<SecretHash> = valid.map(|(hash, _)| *hash).collect();
        let count = hashes.len();
        self.decide(&Command::RevokeTokens(hashes), deadline).await.map(|_| count)
    }

    /// Adds a record to the audit log, or adds the outcome to an existing record. On return, this node knows everything that the cluster
    /// had decided before the call.
    pub async fn record(&self, record: AuditRecord, deadline: Instant) -> Result<(), AppendError> {
        let (id, has_outcome) = (record.id, record.outcome.is_some());
        self.decide(&Command::Audit(record), deadline).await?;
        let is_it = |known: &AuditRecord| known.id == id && (known.outcome.is_some() || !has_outcome);
        self.until(|state| state.protection.audit.iter().rev().any(is_it), deadline).await
    }

    /// Returns the newest audit records that this node knows, oldest first.
    pub fn audit(&self, records_max: usize) -> Vec<AuditRecord> {
        let audit = &self.node.state().protection.audit;
        audit.iter().skip(audit.len().saturating_sub(records_max)).cloned().collect()
    }

    async fn decide(&self, command: &Command, deadline: Instant) -> Result<Outcome, AppendError> {
        let appended = self.node.append(GroupId::METADATA, machine::encode_command(command), deadline).await?;
        machine::decode_outcome(&appended.answer).map_err(|_| AppendError::Unavailable)
    }

    async fn until(&self, holds: impl FnMut(&Arc<State>) -> bool, deadline: Instant) -> Result<(), AppendError> {
        let mut states = self.node.machine.watch();
        timeout_at(deadline, states.wait_for(holds)).await.map(drop).map_err(|_| AppendError::Deadline)
    }
}
