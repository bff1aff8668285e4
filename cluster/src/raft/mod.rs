//! Consensus, implemented with openraft. Only this folder uses openraft directly. The version is pinned, because openraft's interface
//! changes in patch releases.
//!
//! Safety rests on these rules:
//!
//! - An entry is acknowledged only after an fsync on a majority. [`log_store`] completes an append after the log's fsync.
//! - A vote is durable before it is granted, and is never reordered with entries. The log guarantees both.
//! - A leader never resumes its term after a restart. After a power cut, the leader could otherwise write new entries at offsets that a
//!   follower has already filled. openraft guarantees this rule, and the simulator checks it.
//! - A vote is in the log before it is granted, so that voters can confirm a leader from their logs ([`confirmation`]).
//! - A leadership is identified by its term and its node. Positions carry both, and no two leaderships are equal.
//! - A group that stops with an error stops the node, because a node without that group would serve nobody ([`crate::partition`]).
//!
//! These behaviours of openraft would do harm, and are worked around:
//!
//! - openraft postpones a purge while any stream may still read the entries, and under load a stream never ends. [`Group::purge`] ends such
//!   streams.
//! - During a leadership transfer, openraft accepts no writes until the next election, even if the target is down. [`Group::transfer`]
//!   checks the target first.
//! - openraft stops a group permanently when an append fails. So room in the log is reserved before openraft gets entries ([`server`]).
//! - openraft can miss a snapshot trigger while handling an earlier snapshot. [`Group::purge`] repeats the trigger.
//! - openraft publishes a new role before the metrics that contain the role. [`group::Changes`] waits for both.
//! - openraft sends no heartbeat while the previous heartbeat has no response, so one slow response could cause an election. [`network`]
//!   stops waiting after one lease.
//! - By default, a leader without a majority keeps its remaining followers from voting. [`group`] configures such a leader to fall silent.
//! - openraft reads entries for the state machine without limiting their bytes. So the [`payloads`] are read later.
//! - openraft waits without a timeout for an offset that a newer leader may have replaced. [`Group::read_index`] adds the timeout.
//! - openraft can ask for a follower's entries just after they were purged. [`log_store`] then returns no entries.
//! - openraft elects a recreated replica whose first entries name that replica as the only voter. [`Group::set_may_lead`] prevents this.
//! - openraft counts late responses of a replica that has since dropped its log. [`reversion`] explains why these responses commit nothing.

mod applier;
mod catch_ups;
mod confirmation;
mod context;
mod deferred;
mod group;
mod heartbeats;
mod incoming;
mod log_store;
mod narrow_links;
mod network;
mod payloads;
mod planted;
mod restored;
mod reversion;
mod runtime;
mod server;
mod snapshot_turns;
pub mod spool;
mod types;
mod view;
mod wire;

#[cfg(test)]
mod tests;

pub use context::{FeatureLevels, GroupContext};
pub use group::{Group, WriteError, Written};
pub use log_store::READ_BYTES_MAX;
pub use narrow_links::NarrowLinks;
pub use restored::{CommittedElsewhere, divergence, have_diverged};
pub use runtime::seed_consensus;
pub use snapshot_turns::SnapshotTurns;
pub use view::View;
pub use wire::{KIND_BLANK, KIND_DATA, KIND_MEMBERS};
