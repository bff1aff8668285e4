//! A node: its open replicas, its settings, and what it knows of itself and the other nodes. All tasks of a node build on this module.

use crate::config::{Build, Config};
use crate::log::NeededPurge;
use crate::membership::command::NodeAddress;
use crate::membership::conflict::{self, Conflict};
use crate::membership::incarnations::Incarnations;
use crate::membership::machine::Machine;
use crate::membership::state::State;
use crate::membership::trust::Trust;
use crate::partition::{Donors, Leaderships, Replica};
use crate::raft::{GroupContext, View};
use crate::round_trips::RoundTrips;
use crate::status::{LedReport, NodeStatus, PartitionStatus, Progress, Report, Reports, Status};
use crate::transport::Transport;
use cluster_base::environment::{Environment, lock, read_lock, write_lock};
use cluster_base::label::NodeLabel;
use cluster_base::{ClusterId, GroupId, Host, NodeId, NodeState, Offset, PartitionId};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, sleep_until};

/// How often to check whether all nodes have reported a change.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What keeps a replica from being opened.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Obstacle {
    #[error("the disk is full or too many files are open")]
    DiskFull,
    /// The text has the response of each other node, and advice.
    #[error("the local store is lost and cannot be rebuilt: {0}")]
    StoreLost(String),
}

/// A node of a cluster.
pub struct Node {
    pub(crate) cluster: ClusterId,
    /// The node's name and addresses since this start. The metadata may still have older values.
    pub(crate) address: NodeAddress,
    pub(crate) context: GroupContext,
    pub(crate) machine: Arc<Machine>,
    pub(crate) leaderships: Leaderships,
    pub(crate) reports: Arc<Reports>,
    pub(crate) round_trips: RoundTrips,
    /// The processes that run as the other nodes.
    pub(crate) incarnations: Arc<Incarnations>,
    pub(crate) trust: Arc<Trust>,
    pub(crate) conflict: Conflict,
    started: Instant,
    /// Why the next connection to some running nodes would fail, since this node's certificate or CA was replaced.
    pub(crate) certificate_mismatches: Mutex<Vec<String>>,
    /// When this node started. Becomes `None` when the node is ready for the first time.
    pub(crate) forming_since: Mutex<Option<Instant>>,
    host: Arc<dyn Host>,
    pub(crate) donors: Donors,
    replicas: RwLock<BTreeMap<GroupId, Replica>>,
    /// The last known obstacle of each replica that is placed here and cannot be opened.
    obstacles: Mutex<BTreeMap<PartitionId, Obstacle>>,
    /// Why this node, as a leader, does not drop a replica of these partitions.
    pub(crate) kept_replicas: Mutex<BTreeMap<PartitionId, String>>,
    /// Replicas that the product wants closed and opened again.
    reopen_requests: Mutex<BTreeSet<PartitionId>>,
    /// Set when the cluster is created, and never changed.
    slots: OnceLock<Arc<[PartitionId]>>,
    /// Whether other nodes report that this node was removed. A removed node does not always get the metadata that records the removal.
    pub(crate) has_left: watch::Sender<bool>,
    /// How many appends to partitions were retried, because the outcome of an attempt was unknown.
    pub(crate) append_retries: AtomicU64,
    tasks: Mutex<Vec<JoinHandle<()>>>,
}

impl Node {
    pub fn new(
        cluster: ClusterId,
        address: NodeAddress,
        context: GroupContext,
        (machine, reports): (Arc<Machine>, Arc<Reports>),
        host: Arc<dyn Host>,
        incarnations: Arc<Incarnations>,
        trust: Arc<Trust>,
    ) -> Node {
        Node {
            cluster,
            address,
            reports,
            round_trips: RoundTrips::new(context.config.alive_timeout),
            context,
            machine,
            leaderships: Leaderships::default(),
            incarnations,
            trust,
            conflict: Conflict::default(),
            started: Instant::now(),
            certificate_mismatches: Mutex::default(),
            forming_since: Mutex::new(Some(Instant::now())),
            host,
            donors: Donors::default(),
            replicas: RwLock::default(),
            obstacles: Mutex::default(),
            kept_replicas: Mutex::default(),
            reopen_requests: Mutex::default(),
            slots: OnceLock::new(),
            has_left: watch::Sender::new(false),
            append_retries: AtomicU64::new(0),
            tasks: Mutex::default(),
        }
    }

