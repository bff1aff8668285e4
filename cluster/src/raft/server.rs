//! Handles the requests of a group's other members.
//!
//! The appends of one sender go through one ordered stream into openraft, so that several appends are written and synced together. The
//! stream breaks on a conflict or a newer leadership. The requests that wait in the stream then get the response `Aborted`, and later
//! requests go through a new stream.
//!
//! While the disk is full, entries are rejected before openraft gets them, because a failed append stops the group.

use super::applier::Raft;
use super::confirmation::follows;
use super::context::GroupContext;
use super::heartbeats::Heartbeats;
use super::incoming::Incoming;
use super::network::APPENDS_IN_FLIGHT;
use super::restored::{CommittedElsewhere, divergence, overwrites};
use super::types::{Ballot, TypeConfig, Vote, log_id, position};
use super::wire::{self, Appended, LeadershipTransfer, VoteAnswer, VoteRequest};
use crate::log::{Admitted, GroupLog, GroupState, Log, RECORD_OVERHEAD_BYTES, Space};
use crate::transport::{Reply, Request, Transport};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::environment::{Environment, lock};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, LogPosition, NodeId, Offset, Term};
use futures::{Stream, StreamExt, stream};
use openraft::raft::{AppendEntriesRequest, AppendError, TransferLeaderRequest};
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};

/// The most append requests of one sender that may wait for openraft. A sender has at most [`APPENDS_IN_FLIGHT`] requests in flight.
const APPENDS_WAITING_MAX: usize = 64;
const _: () = assert!(APPENDS_IN_FLIGHT <= APPENDS_WAITING_MAX, "no append of a working stream is refused");

type AppendRequest = AppendEntriesRequest<TypeConfig>;
type Streams = Arc<Mutex<BTreeMap<NodeId, AppendQueue>>>;
type Replies = Arc<Mutex<VecDeque<Waiting>>>;

/// The handle for a request's response, and the room that is reserved in the log for the request's entries.
type Waiting = (Reply, Admitted);

/// One sender's stream into openraft. The generation distinguishes the stream from later streams.
#[derive(Clone)]
struct AppendQueue {
    generation: u64,
    sender: mpsc::Sender<(AppendRequest, Waiting)>,
}

/// Handles the requests of a group's other members.
pub struct Server {
    node: NodeId,
    raft: Raft,
    log: Log,
    group_log: GroupLog,
    environment: Environment,
    /// For the names of nodes in log messages.
    transport: Transport,
    streams: Streams,
    incoming: Incoming,
    /// How long members wait for a response.
    stall_timeout: Duration,
    group: GroupId,
    committed_at_start: Option<LogPosition>,
    committed_elsewhere: CommittedElsewhere,
    heartbeats: Arc<Mutex<Heartbeats>>,
}

impl Server {
    pub fn new(context: &GroupContext, group: GroupId, raft: Raft) -> Server {
        let environment = context.environment.clone();
        let incoming = Incoming::new(group, raft.clone(), environment.clone(), context.transport.clone());
        let (node, log, group_log) = (context.node, context.log.clone(), context.log.group(group));
        let stall_timeout = context.config.stall_timeout;
        Server {
            node,
            raft,
            log,
            committed_at_start: group_log.state().committed,
            group_log,
            environment,
            transport: context.transport.clone(),
            streams: Arc::default(),
            incoming,
            stall_timeout,
            group,
            committed_elsewhere: context.committed_elsewhere.clone(),
            heartbeats: Arc::new(Mutex::new(Heartbeats::new(context.config.heartbeat_interval))),
        }
    }

    /// See [`Heartbeats::committed`].
    pub fn last_committed(&self) -> Option<(Instant, Offset)> {
        lock(&self.heartbeats).committed()
    }

