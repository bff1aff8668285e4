//! Kafka's protocol, in both directions, and the events in its records.
//!
//! ```text
//!  frame ─▶ codec ─▶ records ──────────▶ values ─────────▶ Intake::submit
//!           fields   batches, codecs     lines of JSON     bad_records gets the rest
//! ```
//!
//! [`broker`] serves producers on a connection that the caller has accepted. No decoder allocates memory for a length or a count before
//! it has checked that number. `docs/internals/decisions/0027-accept-kafka-producers.md` explains the design.
//! [`consumer`] reads a topic of another cluster.

// `testing` is also compiled as a crate of its own, so it calls this crate by its name.
#[cfg(test)]
extern crate self as hourmark_kafka;

pub mod bad_records;
pub mod broker;
pub mod codec;
pub mod consumer;
pub mod records;
#[cfg(test)]
pub mod testing;
pub mod values;
