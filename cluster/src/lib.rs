//! A partitioned, Raft-replicated log of opaque bytes.
//!
//! This crate handles partitions, offsets and terms, and never interprets the bytes of an entry. It guarantees that:
//! - An acknowledged append is fsynced on a majority of the partition's replicas, and is never lost.
//! - The entries of a partition have the same order on every replica.
//! - A term and a node together identify a leadership uniquely.
//! - A restarted node keeps its identity and its log.
//!
//! ```text
//!   application ── append, call ──▶ router ──▶ leader's replica ── Raft ──▶ log (one per node, one fsync for all groups)
//!                                                    │ committed                 │ transport: entries, votes, snapshots
//!                                                    ▼                           ▼
//!                                         StateMachine::apply on every replica of the partition
//! ```
//!
//! Every node is a member of Raft group 0, the metadata group. This group records which nodes exist and which partitions each node
//! holds. The controller carries out these decisions.
//!
//! The modules are listed from the top layer down. Each module uses only the modules below it.
//!
//! - `cluster`, `access`: the public interface. `startup`: turns a data directory into a running node, or reads it
//!   without one ([`offline`]).
//! - `requests`: dispatches requests from other nodes.
//! - `control`: admits nodes, opens and closes replicas, and changes the members and leaders of groups.
//! - `router`: routes appends and calls to the right node.
//! - `node`: this node's replicas, and its view of the other nodes (`status`, `round_trips`).
//! - `membership`: the metadata group's state, and how a node joins the cluster.
//! - `partition`: a replica as leader and as follower. `raft`: consensus, implemented with openraft.
//! - `envelope`, `message`, [`transport`]: communication between nodes.
//! - [`log`]: the write-ahead log of all groups.
//! - [`listener`]: accepts connections for all protocols. [`tls`]: certificates.
//! - The crate `hourmark-cluster-base`, which is re-exported here: [`StateMachine`], [`environment`], [`history`] and identifiers.

mod access;
mod cluster;
mod config;
mod control;
mod envelope;
mod error;
pub mod listener;
pub mod log;
mod membership;
mod message;
mod node;
mod partition;
mod raft;
mod requests;
mod round_trips;
mod router;
mod startup;
mod status;
pub mod tls;
pub mod transport;

pub use access::Access;
pub use cluster::Cluster;
pub use cluster_base::*;
pub use config::{Build, Config};
pub use control::replication::{FactorChange, Replication, Zone};
pub use error::Error;
pub use membership::alone::INIT_FILE;
pub use membership::identity::IDENTITY_FILE;
pub use membership::protection::{AUDIT_RECORDS_MAX, AuditRecord, JoinToken};
pub use membership::state::SLOTS;
pub use partition::{AppendError, Appended, ReadError, Replica};
pub use raft::seed_consensus;
pub use router::{CallError, Target};
pub use startup::offline;
pub use status::{Agreement, NodeStatus, PartitionStatus, Status};
