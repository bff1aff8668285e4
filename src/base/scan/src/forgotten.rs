//! The loss of minutes that a partition reports, so that the detector does not take it for silence.

use hourmark_model::domain::{AppId, Hour};
use serde::{Deserialize, Serialize};

/// The minutes that a partition has lost before their retention ended. It is stored and sent with postcard.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Forgotten {
    /// The first hour that still has its minutes.
    pub before: Hour,
    /// The apps with the most bytes in the newest minutes, the largest first, each with its share.
    pub largest: Vec<(AppId, f64)>,
}
