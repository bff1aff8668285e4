//! Raises the feature level, which selects the entries, fields and requests that all members understand.
//!
//! Each node reports the level of its build. When all members have reported a higher level than the cluster has, the metadata leader raises
//! the cluster's level. The level never decreases. A node with a lower level is not admitted, or stops.

use crate::control::{controller, encryption};
use crate::membership::command::Command;
use crate::node::Node;
use cluster_base::{GroupId, NodeState};
use std::sync::Arc;

/// Raises the level whenever this node leads the metadata group and all members support a higher level.
pub async fn run(node: Arc<Node>) {
    loop {
        tokio::time::sleep(node.config().report_interval).await;
        if let Err(reason) = check_own(&node) {
            return node.environment().tasks.fail(reason);
        }
        if node.leaderships.of(GroupId::METADATA).is_some() {
            raise(&node).await;
        }
    }
}

/// Raises the cluster's level to the highest level that all members support.
pub async fn raise(node: &Arc<Node>) {
    let state = node.state();
    // A node that was removed may still hold replicas.
    let present = state.nodes.keys().filter(|id| state.node_state(**id) != NodeState::Left || node.is_alive(**id));
    let common = present.map(|id| node.build_of(*id).map(|build| build.feature_level)).min().flatten();
    if let Some(level) = common.filter(|common| *common > state.features.level) {
        tracing::info!(feature_level = level, "raising the cluster's feature level, because all nodes support it");
        controller::propose(node, &Command::RaiseLevel { level, members: state.members() }).await;
    }
}

/// Fails if this build is too old for the cluster, or if this node lacks the certificate that the cluster requires.
pub fn check_own(node: &Node) -> Result<(), String> {
    let (own, level) = (node.config().build.feature_level, node.state().features.level);
    if own >= level {
        return encryption::check_own(node.config(), &node.state(), node.id());
    }
    Err(format!(
        "this version is too old for the cluster: it supports feature level {own}, but the cluster uses level \
         {level}; upgrade this node"
    ))
}
