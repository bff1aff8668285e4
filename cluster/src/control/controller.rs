//! Changes the cluster, step by step, to what it should be.
//!
//! Every node changes the members of the groups that it leads, one step at a time, to those that the metadata group has decided.
//! The leader of the metadata group also takes these decisions: who votes in it, which nodes hold which partitions, whose share
//! goes to others after a long silence, and, slowly, which node should lead what. Only how long nodes have been silent, or ready to
//! lead, is remembered between two rounds. So a new leader continues where the last one stopped, and counts these times from the
//! beginning.

use crate::config::Build;
use crate::membership::command::{Command, Outcome};
use crate::membership::machine;
use crate::membership::placement::{self, Led};
use crate::membership::readiness::Readiness;
use crate::membership::reconcile::{Step, Wanted, next_step};
use crate::membership::silence::Silence;
use crate::membership::state::{self, State};
use crate::node::Node;
use crate::partition::Replica;
use crate::status::{Applied, Progress, Report};
use crate::transport::{CallError, Lane, Reply, Request, Response};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LogPosition, NodeId, NodeState, PartitionId};
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

/// Most voters of the metadata group: two failures are survived, and more would slow every decision.
const METADATA_VOTERS_MAX: usize = 5;

/// A step that takes longer is given up, and decided anew.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Wait before a command is proposed again.
const PROPOSAL_RETRY: Duration = Duration::from_millis(500);

/// How long a report of a leadership change is delayed to batch further ones: after an election one node may lead many partitions.
const REPORT_DEBOUNCE: Duration = Duration::from_millis(20);

/// Rounds between handovers, so that the last ones are in the reports.
const ROUNDS_PER_HANDOVER: u32 = 4;

/// Most partitions that are handed over at a time: enough to balance a small cluster at once, few enough that a large one does not
/// stand still.
const HANDOVERS_MAX: usize = 8;

/// Asks a leader to hand a partition over.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct HandOver {
    to: NodeId,
}

/// Reports to the other nodes at each interval what this one leads, and soon after that has changed: nodes without a replica of a
/// partition learn only so who leads it. Their answers say what their clocks show.
pub async fn report(node: Arc<Node>) {
    let mut ticks = ticks(node.config().report_interval);
    let mut replies = FuturesUnordered::new();
    let mut clocks = BTreeMap::new();
    let (mut led, mut is_soon) = (node.leaderships.partitions(), false);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                is_soon = false;
                clocks.clear();
                replies.extend(send_reports(&node));
            }
            Ok(()) = led.changed(), if !is_soon => {
                is_soon = true;
                ticks.reset_after(REPORT_DEBOUNCE);
            }
            Some((peer, reply)) = replies.next() => {
                let clock_ms = reply.ok().and_then(|reply| envelope::decode(&reply.header).ok());
                let Some(clock_ms) = clock_ms else { continue };
                clocks.insert(peer, (Instant::now(), Duration::from_millis(clock_ms)));
                let clocks = clocks.values().map(|(at, clock)| *clock + at.elapsed());
                node.environment().clock.compare(clocks.collect(), node.state().members().len());
            }
        }
    }
}

/// This node's report, how far its log is durable, where it listens for other nodes, its build, its progress and its metadata.
fn encode_report(node: &Node) -> Bytes {
    let (log, build) = (node.context.log.synced(), &node.config().build);
    let state = node.state();
    let applied = Applied { placement_version: state.placement_version, settings_revision: state.features.revision };
    envelope::encode(&(node.report(), log, &node.address.cluster, build, node.progress(), applied))
}

/// Decodes the last part of what [`encode_report`] has encoded.
pub fn decode_applied(header: &[u8]) -> Option<Applied> {
    envelope::decode::<(Report, u64, String, Build, Progress, Applied)>(header).ok().map(|(.., applied)| applied)
}

