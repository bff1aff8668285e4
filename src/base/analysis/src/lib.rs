//! The calculations that queries and the detector share, so that a result and an incident never disagree. Pure.

pub mod deploys;
pub mod good_requests;
pub mod place;
pub mod significance;
pub mod topology;
