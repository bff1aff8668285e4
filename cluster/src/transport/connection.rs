//! The client side of the transport. Each peer and lane has one connection, which the first call opens.
//!
//! ```text
//!   idle ──call──▶ running: connect, handshake, write and read ──lost──▶ idle
//!                     │                      └──no call for long──▶ idle
//!                     └──failed, or lost without an answer──▶ backing off ──call after it──▶ running
//! ```
//!
//! During the backoff, calls fail immediately. When a connection ends for any reason, all of its calls fail. This module never resends a
//! request, because only the caller knows whether a retry is safe.

use super::calls::{CallLimits, Calls};
use super::dial::{DialError, Dialled, Dialler};
use super::frame::{FailureReason, Frame, FrameError, FrameType, Payload, bytes_of};
use super::handshake::{Hello, IncarnationFrame, Welcome, tell_incarnation};
use super::heard::Heard;
use super::message::{CallError, Identity, IncarnationRefusal, IncarnationWatch, Lane, Pending, Request, Response};
use super::reader::{FrameReader, ReadError, Received};
use super::shared::{Shared, until_over, with_sources};
use super::writer::write_frames;
use crate::listener::Encryption;
use cluster_base::NodeId;
use cluster_base::environment::{Backoff, lock};
use cluster_base::history::{self, Observation};
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

/// How long a node may be unreachable before a warning is logged. A node that was stopped cleanly looks the same as one that has
/// crashed, so this is long enough for a restart.
const WARN_AFTER: Duration = Duration::from_secs(10);

/// All calls from this node to one peer on one lane.
pub(super) struct Connection {
    shared: Arc<Shared>,
    to: NodeId,
    lane: Lane,
    heard: Heard,
    answered: Heard,
    state: Mutex<State>,
    /// Notified when a call is queued.
    queued: Notify,
    /// Notified when a queued call has an earlier deadline than all other calls.
    sooner: Notify,
}

struct State {
    calls: Calls,
    link: Link,
    /// The delays after consecutive failures. A failure is a failed attempt to connect, or a connection that ends without any response.
    backoff: Backoff,
    /// When the last call was made.
    used: Instant,
    /// The failure that was last logged. Only a different failure is logged next, so that a peer that is down for a day does not fill the
    /// log.
    logged: Option<Arc<str>>,
    /// When the first failure since the last response occurred.
    failing_since: Option<Instant>,
    /// Whether the warning that the peer is unreachable was logged since the last response.
    has_warned: bool,
}

