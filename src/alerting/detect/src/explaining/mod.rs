//! Attributes a finding to a route, a label or a deploy.

pub(crate) mod candidates;
pub(crate) mod cause;
