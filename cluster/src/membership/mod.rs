//! Which nodes belong to the cluster, and which partitions each of them holds. The metadata group decides that: a Raft group of its
//! own, of which every node is a member.
//!
//! - [`command`]: what can be proposed; [`state`]: what follows from it, pure.
//! - [`records`]: the product's key-value map in that state.
//! - [`machine`]: the state on this node, in memory and in a small file.
//! - [`identity`]: which node of which cluster this directory belongs to; [`directory`]: whether all of it does.
//! - [`incarnation`]: which start of the node this is; [`incarnations`]: the newest one of each other node.
//! - [`founding`]: how nodes that are all new agree which one creates the cluster, pure; [`conflict`]: whether a node has created one
//!   by mistake.
//! - [`addresses`]: where nodes say that they are.
//! - [`join`]: what a node asks a member to enter; [`answering`]: what a new node answers; [`enter`]: how it gets its cluster.
//! - [`placement`]: which nodes should hold which partitions, and who should lead, pure.
//! - [`reconcile`]: the next step of a group's members towards what is wanted, pure.
//! - [`silence`]: how long nodes have been silent; [`readiness`]: how long they have been ready to lead, pure.
//!
//! [`crate::control::controller`] brings all this about.

pub mod addresses;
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
