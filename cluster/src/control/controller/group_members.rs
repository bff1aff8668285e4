//! Changes the voters and learners of each group that this node leads, one step at a time, until they match the metadata.

use super::STEP_TIMEOUT;
use super::clearance::{Clearance, has_room};
use crate::membership::reconcile::{Step, Wanted, needs_vote_of, next_step};
use crate::membership::state::State;
use crate::node::Node;
use crate::partition::Replica;
use cluster_base::environment::lock;
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LogPosition, NodeId};
use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use tokio::time::timeout;

/// The most voters of the metadata group. Five voters survive two failures, and more voters would slow down every decision.
const METADATA_VOTERS_MAX: usize = 5;

/// Changes the members of a group to the wanted members whenever this node leads the group. Returns when the replica is closed.
pub async fn reconcile_members(node: Arc<Node>, replica: Replica) {
    let mut clearance = Clearance::new();
    while !replica.is_closing() {
        let mut objection = None;
        while replica.leading().is_some() {
            let view = replica.view();
            let Some(wanted) = wanted(&node.state(), replica.inner.group.id()) else { break };
            let is_alive = |member| node.is_alive(member);
            // In a short log, a node that has never responded would lack only a few entries, and so would look caught up.
            let has_responded = |member| view.matched.get(&member).is_some_and(Option::is_some);
            let voters = BTreeSet::from_iter(view.all_voters());
            // A voter is checked here only as a candidate for the next leader, and a voter with a full disk would reject the transfer.
            let is_caught_up = |member| {
                has_responded(member)
                    && replica.is_caught_up(member)
                    && (!voters.contains(&member) || has_room(&node, member))
                    && !waits_for_metadata(&node, replica.inner.group.id(), member)
            };
            let Some(step) = next_step(node.id(), &view, &wanted, is_alive, is_caught_up) else { break };
            // A node that has just died still counts as alive, so the voters must respond once more. If a voter does not, the next round
            // finds that voter dead or responding again.
            if let Step::SetVoters(next) = &step
                && !next.is_subset(&voters)
                && !cluster_base::planted::has("adds-voter-beside-dead")
                && !replica.inner.group.are_responding(next.iter().copied().filter(|member| is_alive(*member))).await
            {
                break;
            }
            let staying = match &step {
                Step::SetVoters(next) => next,
                // A leader transfers its leadership in order to be dropped, and the successor must not be a damaged replica.
                Step::HandOver(_) => &wanted.voters,
                Step::Finish | Step::AddLearner(_) | Step::RemoveLearner(_) => &voters,
            };
            if let Some(partition) = replica.inner.group.id().partition()
                && !voters.is_subset(staying)
                && !clearance.allows(staying)
            {
                // The check may take long, so the step is decided again.
                match clearance.request(&node, partition, staying, &(&voters - staying)).await {
                    true => continue,
                    false => objection.clone_from(&clearance.objection),
                }
                break;
            }
            tracing::info!(group = %GroupLabel(replica.inner.group.id()), "{}", describe(&node, &step));
            history::record(Observation::MembershipChanging { group: replica.inner.group.id() });
            if matches!(step, Step::Finish) {
                history::record(Observation::MembershipChangeResumed);
            }
            match timeout(STEP_TIMEOUT, apply(&replica, view.members_at, &step)).await {
                // The next round shows whether the other node has taken over.
                Ok(Ok(())) if matches!(step, Step::HandOver(_)) => break,
                Ok(Ok(())) => {}
                Ok(Err(error)) => {
                    tracing::debug!(group = %replica.inner.group.id(), ?step, %error, "a membership change failed");
                    break;
                }
                Err(_) => break,
            }
        }
        publish_objection(&node, &replica, objection);
        node.next_tick(node.config().report_interval).await;
    }
    publish_objection(&node, &replica, None);
}

fn publish_objection(node: &Node, replica: &Replica, objection: Option<String>) {
    let Some(partition) = replica.inner.group.id().partition() else { return };
    let mut kept = lock(&node.kept_replicas);
    kept.remove(&partition);
    kept.extend(objection.map(|objection| (partition, objection)));
}

/// Returns whether a member must vote in the metadata group before it votes in `group`. Users see only the replicas of partitions, so a
/// growing cluster would otherwise look fully replicated while it still depends on its first node.
fn waits_for_metadata(node: &Node, group: GroupId, member: NodeId) -> bool {
    let Some(metadata) = node.replica_of(GroupId::METADATA).filter(|_| group != GroupId::METADATA) else {
        return false;
    };
    let wanted = wanted(&node.state(), GroupId::METADATA);
    wanted.is_some_and(|wanted| needs_vote_of(member, &metadata.view(), &wanted))
}

/// The log message for a step.
fn describe(node: &Node, step: &Step) -> String {
    match step {
        Step::Finish => "finishing the previous leader's membership change".to_owned(),
        Step::AddLearner(id) => format!("adding {} as a learner", node.label(*id)),
        Step::SetVoters(voters) => {
            let voters: Vec<String> = voters.iter().map(|id| node.label(*id).to_string()).collect();
            format!("setting the voters to {}", voters.join(", "))
        }
        Step::RemoveLearner(id) => format!("removing the learner {}", node.label(*id)),
        Step::HandOver(id) => format!("transferring leadership to {}", node.label(*id)),
    }
}

/// Carries out a step. `seen` is the membership entry on which the step was decided. The step fails if there is a newer membership entry.
async fn apply(replica: &Replica, seen: Option<LogPosition>, step: &Step) -> io::Result<()> {
    let group = &replica.inner.group;
    match step {
        Step::Finish => group.finish_change(seen).await,
        Step::AddLearner(node) => group.add_learner(seen, *node).await,
        Step::SetVoters(voters) => group.set_voters(seen, voters).await,
        Step::RemoveLearner(node) => group.remove_learner(seen, *node).await,
        Step::HandOver(node) => group.transfer(*node).await,
    }
}

/// Returns the members that a group should have, or `None` if the metadata does not have the group yet.
pub fn wanted(state: &State, group: GroupId) -> Option<Wanted> {
    let members = state.members();
    match group.partition() {
        Some(partition) => {
            let voters: BTreeSet<NodeId> = state.placement.get(&partition)?.iter().copied().collect();
            Some(Wanted { voters, learners: BTreeSet::new() })
        }
        None if members.is_empty() => None,
        None => {
            let takers = state.takers();
            let survives_zone = |count: usize| 2 * state.zones.limit(&takers, count) < count;
            let needs_five = state.cluster.as_ref().is_some_and(|cluster| cluster.replication_factor >= 5);
            // Only one node can run at an address. Counting the replaced nodes at that address could give dead nodes half of the votes.
            let addresses = BTreeSet::from_iter(takers.iter().map(|id| &state.nodes[id].address.cluster));
            let count = match metadata_voters(addresses.len()) {
                // With zones of three, one and one node, the first zone would have the majority of five voters.
                5 if !needs_five && !survives_zone(5) && survives_zone(3) => 3,
                count => count,
            };
            let voters = BTreeSet::from_iter(state.zones.first(&takers, count, state.zones.limit(&takers, count)));
            Some(Wanted { learners: members.difference(&voters).copied().collect(), voters })
        }
    }
}

/// Returns the number of voters of the metadata group. The number is odd, except in a cluster of two nodes.
pub(super) fn metadata_voters(nodes: usize) -> usize {
    match nodes.min(METADATA_VOTERS_MAX) {
        count @ (1 | 2) => count,
        count => count - (count + 1) % 2,
    }
}
