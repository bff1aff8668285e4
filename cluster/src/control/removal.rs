//! Removes a node once the cluster can continue without it.
//!
//! A removal cannot be undone, and a removed node cannot start again. So the node is drained first, and stays a member while any group
//! counts its vote. An interrupted removal leaves only a draining node.

use crate::membership::command::{Command, Outcome};
use crate::membership::machine;
use crate::membership::state::State;
use crate::node::Node;
use crate::partition::AppendError;
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, NodeId, NodeState, planted};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often to check whether enough nodes have responded.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The most groups that a message lists.
const GROUPS_LISTED_MAX: usize = 8;

/// Drains a node, and removes the node once no group needs it. Returns false if the node is unknown, or if no other node can hold its
/// replicas.
pub async fn remove(node: &Node, id: NodeId, deadline: Instant) -> Result<bool, AppendError> {
    if planted::has("removes-needed-node") {
        return decide(node, &Command::RemoveNode { id }, deadline).await;
    }
    for from in [NodeState::Active, NodeState::Away] {
        if decide(node, &Command::SetStanding { id, from, to: NodeState::Draining }, deadline).await? {
            break;
        }
    }
    let drained = Instant::now();
    loop {
        let state = node.state();
        if !state.nodes.contains_key(&id) || state.takers().contains(&id) {
            return Ok(false);
        }
        if state.node_state(id) == NodeState::Left {
            return Ok(true);
        }
        if groups_that_need(node, &state, id, drained.elapsed()).is_empty() {
            let command = Command::RemoveDrained { id, base: state.placement_version };
            if decide(node, &command, deadline).await? {
                return Ok(true);
            }
        }
        if Instant::now() >= deadline {
            return Err(AppendError::Deadline);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether any group counts on a node, or may do so.
pub fn is_needed(node: &Node, state: &State, id: NodeId) -> bool {
    !groups_that_need(node, state, id, Duration::MAX).is_empty()
}

/// Describes what the removal of a node is waiting for. Returns `None` if the node is not draining, or if no group needs the node.
pub fn pending(node: &Node, id: NodeId) -> Option<String> {
    let state = node.state();
    let groups = groups_that_need(node, &state, id, Duration::MAX);
    if state.node_state(id) != NodeState::Draining || groups.is_empty() {
        return None;
    }
    let mut names: Vec<String> =
        groups.iter().take(GROUPS_LISTED_MAX).map(|group| GroupLabel(*group).to_string()).collect();
    names.extend((groups.len() > names.len()).then(|| format!("and {} more", groups.len() - names.len())));
    let mut text = format!("{} is still needed by {}", node.label(id), names.join(", "));
    let down = state.takers().into_iter().filter(|other| !node.is_alive(*other));
    let down: Vec<String> = down.map(|other| node.label(other).to_string()).collect();
    if !down.is_empty() {
        text += &format!("; this may not finish while these nodes are down: {}", down.join(", "));
    }
    Some(text)
}

/// Proposes a command, and returns whether the command was accepted. Waits until this node has applied the command, unless this node has
/// been removed.
pub async fn decide(node: &Node, command: &Command, deadline: Instant) -> Result<bool, AppendError> {
    let appended = node.append(GroupId::METADATA, machine::encode_command(command), deadline).await?;
    let applied = || node.replica_of(GroupId::METADATA)?.view().applied.map(|applied| applied.offset);
    while applied() < Some(appended.offset) && !node.has_left() {
        if Instant::now() >= deadline {
            return Err(AppendError::Deadline);
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(machine::decode_outcome(&appended.answer).is_ok_and(|outcome| outcome == Outcome::Done))
}

/// Returns the groups in which node `id` votes or may get a vote, and the groups that have no report within `age_max`.
fn groups_that_need(node: &Node, state: &State, id: NodeId, age_max: Duration) -> Vec<GroupId> {
    // A node with an older placement could become the leader, and add the drained node again.
    let is_behind = |other: &NodeId| {
        node.is_alive(*other)
            && node.reports.applied(*other).is_some_and(|applied| applied.placement_version < state.placement_version)
    };
    let behind: BTreeSet<NodeId> = state.members().into_iter().filter(is_behind).collect();
    let mut reports = node.reports.fresh(age_max.min(node.config().alive_timeout));
    reports.insert(node.id(), node.report());

    let mut groups = Vec::new();
    let metadata = node.replica_of(GroupId::METADATA).map(|replica| replica.view());
    if metadata.is_none_or(|view| view.all_voters().contains(&id) || view.committed_voters.contains(&id)) {
        groups.push(GroupId::METADATA);
    }
    for (partition, placed) in &state.placement {
        let led = reports.values().flat_map(|report| &report.led).filter(|led| led.partition == *partition);
        let is_released = led
            .max_by_key(|led| led.term)
            .is_some_and(|led| !led.is_member(id) && !led.voters.iter().any(|voter| behind.contains(voter)));
        if placed.contains(&id) || !is_released {
            groups.push(GroupId::from(*partition));
        }
    }
    groups
}

/// Returns the nodes that must be running before `removed` can be removed; empty if the removal is safe.
///
/// Only nodes that respond after the call count as running, because a node that died a moment ago still counts as alive. So the call takes
/// one report interval if the removal is safe, and `alive_timeout` otherwise.
pub async fn missing_nodes(node: &Node, removed: NodeId) -> BTreeSet<NodeId> {
    let called = Instant::now();
    loop {
        let state = node.state();
        let is_running = |id: NodeId| id == node.id() || node.transport().last_answered(id) >= Some(called);
        let stays = |id: NodeId| id != removed && state.node_state(id) != NodeState::Left;
        let groups = state.placement.keys().map(|partition| GroupId::from(*partition)).chain([GroupId::METADATA]);
        let mut missing = BTreeSet::new();
        for voters in groups.flat_map(|group| voter_sets(node, group)) {
            if voters.contains(&removed) && !keeps_majority(&voters, stays, is_running) {
                missing.extend(voters.into_iter().filter(|id| !is_running(*id)));
            }
        }
        if missing.is_empty() || called.elapsed() >= node.config().alive_timeout {
            return missing;
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the voters of a group, which are two sets during a membership change. Falls back to the placement if this node has neither a
/// replica nor a leader's report.
fn voter_sets(node: &Node, group: GroupId) -> Vec<BTreeSet<NodeId>> {
    if let Some(view) = node.replica_of(group).map(|replica| replica.view()).filter(|view| view.is_member(node.id())) {
        return view.voters;
    }
    let Some(partition) = group.partition() else { return Vec::new() };
    let reports = node.all_reports();
    let led = reports.values().flat_map(|report| &report.led).filter(|led| led.partition == partition);
    let reported = led.max_by_key(|led| led.term).map(|led| led.voters.clone());
    let voters = reported.or_else(|| node.state().placement.get(&partition).cloned());
    vec![voters.into_iter().flatten().collect()]
}

/// Returns whether the current voters can commit the change, and the remaining voters can continue afterwards. If no voter remains, the
/// replica moves to another node before the removed node stops.
fn keeps_majority(
    voters: &BTreeSet<NodeId>,
    stays: impl Fn(NodeId) -> bool,
    is_running: impl Fn(NodeId) -> bool,
) -> bool {
    let has_majority = |set: &[NodeId]| 2 * set.iter().filter(|id| is_running(**id)).count() > set.len();
    let current: Vec<NodeId> = voters.iter().copied().collect();
    let remaining: Vec<NodeId> = voters.iter().copied().filter(|id| stays(*id)).collect();
    has_majority(&current) && (remaining.is_empty() || has_majority(&remaining))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_removal_needs_a_live_majority_before_and_after() {
        for (voters, removed, dead, is_safe) in [
            (3, 3, &[][..], true),
            (3, 3, &[3], true),
            (3, 3, &[2], false),
            (3, 3, &[2, 3], false),
            (2, 2, &[], true),
            (2, 2, &[2], false),
            (1, 1, &[], true),
            (1, 1, &[1], false),
            (5, 5, &[4], true),
            (5, 5, &[4, 5], true),
            (5, 5, &[3, 4], false),
        ] {
            let set = (1..=voters).map(NodeId).collect();
            let found = keeps_majority(&set, |id| id.0 != removed, |id| !dead.contains(&id.0));
            assert_eq!(found, is_safe, "{voters} voters, {removed} is removed, {dead:?} are dead");
        }
    }
}
