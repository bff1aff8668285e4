//! The Prometheus servers of a run, for sources to read.
//!
//! `generator` makes the samples and answers queries, `regions` keeps its pods in step with the run, and `server` speaks HTTP.

mod generator;
mod regions;
mod server;

pub use generator::fleet::Totals;
pub use generator::process::add;
pub use regions::{ERASED_APP, Regions, Site};
pub use server::{serve, url};
