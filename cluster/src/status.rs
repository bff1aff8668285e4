//! The state of the cluster as this node knows it, for operators and the simulator.
//!
//! Nodes report to each other what they lead ([`Report`], every `report_interval`), so that each can answer for all. What this node
//! knows of a partition that another one leads may be that old.

use crate::config::Build;
use cluster_base::environment::lock;
use cluster_base::{ClusterId, GroupId, LogPosition, NodeId, NodeState, Offset, PartitionId, Term};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::time::Instant;

/// The cluster as one node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Status {
    /// The cluster.
    pub cluster_id: ClusterId,
    /// The node that answers.
    pub node: NodeId,
    /// All nodes that have not left, by id.
    pub nodes: Vec<NodeStatus>,
    /// All partitions, by id.
    pub partitions: Vec<PartitionStatus>,
    /// The leader of the metadata group, if it is known, is alive together with a majority of the voters, and can commit.
    pub metadata_leader: Option<NodeId>,
    /// What all members understand.
    pub feature_level: u16,
}

/// A node as another one knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// Its number.
    pub id: NodeId,
    /// Its name, for people.
    pub name: String,
    /// Where clients reach it.
    pub http_address: String,
    /// Where nodes reach it.
    pub cluster_address: String,
    /// Whether a message of it has arrived lately.
    pub alive: bool,
    /// Whether it takes its share of partitions.
    pub standing: NodeState,
    /// Its program; `None` until it has reported to this process.
    pub build: Option<Build>,
}

/// A partition as one node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PartitionStatus {
    /// Its number.
    pub id: PartitionId,
    /// Its leader, if it is known, is alive together with a majority of the voters, and can commit.
    pub leader: Option<NodeId>,
    /// Voters whose log has all but the newest entries, by id; empty while there is no leader to say so.
    pub replicas: Vec<NodeId>,
    /// All voters, by id; empty while there is no leader to say so.
    pub voters: Vec<NodeId>,
    /// Members that do not vote yet, by id.
    pub learners: Vec<NodeId>,
    /// The newest term that this node knows.
    pub term: Term,
    /// The last entry known to be committed.
    pub commit_offset: Option<Offset>,
    /// The last entry applied: by this node's replica where it has one, by the leader's otherwise.
    pub applied_offset: Option<Offset>,
    /// Bytes of the entries in the log, of the same replica.
    pub log_bytes: u64,
}

/// What a node tells the others about what it leads.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The partitions that it leads and serves.
    pub led: Vec<LedReport>,
    /// Whether its disk has room. The controller moves leadership away from a node without.
    pub accepts_appends: bool,
    /// The purges that its log needs and cannot do, because its state is not durable that far: partitions, each with the last entry
    /// to purge.
    pub blocked_purges: BTreeMap<PartitionId, Offset>,
    /// Nodes that still send messages although they were removed: they may not know it.
    pub left: Vec<NodeId>,
}

/// One partition, as its leader reports it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedReport {
    pub partition: PartitionId,
    pub term: Term,
    pub voters: Vec<NodeId>,
    pub learners: Vec<NodeId>,
    /// The entry that names voters and learners.
    pub members_at: Option<LogPosition>,
    /// Voters that are caught up, the leader among them.
    pub caught_up: Vec<NodeId>,
    pub committed: Option<Offset>,
    pub applied: Option<Offset>,
    pub log_bytes: u64,
}

impl LedReport {
    /// Whether a node votes or learns there.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// How far a node is with what protects the cluster. It follows the node's [`Report`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The revision of the keys on its disk.
    pub keys_revision: u64,
    /// How many nodes it knows to have entered.
    pub nodes: u64,
    /// Whether it can speak TLS to other nodes.
    pub has_certificate: bool,
}

/// The metadata that a node had applied before it made a [`Report`]. It follows the node's [`Progress`], except from older builds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    pub placement_version: u64,
    pub settings_revision: u64,
}

/// How fit a node is to lead. It follows the node's [`Applied`], except from older builds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fitness {
    /// Whether it needs longer than a heartbeat interval to reach a majority of the nodes.
    pub is_distant: bool,
    /// The groups that it leads, but in which it cannot commit.
    pub stalled: Vec<GroupId>,
    /// Whether its log has room for the entries that free space, even if it rejects writes. Older builds do not say, and count as full.
    #[serde(skip)]
    pub has_reserve: bool,
}

