//! Finds out whether this node has joined a first node that had started without its disk.
//!
//! The nodes of the real cluster call only that first node, so this node has to ask them. This node knows their addresses only from
//! `--join`.

use crate::membership::join;
use crate::node::Node;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// Runs while the cluster has only this node and the first node. A larger cluster does not ask, because many `--join` lists keep the
/// addresses of nodes that were replaced long ago.
pub async fn watch_other_addresses(node: Arc<Node>) {
    let timeout = node.config().startup_reply_timeout();
    while node.config().founding_wait.is_some() && node.state().nodes.len() <= 2 {
        for address in node.unknown_addresses() {
            let cluster = join::cluster_at(node.environment(), node.transport().gate(), address, timeout).await;
            if let Some(other) = cluster.filter(|cluster| *cluster != node.cluster) {
                return node.note_conflict(other);
            }
        }
        sleep(LOOK_INTERVAL).await;
    }
}
