//! Implements openraft's network on the transport. Each follower of each group that this node leads has a client.
//!
//! - Heartbeats, votes and leadership transfers use the control lane. Entries and snapshots use the bulk lane, so that they never delay a
//!   heartbeat.
//! - Appends are pipelined: up to [`APPENDS_IN_FLIGHT`] requests are in flight, and their responses are handled in order.
//! - A follower for which the log would have to keep too much is cut off, and gets a snapshot ([`Network::purging`]).
//! - The deadline of an append is the stall timeout, and not the heartbeat interval, because a slow fsync must not cut off a follower. A
//!   missed deadline closes the connection, which may be dead. A [narrow link](super::narrow_links) gets more time.

use super::catch_ups::CatchUps;
use super::context::FeatureLevels;
use super::narrow_links::NarrowLinks;
use super::reversion::Acknowledged;
use super::snapshot_turns::SnapshotTurns;
use super::types::{Ballot, Snapshot, SnapshotData, TypeConfig, Vote, log_id, position};
use super::wire::{self, Appended, LeadershipTransfer, SnapshotAnswer, SnapshotStep, VoteAnswer};
use crate::log::GroupLog;
use crate::transport::{CallError, Lane, Pending, Request, Response, Transport};
use crate::{envelope, message};
use bytes::Bytes;
use cluster_base::environment::{Backoff, Entropy};
use cluster_base::history::{self, Observation};
use cluster_base::label::GroupLabel;
use cluster_base::{GroupId, NodeId, Offset};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream, StreamExt};
use futures::{FutureExt, Stream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::{EmptyNode, OptionalSend};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

/// The most append requests in flight to one follower of one group. This is enough to keep the follower's network and disk busy at the same
/// time, and bounds what is resent when a stream breaks.
pub const APPENDS_IN_FLIGHT: usize = 8;

/// The first and the longest delay before a follower is asked again whether it has installed a snapshot.
const INSTALL_POLL_MIN: Duration = Duration::from_millis(5);
const INSTALL_POLL_MAX: Duration = Duration::from_millis(500);

/// A chunk gets the time that it needs at this rate, because several snapshots may share a narrow link, and a timeout restarts a snapshot.
const SNAPSHOT_BYTES_PER_SECOND_MIN: u64 = 16 << 10;

/// How long a new commit position may wait for the next entries, which then carry the position. Under load, this halves the number of
/// messages. Only reads at the follower notice the delay.
const COMMIT_WAIT_MAX: Duration = Duration::from_millis(5);

/// A voter that has been silent for this long, which is five heartbeats, is not asked to confirm the leader.
const SILENCE_MAX: Duration = Duration::from_secs(1);

type Error = RPCError<TypeConfig>;
type Append = AppendEntriesRequest<TypeConfig>;

/// Creates the clients of one group.
#[derive(Clone)]
pub struct Network {
    pub group: GroupId,
    pub transport: Transport,
    pub entropy: Arc<dyn Entropy>,
    /// How long a request may wait for its response before the connection counts as dead.
    pub stall_timeout: Duration,
    /// See [`crate::Config::lease`].
    pub lease: Duration,
    pub catch_ups: CatchUps,
    /// The group's log on this node.
    pub log: GroupLog,
    pub levels: FeatureLevels,
    /// See [`crate::Config::feature_level_min`].
    pub feature_level_min: u16,
    pub snapshot_turns: SnapshotTurns,
    pub narrow_links: NarrowLinks,
    /// Whether the last snapshot was held back because its receiver is too old. This keeps the warning from being repeated at each attempt.
    pub is_holding_snapshot: Arc<AtomicBool>,
    /// Sending an offset ends the streams to the followers that lack entries up to that offset. openraft purges no entry that an open
    /// stream may still read, and under steady load a stream does not end by itself.
    pub purging: Arc<watch::Sender<Offset>>,
}

/// Talks to one member of one group.
pub struct Client {
    network: Network,
    target: NodeId,
    is_heartbeat: bool,
    acknowledged: Acknowledged,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Client;

    async fn new_client(&mut self, target: u64, _: &EmptyNode) -> Client {
        Client {
            network: self.clone(),
            target: NodeId(target),
            is_heartbeat: false,
            acknowledged: Acknowledged::default(),
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, _: &EmptyNode) -> Client {
        Client {
            network: self.clone(),
            target: NodeId(target),
            is_heartbeat: true,
            acknowledged: Acknowledged::default(),
        }
    }
}

impl Network {
    fn send(&self, to: NodeId, lane: Lane, kind: u8, header: Bytes, body: Vec<Bytes>, timeout: Duration) -> Pending {
        let request = Request { kind, group: self.group, header, body };
        self.transport.send(to, lane, request, Instant::now() + timeout)
    }

    /// Returns whether `vote` is the newest vote in a voter's log ([`super::confirmation`]). Returns `false` if the voter is unreachable,
    /// or does not support the request.
    pub async fn confirm(&self, voter: NodeId, vote: &Bytes) -> bool {
        // Requests to a voter that hangs stay in the transport until the connection is closed. Without this check, the requests would pile
        // up until the transport rejects heartbeats to that voter.
        if self.transport.last_heard(voter).is_none_or(|at| at.elapsed() > SILENCE_MAX) {
            return false;
        }
        let answer =
            self.send(voter, Lane::Control, message::CONFIRM, vote.clone(), Vec::new(), self.stall_timeout).await;
        answer.is_ok_and(|answer| envelope::decode(&answer.header).unwrap_or(false))
    }
}

impl Client {
    fn send(&self, lane: Lane, kind: u8, header: Bytes, body: Vec<Bytes>, timeout: Duration) -> Pending {
        self.network.send(self.target, lane, kind, header, body, timeout)
    }

    async fn ask<Q: Serialize, A: DeserializeOwned>(&self, kind: u8, question: &Q) -> Result<A, Error> {
        let timeout = self.network.stall_timeout;
        let response = self.send(Lane::Control, kind, envelope::encode(question), Vec::new(), timeout).await;
        answer(response)
    }

    /// Converts a request for a vote. Fails if this node lacks entries that it once had, and so must not lead.
    fn candidacy(&self, request: &VoteRequest<TypeConfig>) -> Result<wire::VoteRequest, Error> {
        let request = wire::VoteRequest::from(request);
        match self.network.log.state().is_covered_by(request.last) {
            true => Ok(request),
            false => Err(unreachable(&io::Error::other("this replica was recreated and has not caught up yet"))),
        }
    }

    fn append(&self, request: &Append, option: &RPCOption) -> BoxFuture<'static, Result<Appended, Error>> {
        let (append, body) = wire::split_append(request);
        let header = envelope::encode(&append);
        if !self.is_heartbeat {
            // The first release skips the entries that it cannot read. The metadata must still reach an old node, and then stops it.
            let is_too_old = (self.network.levels)(self.target) < self.network.feature_level_min;
            if is_too_old && self.network.group != GroupId::METADATA {
                let error = unreachable(&io::Error::other("the follower has not reported the minimum feature level"));
                return std::future::ready(Err(error)).boxed();
            }
            return self.send_entries(header, body);
        }
        let pending = self.send(Lane::Control, message::HEARTBEAT, header, body, self.network.stall_timeout);
        // The next heartbeat waits for this heartbeat, so the wait ends when a response could no longer renew the lease. The request itself
        // keeps its longer timeout, because a timeout of the request would close the connection.
        let limit =
            if cluster_base::planted::has("drops-late-heartbeats") { option.hard_ttl() } else { self.network.lease };
        let limited = tokio::time::timeout(limit, pending);
        limited.map(|response| response.map_or_else(|late| Err(NetworkError::new(&late).into()), answer)).boxed()
    }

    fn send_entries(&self, header: Bytes, body: Vec<Bytes>) -> BoxFuture<'static, Result<Appended, Error>> {
        let (to, usual) = (self.target, self.network.stall_timeout);
        let in_flight = self.network.narrow_links.begin(to, body.iter().map(|bytes| bytes.len() as u64).sum());
        let mut pending = self.send(Lane::Bulk, message::APPEND, header, body, usual + in_flight.extra_time());
        let transport = self.network.transport.clone();
        let is_silent = move || transport.last_heard(to).is_none_or(|at| at.elapsed() > SILENCE_MAX);

        // On a narrow link, the extra time applies only while the follower is heard from, because silence may mean a dead connection.
        let response = async move {
            let response = match in_flight.extra_time() {
                Duration::ZERO => Some(pending.await),
                _ => loop {
                    let response = tokio::time::timeout(usual, &mut pending).await.ok();
                    if response.is_some() || is_silent() {
                        break response;
                    }
                },
            };
            let Some(response) = response else {
                in_flight.abandon();
                return answer(Err(CallError::Deadline));
            };
            if response.is_ok() || !is_silent() {
                in_flight.end(usual);
            }
            answer(response)
        };
        response.boxed()
    }

    fn observe(&self, answer: &Result<Appended, Error>) {
        // The reply to a heartbeat never raises the follower's matched position.
        if !self.is_heartbeat
            && let Ok(answer) = answer
        {
            self.acknowledged.observe(self.network.group, self.target, answer);
        }
    }

    async fn snapshot_step(&self, step: &SnapshotStep, body: Vec<Bytes>, timeout: Duration) -> StepResult {
        let response = self.send(Lane::Bulk, message::SNAPSHOT, envelope::encode(step), body, timeout).await;
        answer(response).map_err(streaming)
    }

    /// Fails if the target cannot install a snapshot that needs this feature level. openraft then tries again later.
    fn check_level(&self, needed: u16) -> Result<(), StreamingError<TypeConfig>> {
        let is_too_old = (self.network.levels)(self.target) < needed;
        if !self.network.is_holding_snapshot.swap(is_too_old, Ordering::Relaxed) && is_too_old {
            let (group, to) = (GroupLabel(self.network.group), self.network.transport.label(self.target));
            tracing::warn!(%group, %to, feature_level = needed, "a node needs a snapshot that it cannot read; upgrade that node next");
        }
        if is_too_old {
            return Err(streaming(unreachable(&io::Error::other("the follower is too old for the snapshot"))));
        }
        Ok(())
    }

    async fn send_snapshot(&self, vote: Vote, snapshot: Snapshot) -> Result<Vote, StreamingError<TypeConfig>> {
        let transfer = self.network.entropy.next_u64();
        let (Some(last), SnapshotData(Some(mut chunks))) = (snapshot.meta.last_log_id, snapshot.snapshot) else {
            return Err(streaming(unreachable(&io::Error::other("there is no snapshot to send"))));
        };
        let progress = self.network.catch_ups.begin_snapshot(self.target, Offset(last.index));
        self.check_level(chunks.feature_level())?;
        let turn = self.network.snapshot_turns.wait(self.network.group).await;
        // Do not send to a silent follower. Otherwise each partition of a dead node would hold its turn until a timeout.
        if turn.is_some()
            && self.network.transport.last_heard(self.target).is_none_or(|at| at.elapsed() > self.network.stall_timeout)
        {
            return Err(streaming(unreachable(&io::Error::other("the follower is silent"))));
        }
        let members = super::types::Members::of_stored(&snapshot.meta.last_membership);
        let begin = SnapshotStep::Begin { transfer, vote: Ballot::from(&vote), last: position(&last), members };
        let timeout = self.network.stall_timeout;
        let (group, to) = (GroupLabel(self.network.group), self.network.transport.label(self.target));
        history::record(Observation::SnapshotSending { group: self.network.group });
        let mut answer = self.snapshot_step(&begin, Vec::new(), timeout).await?;
        // Log only after the first response, because a dead node would otherwise cause this message at every attempt.
        if matches!(answer, SnapshotAnswer::Received) {
            tracing::info!(%group, %to, position = %position(&last), "sending a snapshot");
        }
        // Send one chunk at a time, each after the response to the previous chunk.
        let mut sequence = 0;
        while let SnapshotAnswer::Received = answer {
            let Some(chunk) = chunks.next().await.map_err(|error| streaming(unreachable(&error)))? else { break };
            progress.add(chunk.len());
            let timeout = timeout + Duration::from_secs(chunk.len() as u64 / SNAPSHOT_BYTES_PER_SECOND_MIN);
            answer = self.snapshot_step(&SnapshotStep::Chunk { transfer, sequence }, vec![chunk], timeout).await?;
            sequence += 1;
        }
        // Request the installation, and poll until it is done.
        drop(turn);
        let end = SnapshotStep::End { transfer, chunks: sequence };
        let mut backoff = Backoff::new(INSTALL_POLL_MIN, INSTALL_POLL_MAX);
        // There is no timeout, because a newer snapshot would have to wait for this installation at the same replica.
        while matches!(answer, SnapshotAnswer::Received) {
            answer = self.snapshot_step(&end, Vec::new(), timeout).await?;
            if matches!(answer, SnapshotAnswer::Received) {
                sleep(backoff.next_wait()).await;
            }
        }
        match answer {
            SnapshotAnswer::Installed(vote) => Ok(vote.into()),
            _ => Err(streaming(unreachable(&io::Error::other("the follower lost the snapshot")))),
        }
    }
}