/// The newest report of each node.
#[derive(Debug, Default)]
pub struct Reports {
    newest: Mutex<BTreeMap<NodeId, (Instant, Report)>>,
    builds: Mutex<BTreeMap<NodeId, Build>>,
    progress: Mutex<BTreeMap<NodeId, (Instant, Progress)>>,
    applied: Mutex<BTreeMap<NodeId, Applied>>,
    fitness: Mutex<BTreeMap<NodeId, Fitness>>,
}

impl Reports {
    /// Remembers a node's newest report.
    pub fn insert(&self, from: NodeId, report: Report) {
        self.lock().insert(from, (Instant::now(), report));
    }

    /// Remembers what a node says of its program.
    pub fn note_build(&self, from: NodeId, build: Build) {
        lock(&self.builds).insert(from, build);
    }

    /// What a node last said of its program.
    pub fn build(&self, node: NodeId) -> Option<Build> {
        lock(&self.builds).get(&node).cloned()
    }

    /// Remembers how far a node says it is.
    pub fn note_progress(&self, from: NodeId, progress: Progress) {
        lock(&self.progress).insert(from, (Instant::now(), progress));
    }

    /// How far each node last said it was, not longer ago than `age_max`.
    pub fn progress(&self, age_max: Duration) -> BTreeMap<NodeId, Progress> {
        let all = lock(&self.progress);
        all.iter().filter(|(_, (at, _))| at.elapsed() <= age_max).map(|(node, (_, said))| (*node, *said)).collect()
    }

    /// Remembers which metadata a node has applied.
    pub fn note_applied(&self, from: NodeId, applied: Applied) {
        lock(&self.applied).insert(from, applied);
    }

    /// Returns the metadata that a node has last reported; `None` if it has not reported, or its build does not say.
    pub fn applied(&self, node: NodeId) -> Option<Applied> {
        lock(&self.applied).get(&node).copied()
    }

    /// Remembers how fit a node is to lead. This node's own fitness is kept here too.
    pub fn note_fitness(&self, of: NodeId, fitness: Fitness) {
        lock(&self.fitness).insert(of, fitness);
    }

    /// See [`Fitness::is_distant`].
    pub fn is_distant(&self, node: NodeId) -> bool {
        lock(&self.fitness).get(&node).is_some_and(|fitness| fitness.is_distant)
    }

    /// See [`Fitness::has_reserve`].
    pub fn has_reserve(&self, node: NodeId) -> bool {
        lock(&self.fitness).get(&node).is_some_and(|fitness| fitness.has_reserve)
    }

    /// Returns whether a leader has reported that it cannot commit.
    pub fn is_stalled(&self, leader: NodeId, group: GroupId) -> bool {
        lock(&self.fitness).get(&leader).is_some_and(|fitness| fitness.stalled.contains(&group))
    }

    /// What was last reported by each node, not older than `age_max`.
    pub fn fresh(&self, age_max: Duration) -> BTreeMap<NodeId, Report> {
        let reports = self.lock();
        let fresh = reports.iter().filter(|(_, (at, _))| at.elapsed() <= age_max);
        fresh.map(|(node, (_, report))| (*node, report.clone())).collect()
    }

    /// The node that reports to lead a partition; of several, that with the newest term.
    pub fn leader_of(&self, partition: PartitionId) -> Option<NodeId> {
        let reports = self.lock();
        let led = reports.iter().flat_map(|(node, (_, report))| report.led.iter().map(move |led| (*node, led)));
        let of_partition = led.filter(|(_, led)| led.partition == partition);
        of_partition.max_by_key(|(node, led)| (led.term, *node)).map(|(node, _)| node)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<NodeId, (Instant, Report)>> {
        lock(&self.newest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn led(partition: u16, term: u64) -> Report {
        let led = LedReport {
            partition: PartitionId(partition),
            term: Term(term),
            voters: Vec::new(),
            learners: Vec::new(),
            members_at: None,
            caught_up: Vec::new(),
            committed: None,
            applied: None,
            log_bytes: 0,
        };
        Report { led: vec![led], accepts_appends: true, ..Report::default() }
    }

    #[tokio::test(start_paused = true)]
    async fn the_leader_of_the_newest_term_is_believed() {
        let reports = Reports::default();
        reports.insert(NodeId(1), led(0, 3));
        reports.insert(NodeId(2), led(0, 4));
        assert_eq!(reports.leader_of(PartitionId(0)), Some(NodeId(2)));
        assert_eq!(reports.leader_of(PartitionId(1)), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_old_report_is_not_fresh() {
        let reports = Reports::default();
        reports.insert(NodeId(1), led(0, 3));
        tokio::time::advance(Duration::from_secs(3)).await;
        assert!(reports.fresh(Duration::from_secs(2)).is_empty());
    }
}