    /// Handles one request; called in the order of arrival. Never blocks.
    pub fn accept(&self, from: NodeId, request: Request, reply: Reply) {
        let body = request.body.into_iter().next().unwrap_or_default();
        let taken = match request.kind {
            message::APPEND => self.append(from, &request.header, body, reply),
            message::HEARTBEAT => self.heartbeat(&request.header, reply),
            message::CONFIRM => self.confirm(&request.header, reply),
            message::VOTE => self.vote(&request.header, reply),
            message::PRE_VOTE => self.pre_vote(&request.header, reply),
            message::TRANSFER => self.transfer(&request.header, reply),
            message::SNAPSHOT => self.incoming.accept(from, &request.header, body, reply),
            kind => Err(io::Error::new(io::ErrorKind::InvalidData, format!("unknown request type {kind}"))),
        };
        if let Err(error) = taken {
            let (from, group) = (self.transport.label(from), GroupLabel(request.group));
            tracing::warn!(%from, %group, %error, "rejected a Raft request");
        }
    }

    fn append(&self, from: NodeId, header: &Bytes, body: Bytes, reply: Reply) -> io::Result<()> {
        let bytes = body.len() as u64;
        let request = wire::join_append(envelope::decode(header)?, body)?;
        self.check_history(&request)?;
        let bytes = bytes + RECORD_OVERHEAD_BYTES * request.entries.len() as u64;
        let Some(admitted) = self.group_log.admit(bytes) else {
            envelope::answer(reply, &Appended::NoSpace);
            return Ok(());
        };
        // Queue the request in the sender's stream. If that stream has just ended, use a new stream.
        let mut waiting = (request, (reply, admitted));
        loop {
            let queue = self.queue_of(from);
            match queue.sender.try_send(waiting) {
                Ok(()) => return Ok(()),
                Err(mpsc::error::TrySendError::Full((_, (reply, _)))) => {
                    envelope::answer(reply, &Appended::Aborted);
                    return Ok(());
                }
                Err(mpsc::error::TrySendError::Closed(back)) => waiting = back,
            }
            forget(&self.streams, from, queue.generation);
        }
    }

    fn heartbeat(&self, header: &Bytes, reply: Reply) -> io::Result<()> {
        let request = wire::join_append(envelope::decode(header)?, Bytes::new())?;
        self.check_history(&request)?;
        let raft = self.raft.clone();
        // A new leader knows the full commit position only once an entry of its own term is committed.
        let committed = request.leader_commit.as_ref().map(position);
        let committed = committed.filter(|committed| committed.term == Ballot::from(&request.vote).term);
        let (came, heartbeats) = (Instant::now(), Arc::clone(&self.heartbeats));
        self.answer("heartbeat", reply, async move {
            let response = raft.append_entries(request).await;
            if let Some(committed) = committed
                && matches!(response, Ok(Ok(_) | Err(AppendError::Conflict { .. })))
            {
                lock(&heartbeats).note(came, committed.offset);
            }
            response.map(Appended::from)
        });
        Ok(())
    }

    /// Stops the node if a leader has overwritten entries that are committed here. openraft would assume that the entries are the same.
    fn check_history(&self, request: &AppendRequest) -> io::Result<()> {
        let Some(committed) = self.committed_at_start else { return Ok(()) };
        let mut sent = request.prev_log_id.iter().chain(request.entries.iter().map(|entry| &entry.log_id));
        if !sent.any(|sent| overwrites(position(sent), committed)) {
            return Ok(());
        }
        // A deposed leader may have such an entry, which was never committed. openraft rejects that leader's request.
        if self.own_vote()?.is_some_and(|own| Ballot::from(&request.vote).term < own.term) {
            return Ok(());
        }
        let reason = divergence(&format!(
            "{} has continued without entry {committed}, which this node has committed",
            GroupLabel(self.group)
        ));
        self.environment.tasks.fail(reason.clone());
        Err(io::Error::other(reason))
    }

    fn own_vote(&self) -> io::Result<Option<Ballot>> {
        self.group_log.state().vote.as_deref().map(envelope::decode).transpose()
    }

    /// Tells a leader whether this node still follows it.
    fn confirm(&self, vote: &Bytes, reply: Reply) -> io::Result<()> {
        let is_followed = follows(&self.group_log, vote) || cluster_base::planted::has("confirms-anyone");
        envelope::answer(reply, &is_followed);
        Ok(())
    }

