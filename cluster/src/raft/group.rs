//! One Raft group on this node. The rest of the crate uses the group through this interface, which has only the crate's own types.

use super::applier::{Applier, Raft};
use super::catch_ups::CatchUps;
use super::confirmation::{Leadership, follows};
use super::context::GroupContext;
use super::log_store::LogStore;
use super::network::Network;
use super::server::Server;
use super::types::{ApplyResult, Data, TypeConfig, leadership, log_id, position};
use super::view::View;
use crate::config::Config;
use crate::log::{Admitted, GroupLog, RECORD_OVERHEAD_BYTES};
use crate::transport::{Reply, Request};
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LogPosition, NodeId, Offset, StateMachine, Term};
use futures::stream::{self, BoxStream};
use futures::{FutureExt, StreamExt};
use openraft::alias::WatchReceiverOf;
use openraft::async_runtime::{Instant as _, WatchReceiver};
use openraft::errors::{ClientWriteError, ForwardToLeader, LinearizableReadError, RaftError};
use openraft::impls::ProgressResponder;
use openraft::metrics::RaftServerMetrics;
use openraft::raft::{ClientWriteResult, WriteOption};
use openraft::{ChangeMembers, EmptyNode, Precondition, RaftMetrics, ReadPolicy, SnapshotPolicy};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout};

/// The delay before openraft is asked again to check how far the state is durable.
const SNAPSHOT_RETRY: Duration = Duration::from_secs(1);

/// The delay before the streams that may still read purged entries are cut again, because a new stream may have begun in the meantime.
const CUT_RETRY: Duration = Duration::from_millis(100);

/// The most attempts to cut the streams for one purge.
const CUTS_MAX: usize = 10;

/// For how many leases a leader without a majority stays silent, so that its remaining followers can vote for another node. The followers
/// need up to two leases to start an election, and the third lease is for the election itself.
const SILENT_LEASES: u32 = 3;

/// How long a read waits for the leader to apply its committed entries. After that, the read falls back to openraft, which knows whether
/// the group has stopped. The fallback has the same timeout.
const APPLIED_TIMEOUT: Duration = Duration::from_secs(2);

/// A group that this node is a member of, or is about to join.
pub struct Group {
    id: GroupId,
    node: NodeId,
    raft: Raft,
    log: GroupLog,
    applier: Applier,
    server: Server,
    network: Network,
}

/// An entry that was appended, committed and applied here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written {
    pub offset: Offset,
    pub answer: Bytes,
}

/// Why an entry was not appended, or may not have been.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum WriteError {
    /// This node is not the leader. Nothing was appended.
    #[error("this node is not the group's leader")]
    NotLeader(Option<NodeId>),
    /// This node leads, but may not write at the moment: its majority has not confirmed it, it is transferring the leadership, or its disk
    /// is full. Nothing was appended. Try again in a moment.
    #[error("the leader cannot accept writes at the moment")]
    NotNow,
    /// The leadership was lost while the entry was in flight. The entry may or may not be committed.
    #[error("leadership was lost while the entry was in flight")]
    Unknown,
    /// The group has stopped; the entry may or may not be committed.
    #[error("the group has stopped")]
    Stopped,
}

impl Group {
    /// Opens a group from its log and `machine`'s durable state. Committed entries after that state are applied again before this
    /// returns.
    pub async fn open(context: &GroupContext, id: GroupId, machine: Arc<dyn StateMachine>) -> io::Result<Group> {
        let environment = context.environment.clone();
        let log = context.log.group(id);
        let applier = Applier::new(id, log.clone(), machine, environment.tasks.clone())?;
        let network = Network {
            group: id,
            transport: context.transport.clone(),
            entropy: environment.entropy.clone(),
            stall_timeout: context.config.stall_timeout,
            lease: context.config.lease(),
            catch_ups: CatchUps::default(),
            log: log.clone(),
            levels: context.levels.clone(),
            feature_level_min: context.config.feature_level_min,
            is_holding_snapshot: Arc::default(),
            narrow_links: context.narrow_links.clone(),
            snapshot_turns: context.snapshot_turns.clone(),
            purging: Arc::new(watch::channel(Offset(0)).0),
        };
        let raft_config = raft_config(&context.config, id, log.state().is_whole())?;
        applier.set_opening(true);
        let store = LogStore::new(log.clone());
        let raft = Raft::build(context.node.0, raft_config, network.clone(), store, applier.clone()).await;
        let raft = raft.map_err(|error| io::Error::other(format!("cannot start Raft: {error}")))?;
        applier.set_opening(false);
        raft.run();
        let server = Server::new(context, id, raft.clone());
        Ok(Group { id, node: context.node, raft, log, applier, server, network })
    }

