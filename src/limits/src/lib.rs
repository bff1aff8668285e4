//! Keeps one API key from taking all of a node's resource, even if the key has no quota.
//!
//! [`SharedLimit`] divides a number of units, such as bytes or requests. [`Workers`] divides the CPU time.

mod shared_limit;
mod workers;

pub use shared_limit::{Reservation, SharedLimit};
pub use workers::{Worker, Workers};
