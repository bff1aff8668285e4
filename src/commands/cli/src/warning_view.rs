//! The warnings of all nodes, for `status` and for commands that wait in vain.

use crate::cluster_view::{self, ClusterView, NodeNames, NodeView};
use futures::future::join_all;
use hourmark_admin_api::{METADATA_UNAVAILABLE, NodeState, NodeWarnings};
use hourmark_client::Client;
use std::collections::BTreeSet;
use std::time::Duration;

const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// The codes of the warnings with which no node should be stopped.
const PROBLEMS: [&str; 3] = ["founders_missing", "certificate_mismatch", METADATA_UNAVAILABLE];

/// A warning as it is printed.
pub struct Warning {
    /// It begins with the name of its node, unless it concerns the whole cluster.
    pub text: String,
    /// Whether it fails `status --check`.
    pub is_problem: bool,
    /// Whether the node that has described the cluster says that the metadata group has no leader.
    pub is_metadata_outage: bool,
}

/// Asks each running node.
pub async fn fetch(client: &Client, view: &ClusterView) -> Vec<Warning> {
    let names = &NodeNames::of(view);
    let asked = view.nodes.iter().filter(|node| node.alive);
    let responses = asked.map(|node| async move {
        let of_node = client.of_node(&node.http_addr, &view.security).ok()?;
        // `status` reports a node that does not respond as a problem of its own.
        let response: NodeWarnings = of_node.ask("/v1/cluster/warnings", NODE_TIMEOUT).await.ok()?;
        let name = names.name_and_number(node.id);
        Some(response.warnings.into_iter().map(move |warning| Warning {
            is_problem: PROBLEMS.contains(&warning.code.as_str()),
            is_metadata_outage: warning.code == METADATA_UNAVAILABLE && node.id == view.node_id,
            text: match warning.node {
                Some(_) => format!("{name}: {}", warning.detail),
                None => warning.detail,
            },
        }))
    });
    let mut seen = BTreeSet::new();
    join_all(responses)
        .await
        .into_iter()
        .flatten()
        .flatten()
        .filter(|warning| seen.insert(warning.text.clone()))
        .collect()
}

/// Returns whether a node is down, and has lost both its share of the partitions and its address to other nodes. `is_led` says whether
/// all partitions and the metadata have a leader. Otherwise they may still need the node's disk.
pub fn is_replaced(view: &ClusterView, old: &NodeView, is_led: bool) -> bool {
    let is_successor = |new: &NodeView| new.alive && new.cluster_addr == old.cluster_addr;
    is_led && !old.alive && old.standing != NodeState::Active && view.nodes.iter().any(is_successor)
}

/// Returns whether all partitions and the metadata have a leader.
pub fn is_led(view: &ClusterView, warnings: &[Warning]) -> bool {
    cluster_view::led(view) == view.partitions.len() && !warnings.iter().any(|warning| warning.is_metadata_outage)
}

/// Explains each node that is down while another one runs under its name.
pub fn shared_names(view: &ClusterView, is_led: bool) -> impl Iterator<Item = String> {
    view.nodes.iter().filter(|node| !node.alive).filter_map(move |down| {
        let running = view.nodes.iter().find(|other| other.alive && other.name == down.name)?;
        let remedy = match is_replaced(view, down, is_led) {
            true => "If it is, the cluster removes the node that is down after `replace_after`".to_owned(),
            false if is_led => format!("If it is, remove the node that is down with `hourmark remove {} --force`", down.id),
            false => format!("Keep the disk of node {}: the cluster lacks a majority, and may need it", down.id),
        };
        Some(format!(
            "nodes {} and {} are both named {}, because one of them joined with an empty data directory. Check that the right disk \
             is mounted. {remedy}",
            down.id,
            running.id,
            down.name,
        ))
    })
}
