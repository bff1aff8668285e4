//! Turns the request histograms of switched apps into events. Equal events share a row, so the cost depends on the buckets.
//!
//! ```text
//!  body ─▶ survey ───────────▶ the node widens ─▶ collected ─────▶ division ─────▶ export ─▶ Intake
//!          checks the points   the stored bounds  keeps the points  rows and pieces  makes the events
//! ```
//!
//! `survey` and `collected` walk the body with `resources`. `protobuf` and `json` decode its points, `point` checks them, and `values`
//! chooses the response times. Cumulative points first become deltas in `cumulative`, which gets its samples from `pushed` for an
//! export, and from `scraped` for a source. `borrowed` gives times to the requests of counters.

mod attributes;
mod borrowed;
#[cfg(test)]
mod cases;
mod collected;
#[cfg(test)]
mod costs;
mod cumulative;
mod division;
mod export;
mod flaw;
mod identity;
mod json;
#[cfg(test)]
mod losses;
mod point;
mod protobuf;
mod pushed;
mod resources;
mod scopes;
mod scraped;
mod survey;
#[cfg(test)]
mod tests;
mod values;

pub use attributes::Shown;
pub use cumulative::{
    Counted, Counting, Kind, LOOK_BACK_MS, Name, Reading, Role, Sample, Samples, Skipped, Subtraction, YOUNG_MS,
    are_of_one_process,
};
pub use export::export;
pub use flaw::Flaw;
pub use identity::add_label;
pub use pushed::Export;
pub use resources::unit_ns;
pub use scraped::{ScrapedPoint, repeated_scopes, scraped_instance, shows_outcome};
pub use survey::{Survey, Witness, survey};
