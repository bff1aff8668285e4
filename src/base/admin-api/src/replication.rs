//! The response of `/v1/replication`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The replicas and the zones of the cluster, as seen by one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Replication {
    /// The number of replicas per partition, if the cluster has enough nodes.
    #[schema(example = 3)]
    pub factor: u8,
    /// The number of partitions.
    pub partitions: usize,
    /// How many partitions have exactly the replicas that they should have, all in sync.
    pub settled_partitions: usize,
    /// The zones of the nodes, sorted by name.
    pub zones: Vec<ZoneStatus>,
}

/// A group of nodes that can fail together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ZoneStatus {
    /// The value of `--zone`.
    #[schema(example = "eu-west-1a")]
    pub name: String,
    /// The IDs of its nodes.
    pub nodes: Vec<u64>,
    /// Whether every partition and the metadata have a majority of live voters outside this zone.
    pub survives_loss: bool,
}