    pub fn id(&self) -> NodeId {
        self.context.node
    }

    pub fn config(&self) -> &Config {
        &self.context.config
    }

    pub fn environment(&self) -> &Environment {
        &self.context.environment
    }

    pub fn transport(&self) -> &Transport {
        &self.context.transport
    }

    /// How to refer to a node in log messages and errors.
    pub fn label(&self, node: NodeId) -> NodeLabel {
        self.transport().label(node)
    }

    pub fn host(&self) -> &Arc<dyn Host> {
        &self.host
    }

    pub fn state(&self) -> Arc<State> {
        self.machine.state()
    }

    /// Returns whether this node was removed permanently, according to its own metadata or to other nodes' reports.
    pub fn has_left(&self) -> bool {
        let state = self.state();
        *self.has_left.borrow() || state.nodes.get(&self.id()).is_some_and(|known| known.standing == NodeState::Left)
    }

    /// Records that a node of another cluster has called this node as a member. If this node has created its own cluster, that was probably
    /// a mistake, made while the nodes of the real cluster were unreachable. The node then stops serving clients permanently, unless the
    /// operator has confirmed its cluster.
    pub fn note_call(&self, cluster: ClusterId) {
        // One node may have joined before the first call. In a larger cluster, the caller is more likely to be in the wrong cluster.
        let is_suspect = self.config().join.is_empty() && (1..=2).contains(&self.state().nodes.len());
        if is_suspect && self.config().founding_wait.is_some() && self.conflict.note(cluster) {
            self.spawn("conflict", conflict::store(self.environment().clone(), cluster));
        }
    }

    /// Returns this node's progress with keys, known nodes and certificates, for its reports.
    pub fn progress(&self) -> Progress {
        let (keys_revision, nodes) = (self.machine.durable_keys(), self.state().nodes.len() as u64);
        Progress { keys_revision, nodes, has_certificate: self.config().tls.is_some() }
    }

    /// The partition of each slot; empty before the cluster is created.
    pub fn slots(&self) -> Arc<[PartitionId]> {
        if let Some(slots) = self.slots.get() {
            return slots.clone();
        }
        let slots: Arc<[PartitionId]> = self.state().slots.as_slice().into();
        if slots.is_empty() { slots } else { self.slots.get_or_init(|| slots).clone() }
    }

