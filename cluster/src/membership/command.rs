//! What can be proposed to the metadata group.

use super::protection::{AuditRecord, JoinToken};
use bytes::Bytes;
use cluster_base::{ClusterId, NodeId, NodeState, PartitionId, SecretHash};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// An entry of the metadata group's log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// The first entry: creates the cluster with its first node. Without effect if there is one already.
    Create {
        /// The new cluster.
        cluster: ClusterId,
        /// Product settings, opaque.
        settings: Bytes,
        /// How many partitions there are; never changes.
        partitions: u16,
        /// How many replicas a partition should have.
        replication_factor: u8,
        /// The first node.
        node: NodeAddress,
    },
    /// A node enters. The same entry number always gives the same node, so this may be repeated.
    AddNode {
        /// Drawn at random by the node before it asked, and kept.
        entry: u128,
        /// Where it is.
        node: NodeAddress,
    },
    /// A node has moved, or has another name.
    UpdateNode {
        /// Which one.
        id: NodeId,
        /// Where it is now.
        node: NodeAddress,
    },
    /// A node leaves for good; its id is never given again.
    RemoveNode {
        /// Which one.
        id: NodeId,
    },
    /// Which nodes should hold which partitions. Without effect if the placement has changed since this one was computed.
    Place {
        /// The version of the placement from which it was computed.
        base: u64,
        /// All partitions.
        placement: BTreeMap<PartitionId, Vec<NodeId>>,
    },
    /// Changes whether a node should hold partitions. Without effect if its standing is no longer `from`.
    SetStanding {
        /// Which one.
        id: NodeId,
        /// Its standing now.
        from: NodeState,
        /// Its new standing; not [`NodeState::Left`].
        to: NodeState,
    },
    /// Raises the feature level. Needs level 2 of all members.
    RaiseLevel {
        /// The new level.
        level: u16,
        /// Those who have said that they understand it. Without effect if there are others by now.
        members: BTreeSet<NodeId>,
    },
    /// Changes the product's settings that are not fixed. Needs level 2.
    ChangeSettings {
        /// The revision that they replace. Without effect if there is another one by now.
        base: u64,
        /// Opaque.
        settings: Bytes,
    },
    /// Changes the product's keys. This and all that follow need level 3.
    ChangeKeys {
        /// The revision that they replace. Without effect if there is another one by now.
        base: u64,
        /// Opaque.
        keys: Bytes,
    },
    /// Ends plain text between nodes. Without effect if it has ended, or if a member is missing.
    Encrypt {
        /// The name in each node's certificate.
        certified: BTreeMap<NodeId, String>,
        /// For nodes that create the cluster together with this one.
        invitations: Vec<(SecretHash, JoinToken)>,
    },
    /// Stores a join token, and drops those that have expired.
    AddToken {
        /// Of its secret.
        hash: SecretHash,
        /// Its limits.
        token: JoinToken,
        /// The proposer's time, in ms since 1970.
        now_ms: u64,
    },
    /// Takes all uses from these join tokens.
    RevokeTokens(Vec<SecretHash>),
    /// Like [`Command::AddNode`], once plain text has ended. A repeat uses no token.
    AddCertifiedNode {
        /// Drawn at random by the node before it asked, and kept.
        entry: u128,
        /// Where it is.
        node: NodeAddress,
        /// The name in its certificate.
        name: String,
        /// One of these must be valid.
        tokens: Vec<SecretHash>,
        /// The proposer's time, in ms since 1970.
        now_ms: u64,
    },
    /// Adds a record to the audit, or its outcome.
    Audit(AuditRecord),
    /// Changes the product's sources. Needs level 6.
    ChangeSources {
        /// The revision that they replace. Without effect if there is another one by now.
        base: u64,
        /// Opaque.
        sources: Confidential,
    },
    /// Notes that a backup is complete. Without effect if a later one is known. Needs level 7.
    RecordBackup {
        /// When it began, in ms since 1970.
        began_ms: u64,
    },
    /// Like [`Command::RemoveNode`], unless the node may have been given replicas again. Needs level 8.
    RemoveDrained {
        /// The node.
        id: NodeId,
        /// The version of the placement under which no group needed the node.
        base: u64,
    },
    /// Changes the product's records. Needs level 10.
    ChangeRecords {
        /// A random number, by which a retry is recognized.
        id: u64,
        /// The revision that is changed. Without effect if there is another one by now.
        base: u64,
        /// Keys and their new values. `None` deletes the record.
        changes: Vec<(String, Option<Confidential>)>,
    },
    /// Sets the zone of a node. Needs level 19.
    SetZone {
        /// The node.
        id: NodeId,
        /// `None` removes it.
        zone: Option<String>,
    },
    /// Changes how many replicas a partition should have. Needs level 19.
    SetReplicationFactor {
        /// The factor that it replaces. Without effect if there is another one by now.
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
    /// For people.
    pub name: String,
    /// For clients.
    pub http: String,
    /// For other nodes.
    pub cluster: String,
}

/// What became of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// Done, or nothing had to be changed.
    Done,
    /// The node belongs to the cluster, with this id.
    Node(NodeId),
    /// The command did not fit the state; nothing changed.
    Refused,
    /// The settings, keys or sources are those of the command, in this revision.
    Revision(u64),
}
