//! The commands that can be proposed to the metadata group.

use super::protection::{AuditRecord, JoinToken};
use bytes::Bytes;
use cluster_base::{ClusterId, NodeId, NodeState, PartitionId, SecretHash};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An entry of the metadata group's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry, which creates the cluster with its first node. Has no effect if the cluster already exists.
    Create {
        /// The new cluster.
        cluster: ClusterId,
        /// Product settings, opaque.
        settings: Bytes,
        /// The number of partitions, which never changes.
        partitions: u16,
        /// How many replicas a partition should have.
        replication_factor: u8,
        /// The first node.
        node: NodeAddress,
    },
    /// Adds a node. The same entry number always gives the same node id, so this command may be retried.
    AddNode {
        /// A random number that the node has chosen and stored before its first request.
        entry: u128,
        /// The node's name and addresses.
        node: NodeAddress,
    },
    /// Changes the name or the addresses of a node.
    UpdateNode {
        /// The node.
        id: NodeId,
        /// The node's new name and addresses.
        node: NodeAddress,
    },
    /// Removes a node permanently. The node's id is never reused.
    RemoveNode {
        /// The node.
        id: NodeId,
    },
    /// Sets which nodes should hold which partitions. Has no effect if the placement has changed since version `base`.
    Place {
        /// The version of the placement from which the new placement was computed.
        base: u64,
        /// The nodes of every partition.
        placement: BTreeMap<PartitionId, Vec<NodeId>>,
    },
    /// Changes whether a node should hold partitions. Has no effect if the node's state is no longer `from`.
    SetStanding {
        /// The node.
        id: NodeId,
        /// The node's current state.
        from: NodeState,
        /// The node's new state, which must not be [`NodeState::Left`].
        to: NodeState,
    },
    /// Raises the feature level.
    RaiseLevel {
        /// The new level.
        level: u16,
        /// The members that have reported support for the level. The command has no effect if the cluster has other members by now.
        members: BTreeSet<NodeId>,
    },
    /// Changes the product's settings that are not fixed.
    ChangeSettings {
        /// The revision to replace. The command has no effect if the revision has changed.
        base: u64,
        /// The new settings, which are opaque to the cluster.
        settings: Bytes,
    },
    /// Changes the product's keys. This command and all later commands need at least level 3.
    ChangeKeys {
        /// The revision to replace. The command has no effect if the revision has changed.
        base: u64,
        /// The new keys, which are opaque to the cluster.
        keys: Bytes,
    },
    /// Requires TLS between nodes from now on. Has no effect if TLS is already required, or if `certified` lacks a member.
    Encrypt {
        /// The name in each node's certificate.
        certified: BTreeMap<NodeId, String>,
        /// The join tokens of the nodes that create the cluster together with the proposer.
        invitations: Vec<(SecretHash, JoinToken)>,
    },
    /// Stores a join token, and drops the expired tokens.
    AddToken {
        /// The hash of the token's secret.
        hash: SecretHash,
        /// The token's expiry time and number of uses.
        token: JoinToken,
        /// The proposer's time, in ms since 1970.
        now_ms: u64,
    },
    /// Revokes these join tokens, by setting their remaining uses to zero.
    RevokeTokens(Vec<SecretHash>),
    /// Replaces [`Command::AddNode`] once TLS is required. A retry does not use a token again.
    AddCertifiedNode {
        /// A random number that the node has chosen and stored before its first request.
        entry: u128,
        /// The node's name and addresses.
        node: NodeAddress,
        /// The name in the node's certificate.
        name: String,
        /// The hashes of join tokens, of which at least one must be valid.
        tokens: Vec<SecretHash>,
        /// The proposer's time, in ms since 1970.
        now_ms: u64,
    },
    /// Adds a record to the audit log, or adds the outcome to an existing record.
    Audit(AuditRecord),
    /// Changes the product's sources.
    ChangeSources {
        /// The revision to replace. The command has no effect if the revision has changed.
        base: u64,
        /// The new sources, which are opaque to the cluster.
        sources: Confidential,
    },
    /// Records that a backup is complete. Has no effect if a later backup is known.
    RecordBackup {
        /// When the backup began, in ms since 1970.
        began_ms: u64,
    },
    /// Like [`Command::RemoveNode`], but has no effect if the node may have been given replicas again.
    RemoveDrained {
        /// The node.
        id: NodeId,
        /// The version of the placement under which no group needed the node.
        base: u64,
    },
    /// Changes the product's records.
    ChangeRecords {
        /// A random number, by which a retry is recognized.
        id: u64,
        /// The revision to change. The command has no effect if the revision has changed.
        base: u64,
        /// Keys and their new values. `None` deletes the record.
        changes: Vec<(String, Option<Confidential>)>,
    },
    /// Sets the zone of a node.
    SetZone {
        /// The node.
        id: NodeId,
        /// The new zone. `None` removes the node's zone.
        zone: Option<String>,
    },
    /// Changes how many replicas a partition should have.
    SetReplicationFactor {
        /// The factor to replace. The command has no effect if the factor has changed.
        from: u8,
        /// The new factor.
        to: u8,
    },
}

/// Bytes that may contain credentials, and that `Debug` therefore leaves out.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Confidential(pub Bytes);

impl fmt::Debug for Confidential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "<{} bytes>", self.0.len())
    }
}

/// A node's name and addresses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeAddress {
    /// The name that is shown to people.
    pub name: String,
    /// The address for clients.
    pub http: String,
    /// The address for other nodes.
    pub cluster: String,
}

/// The result of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The command was applied, or nothing had to be changed.
    Done,
    /// The node belongs to the cluster, with this id.
    Node(NodeId),
    /// The command's conditions did not hold, so nothing has changed.
    Refused,
    /// The settings, keys or sources now match the command, and have this revision.
    Revision(u64),
}