type StepResult = Result<SnapshotAnswer, StreamingError<TypeConfig>>;

impl RaftNetworkV2<TypeConfig> for Client {
    type SnapshotData = SnapshotData;

    async fn append_entries(&mut self, request: Append, option: RPCOption) -> Result<AppendResult<TypeConfig>, Error> {
        stream_result(self.append(&request, &option).await?)
    }

    fn stream_append<'s, S>(&'s mut self, requests: S, option: RPCOption) -> AppendStream<'s>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        // `append` sends immediately, in the order of the input. `buffered` awaits the responses in the same order.
        let client: &'s Client = self;
        let reading = ReadCursor::default();
        let (asked, answered) = (reading.clone(), reading.clone());
        let requests = entries_first(requests.fuse()).inspect(move |request| asked.begin(request));
        let answers = requests.map(move |request| client.append(&request, &option)).buffered(APPENDS_IN_FLIGHT);
        let answers = answers.inspect(move |answer| answered.proceed(answer));
        let answers = answers.inspect(move |answer| client.observe(answer));
        let results = answers.map(|answer| answer.and_then(stream_result));
        let results = until_cut(results.boxed(), reading.cut_by(client.network.purging.subscribe()).boxed());
        async move { Ok(results.boxed()) }.boxed()
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        let answer: VoteAnswer = self.ask(message::VOTE, &self.candidacy(&request)?).await?;
        Ok(answer.into())
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, Error> {
        let answer: VoteAnswer = self.ask(message::PRE_VOTE, &self.candidacy(&request)?).await?;
        Ok(answer.into())
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, Error> {
        let from = Ballot::from(request.from_leader());
        let transfer =
            LeadershipTransfer { from, to: *request.to_node_id(), last: request.last_log_id().map(position) };
        // If the other node does not take over, the next election decides.
        let () = self.ask(message::TRANSFER, &transfer).await?;
        Ok(Ok(()))
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            vote = self.send_snapshot(vote, snapshot) => vote.map(SnapshotResponse::new),
        }
    }
}

