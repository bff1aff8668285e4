//! Computes the next step from a group's current members to the wanted members. Each step is safe by itself. Pure.

use crate::raft::View;
use cluster_base::NodeId;
use std::collections::BTreeSet;

/// The members that a group should have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Wanted {
    /// Members with a vote; not empty.
    pub voters: BTreeSet<NodeId>,
    /// Members without a vote.
    pub learners: BTreeSet<NodeId>,
}

/// A change of members.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Finish the change that a former leader began.
    Finish,
    /// Add a node without a vote.
    AddLearner(NodeId),
    /// Make exactly these nodes the voters.
    SetVoters(BTreeSet<NodeId>),
    /// Remove a node without a vote.
    RemoveLearner(NodeId),
    /// Hand leadership over to a voter, because this node is about to be removed.
    HandOver(NodeId),
}

/// Returns the next step for the leader of a group, or `None` if there is nothing to do now.
///
/// `is_alive` says whether a node's messages have arrived recently. `is_caught_up` says whether a node's log has all but the newest
/// entries. The rules are:
/// - Voters are added once they are caught up and alive.
/// - A new voter replaces a dead voter, and is never added beside it. The new node may die too, and two dead voters must not cost the group
///   its majority.
/// - Other voters are removed only in a step after which all wanted voters vote. So a group never has fewer voters than both its old and
///   its wanted number.
/// - A majority of the new set of voters must be reachable. The group would need that majority immediately, even to undo the change.
/// - A leader that is to be removed transfers its leadership first, so that the group does not have to wait for an election. A leader that
///   has lost its vote changes nothing.
pub fn next_step(
    own: NodeId,
    view: &View,
    wanted: &Wanted,
    is_alive: impl Fn(NodeId) -> bool,
    is_caught_up: impl Fn(NodeId) -> bool,
) -> Option<Step> {
    // This node was removed, and leads only until a voter has taken over. The next leader decides on further steps.
    if !view.voters.iter().any(|set| set.contains(&own)) {
        return None;
    }
    if view.voters.len() > 1 {
        return Some(Step::Finish);
    }
    let voters = view.voters.first()?;
    // Every new member is added as a learner first.
    let members = wanted.voters.union(&wanted.learners).copied();
    if let Some(missing) = members.into_iter().find(|node| !view.is_member(*node)) {
        return Some(Step::AddLearner(missing));
    }
    let may_lead = |node: &NodeId| is_alive(*node) && is_caught_up(*node);
    let next = next_voters(voters, &wanted.voters, |node| *node == own || is_alive(*node), may_lead);
    if next != *voters {
        let alive = next.iter().filter(|node| **node == own || is_alive(**node)).count();
        let change = if 2 * alive > next.len() { Some(Step::SetVoters(next.clone())) } else { None };
        if next.contains(&own) {
            return change;
        }
        let successor = voters.intersection(&next).copied().find(may_lead);
        return successor.map(Step::HandOver).or(change);
    }
    // The voters are as wanted, or cannot change yet. Remove the learners that are not wanted.
    let is_wanted = |node: &&NodeId| wanted.voters.contains(node) || wanted.learners.contains(node);
    view.learners.iter().find(|node| !is_wanted(node)).map(|node| Step::RemoveLearner(*node))
}

/// Returns the next set of voters on the way to `wanted`. Returns the current voters if the group has to wait.
fn next_voters(
    voters: &BTreeSet<NodeId>,
    wanted: &BTreeSet<NodeId>,
    is_alive: impl Fn(&NodeId) -> bool,
    is_ready: impl Fn(&NodeId) -> bool,
) -> BTreeSet<NodeId> {
    let new: Vec<NodeId> = wanted.difference(voters).copied().filter(is_ready).collect();
    let are_all_ready = new.len() == wanted.difference(voters).count();
    let is_careless = cluster_base::planted::has("adds-voter-beside-dead");
    let mut dead: Vec<NodeId> = voters.iter().copied().filter(|node| !is_alive(node) && !is_careless).collect();
    if are_all_ready && (new.is_empty() || !dead.iter().any(|node| wanted.contains(node))) {
        return wanted.clone();
    }

    let mut next = voters.clone();
    // The voters that are to leave anyway are replaced first.
    dead.sort_by_key(|node| wanted.contains(node));
    for (old, new) in dead.iter().zip(&new) {
        next.remove(old);
        next.insert(*new);
    }
    // A fourth voter would survive no more failures than three, so larger groups wait until all are ready.
    if dead.is_empty() {
        let size_max = if is_careless { wanted.len() } else { wanted.len().min(3) };
        next.extend(new.iter().take(size_max.saturating_sub(voters.len())));
    }
    next
}

