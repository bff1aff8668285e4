//! Reads the request histograms of a Prometheus server into the log, so that each request counts once.
//!
//! ```text
//!  pages, api, response ─▶ scrapes ─────────▶ samples ──────────────▶ hourmark_otlp::histograms::Counting
//!  raw samples of some     the histograms of  which of them count,    subtracts the last counted points, and
//!  instances               each scrape        and for which app       stores the new ones with the events
//! ```
//!
//! Start at [`Reader::run`]. Reading a scrape twice does no harm, and a missed one is made up for by the next. So a source's position is
//! only a bookmark. `docs/internals/decisions/0043-read-raw-samples-from-prometheus.md` has the alternatives.

mod api;
mod counters;
mod error;
mod exporters;
mod histogram;
mod horizon;
mod labels;
mod memory;
mod pages;
mod periods;
mod position;
mod preview;
mod progress;
mod reader;
mod response;
mod samples;
mod scrapes;
mod streams;
#[cfg(test)]
mod tests;
mod twins;

pub use api::{Api, Transport};
pub use error::Error;
pub use memory::Memory;
pub use periods::{Host, Periods, release};
pub use position::{HISTORY, LIVE, offset_at, positions, time_of};
pub use preview::{Preview, preview};
pub use progress::Progress;
pub use reader::Reader;
pub use response::Response;
