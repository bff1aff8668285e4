//! Sends appends and calls to the node that can serve them, from any node.
//!
//! A request goes to the leader that this node's replica follows, or to the node that last reported the leadership. If that node does not
//! lead, its response names the leader. An append is retried with the same bytes until its deadline, even if the last attempt may have
//! taken effect. This is safe because each entry has an identity, and the state machine counts each entry once.
//!
//! A leader can stop responding without an error. Requests that wait for such a leader are resent as soon as this node knows of a new
//! leader.
//!
//! A leader can have a majority although its link to this node is cut or very slow. Requests then go through a *relay*: another replica,
//! which forwards them once. Majorities overlap, so a node that reaches a majority of the replicas always reaches a working relay.

use crate::node::Node;
use crate::partition::{AppendError, Appended, Priority, Rejection};
use crate::transport::{CallError as TransportError, Lane, Reply, Request, Response};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::environment::Backoff;
use cluster_base::history::{self, Observation};
use cluster_base::{GroupId, NodeId, Offset, PartitionId};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

/// The first and the longest delay before the next attempt.
const RETRY_MIN: Duration = Duration::from_millis(5);
const RETRY_MAX: Duration = Duration::from_millis(50);

/// How long one attempt may take, at this node or another. After that, another node may lead.
const ATTEMPT_MAX: Duration = Duration::from_secs(2);

/// How often a request that waits for a leader checks whether another node leads.
const LEADER_CHECK: Duration = Duration::from_millis(50);

/// Additional time for the other node's response before its connection counts as dead.
const GRACE: Duration = Duration::from_secs(1);

/// Where a call is to be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// At the partition's leader, wherever it is.
    Leader,
    /// At this node's replica, or at any other if this node has none.
    Local,
    /// At that node's replica.
    Node(NodeId),
}

/// Why a call has no response. The call may still have been served.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// There is no such partition.
    #[error("the partition does not exist")]
    UnknownPartition,
    /// The request or its response exceeds the size limit of a frame.
    #[error("the request exceeds the size limit for requests between nodes")]
    TooLarge,
    /// No node served the call before the deadline.
    #[error("timed out waiting for a node to handle the request")]
    Deadline,
}

/// Envelope of a forwarded append or call; the payload is the message's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Forward {
    /// How long the receiver may take.
    budget_ms: u32,
    /// For a call, whether the receiver may serve the call only as the leader. For an append, whether the append has [`Priority::Live`].
    /// Nodes that know no priorities always set the flag in the appends that they send, and ignore the flag in the appends that they
    /// receive.
    flag: bool,
}

/// What the receiver of a forwarded request does if it is not the leader. The role is encoded after the [`Forward`], followed by two flags
/// that say whether an append has [`Priority::Paced`] or [`Priority::Maintenance`]. Older builds neither send nor read these values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Role {
    /// The receiver rejects a request for the leader.
    Destination,
    /// The receiver forwards the request to the leader.
    Relay,
}

/// The node to which an attempt goes.
#[derive(Debug, Clone, Copy)]
struct Hop {
    node: NodeId,
    role: Role,
}

impl Hop {
    fn to(node: NodeId) -> Hop {
        Hop { node, role: Role::Destination }
    }
}

/// Envelope of the response; the payload is the message's body.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Forwarded {
    Appended(Offset),
    Served,
    NotLeader(Option<NodeId>),
    DiskFull,
    TooLarge,
    /// The request may or may not have taken effect.
    Unknown,
    NotAdmitted,
}

/// The outcome of one attempt at an append or a call.
enum Attempt<T> {
    Done(T),
    /// Nothing was done; another node may lead.
    Elsewhere(Option<NodeId>),
    /// The attempt may have taken effect. Retry after a moment.
    Again,
}

impl Node {
    /// Appends at the group's leader, wherever it is, with [`Priority::Live`].
    pub async fn append(&self, group: GroupId, payload: Bytes, deadline: Instant) -> Result<Appended, AppendError> {
        self.append_with(group, Priority::Live, payload, deadline).await
    }

