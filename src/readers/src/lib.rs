//! Reads the files that people have: finds out from the first bytes what an input is, and makes events of it.
//!
//! ```text
//!  head ─▶ recognise ─▶ Plan: stages and a Layout
//!
//!  bytes ─▶ stages: UTF-16, line ends, JSON values, OTLP, XML, Gatling, rows of a table ─▶ one record a line
//!  lines ─▶ Layout: table, objects, access log, Gatling ─▶ cells ─▶ Rules: app, time, number ─▶ events
//! ```
//!
//! Stages run in order over the whole input, in bounded memory. A layout has no state, so pieces of lines can be read in parallel, and
//! again with the same result. Nothing here opens a file or asks a clock: nodes and the command line use it alike.
//!
//! What could mean two things is refused with a message that names both, and the option that decides.

mod cells;
mod detect;
mod expired;
mod formats;
mod layout;
mod mapping;
mod media;
pub mod ndjson;
mod reason;
mod rejections;
mod stages;
pub mod syntax;
#[cfg(test)]
mod tests;
pub mod text;

pub use detect::unsupported::{PARQUET_MAGIC, compression_of};
pub use detect::{
    DetectError, HEAD_BYTES, Plan, Records, has_own_names, recognise, recognise_lines, recognise_parquet_rows,
};
pub use expired::Expired;
pub use layout::{Encoded, Layout};
pub use mapping::{DateOrder, DecimalMark, Mapping, OptionStyle, Unit};
pub use media::{Encoding, Format, look_up};
pub use reason::{Field, Reason};
pub use rejections::{REJECTIONS_LISTED_MAX, Rejections};
pub use stages::HELD_BYTES_MAX;
pub use stages::rows::ColumnsChange;
