//! A partitioned, Raft-replicated log of opaque bytes.
//!
//! What it promises: an append that was answered is fsynced on a majority of the partition's replicas and never lost. The entries
//! of a partition have one order, the same on every replica. Term and node name a leadership, and no two are the same. A node that
//! restarts comes back with its identity and its log. This crate handles bytes, partitions, offsets and terms; it does not look
//! into the bytes.
//!
//! ```text
//!   product ── append, call ──▶ router ──▶ leader's replica ── Raft ──▶ log (one per node, one fsync for all groups)
//!                                                │ committed                 │ transport: entries, votes, snapshots
//!                                                ▼                           ▼
//!                                     StateMachine::apply on every replica of the partition
//!
//!   membership: group 0, of which every node is a member, decides which nodes there are and what each holds; the controller does it
//! ```
//!
//! The modules from the top down; each uses only those below it:
//!
//! - `cluster`, `access`: the interface. `startup`: from a data directory to a running node.
//! - `requests`: dispatches the requests of other nodes.
//! - `control`: admits nodes, opens and closes replicas, and changes the members and leaders of groups.
//! - `router`: appends and calls to the right node.
//! - `node`: the replicas of this node, and what it knows of the others (`status`).
//! - `membership`: the metadata group's state, and how a node enters the cluster.
//! - `partition`: a replica as leader and follower. `raft`: consensus, by openraft.
//! - `envelope`, `message`, [`transport`]: how nodes talk to each other.
//! - [`log`]: the write-ahead log of all groups.
//! - [`listener`]: accepts connections for all protocols. [`tls`]: certificates.
//! - The crate `hourmark-cluster-base`, which is re-exported here: [`StateMachine`], [`environment`], [`history`] and identifiers.

mod access;
mod cluster;
mod config;
mod control;
mod envelope;
mod error;
#[doc(hidden)]
pub mod listener;
pub mod log;
mod membership;
mod message;
mod node;
mod partition;
mod raft;
mod requests;
mod router;
mod startup;
mod status;
pub mod tls;
pub mod transport;

pub use access::Access;
pub use cluster::Cluster;
pub use cluster_base::*;
// The released name.
pub use cluster_base::NodeState as Standing;
pub use config::{Build, Config, ip_of};
pub use error::Error;
pub use membership::protection::{AUDIT_RECORDS_MAX, AuditRecord, JoinToken};
pub use membership::state::SLOTS;
pub use partition::{AppendError, Appended, ReadError, Replica};
pub use raft::seed_consensus;
pub use router::{CallError, Target};
pub use status::{NodeStatus, PartitionStatus, Status};
