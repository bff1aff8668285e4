//! The rows of query results, and their formats. The server and the command line share them. No I/O.
//!
//! ```text
//!   Rollup ──▶ Numbers, Measured ──▶ Row ──▶ Table ──▶ JSON, NDJSON, CSV, Parquet
//! ```
//!
//! A statistic is a field of [`Numbers`] or [`Measured`], and a [`Cell`] in the same file. What a result says about itself is a
//! field of [`Caveats`].

mod apart;
mod caveats;
mod cell;
mod columnar;
mod comparison;
mod coverage;
pub mod csv;
mod gap;
pub mod histogram;
mod measured;
mod milliseconds;
mod notices;
mod numbers;
mod table;
mod times;
mod verdict;

pub use apart::LabelApart;
pub use caveats::{Caveats, Note, Notes, Topic, Wording, write_some};
pub use cell::{Cell, Row, Value, with_reference};
pub use columnar::GROUP_ROWS;
pub use comparison::{Change, Comparison, Direction, Judgement, Verdict};
pub use coverage::{Coverage, UnknownOutcomes};
pub use gap::{Gap, GapReason};
pub use measured::{ApdexResponse, BelowResponse, Measured, SloResponse, SloState, unflatten};
pub use milliseconds::Milliseconds;
pub use notices::notices;
pub use numbers::{Numbers, QuantileResponse, untimed_note};
pub use table::{Error, Format, Table, to_csv, write_json};
pub use times::{Cut, Incomplete, IncompleteReason, SelectedTime, Times};
pub use verdict::{Case, Missing, UndecidedReason, decide, overturned_by};
