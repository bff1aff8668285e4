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

mod blocks;
mod dedup;
mod delete;
mod error;
mod flush;
mod maintenance;
mod read;
pub mod rows;
mod snapshot;
mod state;
mod store;
#[cfg(test)]
mod tests;

pub use dedup::{EDGE_SPAN, SEQUENCES_MIN};
pub use error::Error;
pub use flush::{Backlog, Policy};
pub use read::Reader;
pub use state::recent_row::RecentRow;
pub use state::summary::Digest;
pub use state::{Account, Gauges, PartitionState};
pub use store::{DIRECTORY, Engine, Store};
