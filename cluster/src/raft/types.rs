//! openraft's types with this crate's parameters, and conversions between them and the crate's own.
//!
//! A leadership is identified by term *and* node. openraft orders votes by both, so that two candidates of one term need no second round. A
//! log id has both too ([`LogPosition`]).

use super::runtime::Runtime;
use crate::envelope;
use bytes::Bytes;
use cluster_base::{LogPosition, NodeId, Offset, SnapshotChunks, Term};
use openraft::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf};
use openraft::vote::leader_id_adv::CommittedLeaderId;
use openraft::{EmptyNode, Membership};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::{fmt, io};

openraft::declare_raft_types!(
    /// The types that every Raft group of a node uses. Addresses are not in Raft's membership: they come from the
    /// metadata group.
    pub TypeConfig: D = Data, R = ApplyResult, NodeId = u64, Node = EmptyNode, AsyncRuntime = Runtime,
);

/// The payload of an appended entry. It is never serialised by serde: log and network handle its bytes separately.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Data {
    /// The bytes are in memory.
    Loaded(Bytes),
    /// The bytes stay in the log until the entry is applied ([`super::payloads`]).
    InLog,
}

/// The state machine's response to an appended entry.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ApplyResult(pub Bytes);

/// Leaves out the bytes, because entries of the metadata may contain credentials.
impl fmt::Debug for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Data::Loaded(bytes) => write!(f, "{} bytes", bytes.len()),
            Data::InLog => f.write_str("in the log"),
        }
    }
}

pub type Entry = EntryOf<TypeConfig>;
pub type LogId = LogIdOf<TypeConfig>;
pub type Vote = VoteOf<TypeConfig>;
pub type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
pub type Snapshot = SnapshotOf<TypeConfig, SnapshotData>;
pub type StoredMembership = StoredMembershipOf<TypeConfig>;

/// The bytes of a snapshot; `None` if openraft only needs to know how far the snapshot reaches.
pub struct SnapshotData(pub Option<Box<dyn SnapshotChunks>>);

/// The identity of a leadership, which openraft calls a committed leader id.
pub fn leadership(term: Term, leader: NodeId) -> CommittedLeaderId<u64, u64> {
    CommittedLeaderId { term: term.0, node_id: leader.0 }
}

/// A position as openraft's log id.
pub fn log_id(position: LogPosition) -> LogId {
    LogId { leader_id: leadership(position.term, position.leader), index: position.offset.0 }
}

/// openraft's log id as a position.
pub fn position(log_id: &LogId) -> LogPosition {
    LogPosition {
        term: Term(log_id.leader_id.term),
        leader: NodeId(log_id.leader_id.node_id),
        offset: Offset(log_id.index),
    }
}

/// A vote as it is stored and sent. Votes are ordered as openraft orders them: by term, then by node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ballot {
    pub term: Term,
    pub node: NodeId,
    pub committed: bool,
}

impl From<&Vote> for Ballot {
    fn from(vote: &Vote) -> Ballot {
        Ballot { term: Term(vote.leader_id.term), node: NodeId(vote.leader_id.node_id), committed: vote.committed }
    }
}

impl From<Ballot> for Vote {
    fn from(ballot: Ballot) -> Vote {
        Vote { leader_id: leadership(ballot.term, ballot.node), committed: ballot.committed }
    }
}

/// A group's members as they are stored and sent. There is one set of voters, or two sets during a membership change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members {
    /// The entry that set these members; `None` before the first membership entry.
    pub position: Option<LogPosition>,
    /// The sets of voters. A decision needs a majority of each set.
    pub voters: Vec<BTreeSet<NodeId>>,
    /// Voters and learners together.
    pub nodes: BTreeSet<NodeId>,
}

impl Members {
    pub fn new(position: Option<LogPosition>, membership: &Membership<u64, EmptyNode>) -> Members {
        let voters = membership.get_joint_config().iter();
        Members {
            position,
            voters: voters.map(|set| set.iter().map(|id| NodeId(*id)).collect()).collect(),
            nodes: membership.nodes().map(|(id, _)| NodeId(*id)).collect(),
        }
    }

    pub fn of_stored(stored: &StoredMembership) -> Members {
        Members::new(stored.log_id().as_ref().map(position), stored.membership())
    }

    pub fn membership(&self) -> io::Result<Membership<u64, EmptyNode>> {
        let voters = self.voters.iter().map(|set| set.iter().map(|id| id.0).collect()).collect();
        let nodes: std::collections::BTreeMap<_, _> = self.nodes.iter().map(|id| (id.0, EmptyNode::new())).collect();
        if self.voters.is_empty() {
            return Ok(Membership::default());
        }
        Membership::new(voters, nodes).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error.to_string()))
    }

    pub fn stored(&self) -> io::Result<StoredMembership> {
        Ok(StoredMembership::new(self.position.map(log_id), self.membership()?))
    }

    /// The bytes that the log holds and that travel with a snapshot.
    pub fn encode(&self) -> Bytes {
        envelope::encode(self)
    }

    pub fn decode(bytes: &[u8]) -> io::Result<Members> {
        envelope::decode(bytes)
    }
}
