//! The state of the cluster as this node knows it, for operators and the simulator.
//!
//! Nodes report to each other which partitions they lead ([`Report`], every `report_interval`), so that each node can show the status of
//! the whole cluster. The status of a partition that another node leads may be one interval old.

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
    /// The node that has produced this status.
    pub node: NodeId,
    /// All nodes that have not left, by id.
    pub nodes: Vec<NodeStatus>,
    /// All partitions, by id.
    pub partitions: Vec<PartitionStatus>,
    /// The leader of the metadata group, if it is known, is alive together with a majority of the voters, and can commit.
    pub metadata_leader: Option<NodeId>,
    /// The feature level that all members support.
    pub feature_level: u16,
}

/// A node as another node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct NodeStatus {
    /// The node's number.
    pub id: NodeId,
    /// The node's name, for people.
    pub name: String,
    /// The address for clients.
    pub http_address: String,
    /// The address for other nodes.
    pub cluster_address: String,
    /// Whether a message from the node has arrived recently.
    pub alive: bool,
    /// Whether the node should hold partitions.
    pub standing: NodeState,
    /// The node's build; `None` until the node has reported to this process.
    pub build: Option<Build>,
}

/// A partition as one node knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PartitionStatus {
    /// The partition's number.
    pub id: PartitionId,
    /// The partition's leader, if the leader is known, is alive together with a majority of the voters, and can commit.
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
    /// The bytes of the entries in the log, for the same replica as `applied_offset`.
    pub log_bytes: u64,
}

/// What the reports of the other members say about a node's copy of the changeable settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Agreement {
    /// Whether any member has reported a newer revision.
    pub is_outdated: bool,
    /// Whether a majority of the voters of the metadata group has reported recently. The node itself counts.
    pub has_majority: bool,
    /// Whether all members that are alive have reported recently.
    pub has_all_alive: bool,
}

/// A node's periodic report to the other nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The partitions that the node leads and serves.
    pub led: Vec<LedReport>,
    /// Whether the node's disk has room. The controller moves leaderships away from a node with a full disk.
    pub accepts_appends: bool,
    /// The purges that the node's log needs but cannot do, because the state is not durable that far. Each partition comes with the last
    /// entry to purge.
    pub blocked_purges: BTreeMap<PartitionId, Offset>,
    /// The nodes that still send messages although they were removed, and so may not know of their removal.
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
    /// Returns whether a node is a voter or a learner of the partition.
    pub fn is_member(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// A node's progress with keys, known nodes and certificates. Encoded after the node's [`Report`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The revision of the keys on the node's disk.
    pub keys_revision: u64,
    /// How many nodes have ever joined, according to the node's metadata.
    pub nodes: u64,
    /// Whether the node can use TLS with other nodes.
    pub has_certificate: bool,
}

/// The metadata that a node had applied before it made a [`Report`]. Encoded after the node's [`Progress`]. Older builds do not send this
/// value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Applied {
    pub placement_version: u64,
    pub settings_revision: u64,
}

/// How fit a node is to lead. Encoded after the node's [`Applied`]. Older builds do not send this value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fitness {
    /// Whether the node needs longer than a heartbeat interval to reach a majority of the nodes.
    pub is_distant: bool,
    /// The groups that the node leads, but in which it cannot commit.
    pub stalled: Vec<GroupId>,
    /// Whether the node's log has room for the entries that free space, even if the log rejects writes. Older builds do not report this
    /// flag, and count as full.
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

    /// Remembers the build that a node has reported.
    pub fn note_build(&self, from: NodeId, build: Build) {
        lock(&self.builds).insert(from, build);
    }

    /// Returns the build that a node has last reported.
    pub fn build(&self, node: NodeId) -> Option<Build> {
        lock(&self.builds).get(&node).cloned()
    }

    /// Remembers the progress that a node has reported.
    pub fn note_progress(&self, from: NodeId, progress: Progress) {
        lock(&self.progress).insert(from, (Instant::now(), progress));
    }

    /// Returns the last progress of each node that has reported within `age_max`.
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

    /// Returns the last report of each node that has reported within `age_max`.
    pub fn fresh(&self, age_max: Duration) -> BTreeMap<NodeId, Report> {
        let reports = self.lock();
        let fresh = reports.iter().filter(|(_, (at, _))| at.elapsed() <= age_max);
        fresh.map(|(node, (_, report))| (*node, report.clone())).collect()
    }

    /// Returns the node that reports that it leads a partition. If several nodes do, the newest term wins.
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