#[derive(Debug, Clone)]
enum Link {
    Idle,
    /// The task with this number is connecting or connected.
    Running {
        number: u64,
        is_connected: bool,
    },
    BackingOff {
        until: Instant,
        why: CallError,
    },
    Stopped,
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("the connection was idle")]
    Unused,
    #[error("timed out waiting for a response")]
    Stalled,
    #[error("the node's address is unknown")]
    NoAddress,
    #[error(transparent)]
    Dial(#[from] DialError),
    #[error("the node has restarted, or another process has replaced it")]
    Over,
    #[error("the cluster now requires TLS with the node's certificate")]
    Barred,
    #[error("read failed")]
    Read(#[from] ReadError),
    #[error("write failed")]
    Write(#[source] io::Error),
    #[error("this node is stopping")]
    Stopped,
}

impl End {
    /// Returns whether a peer that starts or stops cleanly can cause this failure. Such a failure deserves a warning only if it lasts.
    fn occurs_during_restarts(&self) -> bool {
        match self {
            End::Stalled | End::Dial(DialError::Certificate(_) | DialError::Handshake(ReadError::Malformed(_))) => {
                false
            }
            End::Read(error) => error.is_disconnect(),
            End::Write(error) => error.kind() != io::ErrorKind::TimedOut,
            End::Unused | End::NoAddress | End::Dial(_) | End::Over | End::Barred | End::Stopped => true,
        }
    }
}

impl Connection {
    pub(super) fn new(shared: Arc<Shared>, to: NodeId, lane: Lane) -> Connection {
        let limits = CallLimits { calls_max: shared.limits.calls_max, queue_bytes_max: shared.limits.queue_bytes_max };
        let backoff = Backoff::new(shared.limits.backoff_min, shared.limits.backoff_max);
        let state = State {
            calls: Calls::new(limits),
            link: Link::Idle,
            backoff,
            used: Instant::now(),
            logged: None,
            failing_since: None,
            has_warned: false,
        };
        Connection {
            to,
            lane,
            heard: shared.heard.of(to),
            answered: shared.answered.of(to),
            shared,
            state: Mutex::new(state),
            queued: Notify::new(),
            sooner: Notify::new(),
        }
    }

    /// Queues a call, and connects if necessary.
    pub(super) fn send(self: &Arc<Self>, request: Request, deadline: Instant) -> Result<Pending, CallError> {
        let Request { kind, group, header, body } = request;
        let (header_bytes, body_bytes) = (header.len(), bytes_of(&body));
        let limits = &self.shared.limits;
        if header_bytes > limits.header_bytes_max || body_bytes > limits.body_bytes_max {
            return Err(CallError::TooLarge { header_bytes, body_bytes });
        }
        let payload = Payload::new(header, body);
        let now = Instant::now();
        if deadline <= now {
            return Err(CallError::Deadline);
        }
        let mut state = self.state();
        match &state.link {
            Link::Stopped => return Err(CallError::Stopped),
            Link::BackingOff { until, why } if now < *until => return Err(why.clone()),
            Link::Running { .. } => {}
            Link::Idle | Link::BackingOff { .. } => self.start(&mut state),
        }
        let earliest = state.calls.earliest();
        let pending = state.calls.add(kind, group, payload, deadline)?;
        state.used = now;
        drop(state);
        self.queued.notify_one();
        if earliest.is_none_or(|earliest| deadline < earliest) {
            self.sooner.notify_one();
        }
        Ok(pending)
    }

    /// Closes the connection permanently.
    pub(super) fn stop(&self) {
        let mut state = self.state();
        state.link = Link::Stopped;
        let count = state.calls.fail_all(&CallError::Stopped, &CallError::Stopped);
        self.shared.counters.calls_failed.add(count);
    }

    fn start(self: &Arc<Self>, state: &mut State) {
        let number = self.shared.next_number();
        state.link = Link::Running { number, is_connected: false };
        let run = Run { connection: self.clone(), number };
        self.shared.environment.tasks.spawn("transport-connection", run.drive());
    }

    /// Returns the peer's name for errors and log messages. The name is not cached, because it may be learned or changed later.
    fn name(&self) -> Arc<str> {
        self.shared.label(self.to).to_string().into()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

/// One attempt to connect, and the resulting connection. Dropping a `Run`, for example by aborting its task, fails all calls too.
struct Run {
    connection: Arc<Connection>,
    number: u64,
}

impl Drop for Run {
    fn drop(&mut self) {
        self.end(&End::Stopped);
    }
}

impl Run {
    async fn drive(self) {
        let mut stopped = self.connection.shared.stopped();
        let end = tokio::select! {
            _ = stopped.wait_for(|is_stopped| *is_stopped) => End::Stopped,
            end = self.watch() => end,
            talked = self.talk() => match talked { Err(end) => end, Ok(never) => match never {} },
        };
        self.end(&end);
    }

    /// Connects, and then writes requests and reads responses until an error occurs.
    async fn talk(&self) -> Result<Infallible, End> {
        let Connection { shared, to, .. } = &*self.connection;
        if !shared.handler.may_connect(*to) {
            return Err(DialError::Connect(io::Error::other("this node is still starting")).into());
        }
        let address = shared.directory.address(*to).ok_or(End::NoAddress)?;
        let (Dialled { reader, writer, welcome, encryption }, link) =
            self.open(&address).await.inspect_err(|_| shared.directory.note_unreachable(*to, &address))?;
        self.connected();
        // The branches are polled in random order, so that neither direction can starve the other.
        tokio::select! {
            end = self.receive(reader) => end,
            end = self.transmit(writer, welcome.identity, &encryption) => end,
            () = until_over(link) => Err(End::Over),
        }
    }

    /// Connects, and verifies that the peer is the expected node. Also returns a watch that closes when the peer's incarnation is over.
    async fn open(&self, address: &str) -> Result<(Dialled, Option<IncarnationWatch>), End> {
        let Connection { shared, to, lane, .. } = &*self.connection;
        let Shared { environment, gate, limits, buffers, counters, .. } = &**shared;
        let hello = Hello::node(shared.identity, *to, *lane, shared.handler.incarnation().is_some());
        let dialler = Dialler { environment, gate, limits, buffers, counters };
        let mut dialled = dialler.dial(address, &hello).await?;
        let link = self.admit_incarnation(&dialled.welcome, &mut dialled.reader, &mut dialled.writer).await?;
        Ok((dialled, link))
    }

    /// Exchanges incarnations, if both nodes support them. Returns a watch that closes when the peer's incarnation is over.
    async fn admit_incarnation<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
        &self,
        welcome: &Welcome,
        reader: &mut FrameReader<R>,
        writer: &mut W,
    ) -> Result<Option<IncarnationWatch>, DialError> {
        let Connection { shared, to, .. } = &*self.connection;
        let refused = |why: IncarnationRefusal| {
            DialError::Refused(format!("the peer was not accepted as {}: {why}", shared.label(*to)))
        };
        let Some(own) = shared.handler.incarnation().filter(|_| welcome.has_incarnations()) else {
            return if shared.handler.expects_incarnation(*to) {
                Err(refused(IncarnationRefusal::Older))
            } else {
                Ok(None)
            };
        };
        let said = tell_incarnation(reader, writer, own.clone(), &shared.limits, &shared.counters)
            .await
            .map_err(DialError::Handshake)?;
        // The peer gets this node's verdict too, because an outdated copy may not know this node, and so may never call it. This node's
        // verdict is checked first, because a rejection by a stale peer does not count.
        let met = shared.admit_incarnation(*to, said.incarnation, None);
        let verdict =
            IncarnationFrame { incarnation: own, refusal: met.as_ref().err().copied() }.frame(FrameType::Hello);
        let written = write_frames(writer, vec![verdict], shared.limits.handshake_timeout, &shared.counters).await;
        let link = met.map_err(refused)?;
        if let Some(why) = said.refusal {
            shared.handler.on_refused(*to, why);
            return Err(DialError::Refused(format!(
                "the peer did not accept this process as {}: {why}",
                shared.label(shared.identity.node)
            )));
        }
        written.map(|()| link).map_err(|error| DialError::Handshake(error.into()))
    }

    fn connected(&self) {
        self.connection.shared.counters.connections_made.add(1);
        self.connection.heard.now();
        if let Link::Running { number, is_connected } = &mut self.connection.state().link
            && *number == self.number
        {
            *is_connected = true;
        }
    }

    async fn receive<R: AsyncRead + Unpin>(&self, mut reader: FrameReader<R>) -> Result<Infallible, End> {
        let shared = &self.connection.shared;
        loop {
            let received = reader.next(shared.limits.of_nodes(), Duration::MAX).await?;
            shared.counters.bytes_in.add(received.len());
            self.connection.heard.now();
            self.connection.answered.now();
            self.answer(received).map_err(ReadError::from)?;
        }
    }

    fn answer(&self, received: Received) -> Result<(), FrameError> {
        let id = received.prelude.id;
        let frame = received.prelude.frame;
        let outcome = outcome_of(received, || self.connection.name())?;
        let mut state = self.connection.state();
        let caller = state.calls.answer(id)?;
        state.backoff.reset();
        let is_back = state.logged.take().is_some();
        state.failing_since = None;
        state.has_warned = false;
        drop(state);
        if is_back {
            let node = self.connection.name();
            match self.connection.lane {
                Lane::Control => tracing::info!(%node, "connected to a node"),
                Lane::Bulk => tracing::debug!(%node, "connected to a node on the bulk lane"),
            }
            history::record(Observation::ConnectionRestored);
        }
        let Some(caller) = caller else { return Ok(()) };
        if frame != FrameType::Response {
            self.connection.shared.counters.calls_failed.add(1);
        }
        // The caller may have stopped waiting.
        let _ = caller.send(outcome);
        Ok(())
    }

    async fn transmit<W: AsyncWrite + Unpin>(
        &self,
        mut writer: W,
        peer: Identity,
        encryption: &Encryption,
    ) -> Result<Infallible, End> {
        let Connection { shared, queued, .. } = &*self.connection;
        loop {
            let frames = self.connection.state().calls.take(shared.limits.write_bytes_max);
            if frames.is_empty() {
                queued.notified().await;
                // Yielding lets other tasks add their requests to the same write.
                yield_now().await;
                continue;
            }
            shared.gate.check(Some(peer), encryption).map_err(|_| End::Barred)?;
            let bytes = frames.iter().map(Frame::len).sum();
            let write = write_frames(&mut writer, frames, shared.limits.stall_timeout, &shared.counters);
            write.await.map_err(End::Write)?;
            self.connection.state().calls.written(bytes);
        }
    }

    /// Fails calls at their deadlines. Returns when the connection may be dead, or has been idle for too long.
    async fn watch(&self) -> End {
        let Connection { shared, sooner, .. } = &*self.connection;
        loop {
            let wake = {
                let state = self.connection.state();
                state.calls.earliest().unwrap_or(state.used + shared.limits.idle_timeout)
            };
            tokio::select! {
                biased;
                () = sooner.notified() => continue,
                () = sleep_until(wake) => {}
            }
            let now = Instant::now();
            let mut state = self.connection.state();
            let expired = state.calls.expire(now);
            shared.counters.calls_late.add(expired.calls);
            shared.counters.calls_failed.add(expired.calls);
            // An attempt to connect has its own timeout, so only an established connection counts as stalled.
            if expired.is_stalled && matches!(state.link, Link::Running { is_connected: true, .. }) {
                shared.counters.connections_stalled.add(1);
                return End::Stalled;
            }
            if state.calls.is_empty() && now >= state.used + shared.limits.idle_timeout {
                // The link becomes idle under the same lock as the check, so that the next call starts a new connection.
                state.calls.fail_all(&CallError::Deadline, &CallError::Deadline);
                state.link = Link::Idle;
                return End::Unused;
            }
        }
    }

    /// Fails all calls and decides when to connect again, unless a newer connection has replaced this one.
    fn end(&self, end: &End) {
        let Connection { shared, lane, .. } = &*self.connection;
        let name = self.connection.name();
        let mut state = self.connection.state();
        let is_connected = match state.link {
            Link::Running { number, is_connected } if number == self.number => is_connected,
            _ => return,
        };

        // Fail the calls. A caller must be able to tell a request that may have arrived from a request that was never sent.
        let reason: Arc<str> = with_sources(end).into();
        let why = match end {
            End::Stopped => CallError::Stopped,
            End::Dial(DialError::Refused(_)) => CallError::Refused { peer: name.clone(), reason: reason.clone() },
            _ => CallError::Unreachable { peer: name.clone(), reason: reason.clone() },
        };
        let lost = match end {
            End::Stopped => CallError::Stopped,
            _ => CallError::Lost { peer: name.clone(), reason: reason.clone() },
        };
        let count = state.calls.fail_all(&lost, &why);
        shared.counters.calls_failed.add(count);
        state.link = Link::Idle;
        if matches!(end, End::Stopped) {
            return;
        }
        if !is_connected {
            shared.counters.connections_failed.add(1);
        }

        // Back off. Until the backoff ends, new calls fail with the same error.
        let until = Instant::now() + state.backoff.next_random_wait(&*shared.environment.entropy);
        state.link = Link::BackingOff { until, why };

        // Decide what to log. A peer that stays down must not cause a message at each attempt.
        let is_news = state.logged.as_ref() != Some(&reason);
        state.logged = Some(reason.clone());
        let failing_for = state.failing_since.get_or_insert_with(Instant::now).elapsed();
        // Only the control lane is in constant use, so only its failures show how long a node has been unreachable.
        let is_overdue = *lane == Lane::Control && failing_for >= WARN_AFTER && !state.has_warned;
        state.has_warned |= is_overdue;
        drop(state);
        if matches!(end, End::Read(ReadError::Malformed(_)) | End::Dial(DialError::Handshake(ReadError::Malformed(_))))
        {
            shared.counters.frames_malformed.add(1);
        }
        if is_overdue {
            let seconds = failing_for.as_secs();
            tracing::warn!(
                node = %name, %reason,
                "a node has been unreachable for {seconds} s, so its replicas do not count toward a majority; check \
                 that it is running"
            );
        }
        if is_news {
            log_failure(&name, *lane, end, &reason);
            history::record(Observation::ConnectionFailed);
        }
    }
}

fn log_failure(node: &str, lane: Lane, end: &End, reason: &str) {
    match (end.occurs_during_restarts(), lane) {
        (false, _) => tracing::warn!(%node, %lane, %reason, "the connection to a node failed"),
        (true, Lane::Control) => tracing::info!(%node, %reason, "not connected to a node; retrying"),
        (true, Lane::Bulk) => tracing::debug!(%node, %reason, "not connected to a node on the bulk lane"),
    }
}

/// Converts a response frame or a failure frame into the outcome of its call.
pub(super) fn outcome_of(
    received: Received,
    peer: impl FnOnce() -> Arc<str>,
) -> Result<Result<Response, CallError>, FrameError> {
    Ok(match received.prelude.frame {
        FrameType::Response => Ok(Response { header: received.header.clone(), body: received.body() }),
        FrameType::Failure(FailureReason::Unanswered) => Err(CallError::Unanswered),
        FrameType::Failure(FailureReason::NotForUnknownPeers) => {
            Err(CallError::Refused { peer: peer(), reason: "only members of the cluster may send this request".into() })
        }
        other => return Err(FrameError::Unexpected(other)),
    })
}
