//! Removes the members that were replaced at their own address, such as a pod that has lost its volume.
//!
//! The controller moves the replicas of such a member immediately, because a move can be undone. A removal cannot be undone, and so waits
//! for `replace_after`. Until then, an operator can still mount a forgotten disk, and `hourmark remove NAME` still means the old node.

use super::{controller, removal};
use crate::membership::command::Command;
use crate::membership::silence::Silence;
use crate::node::Node;
use cluster_base::GroupId;
use std::sync::Arc;
use tokio::time::Instant;

/// Runs until the node stops. Every node runs the timers, so that a new leader does not have to restart the wait.
pub async fn run(node: Arc<Node>) {
    let Some(after) = node.config().replace_after else { return };
    let mut silence = Silence::default();
    loop {
        node.next_tick(node.config().report_interval).await;
        let state = node.state();
        silence.update(Instant::now(), node.replaced().into_iter());
        if node.leaderships.of(GroupId::METADATA).is_none() {
            continue;
        }
        let due = silence.longer_than(after, Instant::now());
        if let Some(id) = due.into_iter().find(|id| !removal::is_needed(&node, &state, *id)) {
            tracing::info!(node = %node.label(id), "removing a node that was replaced at its address");
            controller::propose(&node, &Command::RemoveDrained { id, base: state.placement_version }).await;
        }
    }
}
