//! The messages between the nodes of a group. Each has an envelope ([`crate::envelope`]), and entries' payloads follow as plain bytes.

use super::types::{Ballot, Data, Entry, Members, TypeConfig, Vote, log_id, position};
use crate::envelope::invalid;
use bytes::Bytes;
use cluster_base::LogPosition;
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};
use serde::{Deserialize, Serialize};
use std::io;

/// The kind of a new leader's first entry, which has no payload. The same kinds are used in the log and on the wire.
pub const KIND_BLANK: u8 = 0;
/// An entry with bytes that were appended.
pub const KIND_DATA: u8 = 1;
/// A change of members ([`Members`]).
pub const KIND_MEMBERS: u8 = 2;

/// The envelope of an append. It has everything except the payloads, and lists the payloads' lengths in order.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Append {
    pub vote: Ballot,
    pub previous: Option<LogPosition>,
    pub commit: Option<LogPosition>,
    pub entries: Vec<EntryHead>,
}

/// An entry's place, kind and payload length in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryHead {
    pub position: LogPosition,
    pub kind: u8,
    pub bytes: u32,
}

/// A follower's response to an append.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Appended {
    /// The log matches the leader's up to and including this entry, durably.
    Matches(Option<LogPosition>),
    /// The follower lacks the entry that the new entries should follow.
    Conflict(LogPosition),
    /// The follower knows of a later leadership.
    HigherVote(Ballot),
    /// The append was not processed, because the stream had broken. Send the append again.
    Aborted,
    /// The append was not processed, because the follower's disk is full. Send the append again later.
    NoSpace,
}

/// A candidate's request for a vote or a pre-vote.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteRequest {
    pub vote: Ballot,
    pub last: Option<LogPosition>,
    pub is_transfer: bool,
}

/// The response to a candidate.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoteAnswer {
    pub vote: Ballot,
    pub is_granted: bool,
    pub last: Option<LogPosition>,
}

/// A leader's request to transfer its leadership.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeadershipTransfer {
    pub from: Ballot,
    pub to: u64,
    pub last: Option<LogPosition>,
}

/// Steps of sending a snapshot; the chunk's bytes are the message's body.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotStep {
    /// Opens a transfer, and drops an older transfer of the same sender and group.
    Begin { transfer: u64, vote: Ballot, last: LogPosition, members: Members },
    /// The `sequence`-th chunk, from 0.
    Chunk { transfer: u64, sequence: u64 },
    /// Asks to install the snapshot, after all chunks were sent. This step is repeated until the installation is done.
    End { transfer: u64, chunks: u64 },
}

/// The response to a step of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotAnswer {
    /// The step was received. After the last step, this means that the snapshot is being installed.
    Received,
    /// The snapshot is installed or not needed. The response carries the receiver's vote.
    Installed(Ballot),
    /// The receiver does not know the transfer, or cannot continue it. Start the transfer again.
    Lost,
}

/// Returns the kind and the payload of an entry, for the log or the wire.
pub fn pack(entry: &Entry) -> (u8, Bytes) {
    match &entry.payload {
        EntryPayload::Blank => (KIND_BLANK, Bytes::new()),
        EntryPayload::Normal(Data::Loaded(bytes)) => (KIND_DATA, bytes.clone()),
        EntryPayload::Normal(Data::InLog) => panic!("entry {} is stored or sent without its payload", entry.log_id),
        EntryPayload::Membership(membership) => {
            (KIND_MEMBERS, Members::new(Some(position(&entry.log_id)), membership).encode())
        }
    }
}

/// Builds an entry from its kind and payload.
pub fn unpack(at: LogPosition, kind: u8, payload: Bytes) -> io::Result<Entry> {
    let payload = match kind {
        KIND_BLANK => EntryPayload::Blank,
        KIND_DATA => EntryPayload::Normal(Data::Loaded(payload)),
        KIND_MEMBERS => EntryPayload::Membership(Members::decode(&payload)?.membership()?),
        kind => return Err(invalid(format!("log entry {at} has unknown type {kind}"))),
    };
    Ok(Entry { log_id: log_id(at), payload })
}