/// Decodes what [`encode_report`] has encoded. Older builds send and read only its first parts.
pub fn decode_report(header: &[u8]) -> io::Result<(Report, u64, String, Build, Option<Progress>)> {
    if let Ok((report, log, address, build, progress)) = envelope::decode(header) {
        return Ok((report, log, address, build, Some(progress)));
    }
    if let Ok((report, log, address, build)) = envelope::decode(header) {
        return Ok((report, log, address, build, None));
    }
    envelope::decode(header).map(|report| (report, 0, String::new(), Build::default(), None))
}

/// Sends the report to every other node. This also keeps the connections open.
fn send_reports(node: &Node) -> Vec<impl Future<Output = (NodeId, Result<Response, CallError>)> + use<>> {
    let header = encode_report(node);
    let deadline = Instant::now() + node.config().stall_timeout;
    // A removed node needs the reports to learn that it was removed.
    let is_there = |id: NodeId, known: &state::Node| known.standing != NodeState::Left || node.is_alive(id);
    let state = node.state();
    let peers = state.nodes.iter().filter(|(id, known)| **id != node.id() && is_there(**id, known));
    let calls = peers.map(|(id, _)| {
        let (kind, group, header) = (message::REPORT, GroupId::METADATA, header.clone());
        let request = Request { kind, group, header, body: Vec::new() };
        let (id, reply) = (*id, node.transport().send(*id, Lane::Control, request, deadline));
        async move { (id, reply.await) }
    });
    calls.collect()
}

