//! Opens and closes this node's replicas. A replica is open if the metadata places it on this node, or if it is still a member of its
//! group.

use crate::control::controller;
use crate::error::{Error, LOST_STORE_ADVICE};
use crate::node::{Node, Obstacle};
use crate::partition::{self, FetchError, Replica};
use crate::status::{LedReport, Report};
use bytes::Bytes;
use cluster_base::environment::{Backoff, is_exhausted};
use cluster_base::history::{self, Observation};
use cluster_base::{GroupId, LogPosition, NodeId, NodeState, PartitionId, StateMachine};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

/// The first and the longest delay before a lost store is fetched again.
const RETRY_MIN: Duration = Duration::from_millis(200);
const RETRY_MAX: Duration = Duration::from_secs(5);

/// The replicas that are being opened in the background.
pub struct Opening {
    partitions: BTreeSet<PartitionId>,
    done: mpsc::UnboundedSender<PartitionId>,
    finished: mpsc::UnboundedReceiver<PartitionId>,
}

/// Opens every replica that is placed on this node, and every other replica that has entries in the log. A replica that was moving away
/// when the node stopped may still be a member. If not, [`run`] closes the replica.
///
/// A replica whose store is lost is rebuilt in the background, or waits for its files to be restored. A replica that cannot be opened
/// because the disk is full waits for free space. The state of replicas that have moved away is removed, because a crash may have left it
/// behind.
///
/// `is_founding` says that the partitions' groups are new, and that this node is their first member.
pub async fn open_all(node: &Arc<Node>, is_founding: bool) -> Result<Opening, Error> {
    let (done, finished) = mpsc::unbounded_channel();
    let mut opening = Opening { partitions: BTreeSet::new(), done, finished };
    let state = node.state();
    let held: BTreeSet<PartitionId> = held_by_log(node).into_iter().chain(state.placed_on(node.id())).collect();
    let mut lost = Vec::new();
    for partition in held.iter().copied() {
        match open_unless_store_lost(node, partition).await {
            Ok(Some(replica)) if is_founding => {
                let initialized = replica.inner.group.initialize().await;
                initialized.map_err(|source| Error::Open { group: partition.into(), source })?;
            }
            Ok(Some(_)) => {}
            Ok(None) if donors(node, partition).is_empty() => lost.push(partition),
            Ok(None) => opening.spawn(node, partition),
            Err(error) if error.is_exhausted() && !is_founding => opening.spawn(node, partition),
            Err(error) => return Err(error),
        }
    }
    // A node that has lost the only copy of every partition would serve nothing. That usually means a wrong or unmounted directory.
    if let Some(&partition) = lost.first().filter(|_| lost.len() == state.placement.len()) {
        return Err(Error::StoreLost { partition });
    }
    lost.into_iter().for_each(|partition| opening.spawn(node, partition));
    for partition in state.placement.keys().filter(|partition| !held.contains(partition)) {
        remove_state(node, *partition).await;
    }
    Ok(opening)
}

/// The partitions that have, or had, entries in this node's log.
fn held_by_log(node: &Node) -> BTreeSet<PartitionId> {
    let (log, state) = (&node.context.log, node.state());
    let groups = log.groups().into_iter().filter(|group| log.group(*group).state().last.is_some());
    let partitions = groups.filter_map(GroupId::partition);
    partitions.filter(|partition| state.placement.contains_key(partition)).collect()
}

/// Opens a group with its state machine, and starts the task that adds and removes its members.
pub async fn open(node: &Arc<Node>, group: GroupId, machine: Arc<dyn StateMachine>) -> Result<Replica, Error> {
    let opened = Replica::open(&node.context, group, machine, node.leaderships.clone()).await;
    let replica = opened.map_err(|source| Error::Open { group, source })?;
    node.insert_replica(group, replica.clone());
    node.spawn("tend", controller::reconcile_members(node.clone(), replica.clone()));
    Ok(replica)
}

