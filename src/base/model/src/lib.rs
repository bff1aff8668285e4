//! Hourmark's data model.
//!
//! - [`features`]: the features that older nodes lack.
//! - [`domain`]: apps, event time, hours, rollups, sketches and producers.
//! - [`format`](mod@format): the byte layouts of log entries, batches, checkpoints and stored rollups, and the types that reads return.
//! - [`schedule`]: hours of the day and days of the week.
//! - [`segment`]: the encoding of rollups by route and minute.
//! - [`zone`]: time zones.
//!
//! Everything here is pure: no I/O, no tasks and no clock, except that [`zone`] reads the machine's time zone database.

pub mod domain;
pub mod features;
pub mod format;
mod invalid_parameter;
pub mod schedule;
pub mod segment;
pub mod zone;

pub use invalid_parameter::InvalidParameter;
