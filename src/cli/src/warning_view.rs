//! The warnings of all nodes, for `status` and for commands that wait in vain.

use crate::cluster_view::{ClusterView, NodeNames};
use futures::future::join_all;
use hourmark_api::NodeWarnings;
use hourmark_client::Client;
use hourmark_model::format::LEVEL_0_5;
use std::collections::BTreeSet;
use std::time::Duration;

const NODE_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks each running node that is new enough. A warning begins with the name of its node, unless it concerns the whole cluster.
pub async fn fetch(client: &Client, view: &ClusterView) -> Vec<String> {
    let names = &NodeNames::of(view);
    let asked = view.nodes.iter().filter(|node| node.alive && node.feature_level >= Some(LEVEL_0_5));
    let responses = asked.map(|node| async move {
        let of_node = client.of_node(&node.http_addr, &view.security).ok()?;
        // `status` reports a node that does not respond as a problem of its own.
        let response: NodeWarnings = of_node.ask("/v1/cluster/warnings", NODE_TIMEOUT).await.ok()?;
        let name = names.name_and_number(node.id);
        Some(response.warnings.into_iter().map(move |warning| match warning.node {
            Some(_) => format!("{name}: {}", warning.detail),
            None => warning.detail,
        }))
    });
    let mut seen = BTreeSet::new();
    join_all(responses).await.into_iter().flatten().flatten().filter(|text| seen.insert(text.clone())).collect()
}

/// Explains each node that is down while another one runs under its name.
pub fn shared_names(view: &ClusterView) -> impl Iterator<Item = String> {
    view.nodes.iter().filter(|node| !node.alive).filter_map(|down| {
        let running = view.nodes.iter().find(|other| other.alive && other.name == down.name)?;
        Some(format!(
            "nodes {old} and {} are both named {}, because one of them joined with an empty data directory. Check that the right disk \
             is mounted. If it is, remove the node that is down with `hourmark remove {old} --force`",
            running.id,
            down.name,
            old = down.id
        ))
    })
}
