//! The port for Kafka producers, and the routes that show what became of their records. `hourmark-kafka` speaks the protocol.

mod bad_records;
mod port;
mod records;

pub use bad_records::endpoints;
pub use port::Server;
pub use records::record_endpoints;
