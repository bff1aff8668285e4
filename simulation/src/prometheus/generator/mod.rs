//! Runs processes with known requests, and shows their samples through an unkind server with the API of Prometheus.
//!
//! ```text
//!  process ──────▶ samples ───────────────▶ view ──────────────────▶ server
//!  its counters    of two scrapers; each    either replica, thinned   the three queries
//!                  can be late or missing   or split over receivers   of a source
//! ```
//!
//! `fleet` drives the first two at random. The unit tests of `hourmark-prometheus` include this directory, so it must use nothing else of
//! the simulator, and nothing of the product.
//!
//! Source: "HTTP API", <https://prometheus.io/docs/prometheus/latest/querying/api/>.

pub mod fleet;
pub mod process;
pub mod samples;
mod selector;
pub mod server;
pub mod view;
