//! The statistics that all stages share. Pure.

pub(crate) mod burstiness;
pub(crate) mod recount;
pub(crate) mod statistics;
pub(crate) mod symptom;
pub(crate) mod usual;
