//! Reads rollups for the other stages.

pub(crate) mod history;
pub(crate) mod reader;
pub(crate) mod source;
