//! Tracks which nodes belong to the cluster, and which partitions each node holds. The metadata group decides both. The metadata group is a
//! separate Raft group, of which every node is a member.
//!
//! - [`command`]: the commands that can be proposed; [`state`]: the state that results from the commands, pure.
//! - [`records`]: the product's key-value map in that state.
//! - [`machine`]: the state on this node, in memory and in a small file.
//! - [`identity`]: the node and cluster that this directory belongs to; [`directory`]: whether all files belong to that node.
//! - [`incarnation`]: the current start of this node; [`incarnations`]: the newest start of each other node.
//! - [`founding`]: how new nodes agree on the node that creates the cluster, pure; [`conflict`]: whether a node has created a cluster by
//!   mistake.
//! - [`addresses`]: the addresses that nodes have announced.
//! - [`join`]: the requests of a joining node; [`founding_responder`]: the responses of a new node; [`enter`]: how a new node gets its cluster.
//! - [`placement`]: which nodes should hold which partitions, and who should lead, pure.
//! - [`reconcile`]: the next step from a group's current members to the wanted members, pure.
//! - [`silence`]: how long nodes have been silent; [`readiness`]: how long they have been ready to lead, pure.
//!
//! [`crate::control::controller`] makes these decisions and carries them out.

pub mod addresses;
pub mod alone;
pub mod command;
pub mod conflict;
pub mod directory;
pub mod enter;
pub mod file;
pub mod founding;
pub mod founding_responder;
pub mod identity;
pub mod incarnation;
pub mod incarnations;
pub mod join;
pub mod machine;
pub mod placement;
pub mod protection;
pub mod readiness;
pub mod reconcile;
pub mod records;
pub mod silence;
pub mod state;
pub mod trust;
pub mod zones;
