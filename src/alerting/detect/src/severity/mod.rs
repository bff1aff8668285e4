//! Decides whether a problem wakes someone. `harm` and `loss` have the rules, `floor` says when an app should have traffic, and the other
//! modules read what the rules need.

pub(crate) mod floor;
pub(crate) mod harm;
pub(crate) mod judgment;
pub(crate) mod loss;
pub(crate) mod parts;
pub(crate) mod toll;