/// Opens and closes replicas whenever the placement changes, and at each report interval. Stops the node once it has been removed from the
/// cluster and holds no replicas.
pub async fn run(node: Arc<Node>, mut opening: Opening) {
    let (mut states, mut removal_notice) = (node.machine.watch(), node.has_left.subscribe());
    let mut came_back = BTreeSet::new();
    loop {
        let state = states.borrow_and_update().clone();
        removal_notice.mark_unchanged();
        let has_left = node.has_left();
        let placed = if has_left { Vec::new() } else { state.placed_on(node.id()) };
        let placed: BTreeSet<PartitionId> = placed.into_iter().collect();
        // Close the replicas that are placed elsewhere and are no longer members of their groups.
        let open = node.replicas().into_iter().filter_map(|replica| replica.inner.group.id().partition());
        let leaving: Vec<PartitionId> = open.filter(|partition| !placed.contains(partition)).collect();
        for partition in &leaving {
            if close_if_left(&node, *partition).await == Leaving::CameBack {
                came_back.insert(*partition);
            }
        }
        for partition in node.take_reopen_requests() {
            if let Some(replica) = node.take_replica(partition.into()) {
                replica.close().await;
                came_back.insert(partition);
            }
        }
        // Open the replicas that are placed here, that their leaders list as members, or that were closed while they were members.
        let listed = if has_left { BTreeSet::new() } else { partitions_of_member(&fresh_reports(&node), node.id()) };
        let wanted: BTreeSet<PartitionId> = placed.iter().chain(&listed).chain(&came_back).copied().collect();
        // Skip the replicas that are still being opened, because a replica must never be opened twice at the same time.
        for partition in wanted.difference(&opening.partitions.clone()) {
            came_back.remove(partition);
            if node.replica_of((*partition).into()).is_none() {
                opening.spawn(&node, *partition);
            }
        }
        if has_left && leaving.is_empty() && opening.partitions.is_empty() {
            let left = Error::Left { cluster: node.cluster, node: node.id() };
            tracing::info!("this node was removed from its cluster, and is stopping");
            node.environment().tasks.stop(format!("{left}; it no longer holds any replicas"));
            return;
        }
        let interval = node.config().report_interval;
        tokio::select! {
            biased;
            changed = states.changed() => if changed.is_err() { return },
            changed = removal_notice.changed() => if changed.is_err() { return },
            Some(partition) = opening.finished.recv() => drop(opening.partitions.remove(&partition)),
            () = sleep(interval) => {}
        }
    }
}

impl Opening {
    fn spawn(&mut self, node: &Arc<Node>, partition: PartitionId) {
        self.partitions.insert(partition);
        let (owned, done) = (node.clone(), self.done.clone());
        node.spawn("open", async move {
            if let Err(error) = open_with_retries(&owned, partition).await {
                owned.environment().tasks.fail(error.to_string());
            }
            // Sending fails only if the node is stopping.
            let _ = done.send(partition);
        });
    }
}

/// Opens a replica; `None` if its store is lost.
async fn open_unless_store_lost(node: &Arc<Node>, partition: PartitionId) -> Result<Option<Replica>, Error> {
    let machine = open_machine(node, partition).await?;
    if partition::has_lost_store(&node.context.log.group(partition.into()), &*machine) {
        return Ok(None);
    }
    open(node, partition.into(), machine).await.map(Some)
}

/// Opens a replica. Retries while the disk is full, or while no other node provides the state that this node has lost.
async fn open_with_retries(node: &Arc<Node>, partition: PartitionId) -> Result<(), Error> {
    let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
    loop {
        let obstacle = match open_rebuilt(node, partition).await {
            Ok(obstacle) => obstacle,
            Err(error) if error.is_exhausted() => Some(Obstacle::DiskFull),
            Err(error) => return Err(error),
        };
        node.note_obstacle(partition, obstacle.clone());
        let Some(obstacle) = obstacle else { return Ok(()) };
        tracing::warn!(%partition, %obstacle, "cannot open a partition yet; retrying");
        sleep(backoff.next_wait()).await;
    }
}

/// Opens a replica, and first fetches its state from another node if the state is lost. Returns the obstacle if the replica cannot be
/// opened yet.
async fn open_rebuilt(node: &Arc<Node>, partition: PartitionId) -> Result<Option<Obstacle>, Error> {
    let machine = open_machine(node, partition).await?;
    let group = GroupId::from(partition);
    if partition::has_lost_store(&node.context.log.group(group), &*machine) {
        if let Some(obstacle) = fetch(node, partition, &machine).await? {
            return Ok(Some(obstacle));
        }
        tracing::info!(%partition, "rebuilt a lost store from another replica");
        history::record(Observation::StoreRebuilt);
    }
    open(node, group, machine).await?;
    Ok(None)
}

