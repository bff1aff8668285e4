//! Asks all nodes the same question.

use cluster::{Cluster, NodeId, Target};
use futures::future::join_all;
use hourmark_model::format::NodeRequest;
use hourmark_model::format::codec::{self, Reader};
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use tokio::time::Instant;

/// Sends a request without content to each live node that has a replica. Returns the responses that arrive before the deadline.
pub async fn ask_holders<T: DeserializeOwned>(
    cluster: &Cluster,
    request: NodeRequest,
    deadline: Instant,
) -> BTreeMap<NodeId, T> {
    let mut holders = BTreeMap::new();
    for partition in cluster.partitions() {
        holders.extend(cluster.holders(partition).into_iter().map(|node| (node, partition)));
    }
    holders.retain(|node, _| cluster.is_alive(*node));
    let version = request as u8;
    let requests = holders.into_iter().map(|(node, partition)| async move {
        let response =
            cluster.call(partition, Target::Node(node), codec::seal_value(version, &()), deadline).await.ok()?;
        Some((node, codec::open("response of a node", version, &response).and_then(Reader::last_value).ok()?))
    });
    join_all(requests).await.into_iter().flatten().collect()
}

/// Like [`ask_holders`], but also asks the live nodes without a replica, and does not retry.
pub async fn ask_all<T: DeserializeOwned>(
    cluster: &Cluster,
    request: NodeRequest,
    deadline: Instant,
) -> BTreeMap<NodeId, T> {
    let version = request as u8;
    let nodes = cluster.status().nodes.into_iter().map(|node| node.id).filter(|node| cluster.is_alive(*node));
    let requests = nodes.map(|node| async move {
        let response = cluster.call_node(node, codec::seal_value(version, &()), deadline).await?;
        Some((node, codec::open("response of a node", version, &response).and_then(Reader::last_value).ok()?))
    });
    join_all(requests).await.into_iter().flatten().collect()
}
