//! Hourmark: response-time events in, exact rollups per app and UTC hour out.
//!
//! The product is the binary. This library is public only for the command line, and for the tests, fuzz targets and
//! measurements of this repository: it may change with every version. `node` connects all other modules; start there.

#![warn(clippy::print_stderr, reason = "`eprintln!` panics where nobody reads stderr any more")]

pub mod access;
pub mod admin;
pub mod aggregate;
pub mod client;
pub mod config;
mod dashboard;
pub mod domain;
pub mod format;
pub mod http;
pub mod ingest;
pub mod metrics;
pub mod node;
mod query;
pub mod rollup;
pub mod telemetry;
pub mod zone;
