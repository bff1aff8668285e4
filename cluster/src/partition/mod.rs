//! One replica of one partition: what this node does with it as leader and as follower.
//!
//! - [`replica`]: the replica and its tasks.
//! - [`append`]: appending as the leader; [`rounds`]: batching entries for Raft; [`lag`]: when entries wait for the log's reader.
//! - [`read_barrier`]: linearizable reads; [`tail`]: reading the log.
//! - [`leaderships`]: which groups this node leads; [`rebuild`]: fetching a lost state from another replica.

mod append;
mod lag;
mod leaderships;
mod read_barrier;
mod rebuild;
mod replica;
mod rounds;
mod tail;

pub(crate) use append::Rejection;
pub use append::{AppendError, Appended};
pub(crate) use leaderships::Leaderships;
pub use read_barrier::ReadError;
pub(crate) use rebuild::{Donors, FetchError, fetch, has_lost_store};
pub use replica::Replica;
pub(crate) use rounds::Priority;
pub(crate) use tail::committed;
