//! What makes frequent queries cheap. Every entry is checked against the current version, so no result is stale.

pub mod responses;
pub(crate) mod rollups;
pub(crate) mod single_flight;
