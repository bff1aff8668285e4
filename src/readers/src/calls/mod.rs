//! Outgoing calls: the names of their targets, and their JSON format.

mod address;
mod json;
mod peer;

pub use json::read_json;
pub use peer::Peer;