    fn vote(&self, header: &Bytes, reply: Reply) -> io::Result<()> {
        let request: VoteRequest = envelope::decode(header)?;
        let Some(reply) = self.without_lacking(&request, reply)? else { return Ok(()) };
        let raft = self.raft.clone();
        let request = request.for_voter(self.own_vote()?);
        self.answer("vote", reply, async move { raft.vote(request).await.map(VoteAnswer::from) });
        Ok(())
    }

    fn pre_vote(&self, header: &Bytes, reply: Reply) -> io::Result<()> {
        let request: VoteRequest = envelope::decode(header)?;
        let Some(reply) = self.without_lacking(&request, reply)? else { return Ok(()) };
        let raft = self.raft.clone();
        let request = request.for_voter(self.own_vote()?);
        self.answer("pre-vote", reply, async move { raft.pre_vote(request).await.map(VoteAnswer::from) });
        Ok(())
    }

    /// Rejects a candidate that lacks entries which this replica acknowledged before it left and returned, or which another restored node
    /// has committed. Returns `None` after a rejection, and otherwise returns `reply`.
    fn without_lacking(&self, candidate: &VoteRequest, reply: Reply) -> io::Result<Option<Reply>> {
        let mut state = self.group_log.state();
        state.dropped = state.dropped.max(self.committed_elsewhere.required(self.group));
        match refusal(&state, self.node, candidate)? {
            None => Ok(Some(reply)),
            Some(refusal) => {
                envelope::answer(reply, &refusal);
                Ok(None)
            }
        }
    }

    fn transfer(&self, header: &Bytes, reply: Reply) -> io::Result<()> {
        let transfer: LeadershipTransfer = envelope::decode(header)?;
        if NodeId(transfer.to) == self.node && self.log.space() == Space::Full {
            return Err(io::Error::other("this node cannot become the leader because its disk is full"));
        }
        let from: Vote = transfer.from.into();
        let request = TransferLeaderRequest::new(from, transfer.to, transfer.last.map(log_id));
        let raft = self.raft.clone();
        self.answer("transfer", reply, async move { raft.handle_transfer_leader(request).await.map(|_| ()) });
        Ok(())
    }

    /// Spawns a task named `task`, which sends openraft's response once it is ready.
    fn answer<A: Serialize + 'static, E: 'static>(
        &self,
        task: &'static str,
        reply: Reply,
        answer: impl Future<Output = Result<A, E>> + Send + 'static,
    ) {
        self.environment.tasks.spawn(task, answer_within(self.stall_timeout, reply, answer));
    }

    /// Returns the sender's stream. Starts a new stream if the sender has none, or if its last stream has ended.
    fn queue_of(&self, from: NodeId) -> AppendQueue {
        let mut streams = lock(&self.streams);
        let generation = match streams.get(&from) {
            Some(queue) if !queue.sender.is_closed() => return queue.clone(),
            Some(queue) => queue.generation + 1,
            None => self.environment.entropy.next_u64() >> 1,
        };
        let (sender, requests) = mpsc::channel(APPENDS_WAITING_MAX);
        let queue = AppendQueue { generation, sender };
        streams.insert(from, queue.clone());
        let (raft, streams) = (self.raft.clone(), self.streams.clone());
        self.environment.tasks.spawn("appends", async move {
            let replies = Replies::default();
            let input = requests_of(requests, replies.clone());
            serve_stream(&raft, input, &replies, || forget(&streams, from, generation)).await;
            forget(&streams, from, generation);
            let left: Vec<Waiting> = lock(&replies).drain(..).collect();
            for (reply, _) in left {
                envelope::answer(reply, &Appended::Aborted);
            }
        });
        queue
    }
}

/// Returns the rejection of a candidate that lacks entries which this replica had before it left and returned, or `None` if the candidate
/// has these entries. openraft cannot decide this, because openraft knows only the current log.
fn refusal(state: &GroupState, node: NodeId, candidate: &VoteRequest) -> io::Result<Option<VoteAnswer>> {
    if state.is_covered_by(candidate.last) {
        return Ok(None);
    }
    let vote = match &state.vote {
        Some(vote) => envelope::decode(vote)?,
        None => Ballot { term: Term(0), node, committed: false },
    };
    Ok(Some(VoteAnswer { vote, is_granted: false, last: state.dropped }))
}

