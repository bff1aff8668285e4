//! Parses events from every supported input format, and detects the format from the first bytes.
//!
//! The native format is NDJSON with the fields `app_id`, `timestamp` and `response_time_ms`, and the optional fields `route`, `method`,
//! `status`, `error`, `labels`, `trace_id` and `error_message`. [`TextReader`] reads a whole body of it, by the rules in [`ndjson`]. The
//! events of all formats go into a [`Sink`]. Any other input takes these steps:
//!
//! | step | module | result |
//! |---|---|---|
//! | [`Options::recognise`] inspects the first [`HEAD_BYTES`] | `detect` | a [`Plan`]: stages and a [`Layout`] |
//! | stages rewrite the stream (UTF-16, line ends, JSON arrays, XML) | `stages`, `formats` | one record per line |
//! | lines that belong together are joined | `joins` | one request per line |
//! | the layout unwraps and splits each line (table, JSON object, log) | `layout`, `reader`, `kinds`, `mapped`, `formats` | cells |
//! | rules parse the cells as the user's [`Options`] say | `rules`, `cells` | events, [`Rejections`] and counts of what is [`LeftOut`] |
//!
//! The last two steps, and [`ndjson`], are the `reference` reader. Most lines skip it, because the `executor` remembers its results.
//!
//! Stages run in order over the whole input, in bounded memory. Chunks of lines can be parsed in parallel, and parsing a chunk again
//! gives the same result. This crate opens no files and has no clock of its own, so nodes and the command line share it.
//!
//! Ambiguous input is rejected with a message that shows each interpretation and the option that selects one.

mod annotation;
mod app_names;
mod call_labels;
pub mod calls;
mod cells;
mod charset;
mod columns;
mod detect;
mod doubts;
pub mod example;
mod executor;
mod expired;
mod formats;
mod joins;
mod json;
mod json_members;
mod kinds;
mod label_numbers;
mod labels;
mod layout;
mod left_out;
mod losses;
mod lost_lines;
mod mapped;
mod media;
mod named_field;
pub mod ndjson;
mod option_table;
mod option_values;
mod optional;
mod options;
mod outcome;
mod reader;
mod reason;
mod record;
mod reference;
mod rejections;
mod requests;
mod rules;
pub mod sampling;
mod scanner;
mod sink;
pub mod spans;
mod stages;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod unread;
mod vector;
mod watch;

pub use cells::clock::Clock;
pub use detect::archive::Archive;
pub use detect::unsupported::{PARQUET_MAGIC, compression_of};
pub use detect::{DetectError, HEAD_BYTES, Plan, Records, has_own_names};
pub use executor::Series;
pub use expired::Expired;
pub use formats::rows::ColumnsChange;
pub use joins::Unfinished;
pub use layout::{Encoded, Layout};
pub use left_out::{LeftOut, LeftOutSummary};
pub use losses::Rejected;
pub use lost_lines::LostLines;
pub use media::{Encoding, Format, look_up};
pub use named_field::NamedField;
pub use option_table::{EXCLUDES_MAX, OptionShape, ReaderOption};
pub use option_values::{DateOrder, DecimalMark, OptionStyle, Unit};
pub use options::{FieldFilter, LABEL_FIELDS_MAX, LabelField, Options, RoutePattern};
pub use outcome::ErrorStatuses;
pub use reason::{Field, Reason};
pub use rejections::{REJECTIONS_LISTED_MAX, Rejections};
pub use scanner::Scanner;
pub use sink::{Batches, KeptFields, Sink};
pub use stages::HELD_BYTES_MAX;
pub use syntax::BYTE_ORDER_MARK;
pub use text::TextReader;
pub use watch::Watch;
