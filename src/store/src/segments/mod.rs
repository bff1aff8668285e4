//! The rollups by route and by minute: immutable segments, in the [encoding](hourmark_model::segment) that checkpoints bring.
//!
//! ```text
//!   checkpoint ──▶ runs in memory ──flush──▶ one file for each bucket ──compaction──▶ fewer, larger files
//!                         └───────────────── a read adds up all of them ──────────────────┘
//! ```
//!
//! The large runs of an import each become a file as they are, and are merged when the import pauses.
//!
//! A flush keeps a small day in the row that lists it, instead of a file, and merges it again with the day's next runs.
//!
//! Invariants:
//! - The [list](list) in memory is as of `consumed`. The row store has a list too, as of `durable`, which only a flush, an installed
//!   snapshot or a conversion changes, in the same batch as the partition's state.
//! - A file is synced, and so is its name, before a row lists it. It is removed only when no durable row lists it and nobody reads it.
//! - Flushes and compactions change no sum of cells, so results and digests do not depend on when a replica did them.
//! - An erasure attaches its tombstone to the segments that it affects. Merging leaves out what tombstones hide.
//!
//! Reading order: `file`, `list`, `cursor`, `merge`, `runs`, `publish`, `compaction`, `loader`.

pub mod compaction;
pub mod cursor;
pub mod file;
pub mod list;
pub mod loader;
pub mod merge;
pub mod publish;
pub mod runs;
pub mod summation;
pub mod totals;
