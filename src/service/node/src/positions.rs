//! Collects the positions of all replicas, for the dashboard.
//!
//! Between nodes, the request is a sealed layout (version 141, CRC32C) without content. The response has a list of [`Position`] in
//! postcard.

use super::peers;
use async_trait::async_trait;
use bytes::Bytes;
use cluster::{Cluster, GroupId};
use hourmark_admin_api::{ReplicaPosition, ReplicaPositions};
use hourmark_model::format::{NodeRequest, codec};
use hourmark_routes::admin::PositionSource;
use std::time::Duration;
use tokio::time::Instant;

/// A node that hangs must not hold up the page.
const CALL_TIMEOUT: Duration = Duration::from_secs(1);

/// The partition of a replica or none for the metadata, its term, and its applied offset.
type Position = (Option<u16>, u64, Option<u64>);

pub struct Positions(pub Cluster);

#[async_trait]
impl PositionSource for Positions {
    async fn positions(&self) -> ReplicaPositions {
        let cluster = &self.0;
        let mut by_node = peers::ask_holders(cluster, NodeRequest::Positions, Instant::now() + CALL_TIMEOUT).await;
        by_node.entry(cluster.node_id()).or_insert_with(|| own(cluster));
        let replicas = by_node.into_iter().flat_map(|(node, positions)| {
            let replica = move |(partition, term, applied_offset)| ReplicaPosition {
                node: node.0,
                partition,
                term,
                applied_offset,
            };
            positions.into_iter().map(replica)
        });
        ReplicaPositions {
            metadata_leader: cluster.status().metadata_leader.map(|node| node.0),
            replicas: replicas.collect(),
        }
    }
}

/// Responds to another node.
pub fn serve(cluster: &Cluster) -> Bytes {
    codec::seal_value(NodeRequest::Positions as u8, &own(cluster))
}

fn own(cluster: &Cluster) -> Vec<Position> {
    let groups = std::iter::once(GroupId::METADATA).chain(cluster.partitions().into_iter().map(GroupId::from));
    let position = |group: GroupId| {
        let (term, applied) = cluster.position(group)?;
        Some((group.partition().map(|partition| partition.0), term.0, applied.map(|offset| offset.0)))
    };
    groups.filter_map(position).collect()
}
