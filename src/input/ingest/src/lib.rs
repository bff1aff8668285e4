//! The write path: parses the events of a request, makes them durable, and returns a receipt.
//!
//! ```text
//!  request ─▶ admission ─▶ body ─────▶ source ─▶ sink ──────────▶ intake ─────────▶ batcher ─────────▶ EventLog
//!             reserves     decompress  parses    one batch for    home partition    one log entry for  the replicated
//!             memory                   events    each partition   first             many requests      log
//! ```
//!
//! Start at [`Intake::submit`], through which the events of every format and protocol enter. The crate knows neither HTTP nor Raft:
//! `hourmark-server` provides `POST /v1/events`, and `hourmark-node` implements [`EventLog`]. The parsers are in [`hourmark_readers`].
//!
//! An invalid line is rejected on its own. A request that exceeds a limit is rejected as a whole, as early as possible. [`intake`]
//! describes what a receipt promises.

// `testing` is also compiled as a crate of its own, so it calls this crate by its name.
#[cfg(test)]
extern crate self as hourmark_ingest;

mod admission;
mod authorization;
mod batcher;
mod body;
mod buffers;
pub mod intake;
mod lane;
mod log;
mod pace;
mod request;
#[cfg(test)]
pub mod testing;

pub use admission::{Admission, Overloaded, Permit, key_share};
pub use batcher::SEQUENCE_SPAN_MAX;
pub use body::{DecompressError, append_snappy_block, collect, decompress};
pub use buffers::POOLED_BYTES_MIN;
pub use hourmark_readers::KeptFields;
pub use intake::{BodyHash, Error, Intake, Receipt, Settings, Source, Submission};
pub use lane::Lane;
pub use log::{AppendError, Confirmation, EventLog, Replica};
pub use pace::until_paced_reading;
pub use request::{BatchTooLarge, PartitionEvents, Request};
