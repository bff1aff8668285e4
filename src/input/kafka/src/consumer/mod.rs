//! Reads a topic of a Kafka cluster into the log, so that each committed record counts once.
//!
//! ```text
//!  topic ──────────▶ decode ───────────────▶ hourmark_pull ─────────────▶ EventLog
//!  metadata, fetch   committed records,      which partitions need
//!  over connection   as batches of events    which range
//! ```
//!
//! Start at [`Reader::run`]. The reader joins no consumer group: each Hourmark partition stores the offsets together with the events.
//! `docs/internals/decisions/0028-commit-source-offsets-with-events.md` has the argument.

mod connection;
mod decode;
mod detect;
mod divergence;
mod field_keys;
mod fields;
mod preview;
mod reader;
mod sample;
mod scram;
mod stops;
#[cfg(test)]
mod tests;
mod topic;
mod writer;

pub use detect::{Detection, detect};
pub use divergence::{keep_offsets, rewind};
pub use fields::{check_fields, mapper};
pub use preview::{Preview, preview};
pub use reader::{PartitionProgress, Progress, Reader};
pub use stops::HOW_TO_REPLACE;
pub use topic::{Position, Topic};
pub use writer::{SchemaRegistry, Writer};
