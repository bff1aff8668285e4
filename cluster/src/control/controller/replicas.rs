//! Decides which nodes hold the replicas of each partition, and when an unreachable node is replaced.
//!
//! This module only proposes the decisions to the metadata group. [`super::group_members`] applies the decisions.

use super::propose;
use crate::membership::command::Command;
use crate::membership::silence::Silence;
use crate::membership::state::State;
use crate::node::Node;
use cluster_base::{NodeId, NodeState};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// Moves the replicas of a node that has been silent for too long to other nodes, and lets a node that has returned hold replicas again.
///
/// Returns whether the next placement must wait. The placement waits if a new node is about to replace another node, and should get no
/// other replicas first. The placement also waits if a new node is about to announce its zone.
pub(super) async fn replace(
    node: &Arc<Node>,
    silence: &mut Silence,
    newcomer_since: &mut Option<(usize, Instant)>,
) -> bool {
    let state = node.state();
    let is_there = |member| node.is_alive(member) && node.is_reached(member);
    silence.update(Instant::now(), state.members().into_iter().filter(|member| !is_there(*member)));
    // A node that has just joined may not have responded yet. Such a node gets as much time as any other node.
    let missed = silence.longer_than(node.config().alive_timeout, Instant::now());
    let is_expected =
        |member| is_there(member) || (!missed.contains(&member) && node.transport().last_answered(member).is_none());
    let has_successor = has_newcomer(&state, is_expected) && !cluster_base::planted::has("replaces-the-living");
    // Each node that joins restarts the wait, because an earlier response does not prove that its sender is still alive.
    let entered = state.nodes.len();
    let waiting = newcomer_since.filter(|(then, _)| *then == entered);
    *newcomer_since = has_successor.then(|| waiting.unwrap_or_else(|| (entered, Instant::now())));
    let since = newcomer_since.map(|(_, since)| since);
    let after = if has_successor { Some(node.config().alive_timeout) } else { node.config().replace_after };
    let mut silent = after.map(|after| silence.longer_than(after, Instant::now())).unwrap_or_default();
    // A node cannot return while another node listens at its address.
    silent.extend(node.superseded().intersection(&missed));
    if let Some((id, from, to)) = next_node_state(&state, &silent, is_there) {
        match to {
            NodeState::Away => {
                tracing::warn!(node = %node.label(id), "moving the replicas of an unreachable node to other nodes")
            }
            _ => tracing::info!(node = %node.label(id), "a replaced node is reachable again and will get replicas"),
        }
        propose(node, &Command::SetStanding { id, from, to }).await;
    }
    // A node that died a moment ago still counts as alive, so each node that could be replaced must respond once more.
    let state = node.state();
    let is_unsure = |id: &NodeId| *id != node.id() && node.transport().last_answered(*id) < since;
    let may_go = |id: NodeId| {
        next_node_state(&state, &BTreeSet::from([id]), |other| other != id && is_expected(other)).is_some()
    };
    let lacks_zone = !state.zones.0.is_empty() && state.takers().iter().any(|id| !state.zones.0.contains_key(id));
    let awaits_zone = lacks_zone && since.is_some_and(|since| since.elapsed() < node.config().alive_timeout);
    awaits_zone
        || (has_successor && state.takers().into_iter().filter(|id| is_unsure(id) || !is_there(*id)).any(may_go))
}

/// Returns whether a node is about to get its first replicas. Such a node should first take over the replicas of a silent node.
pub(super) fn has_newcomer(state: &State, is_there: impl Fn(NodeId) -> bool) -> bool {
    let is_idle = |taker: &NodeId| is_there(*taker) && !state.placement.values().any(|holders| holders.contains(taker));
    state.takers().iter().any(is_idle) && state.next_placement().is_some_and(|placement| placement != state.placement)
}

/// Returns a node whose state should change, with its current and its next state.
///
/// A silent node keeps its replicas if no other node could take over: two replicas and a third that may return are better than two. A
/// silent node also keeps its replicas if it has the only replica of a partition, which no other node could copy. A node without replicas
/// can always go, so that it gets none.
pub(super) fn next_node_state(
    state: &State,
    silent: &BTreeSet<NodeId>,
    is_alive: impl Fn(NodeId) -> bool,
) -> Option<(NodeId, NodeState, NodeState)> {
    let replicas = usize::from(state.cluster.as_ref()?.replication_factor);
    let is_back = |id: &NodeId| state.node_state(*id) == NodeState::Away && is_alive(*id);
    if let Some(back) = state.members().into_iter().find(is_back) {
        return Some((back, NodeState::Away, NodeState::Active));
    }
    let takers = state.takers();
    let others = takers.iter().filter(|id| is_alive(**id)).count();
    let has_only_copy = |id: NodeId| state.placement.values().any(|holders| *holders == [id]);
    let is_dispensable = |id: NodeId| (others >= replicas && !has_only_copy(id)) || state.placed_on(id).is_empty();
    let may_go = |id: &NodeId| silent.contains(id) && state.node_state(*id) == NodeState::Active && is_dispensable(*id);
    takers.into_iter().find(may_go).map(|gone| (gone, NodeState::Active, NodeState::Away))
}

/// Proposes a new placement if the nodes have changed.
pub(super) async fn place(node: &Arc<Node>) {
    let state = node.state();
    let Some(placement) = state.next_placement() else { return };
    if placement != state.placement {
        tracing::info!(nodes = state.takers().len(), "reassigning partitions to nodes");
        propose(node, &Command::Place { base: state.placement_version, placement }).await;
    }
}
