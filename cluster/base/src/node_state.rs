//! The place of a node in its cluster, which both the log and the API report.

use serde::{Deserialize, Serialize};

/// Whether a node belongs to the cluster, and whether it should hold partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// It holds its share of the partitions.
    Active,
    /// It was unreachable for so long that its share went to others. It gets a share again when it returns.
    Away,
    /// An operator wants its share to go to others.
    Draining,
    /// It has left for good.
    Left,
}
