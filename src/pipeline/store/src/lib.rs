//! The replicated state machine of a partition: deduplication, the hours of apps in sled, and routes and minutes in segments.
//!
//! ```text
//!   committed entries ──▶ apply ──▶ memory ──▶ flush ──▶ rows on disk
//!                           │         │                      │
//!                           ▼         └─ Reader: memory first, then rows
//!              deduplication results, or the result of a checkpoint
//! ```
//!
//! A partition is flushed a minute after `consumed` has advanced, or earlier if much has changed ([`Policy`]). While too much is waiting
//! for a flush, no further checkpoint is merged, so memory does not grow with the ingest rate.
//!
//! Invariants:
//! - The stored rollups are exactly the aggregate of the log's entries up to `consumed`, with each event counted at most once, minus
//!   what commands among those entries have erased, plus what restore steps among them have added.
//! - The rollups of an app's routes and minutes are derived from the same checkpoints as its hours, and are erased with them.
//! - The state on disk belongs to one `consumed`: rollups, producer sequences and counters are written in one batch.
//! - What [`PartitionState`] reports as durable survives a power failure.
//! - Replicas with equal `consumed` have equal [`Digest`]s, no matter when they restarted, flushed or installed a snapshot.
//! - A broken invariant, such as an event that is not accounted for or a damaged row, stops the node. Such a failure never becomes
//!   a response.
//!
//! Damage is handled as follows:
//! - A damaged segment file only fails the reads that need the file, until the file is repaired. A replica that cannot apply a command
//!   without the file [is stuck](PartitionState::is_stuck), and the node reopens the replica.
//! - When a node finds a damaged row, the node leaves a marker in the data directory and stops. If a marked partition is still damaged at
//!   its next opening, the partition opens empty, and is rebuilt from the log or from a peer's snapshot.
//! - A store that does not open is moved aside, and all its partitions are rebuilt.
//! - sled may open damaged files without an error, and files decay. Each partition is therefore read completely and compared with its
//!   digest: shortly after the partition was opened, and then regularly.
//!
//! Reading order: `dedup`, `state`, `blocks`, `segments`, `flush`, `rows`, `snapshot`, `read`, `maintenance`, `check`, `delete`, `events`,
//! `export`, `salvage`, `stored`.

mod blocks;
mod check;
mod dedup;
mod delete;
mod engine;
mod error;
pub mod events;
mod export;
mod flush;
mod maintenance;
mod manifest;
mod read;
pub mod reconstruction;
mod retirement;
pub mod rows;
pub mod salvage;
mod segments;
mod snapshot;
mod state;
mod store;
mod stored;
#[cfg(test)]
mod tests;

pub use dedup::{EDGE_SPAN, PRODUCER_CAPACITY, PRODUCER_WEIGHT, PRODUCERS_MAX, ProducerUsage, capacity_share};
pub use engine::{DIRECTORY, Engine};
pub use error::Error;
pub use export::Exporter;
pub use flush::{Backlog, Policy};
pub use read::Reader;
pub use segments::file::SEGMENTS_DIRECTORY;
pub use state::breakdowns::StoredMinutes;
pub use state::recent_row::RecentRow;
pub use state::summary::Digest;
pub use state::{Account, Gauges, PartitionState};
pub use store::{Store, space};