/// Splits an append into envelope and payloads.
pub fn split_append(request: &AppendEntriesRequest<TypeConfig>) -> (Append, Vec<Bytes>) {
    let mut body = Vec::with_capacity(request.entries.len());
    let mut entries = Vec::with_capacity(request.entries.len());
    for entry in &request.entries {
        let (kind, payload) = pack(entry);
        let bytes = u32::try_from(payload.len()).expect("a payload is far below 4 GiB");
        entries.push(EntryHead { position: position(&entry.log_id), kind, bytes });
        body.push(payload);
    }
    let append = Append {
        vote: Ballot::from(&request.vote),
        previous: request.prev_log_id.as_ref().map(position),
        commit: request.leader_commit.as_ref().map(position),
        entries,
    };
    (append, body)
}

/// Joins an envelope with the payloads, which stay slices of `body`.
pub fn join_append(append: Append, mut body: Bytes) -> io::Result<AppendEntriesRequest<TypeConfig>> {
    let mut entries = Vec::with_capacity(append.entries.len());
    for head in append.entries {
        let bytes = head.bytes as usize;
        if bytes > body.len() {
            return Err(invalid(format!("the append request is truncated in entry {}", head.position)));
        }
        entries.push(unpack(head.position, head.kind, body.split_to(bytes))?);
    }
    if !body.is_empty() {
        return Err(invalid(format!("the append request has {} extra bytes after its last entry", body.len())));
    }
    Ok(AppendEntriesRequest {
        vote: append.vote.into(),
        prev_log_id: append.previous.map(log_id),
        entries,
        leader_commit: append.commit.map(log_id),
    })
}

impl From<AppendResult<TypeConfig>> for Appended {
    fn from(result: AppendResult<TypeConfig>) -> Appended {
        match result {
            Ok(matching) => Appended::Matches(matching.as_ref().map(position)),
            Err(AppendError::Conflict { log_id, .. }) => Appended::Conflict(position(&log_id)),
            Err(AppendError::HigherVote(vote)) => Appended::HigherVote(Ballot::from(&vote)),
        }
    }
}

impl From<&openraft::raft::VoteRequest<TypeConfig>> for VoteRequest {
    fn from(request: &openraft::raft::VoteRequest<TypeConfig>) -> VoteRequest {
        VoteRequest {
            vote: Ballot::from(&request.vote),
            last: request.last_log_id.as_ref().map(position),
            is_transfer: request.leadership_transfer_from.is_some(),
        }
    }
}

impl VoteRequest {
    /// Converts the request for a voter whose current vote is `own`.
    ///
    /// The message does not say which leader has handed over, so a transfer overrides the lease of any leader that the voter follows.
    /// That is safe, because no read relies on a lease.
    pub fn for_voter(self, own: Option<Ballot>) -> openraft::raft::VoteRequest<TypeConfig> {
        openraft::raft::VoteRequest {
            vote: self.vote.into(),
            last_log_id: self.last.map(log_id),
            leadership_transfer_from: own.filter(|_| self.is_transfer).map(Vote::from),
        }
    }
}

impl From<openraft::raft::VoteResponse<TypeConfig>> for VoteAnswer {
    fn from(response: openraft::raft::VoteResponse<TypeConfig>) -> VoteAnswer {
        VoteAnswer {
            vote: Ballot::from(&response.vote),
            is_granted: response.vote_granted,
            last: response.last_log_id.as_ref().map(position),
        }
    }
}

