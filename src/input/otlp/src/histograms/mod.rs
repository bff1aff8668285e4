//! Turns the request histograms of switched apps into events. Equal events share a row, so the cost depends on the buckets.
//!
//! ```text
//!  body ─▶ survey ───────────▶ the node widens ─▶ collected ─────▶ division ─────▶ export ─▶ Intake
//!          checks the points   the stored bounds  keeps the points  rows and pieces  makes the events
//! ```
//!
//! `survey` and `collected` walk the body with `resources`. `protobuf` and `json` decode its points, `point` checks them, and `values`
//! chooses the response times. `scraped` lets the points that a source has read take the same way.

mod attributes;
#[cfg(test)]
mod cases;
mod collected;
#[cfg(test)]
mod costs;
mod division;
mod export;
mod flaw;
mod json;
#[cfg(test)]
mod losses;
mod point;
mod protobuf;
mod resources;
mod scopes;
mod scraped;
mod survey;
#[cfg(test)]
mod tests;
mod values;

pub use attributes::Shown;
pub use export::export;
pub use flaw::Flaw;
pub use resources::unit_ns;
pub use scraped::{Conversion, ScrapedEvents, ScrapedPoint, repeated_scopes, scraped_instance};
pub use survey::{Survey, survey};
