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
//! hour share a read, `rollup_cache` saves sending a rollup that has not changed, and `response_cache` saves computing its answer.
//!
//! Questions over many apps are a `scan` of all partitions, of whose pages `gathered` keeps what is wanted.
//!
//! This module reaches the rest of the node through four traits: [`Partitions`] (the cluster), [`StoredReads`] (this node's stored rows),
//! [`LeaderReads`] (open windows) and [`Conditions`] (clock and settings).

pub mod cache;
pub mod error;
pub mod execute;
pub mod limits;
pub mod promql;
pub mod read;
pub mod request;
pub mod response;
pub mod scan;
mod settings;
pub mod state;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use execute::Query;
pub use read::led_partitions::LedPartitions;
pub use read::message::VERSION as MESSAGE_VERSION;
pub use read::partitions::{CallError, Conditions, Partitions};
pub use read::replica::{LeaderReads, Progress, ReadError, StoredReads};
pub use read::serve::answer_while_starting;
pub use settings::Settings;
