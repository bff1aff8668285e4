//! Retained events: the accepted batches of the log, in immutable files that outlive it. See decision 37.
//!
//! ```text
//! tail ──checkpoint──▶ pages in memory ──flush──▶ files, each listed in a row ──mark──▶ expired
//! ```
//!
//! Invariants:
//! - While retention is on, the pages have each counted entry from the mark's `first` offset up to `consumed`, once and in order.
//!   Replicas may divide them into different pages and files.
//! - Files have the life cycle of [segments](crate::segments): synced before a row lists them, and removed after no durable row does.
//! - A tombstone applies to all entries before its offset, whenever they are read. It stays until the files have been rewritten.
//! - No rollup depends on these files. A page that cannot be read is *lost*: it keeps its place, so that readers see the gap, until it
//!   is copied from another replica or expires.
//!
//! Reading order: `page`, `file`, `list`, `publish`, `read`, `rewrite`, `shortage`, `transfer`.

pub(crate) mod arrival;
pub(crate) mod file;
pub(crate) mod list;
pub(crate) mod page;
pub(crate) mod publish;
mod read;
mod rewrite;
mod shortage;
pub(crate) mod transfer;

pub(crate) use read::count_erased;
pub use read::{expiry, mark, read, usage};
pub use rewrite::{Peers, damage, repair};
pub use shortage::{give_up_oldest_file, give_up_queued, missing_mark, oldest_file_ms};