    /// Spawns a task that ends with the node.
    pub fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let handle = self.environment().tasks.spawn(name, task);
        let mut tasks = self.tasks();
        tasks.retain(|task| !task.is_finished());
        tasks.push(handle);
    }

    /// Waits for the next multiple of `period` since the start, so that the timers of all groups wake the node only once.
    pub async fn next_tick(&self, period: Duration) {
        let now = Instant::now();
        let past_ns = (now - self.started).as_nanos() % period.as_nanos();
        sleep_until(now + period - Duration::from_nanos(past_ns as u64)).await;
    }

    /// Ends the tasks of this node.
    pub fn end_tasks(&self) {
        for task in self.tasks().drain(..) {
            task.abort();
        }
    }

    fn tasks(&self) -> MutexGuard<'_, Vec<JoinHandle<()>>> {
        lock(&self.tasks)
    }

    /// This node's replica of a group, if it is open.
    pub fn replica_of(&self, group: GroupId) -> Option<Replica> {
        read_lock(&self.replicas).get(&group).cloned()
    }

    /// All open replicas, the metadata group's among them, by group.
    pub fn replicas(&self) -> Vec<Replica> {
        read_lock(&self.replicas).values().cloned().collect()
    }

    /// Records what keeps a replica from being opened. `None` clears the obstacle.
    pub fn note_obstacle(&self, partition: PartitionId, obstacle: Option<Obstacle>) {
        let mut obstacles = self.obstacles();
        match obstacle {
            Some(obstacle) => drop(obstacles.insert(partition, obstacle)),
            None => drop(obstacles.remove(&partition)),
        }
    }

    /// What keeps a replica from being opened, if anything was found.
    pub fn obstacle(&self, partition: PartitionId) -> Option<Obstacle> {
        self.obstacles().get(&partition).cloned()
    }

    fn obstacles(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Obstacle>> {
        lock(&self.obstacles)
    }

    /// Asks [`crate::control::hosting`] to close a replica and to open it again.
    pub fn request_reopen(&self, partition: PartitionId) {
        lock(&self.reopen_requests).insert(partition);
    }

    pub fn take_reopen_requests(&self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut lock(&self.reopen_requests))
    }

    pub fn insert_replica(&self, group: GroupId, replica: Replica) {
        write_lock(&self.replicas).insert(group, replica);
    }

    pub fn take_replica(&self, group: GroupId) -> Option<Replica> {
        write_lock(&self.replicas).remove(&group)
    }

    /// Returns whether a message from `node` has arrived recently.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.context.is_alive(node)
    }

    /// Waits until no live member is pending, or until the deadline. Returns the members that are still pending, including dead members.
    pub async fn wait_for_members(&self, is_pending: impl Fn(NodeId) -> bool, deadline: Instant) -> Vec<NodeId> {
        loop {
            let pending: Vec<NodeId> = self.expected_members().into_iter().filter(|id| is_pending(*id)).collect();
            if Instant::now() >= deadline || !pending.iter().any(|id| self.is_alive(*id)) {
                return pending;
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns a node's build, or `None` until that node has reported to this process.
    pub fn build_of(&self, node: NodeId) -> Option<Build> {
        if node == self.id() { Some(self.config().build.clone()) } else { self.reports.build(node) }
    }

    /// Returns all nodes, including the nodes that have left, with their states and last known addresses.
    pub fn known_nodes(&self) -> Vec<(NodeId, NodeState, String)> {
        let state = self.state();
        state
            .nodes
            .keys()
            .map(|id| (*id, state.node_state(*id), self.machine.address(*id).unwrap_or_default()))
            .collect()
    }

    /// Returns whether `node` has recently responded to this node. A node can be alive, because its messages arrive, and still be
    /// unreachable.
    pub fn is_reached(&self, node: NodeId) -> bool {
        let answered = || self.transport().last_answered(node);
        node == self.id() || answered().is_some_and(|at| at.elapsed() < self.config().alive_timeout)
    }

    /// Returns the members that are down while another member runs at their address.
    pub fn superseded(&self) -> BTreeSet<NodeId> {
        let state = self.state();
        let running = state.members().into_iter().filter(|id| self.is_alive(*id));
        running.flat_map(|id| state.predecessors(id)).filter(|old| !self.is_alive(*old)).collect()
    }

    /// Returns the members whose address and share of the partitions have both gone to other nodes.
    pub fn replaced(&self) -> BTreeSet<NodeId> {
        let state = self.state();
        self.superseded().into_iter().filter(|id| state.node_state(*id) != NodeState::Active).collect()
    }

    /// Returns the members that can still respond. A replaced node is excluded, because it stays a member only until it is removed.
    pub fn expected_members(&self) -> BTreeSet<NodeId> {
        &self.state().members() - &self.replaced()
    }

    /// Returns whether `node` has recently responded to this node within `limit`. Always true for this node itself.
    pub fn responds_within(&self, node: NodeId, limit: Duration) -> bool {
        node == self.id() || self.round_trips.is_within(node, limit)
    }

    /// Whether another node is alive, and has reported that its disk has room.
    pub fn has_space(&self, other: NodeId) -> bool {
        let reports = self.reports.fresh(self.config().alive_timeout);
        reports.get(&other).is_some_and(|report| report.accepts_appends)
    }

    /// Returns the purges that this node's log needs, or else those that would let it recycle a segment.
    pub fn wanted_purges(&self) -> Vec<NeededPurge> {
        let needed = self.context.log.needed_purges();
        if !needed.is_empty() || self.replicas().iter().any(|replica| replica.inner.is_upgrading()) {
            return needed;
        }
        self.context.log.lingering_purges()
    }

    /// Returns the purges that this node's log wants but cannot do, because the entries are not in the durable state yet. Each partition
    /// comes with the last entry to purge.
    pub fn own_blocked_purges(&self) -> BTreeMap<PartitionId, Offset> {
        let is_durable = |replica: &Replica, upto| {
            let durable = replica.inner.machine.durable().position;
            durable.is_some_and(|durable| durable.offset >= upto)
        };
        let blocked = self.wanted_purges().into_iter().filter_map(|purge| {
            let partition = purge.group.partition()?;
            let replica = self.replica_of(purge.group)?;
            (!is_durable(&replica, purge.upto.offset)).then_some((partition, purge.upto.offset))
        });
        blocked.collect()
    }

    /// The leader of a group, as far as this node knows.
    pub fn leader_of(&self, group: GroupId) -> Option<NodeId> {
        if let Some(replica) = self.replica_of(group) {
            let leader = replica.inner.group.leader();
            if leader.is_some() || replica.view().is_member(self.id()) {
                return leader;
            }
        }
        self.reports.leader_of(group.partition()?)
    }

    /// Returns a node that holds a replica of a partition: this node if it has a replica, and otherwise a live node from the placement.
    pub fn replica_holder(&self, partition: PartitionId) -> Option<NodeId> {
        if self.replica_of(partition.into()).is_some() {
            return Some(self.id());
        }
        let state = self.state();
        let holders = state.placement.get(&partition)?;
        holders.iter().copied().find(|node| *node != self.id() && self.is_alive(*node))
    }

    /// Returns this node's report, with the partitions that it currently leads.
    pub fn report(&self) -> Report {
        let led = self.replicas().into_iter().filter_map(|replica| self.led_report(&replica)).collect();
        let state = self.state();
        let left =
            state.nodes.keys().copied().filter(|id| state.node_state(*id) == NodeState::Left && self.is_alive(*id));
        Report {
            led,
            accepts_appends: self.context.log.accepts_appends(),
            blocked_purges: self.own_blocked_purges(),
            left: left.collect(),
        }
    }

    fn led_report(&self, replica: &Replica) -> Option<LedReport> {
        let partition = replica.inner.group.id().partition()?;
        let term = replica.leading()?;
        let view = replica.view();
        // Report only committed members. A node that left because of a change that is later undone would take away a vote that is still
        // needed.
        let voters = view.committed_voters.clone();
        let is_ready = |node: &NodeId| self.is_alive(*node) && replica.is_caught_up(*node);
        Some(LedReport {
            partition,
            term,
            caught_up: voters.iter().copied().filter(|node| *node == self.id() || is_ready(node)).collect(),
            voters: voters.into_iter().collect(),
            learners: view.committed_learners.iter().copied().collect(),
            members_at: view.committed_members_at,
            committed: view.committed.map(|at| at.offset),
            applied: view.applied.map(|at| at.offset),
            log_bytes: replica.inner.group.log().bytes(),
        })
    }

    /// The newest reports, this node's own included.
    pub fn all_reports(&self) -> BTreeMap<NodeId, Report> {
        let mut reports = self.reports.fresh(self.config().alive_timeout);
        reports.insert(self.id(), self.report());
        reports
    }

    /// The cluster as this node knows it.
    pub fn status(&self) -> Status {
        let state = self.state();
        let reports = self.all_reports();
        let nodes = state.nodes.iter().filter(|(_, node)| node.standing != NodeState::Left);
        let nodes = nodes.map(|(id, node)| NodeStatus {
            id: *id,
            name: node.address.name.clone(),
            http_address: node.address.http.clone(),
            cluster_address: node.address.cluster.clone(),
            alive: self.is_alive(*id),
            standing: node.standing,
            build: self.build_of(*id),
        });
        Status {
            cluster_id: self.cluster,
            node: self.id(),
            nodes: nodes.collect(),
            partitions: state.placement.keys().map(|id| self.partition_status(*id, &reports)).collect(),
            metadata_leader: self.metadata_leader(),
            feature_level: state.features.level,
        }
    }

    /// Returns the leader of the metadata group, if it is alive together with a majority of the voters, and can commit.
    fn metadata_leader(&self) -> Option<NodeId> {
        let has_majority = |set: &BTreeSet<NodeId>| 2 * set.iter().filter(|id| self.is_alive(**id)).count() > set.len();
        let leader = self.leader_of(GroupId::METADATA).filter(|leader| self.is_alive(*leader))?;
        let voters = self.replica_of(GroupId::METADATA)?.view().voters;
        (voters.iter().all(has_majority) && !self.reports.is_stalled(leader, GroupId::METADATA)).then_some(leader)
    }

    fn partition_status(&self, id: PartitionId, reports: &BTreeMap<NodeId, Report>) -> PartitionStatus {
        let led = reports.iter().flat_map(|(node, report)| report.led.iter().map(move |led| (*node, led)));
        let newest = led.filter(|(_, led)| led.partition == id).max_by_key(|(node, led)| (led.term, *node));
        let here = self.replica_of(id.into());
        let view = here.as_ref().map(Replica::view);
        let here_term = view.as_ref().map(|view| view.term);
        let term = here_term.max(newest.map(|(_, led)| led.term)).unwrap_or_default();
        // A leader whose term is older than the newest known term no longer leads.
        let reported = newest.filter(|(_, led)| led.term == term).map(|(node, _)| node);
        let has_committed = |view: &&View| view.term == term && view.committed.is_some_and(|at| at.term == term);
        let followed = view.as_ref().filter(has_committed).and_then(|view| view.leader);

        // Show a leader only if it can commit, because operators and probes take a leader as a sign of health.
        let is_working = |leader: &NodeId| self.is_alive(*leader) && !self.reports.is_stalled(*leader, id.into());
        let reachable = reported.or(followed).filter(is_working);
        let leader = reachable.filter(|_| match &view {
            Some(view) if view.is_member(self.id()) => view.voters.iter().all(|set| self.is_majority_alive(set)),
            _ => newest.is_none_or(|(_, led)| self.is_majority_alive(&led.voters)),
        });

        // Use the report only if it comes from that leader. Any other report may be outdated.
        let newest = newest.filter(|(node, _)| Some(*node) == leader).map(|(_, led)| led);
        let here_committed = view.as_ref().and_then(|view| view.committed).map(|at| at.offset);
        let here_bytes = here.as_ref().map(|replica| replica.inner.group.log().bytes());
        PartitionStatus {
            id,
            leader,
            replicas: newest.map(|led| led.caught_up.clone()).unwrap_or_default(),
            voters: newest.map(|led| led.voters.clone()).unwrap_or_default(),
            learners: newest.map(|led| led.learners.clone()).unwrap_or_default(),
            term,
            commit_offset: here_committed.max(newest.and_then(|led| led.committed)),
            applied_offset: match view {
                Some(view) => view.applied.map(|at| at.offset),
                None => newest.and_then(|led| led.applied),
            },
            log_bytes: here_bytes.or(newest.map(|led| led.log_bytes)).unwrap_or(0),
        }
    }

    /// Returns whether more than half of a set of voters are alive. A leader with fewer live voters cannot commit anything.
    fn is_majority_alive<'a>(&self, voters: impl IntoIterator<Item = &'a NodeId>) -> bool {
        let (mut all, mut alive) = (0, 0);
        for voter in voters {
            all += 1;
            alive += usize::from(self.is_alive(*voter));
        }
        2 * alive > all
    }
}