/// Turns a queue into a stream of requests, and moves their reply handles into `replies` in the same order.
fn requests_of(
    requests: mpsc::Receiver<(AppendRequest, Waiting)>,
    replies: Replies,
) -> impl Stream<Item = AppendRequest> + Send + 'static {
    stream::unfold((requests, replies), |(mut requests, replies)| async move {
        let (request, waiting) = requests.recv().await?;
        lock(&replies).push_back(waiting);
        Some((request, (requests, replies)))
    })
}

/// Responds to each request of a stream, until the stream breaks. `broken` is called before the response that reports the break is sent,
/// because the sender's next requests must not enter this stream.
async fn serve_stream(
    raft: &Raft,
    input: impl Stream<Item = AppendRequest> + Send + 'static,
    replies: &Replies,
    broken: impl Fn(),
) {
    let mut results = std::pin::pin!(raft.stream_append(input));
    while let Some(result) = results.next().await {
        let Ok(result) = result else { return };
        if result.is_err() {
            broken();
        }
        let (reply, _) =
            lock(replies).pop_front().expect("each request has put its reply aside before it was given on");
        envelope::answer(reply, &Appended::from(result));
    }
}

/// Stops using a sender's stream. The sender's next request starts a new stream.
fn forget(streams: &Streams, from: NodeId, generation: u64) {
    let mut streams = lock(streams);
    if streams.get(&from).is_some_and(|queue| queue.generation == generation) {
        streams.remove(&from);
    }
}

/// Sends the response once it is ready, or gives up after `time`, when the caller has given up too. Requests keep arriving while openraft
/// is blocked, for example by a long installation of a snapshot, and must not pile up.
async fn answer_within<A: Serialize, E>(time: Duration, reply: Reply, answer: impl Future<Output = Result<A, E>>) {
    if let Ok(Ok(answer)) = timeout(time, answer).await {
        envelope::answer(reply, &answer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::CallError;
    use cluster_base::{LogPosition, Offset};
    use futures::FutureExt;
    use tokio::time::{Instant, sleep};

    #[tokio::test(start_paused = true)]
    async fn a_request_is_given_up_when_its_sender_has_given_it_up() {
        let answer_after = async |seconds| {
            let (reply, pending) = Reply::local();
            let (begun, time) = (Instant::now(), Duration::from_secs(seconds));
            let answer = sleep(time).map(|()| Ok::<_, io::Error>(true));
            answer_within(Duration::from_secs(3), reply, answer).await;
            (begun.elapsed().as_secs(), pending.await.map(|response| response.header))
        };
        assert_eq!(answer_after(2).await, (2, Ok(envelope::encode(&true))));
        assert_eq!(answer_after(600).await, (3, Err(CallError::Unanswered)));
    }

    #[test]
    fn who_lacks_what_a_replica_had_before_it_left_is_refused() {
        let at = |term, offset| Some(LogPosition { term: Term(term), leader: NodeId(1), offset: Offset(offset) });
        let ballot = |term, node| Ballot { term: Term(term), node: NodeId(node), committed: false };
        let candidate = |last| VoteRequest { vote: ballot(9, 2), last, is_transfer: false };
        let state =
            GroupState { vote: Some(envelope::encode(&ballot(3, 1))), dropped: at(3, 468), ..GroupState::default() };
        let refused = |last| refusal(&state, NodeId(4), &candidate(last)).unwrap();
        let expected = VoteAnswer { vote: ballot(3, 1), is_granted: false, last: at(3, 468) };
        assert_eq!(refused(None), Some(expected.clone()));
        assert_eq!(refused(at(2, 500)), Some(expected.clone()), "a longer log of an older leadership");
        assert_eq!(refused(at(3, 467)), Some(expected));
        assert_eq!(refused(at(3, 468)), None);
        assert_eq!(refused(at(4, 10)), None);
        let never_left = GroupState::default();
        assert_eq!(super::refusal(&never_left, NodeId(4), &candidate(None)).unwrap(), None);
    }
}
