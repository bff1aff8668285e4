//! Runs the stages, bounds their work, and records what they could not check.

pub(crate) mod evaluator;
pub(crate) mod latest;
pub(crate) mod own_outages;
pub(crate) mod skipped_apps;
pub(crate) mod stages;
pub(crate) mod telemetry;
pub(crate) mod turns;
