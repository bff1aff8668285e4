//! What all sources share, whatever system they read.
//!
//! A source numbers its input with *offsets*, in one or more sequences that are called topic partitions, as in Kafka. Each Hourmark
//! partition stores the end of a range of offsets together with its events, and accepts only the range that continues there.
//! `docs/internals/decisions/0028-commit-source-offsets-with-events.md` has the argument.
//!
//! ```text
//!  Cursor::load ─▶ Offsets ─────────▶ the source reads ─▶ Destination ──▶ Cursor::advance ─▶ RangeWriter::commit
//!                  the wanted range   that range          makes batches   makes parts
//! ```
//!
//! After any failure, [`Retries`] lets the source start over at [`Cursor::load`].

mod cursor;
mod destination;
mod offsets;
mod retries;
mod writer;

pub use cursor::{Cursor, StoredOffsets};
pub use destination::Destination;
pub use offsets::Offsets;
pub use retries::{Crashed, Health, Retries};
pub use writer::{Parts, RangeWriter, requests_in};