impl From<VoteAnswer> for openraft::raft::VoteResponse<TypeConfig> {
    fn from(answer: VoteAnswer) -> Self {
        let vote: Vote = answer.vote.into();
        openraft::raft::VoteResponse::new(vote, answer.last.map(log_id), answer.is_granted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::envelope::{decode, encode};
    use cluster_base::{NodeId, Offset, Term};
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn at(offset: u64) -> LogPosition {
        LogPosition { term: Term(7), leader: NodeId(2), offset: Offset(offset) }
    }

    fn ballot() -> Ballot {
        Ballot { term: Term(7), node: NodeId(2), committed: true }
    }

    fn members() -> Members {
        let set = |ids: &[u64]| ids.iter().copied().map(NodeId).collect::<BTreeSet<_>>();
        Members { position: Some(at(4)), voters: vec![set(&[1, 2]), set(&[1, 2, 3])], nodes: set(&[1, 2, 3, 4]) }
    }

    fn append() -> Append {
        let head = |offset, kind, bytes| EntryHead { position: at(offset), kind, bytes };
        let entries = vec![head(300, KIND_DATA, 70_000), head(301, KIND_BLANK, 0)];
        Append { vote: ballot(), previous: Some(at(299)), commit: None, entries }
    }

    /// Bytes that outlive a process, or cross to one of another version.
    fn golden() -> Vec<(&'static str, Bytes)> {
        vec![
            ("ballot", encode(&ballot())),
            ("members", encode(&members())),
            ("append", encode(&append())),
            ("appended", encode(&Appended::Conflict(at(299)))),
            ("vote", encode(&VoteRequest { vote: ballot(), last: Some(at(300)), is_transfer: true })),
            (
                "snapshot-begin",
                encode(&SnapshotStep::Begin { transfer: 9, vote: ballot(), last: at(300), members: members() }),
            ),
        ]
    }

    #[test]
    fn bytes_are_the_golden_ones() {
        let lines: Vec<String> = golden()
            .iter()
            .map(|(name, bytes)| {
                let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
                format!("{name} {hex}\n")
            })
            .collect();
        assert_eq!(lines.concat(), include_str!("../../tests/golden/raft.v1"));
        assert_eq!(decode::<Append>(&golden()[2].1).unwrap(), append());
        assert_eq!(decode::<Members>(&golden()[1].1).unwrap(), members());
    }

    #[test]
    fn members_survive_the_way_through_openraft() {
        let stored = members().stored().unwrap();
        assert_eq!(Members::of_stored(&stored), members());
    }

    #[test]
    fn another_version_is_refused() {
        let mut bytes = encode(&ballot()).to_vec();
        bytes[0] = 2;
        assert!(decode::<Ballot>(&bytes).is_err());
        assert!(decode::<Ballot>(&[]).is_err());
    }

    #[test]
    fn a_body_that_does_not_fit_its_envelope_is_refused() {
        for bytes in [0, 69_999, 70_001] {
            assert!(join_append(append(), Bytes::from(vec![0; bytes])).is_err());
        }
    }

    proptest! {
        #[test]
        fn an_append_arrives_as_it_was_sent(
            payloads in proptest::collection::vec(proptest::collection::vec(any::<u8>(), 0..50), 0..20),
            previous: Option<u8>,
        ) {
            let entries = payloads.iter().enumerate().map(|(index, payload)| {
                let (kind, payload) = match payload.len() {
                    0 => (KIND_BLANK, Bytes::new()),
                    1 => (KIND_MEMBERS, Members { position: Some(at(index as u64)), ..members() }.encode()),
                    _ => (KIND_DATA, Bytes::from(payload.clone())),
                };
                unpack(at(index as u64), kind, payload).unwrap()
            });
            let request = AppendEntriesRequest::<TypeConfig> {
                vote: ballot().into(),
                prev_log_id: previous.map(|previous| log_id(at(previous.into()))),
                entries: entries.collect(),
                leader_commit: None,
            };
            let (append, body) = split_append(&request);
            let append = decode(&encode(&append)).unwrap();
            let joined = join_append(append, body.concat().into()).unwrap();
            prop_assert_eq!(format!("{joined:?}"), format!("{request:?}"));
        }

        #[test]
        fn hostile_bytes_are_refused_without_a_panic(header: Vec<u8>, body: Vec<u8>) {
            if let Ok(append) = decode::<Append>(&header) {
                let _ = join_append(append, body.into());
            }
            let _ = decode::<SnapshotStep>(&header);
            let _ = decode::<Members>(&header).map(|members| members.membership());
        }
    }
}
