//! Checks that the cluster can continue without a node, before that node is removed.
//!
//! A removal cannot be undone, and a removed node cannot start again. If the remaining nodes are not a live majority of a group, that
//! group can neither commit nor add members once the removed node has stopped.

use crate::node::Node;
use cluster_base::{GroupId, NodeId, NodeState};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often to check whether enough nodes have responded.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the nodes that must be running before `removed` can be removed; empty if the removal is safe.
///
/// Only nodes that respond after the call count as running, because a node that died a moment ago still counts as alive. That takes
/// one report interval if the removal is safe, and `alive_timeout` if it is not.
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

/// The voters of a group: two sets during a membership change. Without a replica or a leader to ask, the placement stands in.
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

/// Whether the current voters can commit the change, and those that stay can continue afterwards. If none stays, the replica moves
/// to another node before the removed node stops.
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