/// The first entry that a stream may still read from the log. The cursor is unset before the stream's first request. Clones share the same
/// state.
#[derive(Clone)]
struct ReadCursor(Arc<AtomicU64>);

const NOTHING: u64 = u64::MAX;

impl Default for ReadCursor {
    fn default() -> Self {
        ReadCursor(Arc::new(AtomicU64::new(NOTHING)))
    }
}

impl ReadCursor {
    fn begin(&self, request: &Append) {
        let first = request.prev_log_id.as_ref().map_or(0, |at| at.index + 1);
        // Only the first request sets the cursor. The entries of later requests were read already, but may have to be read again.
        let _ = self.0.compare_exchange(NOTHING, first, Ordering::Relaxed, Ordering::Relaxed);
    }

    fn proceed(&self, answer: &Result<Appended, Error>) {
        if let Ok(Appended::Matches(Some(at))) = answer {
            self.0.store(at.offset.0 + 1, Ordering::Relaxed);
        }
    }

    /// Waits until a purge includes an entry that the stream may still read.
    async fn cut_by(self, mut purging: watch::Receiver<Offset>) {
        while purging.changed().await.is_ok() {
            if purging.borrow_and_update().0 >= self.0.load(Ordering::Relaxed) {
                return;
            }
        }
        // The group is ending, which ends the stream too.
        std::future::pending().await
    }
}

