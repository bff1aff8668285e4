//! Backups: their format, and the procedures that write, verify, prune and restore them.
//!
//! ```text
//!   Source ── pages of records ──▶ chunks, by period ──▶ Target ──▶ steps, by partition ──▶ Destination
//! ```
//!
//! The command line runs the procedures, so nodes have no credentials for the storage. This crate does no I/O of its own, so the
//! simulator runs the same code. The procedures return boxed futures, so that they are compiled here and not in each caller.
//!
//! Invariants:
//! - A backup exists once its manifest does, and a manifest is written after all its chunks.
//! - The name of a chunk is the hash of its content, and a manifest contains its own checksum.
//! - Only files with names that this crate generates are ever deleted.

mod backup;
mod buffers;
mod catalog;
pub mod chunk;
pub mod cluster;
mod earlier;
mod error;
mod hash;
mod inventory;
mod lock;
pub mod manifest;
mod name;
mod orphans;
pub mod protocol;
mod prune;
mod restore;
mod run;
pub mod target;
mod verify;

pub use backup::{Written, back_up};
pub use catalog::{choose, list, read_manifest};
pub use error::Error;
pub use hash::Sha256;
pub use prune::{Pruned, prune};
pub use restore::{Loaded, restore};
pub use run::{Context, Progress, Stage};
pub use verify::{Inspection, inspect, verify};

#[cfg(test)]
mod tests;
