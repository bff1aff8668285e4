//! Confirms or refutes each suspect with its minutes, today and on earlier days.

pub(crate) mod burn;
pub(crate) mod continuing;
pub(crate) mod coverage;
pub(crate) mod findings;
pub(crate) mod forgotten;
pub(crate) mod minutes;
pub(crate) mod mix;
pub(crate) mod rise;
mod spending;
pub(crate) mod traffic;
pub(crate) mod veto;