type StreamItem = Result<AppendResult<TypeConfig>, Error>;

/// Yields the results until `cut` is ready, and then an error. After the error, openraft checks again what the follower needs.
fn until_cut<'s>(
    results: BoxStream<'s, StreamItem>,
    cut: BoxFuture<'s, ()>,
) -> impl Stream<Item = StreamItem> + Send + 's {
    stream::unfold((results, cut.fuse()), |(mut results, mut cut)| async move {
        let next = tokio::select! {
            biased;
            () = &mut cut => {
                let reason = io::Error::other("the follower needs entries that are no longer in the log");
                Some(Err(RPCError::Network(NetworkError::new(&reason))))
            }
            result = results.next() => result,
        };
        next.map(|item| (item, (results, cut)))
    })
}

/// Skips requests that need not be sent. A request without entries only carries the commit position, so it waits briefly for the next
/// request, which carries that position too. If the next request comes in time, it replaces the empty request, and its response covers
/// both.
fn entries_first<S>(requests: S) -> impl Stream<Item = Append> + Send
where
    S: Stream<Item = Append> + Send + Unpin,
{
    stream::unfold(requests, |mut requests| async move {
        let mut next = requests.next().await?;
        let deadline = Instant::now() + COMMIT_WAIT_MAX;
        while next.entries.is_empty()
            && let Ok(Some(later)) = timeout_at(deadline, requests.next()).await
        {
            next = later;
        }
        Some((next, requests))
    })
}

