//! The place of a node in its cluster, which both the log and the API report.

use serde::{Deserialize, Serialize};

/// Whether a node belongs to the cluster, and whether it should hold partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// The node holds its share of the partitions.
    Active,
    /// The node was unreachable for so long that its replicas moved to other nodes. The node gets replicas again when it returns.
    Away,
    /// An operator wants the node's replicas to move to other nodes.
    Draining,
    /// The node has left the cluster permanently.
    Left,
}
