//! A small Prometheus for a source to read: generated scrapes, and the three queries that a source sends. It shares no code with the
//! client that it tests. Any other query makes the simulator panic.
//!
//! Source: "HTTP API", <https://prometheus.io/docs/prometheus/latest/querying/api/>.

mod scrapes;
mod selector;
mod server;

pub use scrapes::{HISTORY, Scrapes, Totals};
pub use server::{serve, url};
