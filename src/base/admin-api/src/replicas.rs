//! The response of `/v1/cluster/replicas`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The replicas of the running nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplicaPositions {
    /// The ID of the node that leads the cluster's metadata, or null if none is known.
    #[schema(required, example = 1)]
    pub metadata_leader: Option<u64>,
    /// Sorted by node. During an upgrade, only the responding node is listed.
    pub replicas: Vec<ReplicaPosition>,
}

/// How far one replica has come.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplicaPosition {
    /// The ID of its node.
    #[schema(example = 1)]
    pub node: u64,
    /// Its partition, or null for the cluster's metadata.
    #[schema(required)]
    pub partition: Option<u16>,
    /// The newest Raft term that it knows. The term grows with each election.
    pub term: u64,
    /// The offset of the last entry that it has applied, or null if there is none.
    #[schema(required)]
    pub applied_offset: Option<u64>,
}