    pub fn id(&self) -> GroupId {
        self.id
    }

    /// The group's share of the log.
    pub fn log(&self) -> &GroupLog {
        &self.log
    }

    /// Returns a watch of the last offset that this node has applied, which changes with each entry.
    pub fn applied(&self) -> watch::Receiver<Option<Offset>> {
        self.applier.applied()
    }

    /// See [`crate::Replica::last_committed`].
    pub fn last_committed(&self) -> Option<(Instant, Offset)> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let own = metrics.local_committed.as_ref().map(position).filter(|own| own.term.0 == metrics.current_term);
        let followed = metrics.last_quorum_acked.and_then(|acked| Instant::now().checked_sub(acked.elapsed()));
        followed.zip(own.map(|own| own.offset)).max(self.server.last_committed())
    }

    /// Returns how long ago this leader sent the last request that a majority has acknowledged, or `None` if there is no such request.
    pub fn unacknowledged_for(&self) -> Option<Duration> {
        self.raft.metrics().borrow_watched().last_quorum_acked.map(|acked| acked.elapsed())
    }

    /// The group as this node sees it now.
    pub fn view(&self) -> View {
        View::of(&self.raft.metrics().borrow_watched())
    }

    /// Returns a handle that waits for changes of the view.
    pub fn changes(&self) -> Changes {
        Changes { metrics: self.raft.metrics(), roles: self.raft.server_metrics(), is_current: false }
    }

    /// The leader, as far as this node knows.
    pub fn leader(&self) -> Option<NodeId> {
        self.raft.server_metrics().borrow_watched().current_leader.map(NodeId)
    }

    /// Handles a request of another member. Never blocks.
    pub fn accept(&self, from: NodeId, request: Request, reply: Reply) {
        self.server.accept(from, request, reply);
    }

    /// Makes this node the only member of the group. Has no effect if the group already has members.
    pub async fn initialize(&self) -> io::Result<()> {
        if self.raft.is_initialized().await.map_err(other)? {
            return Ok(());
        }
        let members = BTreeMap::from([(self.node.0, EmptyNode::new())]);
        self.raft.initialize(members).await.map_err(other)
    }

    /// Appends an entry, but only if this node is the leader of `term`. On success, the entry is committed and applied here. Dropping the
    /// future does not undo the append.
    pub async fn write_as(&self, term: Term, payload: Bytes) -> Result<Written, WriteError> {
        let Some(_room) = self.room_for([&payload]) else { return Err(WriteError::NotNow) };
        let (responder, done) = ProgressResponder::complete_only();
        let request =
            self.raft.write(Data::Loaded(payload)).responder(responder).with_leader(leadership(term, self.node));
        request.await.map_err(|_| WriteError::Stopped)?;
        self.written(done.await.map_err(|_| WriteError::Stopped)?)
    }

    /// Appends entries as the leader, in one write. Returns the outcomes in the same order, each as from [`Group::write_as`]. If the group
    /// stops, there are fewer outcomes than entries.
    pub async fn write_many(&self, payloads: Vec<Bytes>) -> BoxStream<'_, Result<Written, WriteError>> {
        let Some(room) = self.room_for(&payloads) else {
            return stream::iter(payloads).map(|_| Err(WriteError::NotNow)).boxed();
        };
        match self.raft.client_write_many(payloads.into_iter().map(Data::Loaded), WriteOption::default()).await {
            Ok(outcomes) => outcomes
                .map(move |outcome| {
                    let _kept = &room;
                    match outcome {
                        Ok(Ok(response)) => {
                            let ApplyResult(answer) = response.response;
                            Ok(Written { offset: Offset(response.log_id.index), answer })
                        }
                        Ok(Err(error)) => self.written(Err(error)),
                        Err(_) => Err(WriteError::Stopped),
                    }
                })
                .boxed(),
            Err(_) => stream::empty().boxed(),
        }
    }

    /// Reserves room in the log before entries are handed to Raft, because an entry that cannot be appended would block the whole group.
    fn room_for<'a>(&self, payloads: impl IntoIterator<Item = &'a Bytes>) -> Option<Admitted> {
        let records = payloads.into_iter().map(|payload| payload.len() as u64 + RECORD_OVERHEAD_BYTES);
        self.log.admit(records.sum())
    }

    fn written(&self, done: ClientWriteResult<TypeConfig>) -> Result<Written, WriteError> {
        match done {
            Ok(response) => {
                let ApplyResult(answer) = response.response().clone();
                Ok(Written { offset: Offset(response.log_id().index), answer })
            }
            Err(ClientWriteError::ForwardToLeader(forward)) => Err(self.not_leading(&forward)),
            Err(_) => Err(WriteError::Unknown),
        }
    }

    /// Confirms with a majority that this node leads, and waits until the committed entries are applied. Returns the offset that a read
    /// must include.
    pub async fn read_index(&self) -> Result<Offset, WriteError> {
        if let Some(offset) = self.read_index_from_voters().await {
            return Ok(offset);
        }
        // openraft's round is slower, but reports why this node cannot be confirmed.
        match timeout(APPLIED_TIMEOUT, self.raft.ensure_linearizable(ReadPolicy::ReadIndex)).await {
            Ok(Ok(read)) => Ok(Offset(read.index())),
            Ok(Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward)))) => {
                Err(self.not_leading(&forward))
            }
            Err(_) | Ok(Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_)))) => Err(WriteError::NotNow),
            Ok(Err(RaftError::Fatal(_))) => Err(WriteError::Stopped),
        }
    }

    /// The fast path of [`Group::read_index`]. Returns `None` unless this node leads, a majority confirms the leadership, and the committed
    /// entries are applied in time.
    async fn read_index_from_voters(&self) -> Option<Offset> {
        let leadership = self.leadership().await?;
        let is_confirmed = leadership.is_confirmed(self.node, |voter| self.network.confirm(voter, &leadership.vote));
        let is_confirmed = timeout(self.network.lease, is_confirmed).await.unwrap_or(false);
        if !is_confirmed || !follows(&self.log, &leadership.vote) {
            tracing::debug!(group = self.id.0, "not confirmed by the voters");
            history::record(Observation::LeadershipUnconfirmed);
            return None;
        }
        tracing::debug!(group = self.id.0, "confirmed by the voters");
        history::record(Observation::LeadershipConfirmed);
        let mut applied = self.applied();
        let is_applied = applied.wait_for(|applied| *applied >= Some(leadership.committed));
        timeout(APPLIED_TIMEOUT, is_applied).await.ok()?.ok()?;
        Some(leadership.committed)
    }

    /// Returns this node's leadership, if this node leads and has committed an entry of its term.
    async fn leadership(&self) -> Option<Leadership> {
        let node = self.node;
        self.raft.with_raft_state(move |state| Leadership::of(node, state)).await.ok()?
    }

    fn not_leading(&self, forward: &ForwardToLeader<TypeConfig>) -> WriteError {
        use openraft::errors::ForwardReason;
        match forward.reason {
            ForwardReason::NotLeader => match forward.leader_id {
                // This node leads, but in another term than the caller expected.
                Some(leader) if leader == self.node.0 => WriteError::NotLeader(None),
                leader => WriteError::NotLeader(leader.map(NodeId)),
            },
            ForwardReason::LeadershipTransfer | ForwardReason::LeaseExpired => WriteError::NotNow,
        }
    }

    /// Adds a member without a vote. Returns once the change is committed, without waiting for the member to catch up.
    ///
    /// In this and the other membership changes, `seen` is the membership entry on which the change was decided ([`View::members_at`]).
    /// Nothing is changed if there is a newer membership entry.
    pub async fn add_learner(&self, seen: Option<LogPosition>, node: NodeId) -> io::Result<()> {
        self.change(seen, ChangeMembers::AddNodes(BTreeMap::from([(node.0, EmptyNode::new())])), true).await
    }

    /// Makes exactly these members the voters; other voters leave the group. Also finishes a change that a former leader left
    /// half-done.
    pub async fn set_voters(&self, seen: Option<LogPosition>, voters: &BTreeSet<NodeId>) -> io::Result<()> {
        let voters = voters.iter().map(|node| node.0).collect();
        self.change(seen, ChangeMembers::ReplaceAllVoters(voters), false).await
    }

    /// Finishes a change of voters that a former leader left half-done.
    pub async fn finish_change(&self, seen: Option<LogPosition>) -> io::Result<()> {
        self.change(seen, ChangeMembers::AddVoterIds(BTreeSet::new()), false).await
    }

    /// Removes a member that has no vote.
    pub async fn remove_learner(&self, seen: Option<LogPosition>, node: NodeId) -> io::Result<()> {
        self.change(seen, ChangeMembers::RemoveNodes(BTreeSet::from([node.0])), true).await
    }

    async fn change(
        &self,
        seen: Option<LogPosition>,
        change: ChangeMembers<u64, EmptyNode>,
        retain: bool,
    ) -> io::Result<()> {
        let still = Precondition::LastMembershipLogId { last_membership_log_id: seen.map(log_id) };
        self.raft.change_membership_if(change, retain, [still]).await.map_err(other)?;
        Ok(())
    }

    /// As the leader, sends a request to each of these members, and returns whether all of them have responded since.
    pub async fn are_responding(&self, members: impl Iterator<Item = NodeId>) -> bool {
        let Some(leadership) = self.leadership().await else { return false };
        let (network, vote, asked_at) = (&self.network, &leadership.vote, tokio::time::Instant::now());
        let responses = members.filter(|member| *member != self.node).map(|member| async move {
            // An older build responds with an error.
            network.confirm(member, vote).await || network.transport.last_answered(member) > Some(asked_at)
        });
        futures::future::join_all(responses).await.into_iter().all(|has_responded| has_responded)
    }

    /// As the leader, asks `to` to take over immediately. The view shows whether the transfer has succeeded.
    ///
    /// Fails without starting a transfer if `to` does not respond, because a started transfer blocks this leader's writes until the next
    /// election.
    pub async fn transfer(&self, to: NodeId) -> io::Result<()> {
        let leadership = self.leadership().await.ok_or_else(|| io::Error::other("this node is not the leader yet"))?;
        assert_ne!(to, self.node, "group {} is handed over to its own leader", self.id());
        let follows = timeout(self.network.lease, self.network.confirm(to, &leadership.vote)).await.unwrap_or(false);
        if !follows && !cluster_base::planted::has("hands-over-blindly") {
            return Err(io::Error::other(format!(
                "{} did not confirm this node as its leader",
                self.network.transport.label(to)
            )));
        }
        self.raft.trigger().transfer_leader(to.0).await.map_err(other)
    }

    /// Purges the log up to and including `upto`, which the state machine must hold durably. A follower that still needs purged entries
    /// gets a snapshot.
    pub async fn purge(&self, upto: Offset) -> io::Result<()> {
        let mut metrics = self.raft.metrics();
        // openraft purges only entries that it knows to be in a snapshot. It learns of a snapshot shortly after the trigger, but misses the
        // trigger while it is still handling an earlier snapshot. So the trigger is repeated.
        while metrics.borrow_watched().snapshot.as_ref().is_none_or(|snapshot| snapshot.index < upto.0) {
            self.raft.trigger().snapshot().await.map_err(other)?;
            let is_known = async {
                while metrics.borrow_watched().snapshot.as_ref().is_none_or(|snapshot| snapshot.index < upto.0) {
                    metrics.changed().await.map_err(other)?;
                }
                Ok::<(), io::Error>(())
            };
            if let Ok(outcome) = timeout(SNAPSHOT_RETRY, is_known).await {
                outcome?;
            }
        }
        self.raft.trigger().purge_log(upto.0).await.map_err(other)?;

        // openraft postpones the purge while a replication stream may still read the entries, so cut such streams.
        for _ in 0..CUTS_MAX {
            if !cluster_base::planted::has("purge-waits") {
                self.network.purging.send_replace(upto);
            }
            let is_purged = async {
                while metrics.borrow_watched().purged.as_ref().is_none_or(|purged| purged.index < upto.0) {
                    metrics.changed().await.map_err(other)?;
                }
                Ok::<(), io::Error>(())
            };
            if let Ok(outcome) = timeout(CUT_RETRY, is_purged).await {
                return outcome;
            }
        }
        // openraft forgets a postponed purge when the leadership ends, but still ignores further requests for the same entries. A request
        // beyond openraft's snapshot is never ignored, and purges up to that snapshot.
        if !self.view().is_leader {
            self.raft.trigger().purge_log(u64::MAX).await.map_err(other)?;
        }
        Err(io::Error::other("the entries are still in use"))
    }

    /// Returns how far the other members are with catching up.
    pub fn catch_ups(&self) -> &CatchUps {
        &self.network.catch_ups
    }

    /// Sends a heartbeat to each member if this node leads. Never waits, so that a blocked group cannot delay the other groups.
    pub fn send_heartbeats(&self) {
        if self.leader() == Some(self.node) {
            // The trigger fails only if the group has stopped, or is so overloaded that another node should lead.
            let _ = unconstrained(self.raft.trigger().heartbeat()).now_or_never();
        }
    }

    /// Sets whether this node may stand for election when the leader is silent. A replica that has left and returned must first regain all
    /// entries that it once had. The first call after that enables its elections.
    pub fn set_may_lead(&self, may: bool) {
        self.raft.runtime_config().elect(may && self.log.state().is_whole());
    }

    /// Stops taking part in the group. Acknowledged entries stay in the log. After this returns, the group no longer uses the state
    /// machine.
    pub async fn shutdown(&self) {
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(group = %GroupLabel(self.id), %error, "a Raft task did not stop cleanly");
        }
        history::record(Observation::ReplicaClosed { group: self.id, node: self.node });
        self.applier.close().await;
    }
}

