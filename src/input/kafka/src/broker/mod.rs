//! Serves Kafka producers. Each record batch becomes one submission to [`Intake`](hourmark_ingest::Intake).
//!
//! **What an acknowledgement promises.** The events of the batch are fsynced on a majority. A batch with a producer ID counts once,
//! however often and to whichever nodes it is sent. Invalid records go to [`BadRecords`](crate::bad_records::BadRecords), and fail
//! their batch only if it has no valid one.

mod connection;
mod context;
mod metadata;
mod produce;
mod runs;
mod session;
#[cfg(test)]
mod tests;
mod unsupported;

pub use connection::serve;
pub use context::{Context, Directory, Gate, Pass, Peer, Refusal};
pub use unsupported::Warnings;