    /// Appends at the group's leader, wherever it is.
    pub fn append_with(
        &self,
        group: GroupId,
        priority: Priority,
        payload: Bytes,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Appended, AppendError>> {
        Box::pin(async move {
            if payload.len() > self.context.payload_bytes_max() {
                return Err(AppendError::TooLarge);
            }
            let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
            let mut hint = None;
            let mut may_have_arrived = false;
            loop {
                let attempt = match self.hop_to_leader(group, hint.take()) {
                    Some(hop) => {
                        let append = self.append_at(hop, group, priority, payload.clone(), deadline);
                        self.while_leading(group, hop.node, append).await?
                    }
                    None => Attempt::Elsewhere(None),
                };
                let is_unknown = matches!(attempt, Attempt::Again);
                may_have_arrived |= is_unknown;
                match attempt {
                    Attempt::Done(appended) => return Ok(appended),
                    // A hint overrides `leader_of` in the next attempt, so it is kept only if it names a different node.
                    Attempt::Elsewhere(leader) => hint = leader.filter(|leader| Some(*leader) != self.leader_of(group)),
                    Attempt::Again => {}
                }
                if !self.wait_to_retry(&mut backoff, deadline).await {
                    // One attempt with an unknown outcome is enough for the entry to be in the log, whatever later attempts report.
                    return Err(if may_have_arrived { AppendError::Deadline } else { AppendError::Unavailable });
                }
                if is_unknown && group.partition().is_some() {
                    tracing::debug!(%group, "retrying an append");
                    history::record(Observation::AppendRetried);
                    self.append_retries.fetch_add(1, Ordering::Relaxed);
                }
            }
        })
    }

    /// Chooses the way to a group's leader. `hint`: the leader that the response to the last attempt has named.
    fn hop_to_leader(&self, group: GroupId, hint: Option<NodeId>) -> Option<Hop> {
        let leader = hint.or_else(|| self.leader_of(group));
        let is_usable = |leader| self.is_linked(leader) && !self.reports.is_stalled(leader, group);
        if !leader.is_some_and(is_usable)
            && let Some(node) = self.choose_relay(group, leader)
        {
            return Some(Hop { node, role: Role::Relay });
        }
        leader.map(Hop::to)
    }

    /// Returns a random replica that this node has a link to. Returns `None` if this node has links to all replicas and the leader,
    /// because a relay cannot help then.
    fn choose_relay(&self, group: GroupId, leader: Option<NodeId>) -> Option<NodeId> {
        let state = self.state();
        let mut relays = match group.partition() {
            Some(partition) => state.placement.get(&partition)?.clone(),
            None => Vec::from_iter(state.members()),
        };
        if relays.iter().chain(&leader).all(|node| self.is_linked(*node)) || cluster_base::planted::has("never-relays")
        {
            return None;
        }
        relays.retain(|node| *node != self.id() && self.is_linked(*node));
        let index = self.environment().entropy.next_u64().checked_rem(relays.len() as u64)?;
        Some(relays[index as usize])
    }

    /// Returns whether the link to a node is as good as a leader's links to its majority have to be.
    fn is_linked(&self, node: NodeId) -> bool {
        self.responds_within(node, self.config().lease())
    }

    /// Runs an attempt at the node `asked`, and abandons it when this node learns that another node leads.
    async fn while_leading<T, E>(
        &self,
        group: GroupId,
        asked: NodeId,
        attempt: impl Future<Output = Result<Attempt<T>, E>>,
    ) -> Result<Attempt<T>, E> {
        if cluster_base::planted::has("waits-for-silent") {
            return attempt.await;
        }
        // `asked` may be a relay or a hint, and so differ from the known leader from the start. Only a change ends the attempt.
        let before = self.leader_of(group);
        let replaced = async {
            loop {
                sleep(LEADER_CHECK).await;
                let now = self.leader_of(group);
                if now.is_some() && now != before && now != Some(asked) {
                    return;
                }
            }
        };
        tokio::select! {
            biased;
            outcome = attempt => outcome,
            () = replaced => Ok(Attempt::Again),
        }
    }

    async fn append_as_leader(
        &self,
        group: GroupId,
        priority: Priority,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Attempt<Appended>, AppendError> {
        let Some(replica) = self.replica_of(group) else { return Ok(Attempt::Elsewhere(None)) };
        // Limit the attempt, because a leader that is cut off does not notice, and would wait for its majority until the deadline.
        match replica.append_here(None, priority, payload, deadline.min(Instant::now() + ATTEMPT_MAX)).await {
            Ok(appended) => Ok(Attempt::Done(appended)),
            Err(Rejection::NotLeader(leader)) => Ok(Attempt::Elsewhere(leader)),
            Err(Rejection::Failed(AppendError::Unavailable | AppendError::Deadline)) => Ok(Attempt::Again),
            Err(Rejection::Failed(error)) => Err(error),
        }
    }

    async fn append_at(
        &self,
        hop: Hop,
        group: GroupId,
        priority: Priority,
        payload: Bytes,
        deadline: Instant,
    ) -> Result<Attempt<Appended>, AppendError> {
        if hop.node == self.id() {
            return self.append_as_leader(group, priority, payload, deadline).await;
        }
        let flags = [priority != Priority::Bulk, priority == Priority::Paced, priority == Priority::Maintenance];
        let (answer, body) = match self.forward(message::FORWARD, hop, group, flags, payload, deadline).await {
            Ok(answer) => answer,
            Err(TransportError::TooLarge { .. }) => return Err(AppendError::TooLarge),
            Err(error) => {
                tracing::debug!(%group, node = %hop.node, %error, "an append did not reach the leader");
                history::record(Observation::ForwardFailed);
                return Ok(if error.may_have_arrived() { Attempt::Again } else { Attempt::Elsewhere(None) });
            }
        };
        match answer {
            Forwarded::Appended(offset) => Ok(Attempt::Done(Appended { offset, answer: body })),
            Forwarded::NotLeader(leader) => Ok(Attempt::Elsewhere(leader)),
            Forwarded::DiskFull => Err(AppendError::DiskFull),
            Forwarded::TooLarge => Err(AppendError::TooLarge),
            Forwarded::NotAdmitted => Err(AppendError::NotAdmitted),
            Forwarded::Unknown | Forwarded::Served => Ok(Attempt::Again),
        }
    }

    /// Sends a request to the product at a partition's replica. Retries may cause it to be served more than once.
    pub async fn call(
        &self,
        partition: PartitionId,
        target: Target,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, CallError> {
        let group = GroupId::from(partition);
        if !self.state().placement.contains_key(&partition) {
            return Err(CallError::UnknownPartition);
        }
        let mut backoff = Backoff::new(RETRY_MIN, RETRY_MAX);
        let mut hint = None;
        loop {
            let at = match target {
                Target::Leader => self.hop_to_leader(group, hint.take()),
                Target::Local => self.replica_holder(partition).map(Hop::to),
                Target::Node(node) => Some(Hop::to(node)),
            };
            let attempt = match at {
                Some(hop) => {
                    let call = self.call_at(hop, partition, target, request.clone(), deadline);
                    match target {
                        Target::Leader if hop.node != self.id() => self.while_leading(group, hop.node, call).await?,
                        _ => call.await?,
                    }
                }
                None => Attempt::Elsewhere(None),
            };
            match attempt {
                Attempt::Done(answer) => return Ok(answer),
                Attempt::Elsewhere(leader) => hint = leader.filter(|leader| Some(*leader) != self.leader_of(group)),
                Attempt::Again => {}
            }
            if !self.wait_to_retry(&mut backoff, deadline).await {
                return Err(CallError::Deadline);
            }
        }
    }

    /// Sends a request to the product at a node, which needs no replica, without retries.
    pub async fn call_node(&self, node: NodeId, request: Bytes, deadline: Instant) -> Option<Bytes> {
        if node == self.id() {
            return Some(self.host().serve(PartitionId(0), request).await);
        }
        let kind = message::CALL_NODE;
        let request = Request { kind, group: GroupId::METADATA, header: Bytes::new(), body: vec![request] };
        self.transport().call(node, Lane::Control, request, deadline).await.ok()?.body.into_iter().next()
    }

    /// Serves what another node has sent with [`Node::call_node`].
    pub async fn serve_node_call(self: Arc<Self>, request: Request, reply: Reply) {
        let payload = request.body.into_iter().next().unwrap_or_default();
        reply.send(Response { header: Bytes::new(), body: vec![self.host().serve(PartitionId(0), payload).await] });
    }

    async fn serve_here(&self, partition: PartitionId, target: Target, request: Bytes) -> Attempt<Bytes> {
        let Some(replica) = self.replica_of(partition.into()) else { return Attempt::Elsewhere(None) };
        if target == Target::Leader && replica.leading().is_none() {
            let leader = replica.view().leader.filter(|leader| *leader != self.id());
            return Attempt::Elsewhere(leader);
        }
        Attempt::Done(self.host().serve(partition, request).await)
    }

    async fn call_at(
        &self,
        hop: Hop,
        partition: PartitionId,
        target: Target,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Attempt<Bytes>, CallError> {
        if hop.node == self.id() {
            return Ok(self.serve_here(partition, target, request).await);
        }
        let at_leader = target == Target::Leader;
        match self.forward(message::CALL, hop, partition.into(), [at_leader, false, false], request, deadline).await {
            Ok((Forwarded::Served, body)) => Ok(Attempt::Done(body)),
            Ok((Forwarded::NotLeader(leader), _)) => Ok(Attempt::Elsewhere(leader)),
            Ok(_) => Ok(Attempt::Again),
            Err(TransportError::TooLarge { .. }) => Err(CallError::TooLarge),
            Err(error) => {
                tracing::debug!(%partition, node = %hop.node, %error, "a request did not reach the node");
                Ok(Attempt::Again)
            }
        }
    }

    /// Waits before the next attempt; `false` if the deadline has passed.
    async fn wait_to_retry(&self, backoff: &mut Backoff, deadline: Instant) -> bool {
        let until = Instant::now() + backoff.next_random_wait(&*self.environment().entropy);
        sleep_until(until.min(deadline)).await;
        Instant::now() < deadline
    }

    async fn forward(
        &self,
        kind: u8,
        hop: Hop,
        group: GroupId,
        [flag, is_paced, is_maintenance]: [bool; 3],
        payload: Bytes,
        deadline: Instant,
    ) -> Result<(Forwarded, Bytes), TransportError> {
        let budget = deadline.saturating_duration_since(Instant::now()).min(ATTEMPT_MAX);
        let forward = Forward { budget_ms: budget.as_millis() as u32, flag };
        // Calls must not wait behind bulk data; their responses are rarely large.
        let lane = if kind == message::CALL { Lane::Control } else { Lane::Bulk };
        let request = Request {
            kind,
            group,
            header: envelope::encode(&(forward, hop.role, is_paced, is_maintenance)),
            body: vec![payload],
        };
        let response = self.transport().call(hop.node, lane, request, Instant::now() + budget + GRACE).await?;
        let body = response.body.into_iter().next().unwrap_or_default();
        Ok((envelope::decode(&response.header).unwrap_or(Forwarded::Unknown), body))
    }

    /// Serves an append or a call that another node has forwarded.
    pub async fn serve_forwarded(self: Arc<Self>, request: Request, reply: Reply) {
        let Ok(forward) = envelope::decode::<Forward>(&request.header) else { return };
        let payload = request.body.into_iter().next().unwrap_or_default();
        let deadline = Instant::now() + Duration::from_millis(forward.budget_ms.into());
        let priority = forwarded_priority(forward, &request.header);
        let hop = self.next_hop(request.group, &request.header);
        // There is only one attempt here, because the sender retries.
        let (response, body) = match (request.kind, request.group.partition()) {
            (message::CALL, Some(partition)) => {
                let target = if forward.flag { Target::Leader } else { Target::Local };
                response_to_call(self.call_at(hop, partition, target, payload, deadline).await)
            }
            _ => response_to_append(self.append_at(hop, request.group, priority, payload, deadline).await),
        };
        reply.send(Response { header: envelope::encode(&response), body: vec![body] });
    }

    /// Returns where a forwarded request is served: at the leader if this node is a relay with a link to it, and otherwise here.
    ///
    /// The hop is never another relay, so a request cannot travel in a circle.
    fn next_hop(&self, group: GroupId, header: &Bytes) -> Hop {
        let is_relay = matches!(envelope::decode::<(Forward, Role)>(header), Ok((_, Role::Relay)));
        let leader = is_relay.then(|| self.leader_of(group)).flatten();
        Hop::to(leader.filter(|leader| self.is_linked(*leader)).unwrap_or(self.id()))
    }
}

/// Returns the priority of a forwarded append. Older builds send shorter headers, so each optional flag is decoded separately.
fn forwarded_priority(forward: Forward, header: &Bytes) -> Priority {
    let is_maintenance = matches!(envelope::decode::<(Forward, Role, bool, bool)>(header), Ok((.., true)));
    match envelope::decode::<(Forward, Role, bool)>(header) {
        _ if is_maintenance => Priority::Maintenance,
        Ok((_, _, true)) => Priority::Paced,
        _ if forward.flag => Priority::Live,
        _ => Priority::Bulk,
    }
}

fn response_to_call(attempt: Result<Attempt<Bytes>, CallError>) -> (Forwarded, Bytes) {
    match attempt {
        Ok(Attempt::Done(answer)) => (Forwarded::Served, answer),
        Ok(Attempt::Elsewhere(leader)) => (Forwarded::NotLeader(leader), Bytes::new()),
        Ok(Attempt::Again) | Err(_) => (Forwarded::Unknown, Bytes::new()),
    }
}

fn response_to_append(attempt: Result<Attempt<Appended>, AppendError>) -> (Forwarded, Bytes) {
    match attempt {
        Ok(Attempt::Done(appended)) => (Forwarded::Appended(appended.offset), appended.answer),
        Ok(Attempt::Elsewhere(leader)) => (Forwarded::NotLeader(leader), Bytes::new()),
        Err(AppendError::DiskFull) => (Forwarded::DiskFull, Bytes::new()),
        Err(AppendError::TooLarge) => (Forwarded::TooLarge, Bytes::new()),
        Err(AppendError::NotAdmitted) => (Forwarded::NotAdmitted, Bytes::new()),
        Ok(Attempt::Again) | Err(_) => (Forwarded::Unknown, Bytes::new()),
    }
}
