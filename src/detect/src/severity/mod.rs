//! Decides whether a problem wakes someone.

pub(crate) mod harm;
pub(crate) mod toll;
