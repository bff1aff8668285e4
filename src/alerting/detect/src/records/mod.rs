//! What the cluster stores about problems, and what that means for a new one.

pub(crate) mod acknowledgement;
pub(crate) mod change;
pub(crate) mod incident;
pub(crate) mod incident_times;
pub(crate) mod known;
pub(crate) mod load;
pub(crate) mod notice;
pub(crate) mod objective;
pub(crate) mod origin;
