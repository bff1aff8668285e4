//! Keeps a new cluster from accepting writes until its founders hold replicas.
//!
//! Each group begins with the first node as its only voter, so that node could acknowledge an entry that no other disk has. It therefore
//! rejects appends to partitions, and keeps their leaderships, until every group has enough voters. The file `identity` remembers this
//! across restarts. The number of founders comes from `--join`, so an operator can give up on a founder by shortening that list.

use crate::control::controller;
use crate::membership::founding::NewNode;
use crate::membership::identity::{self, Enrollment};
use crate::node::Node;
use cluster_base::GroupId;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::sleep;

/// The first writes of a cluster wait for this check, so it runs often.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Waits until every group has enough voters, and then lets the node accept writes.
pub async fn run(node: Arc<Node>) {
    while !are_present(&node) {
        sleep(CHECK_INTERVAL).await;
    }
    let member = Enrollment::Member { cluster: node.cluster, node: node.id() };
    match identity::write(node.environment(), member).await {
        Ok(()) => node.context.awaits_founders.store(false, Ordering::Relaxed),
        Err(error) => node.environment().tasks.fail(format!("cannot write the `identity` file: {error}")),
    }
}

/// Returns whether every group has as many voters as there are founders, or as many as it is meant to have.
fn are_present(node: &Node) -> bool {
    let state = node.state();
    let founders = NewNode::new(node.config(), &node.address.cluster).nodes.len();
    let needed = founders.min(state.cluster.as_ref().map_or(0, |cluster| cluster.replication_factor.into()));
    let metadata_wanted = controller::wanted(&state, GroupId::METADATA).map_or(0, |wanted| wanted.voters.len());
    let metadata_voters = node.replica_of(GroupId::METADATA).map_or(0, |replica| replica.view().committed_voters.len());
    metadata_voters >= needed.min(metadata_wanted)
        && node.status().partitions.iter().all(|partition| partition.voters.len() >= needed)
}
