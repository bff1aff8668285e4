//! Consensus, by openraft. Only this folder uses it directly. Its version is pinned, because its interface changes in patch releases.
//!
//! What safety rests on, and where it is ensured:
//!
//! - an entry is acknowledged after fsync on a majority: [`log_store`] completes an append after the log's fsync;
//! - votes are durable before they are given and never reordered with entries: the log's promise;
//! - a leader never resumes its term after a restart, because after a power cut it could write new entries at offsets that a follower has
//!   already filled: openraft's promise, which the simulator checks;
//! - a vote is in the log before it is given, so that voters can confirm a leader by their log ([`confirmation`]);
//! - a leadership is (term, node), positions carry both, and no two leaderships are equal;
//! - a group that stops with an error stops the node, because a node that runs without it would serve nobody
//!   ([`crate::partition`]).
//!
//! What openraft does that would do harm, and where that is prevented:
//!
//! - It puts a purge off while any stream may still read the entries, and under load a stream never ends: [`Group::purge`] ends them.
//! - Asked to hand over, it takes no writes until the next election, even if the other node is gone: [`Group::transfer`] asks that node first.
//! - It stops a group for good when an append fails: entries get room in the log before they are handed to it ([`server`]).
//! - It can miss that a snapshot was triggered while it was looking at an earlier one: [`Group::purge`] triggers it again.
//! - It publishes a new role before the metrics that have it: [`group::Changes`] waits for both.
//! - It sends no heartbeat while the last one has no response, so one slow response could cause an election: [`network`] stops waiting
//!   after one lease.
//! - By default, a leader without a majority keeps its remaining followers from voting: [`group`] configures it to fall silent.
//! - It reads entries for the state machine without a limit on their bytes: [`payloads`] are read later.
//! - It waits without a limit for an offset that a newer leader may have replaced: [`Group::read_index`] ends that.
//! - It can read entries for a follower that were just purged: [`log_store`] then gives it none.
//! - It elects a replica that begins anew and finds itself the only voter in its first entries: [`Group::set_may_lead`].
//! - It counts late replies of a replica that has dropped its log since: [`reversion`] explains why they commit nothing.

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
