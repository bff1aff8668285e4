//! Sends the heartbeats of all groups that this node leads at the same moment.
//!
//! Waking a thread and writing to a socket cost far more than a heartbeat itself. The transport combines the frames that are queued
//! together, so two nodes exchange about one write and one response for each interval, however many groups they share.

use crate::node::Node;
use std::sync::Arc;

/// Runs until the node stops.
pub async fn run(node: Arc<Node>) {
    loop {
        node.next_tick(node.config().heartbeat_interval).await;
        for replica in node.replicas() {
            replica.inner.group.send_heartbeats();
        }
    }
}