/// Changes the members of a group to those that it should have, whenever this node leads it; ends when the replica is closed.
pub async fn tend(node: Arc<Node>, replica: Replica) {
    let mut ticks = ticks(node.config().report_interval);
    while !replica.is_closing() {
        ticks.tick().await;
        while replica.leading().is_some() {
            let view = replica.view();
            let Some(wanted) = wanted(&node.state(), replica.inner.group.id()) else { break };
            let (is_alive, is_caught_up) = (|member| node.is_alive(member), |member| replica.is_caught_up(member));
            let Some(step) = next_step(node.id(), &view, &wanted, is_alive, is_caught_up) else { break };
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
    }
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

/// Takes a step. `seen`: the entry that named the members when the step was decided; if there is a newer one, the step fails.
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

/// The members that a group should have; `None` before the metadata says so.
fn wanted(state: &State, group: GroupId) -> Option<Wanted> {
    let members = state.members();
    match group.partition() {
        Some(partition) => {
            let voters: BTreeSet<NodeId> = state.placement.get(&partition)?.iter().copied().collect();
            Some(Wanted { voters, learners: BTreeSet::new() })
        }
        None if members.is_empty() => None,
        None => {
            // Nodes that hold their share of partitions come first; others vote only while there are too few of them.
            let takers = state.takers();
            let in_order = takers.iter().chain(members.difference(&takers));
            let count = metadata_voters(takers.len());
            let voters: BTreeSet<NodeId> = in_order.copied().take(count).collect();
            Some(Wanted { learners: members.difference(&voters).copied().collect(), voters })
        }
    }
}

/// The number of voters of the metadata group: two of two nodes, otherwise an odd number.
fn metadata_voters(nodes: usize) -> usize {
    match nodes.min(METADATA_VOTERS_MAX) {
        count @ (1 | 2) => count,
        count => count - (count + 1) % 2,
    }
}

/// Takes the decisions for the cluster while this node leads the metadata group.
pub async fn decide(node: Arc<Node>) {
    let mut ticks = ticks(node.config().report_interval);
    let (mut rounds, mut silence, mut readiness) = (0, Silence::default(), Readiness::default());
    let mut newcomer_since = None;
    loop {
        ticks.tick().await;
        if node.leaderships.of(GroupId::METADATA).is_none() {
            (rounds, silence, readiness) = (0, Silence::default(), Readiness::default());
            newcomer_since = None;
            continue;
        }
        rounds += 1;
        let reports = node.all_reports();
        let led = reports.values().flat_map(|report| &report.led);
        let ready = led.flat_map(|led| led.caught_up.iter().map(|id| (led.partition, led.term, *id)));
        readiness.update(Instant::now(), ready);
        if !replace(&node, &mut silence, &mut newcomer_since).await {
            place(&node).await;
        }
        if rounds % ROUNDS_PER_HANDOVER == 0 {
            balance(&node, &reports, &readiness).await;
        }
    }
}

/// Gives the share of a node that was silent for too long to others, and lets one that is back have a share again. Returns whether a node
/// is about to be replaced by a new one, which should get nothing else first.
async fn replace(node: &Arc<Node>, silence: &mut Silence, newcomer_since: &mut Option<(usize, Instant)>) -> bool {
    let state = node.state();
    let is_there = |member| node.is_alive(member) && node.is_reached(member);
    silence.update(Instant::now(), state.members().into_iter().filter(|member| !is_there(*member)));
    // A node that has only just entered may not have answered yet, and is waited for as long as any other.
    let missed = silence.longer_than(node.config().alive_timeout, Instant::now());
    let is_expected =
        |member| is_there(member) || (!missed.contains(&member) && node.transport().last_answered(member).is_none());
    let has_successor = has_newcomer(&state, is_expected) && !cluster_base::planted::has("replaces-the-living");
    // Each node that enters begins the wait anew: an answer from before it came does not show that the sender still lives.
    let entered = state.nodes.len();
    let waiting = newcomer_since.filter(|(then, _)| *then == entered);
    *newcomer_since = has_successor.then(|| waiting.unwrap_or_else(|| (entered, Instant::now())));
    let since = newcomer_since.map(|(_, since)| since);
    let after = if has_successor { Some(node.config().alive_timeout) } else { node.config().replace_after };
    let Some(after) = after else { return false };
    let silent = silence.longer_than(after, Instant::now());
    if let Some((id, from, to)) = next_node_state(&state, &silent, is_there) {
        match to {
            NodeState::Away => {
                tracing::warn!(node = %node.label(id), "moving the replicas of an unreachable node to other nodes")
            }
            _ => tracing::info!(node = %node.label(id), "a replaced node is reachable again and will get replicas"),
        }
        propose(node, &Command::SetStanding { id, from, to }).await;
    }
    // A node that has died a moment ago still counts as alive. So each that could be replaced has to answer once more.
    let state = node.state();
    let is_unsure = |id: &NodeId| *id != node.id() && node.transport().last_answered(*id) < since;
    let may_go = |id: NodeId| {
        next_node_state(&state, &BTreeSet::from([id]), |other| other != id && is_expected(other)).is_some()
    };
    has_successor && state.takers().into_iter().filter(|id| is_unsure(id) || !is_there(*id)).any(may_go)
}

/// Whether a node is about to get its first replicas. It should then take over those of a silent node first.
fn has_newcomer(state: &State, is_there: impl Fn(NodeId) -> bool) -> bool {
    let is_idle = |taker: &NodeId| is_there(*taker) && !state.placement.values().any(|holders| holders.contains(taker));
    state.takers().iter().any(is_idle) && next_placement(state).is_some_and(|placement| placement != state.placement)
}

/// The target placement for the current nodes; `None` before there is a cluster.
fn next_placement(state: &State) -> Option<placement::Placement> {
    let takers = state.takers();
    let cluster = state.cluster.as_ref().filter(|_| !takers.is_empty())?;
    Some(placement::plan(&state.placement, &takers, cluster.replication_factor.into()))
}

/// The node whose standing should change, and from what to what. A silent node keeps its share if no other node could take it: two
/// replicas and a third that may come back are better than two.
fn next_node_state(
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
    let gone = takers.into_iter().find(|id| silent.contains(id) && state.node_state(*id) == NodeState::Active)?;
    (others >= replicas).then_some((gone, NodeState::Active, NodeState::Away))
}

/// Proposes a new placement if the nodes have changed.
async fn place(node: &Arc<Node>) {
    let state = node.state();
    let Some(placement) = next_placement(&state) else { return };
    if placement != state.placement {
        tracing::info!(nodes = state.takers().len(), "reassigning partitions to nodes");
        propose(node, &Command::Place { base: state.placement_version, placement }).await;
    }
}

/// Proposes a command to the metadata group. The next round shows whether it was decided.
pub async fn propose(node: &Arc<Node>, command: &Command) {
    let deadline = Instant::now() + STEP_TIMEOUT;
    if let Err(error) = node.append(GroupId::METADATA, machine::encode_command(command), deadline).await {
        tracing::debug!(%error, ?command, "a controller command was not committed");
    }
}

/// Proposes a command to the metadata group until there is an outcome.
pub async fn propose_until_decided(node: &Arc<Node>, command: &Command) -> Outcome {
    loop {
        let deadline = Instant::now() + STEP_TIMEOUT;
        let appended = node.append(GroupId::METADATA, machine::encode_command(command), deadline).await;
        match appended.map(|appended| machine::decode_outcome(&appended.answer)) {
            Ok(Ok(outcome)) => return outcome,
            Ok(Err(error)) => tracing::warn!(%error, "cannot decode the metadata group's response"),
            Err(error) => {
                node.host().starting(&format!("waiting for the metadata group to commit a change: {error}"));
                tracing::warn!(%error, "cannot commit a change to the cluster metadata; retrying");
            }
        }
        sleep(PROPOSAL_RETRY).await;
    }
}

/// Asks leaders to hand over, to balance the number of led partitions, or because a leader's disk is full or it should hold
/// nothing.
async fn balance(node: &Arc<Node>, reports: &BTreeMap<NodeId, Report>, readiness: &Readiness) {
    let state = node.state();
    let takes = |id: NodeId| state.node_state(id) == NodeState::Active;
    // By then a leader knows which voters are gone, and one that is too slow has fallen behind.
    let (ready_for, now) = (2 * node.config().alive_timeout, Instant::now());
    let keeps_up = |partition, id| {
        readiness.has_lasted(partition, id, ready_for, now) || cluster_base::planted::has("hands-over-blindly")
    };
    let handovers = handovers(reports, takes, keeps_up);
    join_all(handovers.into_iter().map(|(partition, from, to)| ask(node, partition, from, to))).await;
}

async fn ask(node: &Arc<Node>, partition: PartitionId, from: NodeId, to: NodeId) {
    tracing::info!(%partition, from = %node.label(from), to = %node.label(to), "requesting a leadership transfer");
    if from == node.id() {
        node.hand_over(partition, to).await;
        return;
    }
    let header = envelope::encode(&HandOver { to });
    let request = Request { kind: message::HAND_OVER, group: partition.into(), header, body: Vec::new() };
    let deadline = Instant::now() + node.config().stall_timeout;
    if let Err(error) = node.transport().call(from, Lane::Control, request, deadline).await {
        tracing::debug!(%partition, %from, %error, "cannot reach the leader");
    }
}

/// `takes`: whether a node should hold and lead anything. `keeps_up`: whether a voter has been ready to lead a partition for long.
fn handovers(
    reports: &BTreeMap<NodeId, Report>,
    takes: impl Fn(NodeId) -> bool,
    keeps_up: impl Fn(PartitionId, NodeId) -> bool,
) -> Vec<(PartitionId, NodeId, NodeId)> {
    let may_lead = |node: &NodeId| takes(*node) && reports.get(node).is_some_and(|report| report.accepts_appends);
    let mut led = BTreeMap::new();
    let all = reports.iter().flat_map(|(node, report)| report.led.iter().map(move |led| (*node, led)));
    let mut terms = BTreeMap::new();
    for (leader, report) in all {
        let ready: BTreeSet<NodeId> = report.caught_up.iter().copied().filter(may_lead).collect();
        let relieved = ready.iter().find(|_| !may_lead(&leader));
        if let Some(to) = relieved {
            return vec![(report.partition, leader, *to)];
        }
        // For a moment two nodes may report to lead a partition: that of the later term is right.
        if terms.get(&report.partition).is_none_or(|term| *term < report.term) {
            terms.insert(report.partition, report.term);
            let ready = ready.into_iter().filter(|id| *id == leader || keeps_up(report.partition, *id)).collect();
            led.insert(report.partition, Led { leader, ready });
        }
    }
    placement::handovers(led, HANDOVERS_MAX)
}

impl Node {
    /// Serves the controller's request to hand a partition over.
    pub async fn serve_hand_over(self: Arc<Self>, request: Request, reply: Reply) {
        if let (Ok(ask), Some(partition)) = (envelope::decode::<HandOver>(&request.header), request.group.partition()) {
            self.hand_over(partition, ask.to).await;
            reply.send(Response::default());
        }
    }

    /// Hands a partition that this node leads over to a voter that has caught up; otherwise does nothing.
    async fn hand_over(&self, partition: PartitionId, to: NodeId) {
        let Some(replica) = self.replica_of(partition.into()).filter(|replica| replica.leading().is_some()) else {
            return;
        };
        let view = replica.view();
        let may_take =
            to != self.id() && view.voters.len() == 1 && view.all_voters().contains(&to) && self.has_space(to);
        if may_take
            && replica.is_caught_up(to)
            && let Err(error) = replica.inner.group.transfer(to).await
        {
            tracing::debug!(%partition, %to, %error, "leadership was not transferred");
        }
    }
}

fn ticks(every: Duration) -> tokio::time::Interval {
    let mut ticks = interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::command::NodeAddress;
    use crate::status::LedReport;
    use cluster_base::{ClusterId, Term};

    fn report(accepts_appends: bool, led: &[u16]) -> Report {
        let led = led.iter().map(|partition| LedReport {
            partition: PartitionId(*partition),
            term: Term(1),
            voters: vec![NodeId(1), NodeId(2)],
            learners: Vec::new(),
            members_at: None,
            caught_up: vec![NodeId(1), NodeId(2)],
            committed: None,
            applied: None,
            log_bytes: 0,
        });
        Report { led: led.collect(), accepts_appends, ..Report::default() }
    }

    #[test]
    fn a_leader_whose_disk_is_full_is_relieved_by_one_whose_disk_is_not() {
        let reports = BTreeMap::from([(NodeId(1), report(false, &[4])), (NodeId(2), report(true, &[5]))]);
        assert_eq!(handovers(&reports, |_| true, |_, _| false), [(PartitionId(4), NodeId(1), NodeId(2))]);
        let reports = BTreeMap::from([(NodeId(1), report(false, &[4])), (NodeId(2), report(false, &[5]))]);
        assert_eq!(handovers(&reports, |_| true, |_, _| true), []);
    }

    #[test]
    fn a_leader_that_drains_is_relieved() {
        let reports = BTreeMap::from([(NodeId(1), report(true, &[4])), (NodeId(2), report(true, &[5]))]);
        let stays = |node| node != NodeId(1);
        assert_eq!(handovers(&reports, stays, |_, _| false), [(PartitionId(4), NodeId(1), NodeId(2))]);
    }

    #[test]
    fn reports_are_understood_by_and_from_nodes_that_do_not_say_how_far_their_log_is() {
        let report = report(true, &[4]);
        let build = Build { version: "9.0.0".to_owned(), feature_level: 9 };
        let (old, new) = (envelope::encode(&report), envelope::encode(&(&report, 7u64, "a:1", &build)));
        assert_eq!(decode_report(&old).unwrap(), (report.clone(), 0, String::new(), Build::default(), None));
        assert_eq!(decode_report(&new).unwrap(), (report.clone(), 7, "a:1".to_owned(), build.clone(), None));
        let progress = Progress { keys_revision: 5, nodes: 3, has_certificate: true };
        let newest = envelope::encode(&(&report, 7u64, "a:1", &build, progress));
        assert_eq!(decode_report(&newest).unwrap().4, Some(progress));
        assert_eq!(envelope::decode::<Report>(&new).unwrap(), report);
    }

    #[test]
    fn leadership_is_balanced_among_those_who_keep_up() {
        let reports = BTreeMap::from([(NodeId(1), report(true, &[4, 5])), (NodeId(2), report(true, &[]))]);
        let second = |partition, node| (partition, node) == (PartitionId(5), NodeId(2));
        assert_eq!(handovers(&reports, |_| true, |_, _| false), []);
        assert_eq!(handovers(&reports, |_| true, second), [(PartitionId(5), NodeId(1), NodeId(2))]);
    }

    fn members(count: u64, replication_factor: u8) -> State {
        let address = || NodeAddress { name: String::new(), http: String::new(), cluster: String::new() };
        let mut state = State::default();
        let (cluster, settings, node) = (ClusterId(1), Bytes::new(), address());
        state.apply(Command::Create { cluster, settings, partitions: 2, replication_factor, node });
        for entry in 1..count {
            state.apply(Command::AddNode { entry: entry.into(), node: address() });
        }
        state
    }

    #[test]
    fn a_late_removal_is_rejected_if_the_node_may_have_replicas_again() {
        let mut state = members(3, 3);
        let remove = |base| Command::RemoveDrained { id: NodeId(3), base };
        assert_eq!(state.apply(remove(1)), Outcome::Refused);
        state.apply(Command::SetStanding { id: NodeId(3), from: NodeState::Active, to: NodeState::Draining });
        state.apply(Command::Place { base: 1, placement: next_placement(&state).unwrap() });
        assert_eq!(state.apply(remove(1)), Outcome::Refused);
        assert_eq!(state.apply(remove(2)), Outcome::Done);
    }

    #[test]
    fn a_node_is_a_newcomer_only_if_it_is_to_get_replicas() {
        let mut state = members(4, 3);
        let place = |state: &mut State, partitions: u16| {
            state.placement =
                (0..partitions).map(|id| (PartitionId(id), vec![NodeId(1), NodeId(2), NodeId(3)])).collect();
        };
        place(&mut state, 1);
        assert!(!has_newcomer(&state, |_| true), "one partition has enough nodes, and one is always idle");
        place(&mut state, 3);
        assert!(has_newcomer(&state, |_| true));
        assert!(!has_newcomer(&state, |node| node != NodeId(4)));
    }

    #[test]
    fn a_silent_node_is_replaced_only_where_others_can_take_its_share() {
        let silent = BTreeSet::from([NodeId(2)]);
        let next = |state: &State| next_node_state(state, &silent, |node| node != NodeId(2));
        assert_eq!(next(&members(4, 3)), Some((NodeId(2), NodeState::Active, NodeState::Away)));
        assert_eq!(next(&members(3, 3)), None);
        assert_eq!(next_node_state(&members(4, 3), &BTreeSet::new(), |_| true), None);
    }

    #[test]
    fn a_node_that_is_back_takes_a_share_again_but_one_that_drains_does_not() {
        for (standing, next) in
            [(NodeState::Away, Some((NodeId(2), NodeState::Away, NodeState::Active))), (NodeState::Draining, None)]
        {
            let mut state = members(4, 3);
            state.apply(Command::SetStanding { id: NodeId(2), from: NodeState::Active, to: standing });
            assert_eq!(next_node_state(&state, &BTreeSet::new(), |_| true), next);
        }
    }

    #[test]
    fn a_node_that_drains_does_not_vote_on_metadata() {
        let mut state = members(4, 3);
        state.apply(Command::SetStanding { id: NodeId(1), from: NodeState::Active, to: NodeState::Draining });
        let wanted = wanted(&state, GroupId::METADATA).unwrap();
        assert_eq!(wanted.voters, BTreeSet::from([NodeId(2), NodeId(3), NodeId(4)]));
        assert_eq!(wanted.learners, BTreeSet::from([NodeId(1)]));
    }

    #[test]
    fn the_metadata_group_has_an_odd_number_of_voters_from_three_nodes_on() {
        let voters: Vec<usize> = (1..=8).map(metadata_voters).collect();
        assert_eq!(voters, [1, 2, 3, 3, 5, 5, 5, 5]);
    }
}