/// Fetches a lost state from the first node that provides it. Returns the obstacle if the state cannot be fetched yet.
async fn fetch(
    node: &Arc<Node>,
    partition: PartitionId,
    machine: &Arc<dyn StateMachine>,
) -> Result<Option<Obstacle>, Error> {
    let donors = donors(node, partition);
    if donors.is_empty() {
        return Ok(Some(Obstacle::StoreLost(format!("there is no other replica; {LOST_STORE_ADVICE}"))));
    }
    let (mut answers, mut gone) = (Vec::new(), 0);
    for donor in &donors {
        match partition::fetch(&node.context, partition.into(), machine, *donor).await {
            Ok(()) => return Ok(None),
            // The full disk is this node's own, so another donor would not help.
            Err(FetchError::Io(error)) if is_exhausted(&error) => return Ok(Some(Obstacle::DiskFull)),
            Err(error) => {
                gone += usize::from(matches!(error, FetchError::Gone));
                answers.push(format!("{}: {error}", node.label(*donor)));
            }
        }
    }
    let is_only_copy = node.state().placement.get(&partition).is_some_and(|holders| *holders == [node.id()]);
    if gone == donors.len() || is_only_copy {
        answers.push(format!("each node's log shows what happened to its store; {LOST_STORE_ADVICE}"));
    }
    Ok(Some(Obstacle::StoreLost(answers.join("; "))))
}

/// Returns the other nodes that may hold a partition, which are normally the nodes of the placement. If the placement names only this node,
/// returns all other members: the partition may just have moved here, or the replication factor may just have been lowered.
fn donors(node: &Node, partition: PartitionId) -> Vec<NodeId> {
    let state = node.state();
    let is_other = |other: &NodeId| *other != node.id();
    let holders = state.placement.get(&partition).into_iter().flatten();
    let holders: Vec<NodeId> = holders.copied().filter(is_other).collect();
    if !holders.is_empty() {
        return holders;
    }
    state.nodes.keys().copied().filter(|other| is_other(other) && state.node_state(*other) != NodeState::Left).collect()
}

async fn open_machine(node: &Arc<Node>, partition: PartitionId) -> Result<Arc<dyn StateMachine>, Error> {
    let started = Instant::now();
    let purged = node.context.log.group(partition.into()).state().purged.map(|purged| purged.offset);
    let opened = node.host().open_before_log(partition, settings(node), purged).await;
    let machine = opened.map_err(|source| Error::Open { group: partition.into(), source })?;
    let durable = machine.durable().position.map(|position| position.offset);
    let offset = durable.map(|offset| offset.0);
    tracing::debug!(partition = partition.0, offset, elapsed = ?started.elapsed(), "opened a partition's store");
    history::record(Observation::StoreOpened { partition, durable });
    Ok(machine)
}

/// The product's settings, as given to the cluster's first node.
fn settings(node: &Node) -> Bytes {
    node.state().cluster.as_ref().map(|cluster| cluster.settings.clone()).unwrap_or_default()
}

/// The result of trying to close a replica that is placed elsewhere.
#[derive(Debug, PartialEq, Eq)]
enum Leaving {
    /// The replica stays open, because it may still be a member.
    Stays,
    /// The replica is closed.
    Left,
    /// The replica became a member again while it was being closed, and has to be reopened.
    CameBack,
}

/// Closes a replica that is placed elsewhere, once the leader reports that this node is no longer a member. Until then, the replica's vote
/// may still be needed. The replica's data is removed, so that the replica starts empty if it returns.
///
/// A report may be outdated. If the replica has become a member again since the report, the replica has acknowledged entries, and must not
/// lose them. So a report counts only if its membership is at least as new as the membership in the replica's own log. This check is
/// repeated once the replica is closed and can no longer acknowledge entries.
async fn close_if_left(node: &Arc<Node>, partition: PartitionId) -> Leaving {
    let group = GroupId::from(partition);
    let Some(replica) = node.replica_of(group) else { return Leaving::Left };
    let reports = fresh_reports(node);
    let is_left = |known| has_left(&reports, partition, node.id(), known);
    if !is_left(replica.view().members_at) {
        return Leaving::Stays;
    }
    let Some(replica) = node.take_replica(group) else { return Leaving::Left };
    replica.close().await;
    if !is_left(replica.view().members_at) {
        tracing::info!(%partition, "the replica was assigned to this node again while it was being removed");
        return Leaving::CameBack;
    }
    tracing::info!(%partition, "the replica has moved to another node");
    // Drop the log first. A crash between the two steps must not leave a log without the state on which the log builds.
    if let Err(error) = node.context.log.group(group).reset().await {
        tracing::warn!(%partition, %error, "cannot delete the log of a replica that moved to another node");
        return Leaving::Left;
    }
    remove_state(node, partition).await;
    Leaving::Left
}

/// Removes the state of a partition that has no log on this node. If the removal fails, the next start retries it.
async fn remove_state(node: &Node, partition: PartitionId) {
    if let Err(error) = node.host().close(partition, settings(node)).await {
        tracing::warn!(
            %partition, %error,
            "cannot delete the data of a replica that moved to another node; the next start will retry"
        );
    }
}