type AppendStream<'s> = BoxFuture<'s, Result<BoxStream<'s, StreamItem>, Error>>;

/// Converts a follower's response into openraft's result.
fn stream_result(answer: Appended) -> Result<AppendResult<TypeConfig>, Error> {
    match answer {
        Appended::Matches(at) => Ok(Ok(at.map(log_id))),
        Appended::Conflict(at) => Ok(Err(AppendError::Conflict { log_id: log_id(at), hint: None })),
        Appended::HigherVote(vote) => Ok(Err(AppendError::HigherVote(vote.into()))),
        // openraft backs off before it retries an unreachable member, which suits a full disk too.
        Appended::NoSpace => Err(unreachable(&io::Error::other("the follower's disk is full"))),
        Appended::Aborted => {
            let reason = io::Error::other("the replication stream to the follower was interrupted");
            Err(RPCError::Network(NetworkError::new(&reason)))
        }
    }
}

fn answer<A: DeserializeOwned>(response: Result<Response, CallError>) -> Result<A, Error> {
    let response = response.map_err(|error| unreachable(&error))?;
    envelope::decode(&response.header).map_err(|error| RPCError::Network(NetworkError::new(&error)))
}

fn unreachable<E: std::error::Error + Send + Sync + 'static>(error: &E) -> Error {
    RPCError::Unreachable(Unreachable::new(error))
}

fn streaming(error: Error) -> StreamingError<TypeConfig> {
    match error {
        RPCError::Timeout(timeout) => StreamingError::Timeout(timeout),
        RPCError::Unreachable(unreachable) => StreamingError::Unreachable(unreachable),
        RPCError::Network(network) => StreamingError::Network(network),
        RPCError::RemoteError(error) => StreamingError::Unreachable(Unreachable::new(&error)),
    }
}

#[cfg(test)]
mod tests {
    use super::super::types::{Entry, leadership};
    use super::*;
    use cluster_base::{LogPosition, Term};
    use futures::channel::mpsc;
    use openraft::EntryPayload;

    /// A request that carries the entries of these offsets.
    fn request(offsets: std::ops::Range<u64>) -> Append {
        let at = |offset| log_id(LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) });
        AppendEntriesRequest {
            vote: Vote { leader_id: leadership(Term(1), NodeId(1)), committed: true },
            prev_log_id: Some(at(offsets.start - 1)),
            leader_commit: None,
            entries: offsets.map(|offset| Entry { log_id: at(offset), payload: EntryPayload::Blank }).collect(),
        }
    }

    fn entries(request: Option<Append>) -> Option<usize> {
        request.map(|request| request.entries.len())
    }

    #[tokio::test(start_paused = true)]
    async fn what_only_tells_a_commit_waits_for_entries_but_not_for_long() {
        let (sender, requests) = mpsc::unbounded();
        let mut sent = std::pin::pin!(entries_first(requests.fuse()));
        let give = |offsets| sender.unbounded_send(request(offsets)).unwrap();
        let begin = Instant::now();
        [1..3, 3..3, 3..3, 3..7].into_iter().for_each(give);
        assert_eq!(entries(sent.next().await), Some(2));
        assert_eq!(entries(sent.next().await), Some(4), "the two before it are left out");
        assert_eq!(begin.elapsed(), Duration::ZERO);
        give(7..7);
        assert_eq!(entries(sent.next().await), Some(0), "nothing has come");
        assert_eq!(begin.elapsed(), COMMIT_WAIT_MAX);
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_request_of_a_stream_is_sent_at_once() {
        let begin = Instant::now();
        let requests = stream::iter([request(1..1)]);
        let sent: Vec<Append> = entries_first(requests.fuse()).collect().await;
        assert_eq!((sent.len(), begin.elapsed()), (1, Duration::ZERO));
    }
}
