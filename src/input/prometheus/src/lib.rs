//! Reads the request histograms of a Prometheus server into the log, so that each request counts once.
//!
//! ```text
//!  api, response ─▶ scrapes ─────────▶ rules ──────────────▶ events ─────────▶ hourmark_pull
//!  raw samples of   the histograms of  the new requests of   batches, for the  commits them with
//!  a time range     each scrape        each scrape: points   apps it owns      the range's end
//! ```
//!
//! Start at [`Reader::run`], or at `rules` for what counts. `range` asks for the samples that the rules need. A reader remembers nothing
//! about any series, because Prometheus has the previous sample of each.
//! `docs/internals/decisions/0043-pair-the-scrapes-of-prometheus.md` has the argument.

mod api;
mod events;
mod histogram;
mod labels;
mod ownership;
mod point;
mod preview;
mod progress;
mod range;
mod reader;
mod response;
mod rules;
mod scrapes;
#[cfg(test)]
mod tests;

pub use api::{Api, Transport};
pub use ownership::{Host, Periods, release};
pub use point::{HISTORY, LIVE, offset_at, time_of};
pub use preview::{Preview, preview};
pub use progress::Progress;
pub use reader::Reader;
pub use response::{RESPONSE_BYTES_MAX, Response};