fn fresh_reports(node: &Node) -> BTreeMap<NodeId, Report> {
    node.reports.fresh(node.config().alive_timeout)
}

/// Returns whether a partition's newest leader reports that `node` is not a member. The report counts only if its membership is at least as
/// new as `known`, the position of the node's own membership entry. Leaders report only committed memberships.
fn has_left(
    reports: &BTreeMap<NodeId, Report>,
    partition: PartitionId,
    node: NodeId,
    known: Option<LogPosition>,
) -> bool {
    let led = reports.values().flat_map(|report| &report.led).filter(|led| led.partition == partition);
    let newest = led.max_by_key(|led| led.term);
    newest.is_some_and(|led| !led.is_member(node) && led.members_at >= known)
}

/// Returns the partitions whose newest leader reports `node` as a member.
///
/// The node has to open these replicas, regardless of the placement. A partition may have been placed here and then elsewhere before the
/// replica ever heard from its leader, and the leader can neither use nor remove a member that does not respond.
fn partitions_of_member(reports: &BTreeMap<NodeId, Report>, node: NodeId) -> BTreeSet<PartitionId> {
    let mut newest: BTreeMap<PartitionId, &LedReport> = BTreeMap::new();
    for led in reports.values().flat_map(|report| &report.led) {
        let known = newest.entry(led.partition).or_insert(led);
        if led.term > known.term {
            *known = led;
        }
    }
    newest.into_iter().filter(|(_, led)| led.is_member(node)).map(|(partition, _)| partition).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::{Offset, Term};

    fn at(term: u64, offset: u64) -> Option<LogPosition> {
        Some(LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) })
    }

    fn report(term: u64, voters: &[u64], learners: &[u64]) -> Report {
        let ids = |ids: &[u64]| ids.iter().copied().map(NodeId).collect();
        let led = LedReport {
            partition: PartitionId(1),
            term: Term(term),
            voters: ids(voters),
            learners: ids(learners),
            members_at: at(4, 20),
            caught_up: Vec::new(),
            committed: None,
            applied: None,
            log_bytes: 0,
        };
        Report { led: vec![led], ..Report::default() }
    }

    #[test]
    fn a_node_has_left_when_the_newest_leader_says_so() {
        let left = |reports: &[(u64, Report)], partition: u16| {
            let reports = reports.iter().map(|(node, report)| (NodeId(*node), report.clone())).collect();
            has_left(&reports, PartitionId(partition), NodeId(3), at(4, 20))
        };
        assert!(left(&[(1, report(5, &[1, 2, 4], &[]))], 1));
        assert!(!left(&[(1, report(5, &[1, 2, 4], &[]))], 2), "nobody says so");
        assert!(!left(&[(1, report(5, &[1, 2, 3], &[4]))], 1));
        assert!(!left(&[(1, report(5, &[1, 2, 4], &[3]))], 1), "it learns");
        assert!(!left(&[(1, report(5, &[1, 2, 4], &[])), (2, report(6, &[1, 2, 3], &[]))], 1));
    }

    #[test]
    fn a_node_is_a_member_where_the_newest_leader_says_so() {
        let is_member = |reports: &[(u64, Report)]| {
            let reports = reports.iter().map(|(node, report)| (NodeId(*node), report.clone())).collect();
            !partitions_of_member(&reports, NodeId(3)).is_empty()
        };
        assert!(is_member(&[(1, report(5, &[1, 2, 3], &[]))]));
        assert!(is_member(&[(1, report(5, &[1, 2], &[3]))]), "it learns");
        assert!(!is_member(&[(1, report(5, &[1, 2], &[4]))]));
        assert!(!is_member(&[(1, report(6, &[1, 2], &[])), (2, report(5, &[1, 2, 3], &[]))]));
        assert!(is_member(&[(1, report(5, &[1, 2], &[])), (2, report(6, &[1, 2, 3], &[]))]));
    }

    #[test]
    fn an_old_report_does_not_close_a_replica_that_was_made_a_member_again() {
        let reports = BTreeMap::from([(NodeId(1), report(5, &[1, 2, 4], &[]))]);
        let left = |known| has_left(&reports, PartitionId(1), NodeId(3), known);
        assert!(left(None));
        assert!(left(at(4, 19)), "the entry that removed it never came");
        assert!(left(at(3, 30)), "what it knows was never committed");
        assert!(!left(at(4, 21)));
        assert!(!left(at(5, 3)));
    }
}
