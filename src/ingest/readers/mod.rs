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

mod access_log;
mod columns;
mod date;
mod encoding;
mod gatling;
mod jmeter_xml;
mod json_values;
mod layout;
mod mapping;
mod number;
mod objects;
mod otlp;
mod quoted_lines;
mod recognise;
mod rows;
mod rules;
mod stage;
mod stranger;
mod table;
#[cfg(test)]
mod tests;
mod time;
mod tools;

pub use layout::{Encoded, Layout};
pub use mapping::{DateOrder, DecimalMark, Mapping, Unit, Voice};
pub use recognise::{HEAD_BYTES, Plan, Records, Unread, has_own_names, recognise, recognise_lines};
pub use rows::ColumnsChange;
pub(super) use rules::explain_time;
pub use stage::HELD_BYTES_MAX;
pub use stranger::{PARQUET_MAGIC, compression_of};
