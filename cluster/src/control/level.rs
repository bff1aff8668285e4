//! Raises the feature level, which selects the entries, fields and requests that all members understand.
//!
//! Each node reports the level of its build. When all members have reported a higher level than the cluster has, the metadata leader raises
//! the cluster's level. The level never decreases. A node with a lower level is not admitted, or stops.
//!
//! A node opens no partition below its `feature_level_min`. The cluster reaches that level without its absent members, which stop when they
//! return with an older build. Otherwise, one dead member would keep a cluster down that was stopped for its upgrade.

use crate::control::{controller, encryption};
use crate::membership::command::Command;
use crate::node::Node;
use cluster_base::{GroupId, NodeId, NodeState};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// Time between log lines of a node that waits for its minimum level.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(5);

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
    let common = present(node).into_iter().map(|id| level_of(node, id)).min().flatten();
    if let Some(level) = common.filter(|common| *common > state.features.level) {
        tracing::info!(feature_level = level, "raising the cluster's feature level, because all nodes support it");
        controller::propose(node, &Command::RaiseLevel { level, members: state.members() }).await;
    }
}

/// Returns whether the cluster has this node's minimum level.
pub fn is_sufficient(node: &Node) -> bool {
    node.state().features.level >= node.config().feature_level_min
}

/// Waits until the cluster has this node's minimum level, and raises it to that level once no older node runs.
pub async fn require_minimum(node: &Arc<Node>) {
    let (config, started) = (node.config(), Instant::now());
    let level = config.feature_level_min;
    let mut logged = started;
    let mut states = node.machine.watch();
    while timeout(config.report_interval, states.wait_for(|state| state.features.level >= level)).await.is_err() {
        let is_old = |id: &NodeId| node.is_alive(*id) && level_of(node, *id) < Some(level);
        let old: Vec<String> = present(node).into_iter().filter(is_old).map(|id| node.label(id).to_string()).collect();
        let obstacle = if !old.is_empty() {
            format!(
                "these nodes are too old to run beside this version: {}; stop them and upgrade them, or first upgrade \
                 the cluster to a version with feature level {level}",
                old.join(", ")
            )
        } else if node.status().metadata_leader.is_none() {
            "the upgrade needs a majority of the nodes; start the others with this version".to_owned()
        } else {
            // Only after this time does silence show that a member is absent.
            if started.elapsed() >= config.alive_timeout {
                tracing::info!(feature_level = level, "raising the cluster's feature level without its absent nodes");
                controller::propose(node, &Command::RaiseLevel { level, members: node.state().members() }).await;
            }
            continue;
        };
        node.host().starting(&obstacle);
        if logged.elapsed() >= WAIT_LOG_INTERVAL {
            tracing::warn!("waiting, because {obstacle}");
            logged = Instant::now();
        }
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

/// Returns the members, and the removed nodes that are alive, because these may still hold replicas.
fn present(node: &Node) -> Vec<NodeId> {
    let state = node.state();
    state.nodes.keys().copied().filter(|id| state.node_state(*id) != NodeState::Left || node.is_alive(*id)).collect()
}

/// Returns the level that a node has reported.
fn level_of(node: &Node, id: NodeId) -> Option<u16> {
    node.build_of(id).map(|build| build.feature_level)
}