/// Returns whether a group cannot survive a failure yet, and `node` is still to become one of its voters.
pub fn needs_vote_of(node: NodeId, view: &View, wanted: &Wanted) -> bool {
    wanted.voters.contains(&node) && view.voters.iter().any(|set| set.len() < 3 && !set.contains(&node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::Offset;

    fn set(ids: &[u64]) -> BTreeSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn wanted(voters: &[u64]) -> Wanted {
        Wanted { voters: set(voters), learners: set(&[]) }
    }

    /// A leader's view, and how far members' logs match.
    fn view(voters: &[&[u64]], learners: &[u64], matched: &[(u64, u64)]) -> View {
        View {
            is_leader: true,
            voters: voters.iter().map(|ids| set(ids)).collect(),
            learners: set(learners),
            matched: matched.iter().map(|(id, at)| (NodeId(*id), Some(Offset(*at)))).collect(),
            ..View::default()
        }
    }

    fn step(view: &View, wanted: &Wanted) -> Option<Step> {
        step_where(|_| true, view, wanted)
    }

    fn step_where(is_alive: impl Fn(NodeId) -> bool, view: &View, wanted: &Wanted) -> Option<Step> {
        next_step(NodeId(1), view, wanted, is_alive, |node| view.matched.get(&node) >= Some(&Some(Offset(990))))
    }

    #[test]
    fn a_small_group_needs_a_wanted_vote_until_its_change_is_complete() {
        let needs = |voters: &[&[u64]], node| needs_vote_of(NodeId(node), &view(voters, &[], &[]), &wanted(&[1, 2, 3]));
        assert!(needs(&[&[1]], 2));
        assert!(needs(&[&[1, 2]], 3));
        assert!(needs(&[&[1], &[1, 2, 3]], 3), "a joint configuration still depends on node 1");
        assert!(!needs(&[&[1, 2]], 2));
        assert!(!needs(&[&[1]], 4), "node 4 would wait forever");
        assert!(!needs(&[&[1, 2, 4]], 3), "replacing a node must not wait");
    }

    #[test]
    fn a_new_node_learns_first() {
        assert_eq!(step(&view(&[&[1]], &[], &[]), &wanted(&[1, 2])), Some(Step::AddLearner(NodeId(2))));
    }

    #[test]
    fn a_learner_far_behind_does_not_vote() {
        assert_eq!(step(&view(&[&[1]], &[2], &[(1, 1000), (2, 700)]), &wanted(&[1, 2])), None);
    }

    #[test]
    fn a_learner_that_caught_up_votes() {
        let now = view(&[&[1]], &[2], &[(1, 1000), (2, 990)]);
        assert_eq!(step(&now, &wanted(&[1, 2])), Some(Step::SetVoters(set(&[1, 2]))));
    }

    #[test]
    fn a_dead_learner_does_not_vote_even_if_nothing_was_written_since() {
        let now = view(&[&[1]], &[2], &[(1, 1000), (2, 1000)]);
        assert_eq!(step_where(|node| node != NodeId(2), &now, &wanted(&[1, 2])), None);
    }

    #[test]
    fn those_who_caught_up_do_not_wait_for_those_who_did_not() {
        let now = view(&[&[1]], &[2, 3], &[(1, 1000), (2, 1000), (3, 0)]);
        assert_eq!(step(&now, &wanted(&[1, 2, 3])), Some(Step::SetVoters(set(&[1, 2]))));
    }

    #[test]
    fn a_change_left_half_done_is_ended_first() {
        assert_eq!(step(&view(&[&[1], &[1, 2]], &[], &[]), &wanted(&[1, 2])), Some(Step::Finish));
    }

    #[test]
    fn a_replica_moves_only_when_its_successor_is_ready() {
        let behind = view(&[&[1, 2, 3]], &[4], &[(4, 10)]);
        assert_eq!(step(&behind, &wanted(&[1, 2, 4])), None);
        let ready = view(&[&[1, 2, 3]], &[4], &[(4, 1000)]);
        assert_eq!(step(&ready, &wanted(&[1, 2, 4])), Some(Step::SetVoters(set(&[1, 2, 4]))));
    }

    #[test]
    fn a_group_never_comes_to_need_voters_that_are_silent() {
        let now = view(&[&[1, 2, 3]], &[], &[(1, 1000), (2, 1000), (3, 1000)]);
        let without = |silent: u64, wanted_voters: &[u64]| {
            step_where(|node| node != NodeId(silent), &now, &wanted(wanted_voters))
        };
        assert_eq!(without(2, &[1, 2]), None, "3 is drained while 2 is down");
        assert_eq!(without(3, &[1, 2]), Some(Step::SetVoters(set(&[1, 2]))), "3 is forced away");
    }

    #[test]
    fn a_new_voter_replaces_a_dead_one_and_never_joins_it() {
        let next = |voters: &[u64], wanted: &[u64], dead: &[u64]| {
            let is_alive = |node: &NodeId| !dead.contains(&node.0);
            next_voters(&set(voters), &set(wanted), is_alive, is_alive)
        };
        assert_eq!(next(&[1, 2, 3], &[1, 2, 3, 4, 5], &[3, 5]), set(&[1, 2, 4]));
        assert_eq!(next(&[1, 2, 3], &[1, 2, 3, 4, 5], &[3]), set(&[1, 2, 4]));
        assert_eq!(next(&[1, 2, 4], &[1, 2, 3, 4, 5], &[3]), set(&[1, 2, 4]), "a fourth voter does not help");
        assert_eq!(next(&[1, 2, 4], &[1, 4, 5], &[4]), set(&[1, 2, 5]), "the living one stays");
        assert_eq!(next(&[1, 2, 3], &[1, 4, 5], &[3]), set(&[1, 4, 5]));
        assert_eq!(next(&[1, 2, 3, 4, 5], &[1, 2, 3, 4, 6], &[4, 5]), set(&[1, 2, 3, 4, 6]));
        assert_eq!(next(&[1, 2, 3], &[1, 2, 3, 4, 5], &[]), set(&[1, 2, 3, 4, 5]));
    }

    #[test]
    fn a_leader_that_is_not_wanted_hands_over_first() {
        let now = view(&[&[1, 2, 3]], &[], &[(1, 1000), (2, 1000), (3, 1000)]);
        assert_eq!(step(&now, &wanted(&[2, 3])), Some(Step::HandOver(NodeId(2))));
        assert_eq!(step_where(|node| node == NodeId(3), &now, &wanted(&[2, 3])), Some(Step::HandOver(NodeId(3))));
        let alone = view(&[&[1]], &[2], &[(1, 1000), (2, 1000)]);
        assert_eq!(step(&alone, &wanted(&[2])), Some(Step::SetVoters(set(&[2]))));
    }

    #[test]
    fn a_leader_that_was_removed_changes_nothing_any_more() {
        let gone = view(&[&[2, 3]], &[5], &[(2, 1000), (3, 1000), (5, 1000)]);
        assert_eq!(step(&gone, &wanted(&[2, 3, 4])), None);
        assert_eq!(step(&gone, &wanted(&[1, 2, 3])), None);
        assert_eq!(step(&gone, &wanted(&[2, 3])), None);
        assert_eq!(step(&view(&[&[2, 3], &[3, 4]], &[], &[]), &wanted(&[3, 4])), None);
    }

    #[test]
    fn a_learner_nobody_wants_leaves() {
        let now = view(&[&[1, 2]], &[3], &[(2, 1000), (3, 1000)]);
        assert_eq!(step(&now, &wanted(&[1, 2])), Some(Step::RemoveLearner(NodeId(3))));
    }

    #[test]
    fn nothing_to_do_is_nothing() {
        assert_eq!(step(&view(&[&[1, 2, 3]], &[], &[]), &wanted(&[1, 2, 3])), None);
    }

    #[test]
    fn steps_lead_from_one_node_to_three() {
        let mut now = view(&[&[1]], &[], &[(1, 1000)]);
        for _ in 0..8 {
            match step(&now, &wanted(&[1, 2, 3])) {
                Some(Step::AddLearner(node)) => {
                    now.learners.insert(node);
                    now.matched.insert(node, Some(Offset(1000)));
                }
                Some(Step::SetVoters(voters)) => {
                    now.learners.retain(|node| !voters.contains(node));
                    now.voters = vec![voters];
                }
                Some(step) => panic!("{step:?}"),
                None => break,
            }
        }
        assert_eq!(now.voters, vec![set(&[1, 2, 3])]);
    }
}
