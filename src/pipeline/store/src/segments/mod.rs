//! The rollups by route and by minute. They are stored in immutable segments, in the same [encoding](hourmark_model::segment) as
//! in checkpoints.
//!
//! ```text
//!   checkpoint ──▶ runs in memory ──flush──▶ one file for each bucket ──compaction──▶ fewer, larger files
//!                         └───────────────── a read adds up all of them ──────────────────┘
//! ```
//!
//! Each large run of an import is written unchanged to its own file. These files are merged when the import pauses.
//!
//! A flush stores a small day in the day's row instead of a file. Later flushes merge that data with the day's new runs.
//!
//! Invariants:
//! - The [list](list) in memory is as of `consumed`. The row store has a second list, as of `durable`. Only a flush, an installed snapshot
//!   or a conversion changes the stored list, in the same batch as the partition's state.
//! - A file and its name are synced before a row lists the file. A file is removed only when no durable row lists it and no reader uses it.
//! - Flushes and compactions change no sum of cells, so results and digests do not depend on when a replica flushes or compacts.
//! - An erasure attaches its tombstone to the affected segments. Merging leaves out the cells that tombstones hide.
//!
//! Reading order: `file`, `list`, `cursor`, `merge`, `runs`, `publish`, `compaction`, `loader`.

pub mod cache;
pub mod compaction;
pub mod cursor;
pub mod file;
pub mod list;
pub mod loader;
pub mod merge;
pub mod publish;
pub mod runs;
pub mod summation;
