//! Counts cumulative histograms, from OTLP and from Prometheus, by subtracting only from points that have counted.
//!
//! ```text
//!  samples ─┐
//!           ├─▶ processes ──▶ run ─────────▶ stream ───────▶ subtraction ─▶ counting
//!  stored ──┘   whose sample  are the new    what has risen  events and     stores both, or reads
//!               is it?        streams new?   or fallen?      new points     the points again
//! ```
//!
//! A *sample* is what a process has shown at one time: a scrape, or its points in an export. A *stream* is one of its histograms. The
//! partition of the app stores the last counted point of each stream, and replaces it together with the events of the difference. So:
//!
//! 1. **Nothing is invented.** A sample that is repeated, older or from a second replica adds at most its increase.
//! 2. **Nothing vanishes.** Requests that may have counted before are stored as lost.
//! 3. **A gap heals.** The next sample of a stream brings what a missed one had.
//!
//! Everything but `counting` is pure. `docs/internals/decisions/0045-store-the-last-counted-point.md` has the alternatives.

mod counting;
mod processes;
mod run;
mod sample;
mod stored;
mod stream;
mod subtraction;
#[cfg(test)]
mod tests;

pub use counting::{Counted, Counting, Samples};
pub use processes::are_of_one_process;
pub use sample::{Gain, Kind, LOOK_BACK_MS, Name, Reading, Requests, Role, Sample, YOUNG_MS, total};
pub use subtraction::{Origin, Skipped, Subtraction};
