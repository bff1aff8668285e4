//! Ingestion: reads events from requests, makes them durable, and answers with a receipt.
//!
//! ```text
//!  POST /v1/events ─▶ http ─▶ admission ─▶ intake ─▶ body: decompressed ─▶ request ─▶ text ─▶ ndjson: lines to events
//!                                             │                               └─ a batch for each partition
//!                                             ▼ home partition first
//!  receipt ◀── verdicts ◀── Append (the log) ◀── batcher: entries of many requests
//! ```
//!
//! A body of another form than the usual lines is made a batch by [`readers`] first, and goes the same way.
//!
//! An invalid line is refused on its own. A request over a limit is refused as a whole, as early as possible. What a receipt promises
//! is described in [`intake`].

pub mod admission;
pub mod append;
mod authorization;
mod batcher;
pub mod body;
pub mod buffers;
pub mod intake;
mod request;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

pub use admission::{Overloaded, Permit};
pub use append::{Append, AppendError};
pub use batcher::SEQUENCE_SPAN_MAX;
pub use body::{Body, DecompressError};
pub use intake::{Error, Intake, Receipt, Settings};
pub use request::{BatchTooLarge, PartitionEvents, Request};
