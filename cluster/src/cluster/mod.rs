//! The interface of this crate: a node of a cluster.

mod health;

use crate::access::Access;
use crate::config::Config;
use crate::control::removal;
use crate::control::replication::{self, FactorChange, Replication};
use crate::error::Error;
use crate::log::{Activity, Allowance};
use crate::membership::command::{Command, Confidential, Outcome};
use crate::membership::machine;
use crate::node::Node;
use crate::partition::{AppendError, Appended, Priority, Replica};
use crate::router::{CallError, Target};
use crate::startup;
use crate::status::Status;
use bytes::Bytes;
use cluster_base::environment::Environment;
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{ClusterId, GroupId, Host, NodeId, NodeState, Offset, PartitionId, Term};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// This node. Cheap to clone, and all clones share the same node.
#[derive(Clone)]
pub struct Cluster {
    node: Arc<Node>,
}

impl Cluster {
    /// Starts a node in the environment's data directory. In an empty directory, the node creates a new cluster. With `config.join`, the
    /// node instead asks the listed members until one of them admits it.
    ///
    /// Returns when the node knows its cluster and has opened its replicas. At that point, a replica whose store is lost is still being
    /// rebuilt, and groups may have no leader yet.
    ///
    /// Locks the data directory. The caller has to stop the node when [`cluster_base::environment::Tasks::failed`] completes.
    pub fn start(
        environment: Environment,
        config: Config,
        host: Arc<dyn Host>,
    ) -> BoxFuture<'static, Result<Cluster, Error>> {
        // An `async fn` is compiled again in each crate that awaits it, with everything that it calls. Here, that would be all of openraft.
        Box::pin(async { startup::start(environment, config, host).await.map(|node| Cluster { node }) })
    }

    /// This node's number.
    pub fn node_id(&self) -> NodeId {
        self.node.id()
    }

    /// The cluster's identity.
    pub fn cluster_id(&self) -> ClusterId {
        self.node.cluster
    }

    /// Returns the product's settings, as given to the first node. These settings are the same on every node, and never change.
    pub fn settings(&self) -> Bytes {
        self.node.state().cluster.as_ref().map(|cluster| cluster.settings.clone()).unwrap_or_default()
    }

    /// Returns the feature level that all members support, as far as this node knows. The level never decreases. Nothing that needs a
    /// higher level may be appended or sent.
    pub fn feature_level(&self) -> u16 {
        self.node.state().features.level
    }

    /// Returns the revision and the bytes of the product's changeable settings, as far as this node knows. Initially 0 and empty.
    pub fn changeable_settings(&self) -> (u64, Bytes) {
        let features = &self.node.state().features;
        (features.revision, features.settings.clone())
    }

    /// Replaces revision `base` of the changeable settings, and returns the revision that has the new settings. Returns `None` if another
    /// change has set different settings in the meantime.
    pub fn change_settings(
        &self,
        base: u64,
        settings: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Option<u64>, AppendError>> {
        Box::pin(async move {
            let command = machine::encode_command(&Command::ChangeSettings { base, settings });
            let appended = self.node.append(GroupId::METADATA, command, deadline).await?;
            let Ok(Outcome::Revision(revision)) = machine::decode_outcome(&appended.answer) else { return Ok(None) };
            let mut states = self.node.machine.watch();
            let is_known =
                timeout_at(deadline, states.wait_for(|state| state.features.revision >= revision)).await.is_ok();
            if is_known { Ok(Some(revision)) } else { Err(AppendError::Deadline) }
        })
    }

    /// Waits until all live members use this revision of the settings, and returns the members that are still pending. Does not wait for
    /// builds that do not report their revision.
    pub async fn pending_for_settings(&self, revision: u64, deadline: Instant) -> Vec<NodeId> {
        let is_pending = |id| match self.node.reports.applied(id) {
            Some(applied) => applied.settings_revision < revision,
            None => self.node.build_of(id).is_none(),
        };
        self.node.wait_for_members(is_pending, deadline).await
    }

    /// Returns the revision and the bytes of the product's sources, as far as this node knows. At first 0 and empty.
    pub fn sources(&self) -> (u64, Bytes) {
        let sources = &self.node.state().sources;
        (sources.revision, sources.definitions.0.clone())
    }

    /// Like [`Cluster::change_settings`], for the sources. The caller must check that the feature level is at least 6.
    pub fn change_sources(
        &self,
        base: u64,
        sources: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Option<u64>, AppendError>> {
        Box::pin(async move {
            let command = machine::encode_command(&Command::ChangeSources { base, sources: Confidential(sources) });
            let appended = self.node.append(GroupId::METADATA, command, deadline).await?;
            let Ok(Outcome::Revision(revision)) = machine::decode_outcome(&appended.answer) else { return Ok(None) };
            let mut states = self.node.machine.watch();
            let is_known =
                timeout_at(deadline, states.wait_for(|state| state.sources.revision >= revision)).await.is_ok();
            if is_known { Ok(Some(revision)) } else { Err(AppendError::Deadline) }
        })
    }

    /// Returns the revision and this node's copy of the product's records. At first 0 and empty.
    pub fn records(&self) -> (u64, Arc<BTreeMap<String, Bytes>>) {
        let records = &self.node.state().records;
        (records.revision, records.values.0.clone())
    }

    /// Changes the records atomically, and returns their new revision; `None` if another change came first. In both cases,
    /// [`Cluster::records`] is newer than `base` on return.
    ///
    /// `base`: a revision that this node has returned. A change without a value deletes the record. [`AppendError::TooLarge`] if the
    /// changes exceed one entry, or all records would exceed 32 MiB. The caller must check that the feature level is at least 10.
    pub fn change_records(
        &self,
        base: u64,
        changes: Vec<(String, Option<Bytes>)>,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Option<u64>, AppendError>> {
        Box::pin(async move {
            if !self.node.state().records.have_room_for(&changes) {
                return Err(AppendError::TooLarge);
            }
            let id = self.node.environment().entropy.next_u64();
            let changes = changes.into_iter().map(|(key, value)| (key, value.map(Confidential))).collect();
            let is_done = self.decide(&Command::ChangeRecords { id, base, changes }, deadline).await?;
            let mut states = self.node.machine.watch();
            let is_known = timeout_at(deadline, states.wait_for(|state| state.records.revision > base)).await.is_ok();
            if is_known { Ok(is_done.then_some(base + 1)) } else { Err(AppendError::Deadline) }
        })
    }

    /// Returns whether this node leads the metadata group, and has applied the entries of all earlier leaders. During a network
    /// split, this can be true on two nodes.
    pub fn leads_metadata(&self) -> bool {
        self.node.leaderships.of(GroupId::METADATA).is_some()
    }

    /// Returns when the newest complete backup began, in ms since 1970, as far as this node knows; 0 if there is none.
    pub fn last_backup_ms(&self) -> u64 {
        self.node.state().last_backup_ms
    }

    /// Notes that a backup is complete. The caller must check that the feature level is at least 7.
    pub async fn record_backup(&self, began_ms: u64, deadline: Instant) -> Result<(), AppendError> {
        self.decide(&Command::RecordBackup { began_ms }, deadline).await?;
        let mut states = self.node.machine.watch();
        let is_known = timeout_at(deadline, states.wait_for(|state| state.last_backup_ms >= began_ms)).await.is_ok();
        if is_known { Ok(()) } else { Err(AppendError::Deadline) }
    }

    /// Keys, join tokens and the audit.
    pub fn access(&self) -> Access {
        Access { node: self.node.clone() }
    }

    /// Returns why this node must not serve clients, although it could: the node has created its own cluster, but another cluster has
    /// called the node as a member.
    pub fn conflict(&self) -> Option<String> {
        self.node.conflict.reason()
    }

    /// The nodes that hold a replica of a partition, or are about to.
    pub fn holders(&self, partition: PartitionId) -> BTreeSet<NodeId> {
        let placed = self.node.state().placement.get(&partition).cloned().unwrap_or_default();
        let led = self.node.all_reports().into_values().flat_map(|report| report.led);
        let members = led.filter(|led| led.partition == partition).flat_map(|led| [led.voters, led.learners].concat());
        members.chain(placed).collect()
    }

    /// Returns whether a message from `node` has arrived recently.
    pub fn is_alive(&self, node: NodeId) -> bool {
        self.node.is_alive(node)
    }

    /// Waits until no file of this node's log has any entry that was written before the call. In the meantime, [`Cluster::blocked_purges`]
    /// names the entries that cannot be purged yet.
    pub async fn scrub_log(&self) {
        self.node.context.log.scrub().await;
    }

    /// Which partition owns each of the 1024 slots.
    pub fn slots(&self) -> Arc<[PartitionId]> {
        self.node.slots()
    }

    /// All partitions, by id.
    pub fn partitions(&self) -> Vec<PartitionId> {
        self.node.state().placement.keys().copied().collect()
    }

    /// This node's name, for people.
    pub fn node_name(&self) -> String {
        self.node.address.name.clone()
    }

    /// The address at which other nodes reach this node.
    pub fn cluster_address(&self) -> String {
        self.node.address.cluster.clone()
    }

    /// Appends at the partition's leader, wherever it is. On return the entry is durable on a majority and applied on the
    /// leader.
    ///
    /// The append is retried until the deadline, even if the outcome of an attempt is unknown. So the same bytes may appear in the log more
    /// than once, and the product's state machine has to recognise repeated entries by their content.
    pub async fn append(
        &self,
        partition: PartitionId,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Appended, AppendError> {
        self.node.append(partition.into(), payload, deadline).await
    }

    /// Like [`Cluster::append`], for a writer that can be slowed down. The entry waits for as long as the leader's reader is too far
    /// behind ([`Replica::bound_lag`]), and other entries overtake it.
    pub async fn append_bulk(
        &self,
        partition: PartitionId,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Appended, AppendError> {
        self.node.append_with(partition.into(), Priority::Bulk, payload, deadline).await
    }

    /// Like [`Cluster::append`], for entries that all nodes append at the same moment. The leader waits briefly for the other nodes'
    /// entries, so that all entries share a round.
    pub async fn append_paced(
        &self,
        partition: PartitionId,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Appended, AppendError> {
        self.node.append_with(partition.into(), Priority::Paced, payload, deadline).await
    }

    /// Like [`Cluster::append`], for a rare entry that may free space. A leader with a full disk accepts the entry as long as the log's
    /// files have room.
    pub async fn append_maintenance(
        &self,
        partition: PartitionId,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Appended, AppendError> {
        self.node.append_with(partition.into(), Priority::Maintenance, payload, deadline).await
    }

    /// Returns how often an append was retried since the start, because the outcome of an attempt was unknown.
    pub fn append_retries(&self) -> u64 {
        self.node.append_retries.load(Ordering::Relaxed)
    }

    /// Sends a request to the product ([`Host::serve`]) at a replica. The request may be served more than once, and goes through at most
    /// one relay. The request and the response have the same size limit as an append.
    pub fn call(
        &self,
        partition: PartitionId,
        target: Target,
        request: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Bytes, CallError>> {
        Box::pin(async move { self.node.call(partition, target, request, deadline).await })
    }

    /// Like [`Cluster::call`], at any node and without retries. The node's host gets the request for partition 0, of which it may have no
    /// replica. Returns `None` without a response.
    pub fn call_node(&self, node: NodeId, request: Bytes, deadline: Instant) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(async move { self.node.call_node(node, request, deadline).await })
    }

    /// This node's replica of a partition, if it has one that is open.
    pub fn replica(&self, partition: PartitionId) -> Option<Replica> {
        self.node.replica_of(partition.into())
    }

    /// Returns a watch of the partitions that this node leads and may serve, with their terms. A leadership appears only after the leader's
    /// own first entry is applied, and disappears as soon as this node knows that the leadership has ended.
    pub fn leaderships(&self) -> watch::Receiver<BTreeMap<PartitionId, Term>> {
        self.node.leaderships.partitions()
    }

    /// Moves a node's replicas to other nodes if `drains` is true, and otherwise lets the node hold replicas again. Returns `false` if the
    /// node is unknown, or if no other node can hold its replicas. On return, the change is decided, and the status shows the replicas'
    /// progress.
    pub async fn drain_node(&self, id: NodeId, drains: bool, deadline: Instant) -> Result<bool, AppendError> {
        let to = if drains { NodeState::Draining } else { NodeState::Active };
        let usual = if drains { NodeState::Active } else { NodeState::Draining };
        // This node may not know the other node's current state, so both possible states are tried.
        for from in [usual, NodeState::Away] {
            if self.decide(&Command::SetStanding { id, from, to }, deadline).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the nodes that are down but would be needed for a majority if `id` were removed; empty if the removal is safe. Takes up
    /// to `alive_timeout`.
    pub async fn missing_for_removal(&self, id: NodeId) -> BTreeSet<NodeId> {
        removal::missing_nodes(&self.node, id).await
    }

    /// Drains a node, and removes it permanently once no group needs it. `false` if there is no such node, or no other node can hold
    /// its replicas. After an error the node may still be draining, and another call continues. Check [`Cluster::missing_for_removal`]
    /// first.
    pub async fn remove_node(&self, id: NodeId, deadline: Instant) -> Result<bool, AppendError> {
        removal::remove(&self.node, id, deadline).await
    }

    /// Says what an unfinished [`Cluster::remove_node`] is waiting for, if any group still needs the node.
    pub fn pending_removal(&self, id: NodeId) -> Option<String> {
        removal::pending(&self.node, id)
    }

    async fn decide(&self, command: &Command, deadline: Instant) -> Result<bool, AppendError> {
        let appended = self.node.append(GroupId::METADATA, machine::encode_command(command), deadline).await?;
        Ok(machine::decode_outcome(&appended.answer).is_ok_and(|outcome| outcome == Outcome::Done))
    }

    /// Returns whether this node was removed permanently, as far as it knows. A removed node stops once it holds no replica, and cannot be
    /// started again.
    pub fn has_left(&self) -> bool {
        self.node.has_left()
    }

    /// How many replicas a partition should have; fewer while there are fewer nodes.
    pub fn replication_factor(&self) -> u8 {
        self.node.state().cluster.as_ref().map_or(0, |cluster| cluster.replication_factor)
    }

    /// Replaces the replication factor `from`. The new factor must be valid (asserted).
    pub async fn change_replication_factor(
        &self,
        from: u8,
        to: u8,
        deadline: Instant,
    ) -> Result<FactorChange, AppendError> {
        assert!((1..=cluster_base::REPLICATION_FACTOR_MAX).contains(&to), "the factor is within its limits");
        replication::change_factor(&self.node, from, to, deadline).await
    }

    /// Returns the zones, and how far the replicas have followed the placement.
    pub fn replication(&self) -> Replication {
        replication::describe(&self.node)
    }

    /// Returns the number and duration of the log's syncs since this node started.
    pub fn log_activity(&self) -> Activity {
        self.node.context.log.activity()
    }

    /// Returns whether this node's log is waiting for its [blocked purges](Cluster::blocked_purges). Otherwise they only save writes.
    pub fn needs_purges(&self) -> bool {
        !self.node.context.log.needed_purges().is_empty()
    }

    /// Returns the partitions whose old entries keep a log's segments from being released, because a replica's state is not durable that
    /// far. Each partition comes with the last such entry. The log may be this node's, or any member's for the partitions that this node
    /// leads. The product should make the state durable up to that entry, and the log then purges the entries by itself.
    pub fn blocked_purges(&self) -> BTreeMap<PartitionId, Offset> {
        self.node.blocked_purges()
    }

    /// The cluster as this node knows it.
    pub fn status(&self) -> Status {
        self.node.status()
    }

    /// Returns the term and the last applied offset of this node's replica of a group; `None` if it has no replica.
    pub fn position(&self, group: GroupId) -> Option<(Term, Option<Offset>)> {
        let view = self.node.replica_of(group)?.view();
        Some((view.term, view.applied.map(|at| at.offset)))
    }

    /// Returns the most replicas that any node should hold. A node's budgets are divided by this number.
    pub fn replicas_per_node(&self) -> usize {
        let state = self.node.state();
        state.members().into_iter().map(|id| state.placed_on(id).len()).fold(1, usize::max)
    }

    /// Returns whether no entry of a partition has been purged from this node's log.
    pub fn has_whole_log(&self, partition: PartitionId) -> bool {
        self.node.context.log.group(partition.into()).state().purged.is_none()
    }

    /// Transfers a replica's leadership, and then closes and reopens the replica in the background. If [`Host::open`] then returns an empty
    /// state, that state is rebuilt from the log or from another node.
    pub async fn reopen_replica(&self, partition: PartitionId) {
        let Some(replica) = self.replica(partition) else { return };
        self.start_hand_over(&replica).await;
        wait_for_successor(&replica, Instant::now() + self.node.config().stall_timeout).await;
        self.node.request_reopen(partition);
    }

    /// While `yields` is true, the log leaves the free disk space to the product, and accepts only what fits into its existing files.
    pub fn yield_room(&self, yields: bool) {
        self.node.context.log.yield_room(yields);
    }

    /// Reserves disk space for the product, and returns whether appends are accepted. While less than the reserve is free, only maintenance
    /// entries are accepted.
    pub fn keep_free(&self, reserve_bytes: u64, free_bytes: u64) -> bool {
        self.node.context.log.keep_free(reserve_bytes, free_bytes);
        self.node.context.log.accepts_appends()
    }

    /// Returns what clients may append before the product has measured the disk again.
    pub fn allowance(&self) -> &Allowance {
        self.node.context.log.allowance()
    }

    /// Returns why this node keeps replicas that should be dropped, with one reason for each affected partition that this node leads.
    pub fn kept_replicas(&self) -> Vec<String> {
        cluster_base::environment::lock(&self.node.kept_replicas).values().cloned().collect()
    }

    /// Stops the node. Transfers its leaderships to members that have caught up, stops its groups, and then closes the log and the
    /// connections. Acknowledged entries stay, and nothing uses the state machines afterwards.
    pub fn shutdown(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let replicas = self.node.replicas();
            let deadline = Instant::now() + self.node.config().stall_timeout;
            for replica in &replicas {
                self.start_hand_over(replica).await;
            }
            for replica in &replicas {
                wait_for_successor(replica, deadline).await;
            }
            // The next start reads this node's name and addresses from the file, before it replays the log.
            if let Err(error) = self.node.machine.persist_if_behind().await {
                tracing::warn!(%error, "cannot save the cluster metadata; it will be recovered from the log");
            }
            self.node.end_tasks();
            if let Err(error) = self.node.incarnations.write(self.node.environment(), true).await {
                tracing::warn!(
                    %error,
                    "cannot write the `incarnations` file, so an outdated copy of another node may go undetected"
                );
            }
            for replica in replicas {
                self.node.take_replica(replica.inner.group.id());
                replica.close().await;
            }
            self.node.context.log.close().await;
            self.node.transport().shutdown();
        })
    }

    /// Transfers the leadership to the voter with the longest log, among the live voters with free disk space. Distant voters come last.
    async fn start_hand_over(&self, replica: &Replica) {
        let view = replica.view();
        let others = view.all_voters().into_iter().filter(|node| *node != self.node.id() && self.node.has_space(*node));
        let best = others.max_by_key(|node| {
            (!self.node.reports.is_distant(*node), view.matched.get(node).copied().flatten(), *node)
        });
        if let Some(to) = best.filter(|_| view.is_leader) {
            let transferred = replica.inner.group.transfer(to).await;
            let (group, to) = (GroupLabel(replica.inner.group.id()), self.node.label(to));
            match transferred {
                Ok(()) => {
                    tracing::info!(%group, %to, "transferring leadership");
                    history::record(Observation::LeadershipTransferred);
                }
                Err(error) => tracing::info!(%group, %to, %error, "leadership was not transferred"),
            }
        }
    }
}

/// Waits until this node does not lead a group any more, or no other node could lead it.
async fn wait_for_successor(replica: &Replica, deadline: Instant) {
    let mut changes = replica.inner.group.changes();
    let led_elsewhere = async {
        loop {
            let view = replica.view();
            if !view.is_leader || view.all_voters().len() <= 1 || !changes.next().await {
                return;
            }
        }
    };
    if timeout_at(deadline, led_elsewhere).await.is_err() {
        let group = GroupLabel(replica.inner.group.id());
        // This is normal when all nodes stop together, and clients retry, so the message is not a warning.
        tracing::info!(%group, "no other node took over leadership in time; the remaining nodes will hold an election");
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::command::NodeAddress;
    use crate::membership::machine::Machine;
    use cluster_base::StateMachine;
    use futures::FutureExt;
    use std::io;
    use std::time::Duration;

    /// A product whose partitions stay empty, so that any state machine will do.
    struct Idle(Environment);

    #[async_trait::async_trait]
    impl Host for Idle {
        async fn open(&self, _: PartitionId, _: Bytes) -> io::Result<Arc<dyn StateMachine>> {
            Ok(Arc::new(Machine::new(&self.0, NodeId(1), None)))
        }

        async fn close(&self, _: PartitionId, _: Bytes) -> io::Result<()> {
            Ok(())
        }

        async fn serve(&self, _: PartitionId, request: Bytes) -> Bytes {
            request
        }
    }

    async fn saved_name(environment: &Environment) -> String {
        let stored = machine::read(environment).await.unwrap().unwrap();
        stored.state.nodes[&stored.node].address.name.clone()
    }

    #[tokio::test]
    async fn shutdown_saves_metadata_that_the_background_task_has_not_written() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let mut config = Config { cluster_address: "127.0.0.1:0".to_owned(), partitions: 1, ..Config::default() };
        config.log.segment_bytes = 1 << 20;
        let cluster = Cluster::start(environment.clone(), config, Arc::new(Idle(environment.clone()))).await.unwrap();
        // Without the background task, the file stays behind for certain.
        cluster.node.machine.persist_if_behind().await.unwrap();
        cluster.node.end_tasks();
        let renamed = NodeAddress { name: "renamed".to_owned(), ..cluster.node.address.clone() };
        let rename = Command::UpdateNode { id: cluster.node_id(), node: renamed };
        assert_eq!(cluster.decide(&rename, Instant::now() + Duration::from_secs(120)).await, Ok(true));
        assert_eq!(saved_name(&environment).await, "node");

        cluster.shutdown().await;
        assert_eq!(saved_name(&environment).await, "renamed");
        assert!(cluster.node.machine.persist_if_behind().now_or_never().is_some(), "nothing is left to write");
    }
}
