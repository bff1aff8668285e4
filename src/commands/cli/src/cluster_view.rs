//! The response of `GET /v1/cluster`, and whether it describes a complete cluster.

pub use hourmark_admin_api::{
    ClusterResponse as ClusterView, NodeResponse as NodeView, PartitionResponse as PartitionView,
};
use hourmark_client::{Client, Error};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long to wait for node names. They only improve a message, so they must not hold up a command.
const NAMES_TIMEOUT: Duration = Duration::from_secs(2);

/// The names of a cluster's nodes by number, for output that people read.
#[derive(Debug, Default)]
pub struct NodeNames(BTreeMap<u64, String>);

impl NodeNames {
    /// Collects the names from a view.
    pub fn of(view: &ClusterView) -> NodeNames {
        NodeNames(view.nodes.iter().map(|node| (node.id, node.name.clone())).collect())
    }

    /// Requests the names from the cluster. If the request fails, all nodes are shown by number.
    pub async fn fetch(client: &Client) -> NodeNames {
        fetch(client, NAMES_TIMEOUT).await.map(|view| NodeNames::of(&view)).unwrap_or_default()
    }

    /// Returns the name of a node. The number is added if several nodes have that name.
    pub fn name(&self, id: u64) -> String {
        match self.0.get(&id) {
            Some(name) if self.0.values().filter(|other| *other == name).count() == 1 => name.clone(),
            _ => self.name_and_number(id),
        }
    }

    /// Returns text like `node-3 (node 2)`, or only `node 2` if the name is unknown.
    pub fn name_and_number(&self, id: u64) -> String {
        match self.0.get(&id) {
            Some(name) => format!("{name} (node {id})"),
            None => format!("node {id}"),
        }
    }
}

/// Fetches the view from any of the client's servers, within `timeout`.
pub async fn fetch(client: &Client, timeout: Duration) -> Result<ClusterView, Error> {
    client.ask("/v1/cluster", timeout).await
}

/// Says what the cluster still lacks; `None` when `nodes` nodes are alive, and every partition has a leader and all its
/// replicas.
pub fn missing(view: &ClusterView, nodes: usize) -> Option<String> {
    let alive = view.nodes.iter().filter(|node| node.alive).count();
    if alive < nodes || alive < view.nodes.len() {
        return Some(format!("{alive} of {} nodes are alive", nodes.max(view.nodes.len())));
    }
    let wanted = nodes.min(view.settings.replication_factor.into());
    let is_full = |partition: &&PartitionView| partition.replicas.len() >= wanted;
    let (all, led) = (view.partitions.len(), led(view));
    let full = view.partitions.iter().filter(is_full).count();
    if all == 0 {
        return Some("the partitions have not been created yet".into());
    }
    if led < all {
        return Some(format!("{led} of {all} partitions have a leader"));
    }
    (full < all).then(|| format!("{full} of {all} partitions have {wanted} caught-up replicas"))
}

/// Says which node leads at least two partitions more than another; `None` if none does.
pub fn uneven(view: &ClusterView) -> Option<String> {
    let leads = |node: &NodeView| view.partitions.iter().filter(|partition| partition.leader == Some(node.id)).count();
    let counts: Vec<usize> = view.nodes.iter().map(leads).collect();
    let (least, most) = (counts.iter().min()?, counts.iter().max()?);
    (least + 2 <= *most).then(|| format!("one node leads {most} partitions and another leads {least}"))
}

/// HTTP addresses of all nodes that lead a partition.
pub fn leaders(view: &ClusterView) -> Vec<String> {
    let leads = |node: &&NodeView| view.partitions.iter().any(|partition| partition.leader == Some(node.id));
    view.nodes.iter().filter(leads).map(|node| node.http_addr.clone()).collect()
}

/// The number of partitions with a leader.
pub fn led(view: &ClusterView) -> usize {
    view.partitions.iter().filter(|partition| partition.leader.is_some()).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(alive: [bool; 3], leader: Option<u64>, replicas: &[u64]) -> ClusterView {
        let nodes: Vec<_> = (1..=3)
            .map(|id| serde_json::json!({"id": id, "name": "n", "http_addr": "h", "cluster_addr": "c", "alive": alive[id - 1]}))
            .collect();
        let partition = serde_json::json!({"id": 0, "leader": leader, "replicas": replicas, "term": 1});
        let settings = serde_json::json!({"replication_factor": 3});
        let view =
            serde_json::json!({"cluster_id": "c", "nodes": nodes, "partitions": [partition], "settings": settings});
        serde_json::from_value(view).unwrap()
    }

    #[test]
    fn a_node_is_shown_with_its_number_if_its_name_is_shared_or_unknown() {
        let names = NodeNames([(1, "a"), (2, "b"), (3, "b")].map(|(id, name)| (id, name.to_owned())).into());
        assert_eq!([1, 2, 4].map(|id| names.name(id)), ["a", "b (node 2)", "node 4"]);
        assert_eq!(names.name_and_number(1), "a (node 1)");
    }

    #[test]
    fn whole_means_all_alive_led_and_replicated() {
        assert_eq!(missing(&view([true; 3], Some(1), &[1, 2, 3]), 3), None);
        assert_eq!(missing(&view([true, true, false], Some(1), &[1, 2, 3]), 3).unwrap(), "2 of 3 nodes are alive");
        assert_eq!(missing(&view([true; 3], None, &[1, 2, 3]), 3).unwrap(), "0 of 1 partitions have a leader");
        assert_eq!(
            missing(&view([true; 3], Some(1), &[1, 2]), 3).unwrap(),
            "0 of 1 partitions have 3 caught-up replicas"
        );
        assert_eq!(missing(&view([true; 3], Some(1), &[1, 2, 3]), 5).unwrap(), "3 of 5 nodes are alive");
    }
}
