//! The port for Kafka producers, and the route that shows their bad records. `hourmark-kafka` speaks the protocol.

mod bad_records;
mod port;

pub use bad_records::endpoints;
pub use port::Server;
