//! Outgoing calls: the names of their targets and operations, and their JSON format.

mod address;
mod json;
mod peer;
mod statement;

pub use json::read_json;
pub use peer::Peer;