/// Waits for changes of a group's view.
pub struct Changes {
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    roles: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    /// Whether the view that was last returned has the newest known role.
    is_current: bool,
}

impl Changes {
    /// The group as this node sees it now.
    pub fn view(&mut self) -> View {
        // openraft publishes a new role before the metrics that contain the role. If the role changes between these two reads, the view is
        // not current.
        let (role, vote) = {
            let roles = self.roles.borrow_and_update();
            (roles.state, roles.vote)
        };
        let metrics = self.metrics.borrow_and_update();
        self.is_current = metrics.state == role && metrics.vote == vote;
        View::of(&metrics)
    }

    /// Waits until the view may differ from the last returned view. Returns `false` if the group has stopped.
    pub async fn next(&mut self) -> bool {
        self.metrics.changed().await.is_ok()
    }

    /// Waits until the role, the vote or the members may differ from the last returned view. On a leader, such changes are much rarer than
    /// other changes. Returns `false` if the group has stopped.
    pub async fn next_role(&mut self) -> bool {
        if self.is_current { self.roles.changed().await.is_ok() } else { self.next().await }
    }
}

fn other(error: impl std::fmt::Display) -> io::Error {
    io::Error::other(error.to_string())
}

/// Returns openraft's settings. For `is_whole`, see [`crate::log::GroupState::is_whole`].
fn raft_config(config: &Config, group: GroupId, is_whole: bool) -> io::Result<Arc<openraft::Config>> {
    let millis = |duration: Duration| duration.as_millis() as u64;
    let raft_config = openraft::Config {
        cluster_name: format!("group {group}"),
        heartbeat_interval: millis(config.heartbeat_interval),
        // One timer of the node calls `Group::send_heartbeats` for all groups. Each group still has its own election timer.
        enable_tick: false,
        // Both timeouts are shortened by the same factor, and openraft uses the longer timeout as the lease.
        election_timeout_min: millis(config.election_timeout_min) * 7 / 8,
        election_timeout_max: millis(config.lease()),
        quorum_loss_probe_interval: (!cluster_base::planted::has("leads-without-majority"))
            .then(|| millis(SILENT_LEASES * config.lease())),
        // A restarted leader would campaign without a pre-vote, and disturb its successor.
        enable_leader_restore: Some(false),
        enable_pre_vote: Some(true),
        // The first entries of a recreated replica may name that replica as the only voter, as it was long ago. The replica would then
        // elect itself, and commit alone. [`Group::set_may_lead`] allows elections later.
        enable_elect: is_whole,
        // A replica that moves away and returns starts with an empty log, and the old replica may have responded to the leader just before.
        // The leader then has to forget how far the old log matched. This affects only entries from before the replica became a member
        // again.
        allow_log_reversion: Some(true),
        // Snapshots are triggered by [`Group::purge`].
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // Enough small entries to fill a read of the log.
        max_payload_entries: 4096,
        backoff: Some("50ms 100ms 200ms ..1s".to_owned()),
        ..openraft::Config::default()
    };
    raft_config.validate().map(Arc::new).map_err(other)
}
