//! The encoding of rollups by route and by minute: in checkpoints, in segment files, in snapshots and in backups.
//!
//! ```text
//!   run or segment   the pages of one bucket: the minutes of an hour, or the hours of a UTC day
//!   └─ page          some entries in the order of their keys, with a checksum
//!      └─ entry      the key of a series, and its chunk
//!         └─ chunk   the cells of the series in this bucket, in columns
//!            └─ cell the events of one window: up to 64 samples, or a summary with sketches
//! ```
//!
//! Everything is additive. A series can have chunks in many runs and segments, and its rollup for a window is the sum of all their cells.
//! So a write never reads, and a [`Merger`] may combine any chunks at any time without changing a result or a [`Checksum`].
//!
//! [Exemplars](exemplars) have buckets of their own, with the same pages and another kind of chunk.
//!
//! This module is not part of the stable Rust interface.

mod bits;
mod cell;
mod checksum;
mod chunk;
mod exemplars;
mod key;
mod merge;
mod page;
mod record;
mod run;
mod sample;
mod scale;
mod summary;
#[cfg(test)]
mod tests;

pub use cell::{CellSum, CellView, Outline};
pub use checksum::{Checksum, Checksummer};
pub use chunk::{ALL_WINDOWS, Chunk, Decoder, WindowSet};
pub use key::{Bucket, SeriesKey, SeriesParts};
pub use merge::{Entries, Merger};
pub use page::{PageReader, PageWriter};
pub use record::{PeriodSummary, chunk_record, period_of, record_chunk, record_rollups, record_totals};
pub use run::{Contents, Runs, RunsWriter, checkpoint_entry, checkpoint_runs};
pub use sample::Sample;
