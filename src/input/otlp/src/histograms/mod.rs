//! Turns the request histograms of switched apps into ordinary events, one for each request.
//!
//! ```text
//!  body ─▶ survey ─────────────▶ the node widens ─▶ export ─▶ Intake::submit
//!          counts the requests   the stored bounds  makes the events
//! ```
//!
//! Both steps walk the body with `resources`. `protobuf` and `json` decode its points, `point` checks them, and `values` chooses the
//! response times.

mod attributes;
mod export;
mod json;
mod point;
mod protobuf;
mod resources;
mod survey;
#[cfg(test)]
mod tests;
mod values;

pub use export::export;
pub use point::Flaw;
pub use survey::{Survey, survey};
