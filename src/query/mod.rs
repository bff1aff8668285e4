//! Answers questions about rollups at any node.
//!
//! ```text
//!   the node that is asked                 the partition's leader
//!   http ──▶ execute ─────── message ─────▶ serve ──▶ led_partitions: stored rows + open windows
//!               │
//!               └─ local: stored rows
//! ```
//!
//! - `linearizable` (default): the answer includes every event that was acknowledged before the question was asked. So the leader is
//!   always asked, and confirms with a majority that it still leads.
//! - `local`: the answer is what this node's replica has stored. It comes at once, even without a majority, and says in `as_of` how
//!   current it is. With `after=TOKEN` it waits until the replica has that write.
//!
//! Three things make frequent questions cheap, and none of them ever gives an old answer: `shared` lets concurrent questions for the same
//! hour share a read, `rollup_cache` saves sending a rollup that has not changed, and `answer_cache` saves computing its answer.
//!
//! Questions over many apps are a `scan` of all partitions, of whose pages `gathered` keeps what is wanted.
//!
//! This module reaches the rest of the node through four traits: [`Partitions`] (the cluster), [`StoredReads`] (this node's stored rows),
//! [`LeaderReads`] (open windows) and [`Conditions`] (clock and settings).

mod answer;
mod answer_cache;
mod app_lists;
mod csv;
mod error;
mod execute;
mod gathered;
mod hours_writer;
mod http;
mod led_partitions;
mod limits;
mod measures;
mod message;
mod milliseconds;
mod overview;
mod partitions;
mod promql;
mod reads;
mod request;
mod rollup_cache;
mod scan;
mod serve;
mod settings;
mod shared;
mod state;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod time_range;

pub use execute::Query;
pub use http::endpoints;
pub use led_partitions::LedPartitions;
pub use message::VERSION as MESSAGE_VERSION;
pub use partitions::{AskError, Conditions, Partitions};
pub use reads::{LeaderReads, Progress, ReadError, StoredReads};
pub use serve::answer_while_starting;
pub use settings::Settings;
