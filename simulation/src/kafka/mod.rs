//! The other side of Kafka's protocol: a client for producers, and the brokers that a source reads. It shares no code with the codec that
//! it tests, and speaks one version of each API.
//!
//! A message that is too short makes the simulator panic, because the simulated network never corrupts bytes.
//!
//! Source: "Kafka protocol guide", <https://kafka.apache.org/protocol>.

pub mod brokers;
mod connection;
mod topic;
mod wire;

pub use connection::Connection;
pub use topic::{Ending, Topic};
pub use wire::{BatchHeader, TOPIC};
