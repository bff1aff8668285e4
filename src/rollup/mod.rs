//! The stored rollups of a replica: a partition's state machine, its rows on disk, and reads of them.
//!
//! ```text
//!   committed entries ──▶ apply ──▶ memory ──▶ write-out ──▶ rows, synced
//!                           │         │                             │
//!                           ▼         └─ Reader: rows, memory first ┘
//!              answer: verdicts, or what became of a checkpoint
//! ```
//!
//! A partition is written out a minute after `consumed` moved, or earlier if much has changed ([`Policy`]). While too much waits for
//! that, no further checkpoint is merged, so memory does not grow with what comes in.
//!
//! Invariants:
//! - The stored rollups are exactly the fold of the log's entries up to `consumed`, each event counted at most once, less what
//!   commands among them have erased.
//! - The state on disk is that of one `consumed`: rollups, producers' windows and counters are written in one batch.
//! - What [`PartitionState`] reports as durable survives a power cut.
//! - Replicas with equal `consumed` have equal [`Digest`]s, no matter when they restarted, wrote out or installed a snapshot.
//! - A broken invariant (an event that is not accounted for, a damaged row) stops the node. It never becomes an answer.
//!
//! When a damaged row is found, a marker is left in the data directory and the node stops. At its next start that partition
//! begins empty, and is rebuilt from the log or from a peer's snapshot. A store that does not open is moved aside, and all its
//! partitions are rebuilt. sled may open damaged files without an error, so each state is read whole some time after it was
//! opened, and compared with its digest.
//!
//! Reading order: `identities` (verdicts), `tail`, `state`, `apply`, `blocks`, `packing`, `write_out`, `snapshot`, `install`,
//! `reader`, `upkeep`, `erase`, `tombstones`, `sweep`.

mod apply;
mod blocks;
mod damage;
mod erase;
mod error;
mod freshness;
mod guarded_rows;
mod identities;
mod install;
pub mod journal_rows;
mod keys;
mod load;
mod overlay;
mod packing;
mod quarantine;
mod reader;
mod recent;
mod recent_row;
mod redo;
mod remains;
pub mod rows;
mod scan;
mod sequence_windows;
mod sled_copy;
mod sled_opening;
pub mod sled_rows;
mod snapshot;
mod state;
mod store;
mod summary;
mod sweep;
mod tail;
#[cfg(test)]
mod tests;
mod tombstones;
mod upkeep;
mod walk;
mod write_out;

pub use error::Error;
pub use identities::{EDGE_SPAN, SEQUENCES_MIN};
pub use reader::Reader;
pub use recent_row::RecentRow;
pub use state::{Account, Figures, PartitionState};
pub use store::{DIRECTORY, Engine, Store};
pub use summary::Digest;
pub use write_out::{Backlog, Policy};
