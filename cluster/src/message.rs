//! The kinds of requests that nodes send each other. Their content is defined where they are sent.

/// Entries for a follower, in order within the connection (`raft::wire::Append`).
pub const APPEND: u8 = 1;
/// A leader's heartbeat: an append without entries (`raft::wire::Append`).
pub const HEARTBEAT: u8 = 7;
/// A candidate asks for a vote (`raft::wire::VoteRequest`).
pub const VOTE: u8 = 2;
/// A candidate asks whether it would get a vote (`raft::wire::VoteRequest`).
pub const PRE_VOTE: u8 = 3;
/// A leader hands its leadership over (`raft::wire::LeadershipTransfer`).
pub const TRANSFER: u8 = 4;
/// A step of sending a snapshot (`raft::wire::SnapshotStep`).
pub const SNAPSHOT: u8 = 5;
/// A replica that lost its store asks for a chunk of a snapshot (`partition::rebuild`).
pub const FETCH_SNAPSHOT: u8 = 6;

/// A leader asks a voter whether the leader's vote is the newest in the voter's log (`raft::confirmation`).
pub const CONFIRM: u8 = 8;

/// An append on its way to the leader (`router`).
pub const FORWARD: u8 = 16;
/// A request for `Host::serve` (`router`).
pub const CALL: u8 = 17;
/// What a node leads, and how its disk is (`status::Report`).
pub const REPORT: u8 = 18;
/// The controller asks a leader to hand over (`controller`).
pub const HAND_OVER: u8 = 19;
/// A request for `Host::serve` at a given node, which need not have a replica of any partition (`router`).
pub const CALL_NODE: u8 = 20;

/// A new node asks to join, or a restarted node announces its address (`membership::join`). This is the only kind that nodes without an
/// identity may send.
pub const JOIN: u8 = 32;
