//! The port for Kafka producers, and the routes that show what became of their records. `hourmark-kafka` speaks the protocol.

mod bad_records;
mod port;
mod records;

pub use bad_records::endpoints;
pub use port::Server;
pub use records::record_endpoints;

use crate::api::{self, Row};

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    [api::rows(&[bad_records::ROUTES]), api::rows(&[records::ROUTES])].concat()
}
