//! The server side of the transport. It checks each peer, passes the peer's requests to the handler, and writes the responses.
//!
//! Each connection has one task for reading and writing. The task stops reading while too many of the peer's requests are pending. The
//! socket's buffers then fill up, which slows the peer down.

use super::frame::{Frame, FrameError, FrameLimits, FrameType};
use super::handshake::{Acceptance, Hello, IncarnationFrame, Welcome, expect_hello, expect_incarnation};
use super::heard::Heard;
use super::message::{Identity, IncarnationRefusal, IncarnationWatch, Lane, Peer, Request};
use super::reader::{FrameReader, ReadError, Received, is_disconnect};
use super::reply::Outbox;
use super::shared::{Shared, until_over, with_sources};
use super::writer::write_frames;
use crate::listener::{Connection, Dropped, Encryption, Port, Protocol};
use crate::tls;
use cluster_base::environment::{Listener, lock};
use cluster_base::label::NodeLabel;
use cluster_base::{ClusterId, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};
use tokio::time::Instant;

/// The shortest interval between log messages about connections without an identity, because anyone can cause such messages.
const NOISE_PAUSE: Duration = Duration::from_secs(1);
/// The most rejections that are remembered, so that each rejection is logged only once.
const REFUSALS_MAX: usize = 256;

/// The newest connection of each node and lane: the connection's number, and a sender that ends the connection when dropped.
type Current = BTreeMap<(NodeId, Lane), (u64, oneshot::Sender<()>)>;

/// Accepts and serves incoming connections.
pub(super) struct Server {
    shared: Arc<Shared>,
    /// One permit for each connection of a node.
    connections: Arc<Semaphore>,
    current: Mutex<Current>,
    logged: Mutex<Logged>,
}

#[derive(Default)]
struct Logged {
    refusals: BTreeSet<String>,
    noise: Option<Instant>,
}

/// Why a connection has ended.
#[derive(Debug, thiserror::Error)]
enum End {
    #[error("read failed")]
    Read(#[from] ReadError),
    #[error("write failed")]
    Write(#[source] io::Error),
    #[error("replaced by a newer connection")]
    Replaced,
    #[error("the node has restarted, or another process has replaced it")]
    Over,
    #[error("the connection is no longer allowed: {0}")]
    Barred(Acceptance),
}

impl Protocol for Server {
    async fn serve(self: Arc<Self>, connection: Connection) {
        let mut stopped = self.shared.stopped();
        tokio::select! {
            biased;
            _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
            () = self.talk(connection) => {}
        }
    }

    fn dropped(&self, address: &str, why: &Dropped) {
        if !matches!(why, Dropped::Accept(_)) {
            self.shared.counters.connections_refused.add(1);
        }
        // Only invalid TLS data suggests a misconfigured node. A port probe connects without sending anything, and must not count.
        if matches!(why, Dropped::Handshake(error) if error.kind() == io::ErrorKind::InvalidData) {
            self.shared.handler.turned_away();
        }
        match why {
            Dropped::Handshake(error) if is_disconnect(error) => log_early_disconnect(address),
            _ => self.noise(address, &why.to_string()),
        }
    }
}

/// The handshake has failed or was rejected, so the connection must be closed.
struct NotAdmitted;

impl Server {
    /// Accepts connections until the transport stops. The port's `places` limit only the peers that have not identified themselves as
    /// nodes.
    pub(super) async fn listen(shared: Arc<Shared>, listener: Arc<dyn Listener>) {
        let port = Port {
            listener,
            tls: shared.gate.tls().cloned(),
            places: Arc::new(Semaphore::new(shared.limits.strangers_max)),
            refusals_max: 0,
            handshake_timeout: shared.limits.handshake_timeout,
            write_stall_timeout: shared.limits.stall_timeout,
            stopped: shared.stopped(),
        };
        let (tasks, connections) = (shared.environment.tasks.clone(), Semaphore::new(shared.limits.connections_max));
        let server =
            Server { shared, connections: Arc::new(connections), current: Mutex::default(), logged: Mutex::default() };
        port.run(tasks, "transport-server", Arc::new(server)).await;
    }

    /// Serves a connection from the handshake to its end.
    async fn talk(&self, connection: Connection) {
        let Connection { stream, address, encryption, place: unknown_peer, .. } = connection;
        let (address, encryption) = (&address, &encryption);
        let (reader, mut writer) = tokio::io::split(stream);
        let mut reader = FrameReader::new(reader, &self.shared.limits, &self.shared.buffers);
        let hello = match expect_hello(&mut reader, &self.shared.limits, &self.shared.counters).await {
            Ok(hello) => hello,
            Err(ReadError::Malformed(FrameError::Version(tls::HANDSHAKE))) => {
                self.shared.handler.turned_away();
                return self.noise(address, "the peer uses TLS, but this node was started without --cluster-ca");
            }
            Err(error) if error.is_disconnect() => return log_early_disconnect(address),
            Err(error) => {
                self.count(&error);
                return self.noise(address, &with_sources(&error));
            }
        };
        let Ok(node) = self.admit(&hello, encryption, address, &mut writer).await else { return };
        let Ok(link) = self.admit_incarnation(&hello, address, &mut reader, &mut writer).await else { return };
        let peer = hello.peer();

        // A node now holds its own permit, and frees its place for other unidentified peers. An unknown peer keeps the place, and gets
        // lower limits.
        let end = match (hello, node) {
            (Hello::Node { identity, lane, .. }, Some(permit)) => {
                drop(unknown_peer);
                let end = self.serve_node(identity, encryption, lane, link, reader, writer).await;
                drop(permit);
                end
            }
            _ => {
                let limits = self.shared.limits.of_unknown_peers();
                let idle = self.shared.limits.handshake_timeout;
                let heard = self.shared.heard.nobody();
                self.exchange(Channel { claim: None, encryption, heard, limits, idle }, reader, writer).await
            }
        };
        self.log_end(peer, address, &end);
    }

    /// Responds to a hello. Returns the permit for the connection if the peer is a node.
    async fn admit<W: AsyncWrite + Unpin>(
        &self,
        hello: &Hello,
        encryption: &Encryption,
        address: &str,
        writer: &mut W,
    ) -> Result<Option<OwnedSemaphorePermit>, NotAdmitted> {
        let Shared { identity, gate, limits, counters, handler, .. } = &*self.shared;
        // A peer that fails the gate must not learn this node's identity.
        let (mut verdict, identity) = match gate.check(hello.claim(), encryption) {
            Ok(()) => (hello.verdict(*identity), *identity),
            Err(verdict) => (verdict, Identity { cluster: ClusterId(0), node: NodeId(0) }),
        };

        // Report rejected nodes to the handler. Their calls may show that this node has lost its data and belongs to their cluster.
        if let (Acceptance::NeedsTls | Acceptance::WrongCertificate, Hello::Node { .. }) = (verdict, hello) {
            handler.turned_away();
        }
        if let (Acceptance::OtherCluster, Hello::Node { identity, .. }) = (verdict, hello) {
            handler.refused(identity.cluster);
        }
        if let (Acceptance::Welcome, Hello::Node { identity, .. }) = (verdict, hello)
            && !handler.may_connect(identity.node)
        {
            return Err(NotAdmitted);
        }
        let mut permit = None;
        if verdict == Acceptance::Welcome && matches!(hello, Hello::Node { .. }) {
            permit = self.connections.clone().try_acquire_owned().ok();
            if permit.is_none() {
                verdict = Acceptance::TooManyConnections;
            }
        }

        // A rejected peer gets a welcome frame too, so that the peer can report the reason.
        let version = hello.common_version(handler.incarnation().is_some());
        let welcome = Welcome::new(version, verdict, identity).frame();
        let written = write_frames(writer, vec![welcome], limits.handshake_timeout, counters).await;
        if verdict != Acceptance::Welcome {
            counters.connections_refused.add(1);
            self.log_refusal(hello, verdict, address);
            return Err(NotAdmitted);
        }
        written.map_err(|_| NotAdmitted)?;
        counters.connections_accepted.add(1);
        Ok(permit)
    }

    /// Exchanges incarnations if both nodes support that, and then returns the watch that ends the connection with the peer's incarnation.
    async fn admit_incarnation<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
        &self,
        hello: &Hello,
        address: &str,
        reader: &mut FrameReader<R>,
        writer: &mut W,
    ) -> Result<Option<IncarnationWatch>, NotAdmitted> {
        let Shared { handler, limits, counters, .. } = &*self.shared;
        let Hello::Node { identity, lane, .. } = hello else { return Ok(None) };
        let refuse = |why: IncarnationRefusal| {
            counters.connections_refused.add(1);
            self.log_once(format!("{identity:?} {why:?}"), || {
                tracing::warn!(
                    node = %self.shared.label(identity.node), address, reason = %why,
                    "rejected a connection"
                );
            });
            Err(NotAdmitted)
        };
        let Some(own) = handler.incarnation().filter(|_| hello.tells_incarnation()) else {
            return if handler.expects_incarnation(identity.node) {
                refuse(IncarnationRefusal::Older)
            } else {
                Ok(None)
            };
        };
        let said = match expect_incarnation(reader, FrameType::Hello, limits, counters).await {
            Ok(said) => said,
            Err(error) => {
                self.log_end(hello.peer(), address, &End::Read(error));
                return Err(NotAdmitted);
            }
        };

        // Each side judges the other side's incarnation. This node sends its verdict first, and reads the peer's verdict only if the peer
        // is accepted, because a rejection by a stale peer does not count.
        let met = self.shared.admit_incarnation(identity.node, said.incarnation, Some(*lane));
        let answer = IncarnationFrame { incarnation: own, refusal: met.as_ref().err().copied() };
        let written = write_frames(writer, vec![answer.frame(FrameType::Welcome)], limits.handshake_timeout, counters);
        let written = written.await;
        match met {
            Ok(link) => {
                written.map_err(|_| NotAdmitted)?;
                let refusal = expect_incarnation(reader, FrameType::Hello, limits, counters)
                    .await
                    .map_err(|_| NotAdmitted)?
                    .refusal;
                refusal.inspect(|why| handler.on_refused(identity.node, *why)).map_or(Ok(link), |_| Err(NotAdmitted))
            }
            Err(why) => refuse(why),
        }
    }

    async fn serve_node<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
        &self,
        identity: Identity,
        encryption: &Encryption,
        lane: Lane,
        link: Option<IncarnationWatch>,
        reader: FrameReader<R>,
        writer: W,
    ) -> End {
        let (node, number) = (identity.node, self.shared.next_number());
        let (replace, replaced) = oneshot::channel();
        // Replacing the entry drops the sender of an older connection, which ends that connection. The peer has abandoned the older
        // connection, even if this node has not noticed yet.
        self.current().insert((node, lane), (number, replace));
        let heard = self.shared.heard.of(node);
        heard.now();
        let limits = self.shared.limits.of_nodes();
        let idle = self.shared.limits.idle_timeout * 3;
        let end = tokio::select! {
            biased;
            _ = replaced => End::Replaced,
            () = until_over(link) => End::Over,
            end = self.exchange(Channel { claim: Some(identity), encryption, heard, limits, idle }, reader, writer) => end,
        };
        let mut current = self.current();
        if current.get(&(node, lane)).is_some_and(|(newest, _)| *newest == number) {
            current.remove(&(node, lane));
        }
        end
    }

    async fn exchange<R: AsyncRead + Unpin, W: AsyncWrite + Unpin>(
        &self,
        channel: Channel<'_>,
        reader: FrameReader<R>,
        writer: W,
    ) -> End {
        let outbox = Closing(Outbox::new(self.shared.limits.clone()));
        // The branches are polled in random order, so that neither direction can starve the other.
        let ended = tokio::select! {
            ended = self.receive(channel, reader, &outbox.0) => ended,
            ended = self.transmit(writer, &outbox.0) => ended,
        };
        match ended {
            Err(end) => end,
            Ok(never) => match never {},
        }
    }

    async fn receive<R: AsyncRead + Unpin>(
        &self,
        channel: Channel<'_>,
        mut reader: FrameReader<R>,
        outbox: &Arc<Outbox>,
    ) -> Result<Infallible, End> {
        loop {
            outbox.room().await;
            let received = match reader.next(channel.limits, channel.idle).await {
                // The peer may be silent while it waits for responses.
                Err(ReadError::Idle(_)) if outbox.is_owing() => continue,
                received => received?,
            };
            self.shared.counters.bytes_in.add(received.len());
            self.shared.gate.check(channel.claim, channel.encryption).map_err(End::Barred)?;
            channel.heard.now();
            self.dispatch(&channel, received, outbox).map_err(ReadError::from)?;
        }
    }

    fn dispatch(&self, channel: &Channel<'_>, received: Received, outbox: &Arc<Outbox>) -> Result<(), FrameError> {
        let FrameType::Request(kind) = received.prelude.frame else {
            return Err(FrameError::Unexpected(received.prelude.frame));
        };
        self.shared.counters.requests.add(1);
        let reply = outbox.open(received.prelude.id, received.len());
        let (group, header, handler) = (received.prelude.group, received.header.clone(), &self.shared.handler);
        let request = Request { kind, group, header, body: received.body() };
        match (channel.claim, channel.encryption) {
            (Some(identity), _) => handler.accept(Peer::Node(identity.node), request, reply),
            (None, _) if !handler.serves_strangers(kind) => reply.reject_unknown_peer(),
            (None, Encryption::Tls(certificate)) => handler.accept_stranger(certificate.as_ref(), request, reply),
            (None, Encryption::Plain) => handler.accept_stranger(None, request, reply),
        }
        Ok(())
    }

    async fn transmit<W: AsyncWrite + Unpin>(&self, mut writer: W, outbox: &Outbox) -> Result<Infallible, End> {
        let Shared { limits, counters, .. } = &*self.shared;
        loop {
            let frames = outbox.take().await;
            let (count, bytes) = (frames.len(), frames.iter().map(Frame::len).sum());
            write_frames(&mut writer, frames, limits.stall_timeout, counters).await.map_err(End::Write)?;
            outbox.written(count, bytes);
        }
    }

    fn log_refusal(&self, hello: &Hello, verdict: Acceptance, address: &str) {
        self.log_once(format!("{hello:?} {verdict:?}"), || {
            let Hello::Node { identity: Identity { cluster, node }, .. } = *hello else {
                return tracing::warn!(address, reason = %verdict, "rejected a connection");
            };
            let own = self.shared.identity;
            // The names in this node's metadata do not apply to another cluster.
            let node =
                if cluster == own.cluster { self.shared.label(node) } else { NodeLabel { id: node, name: None } };
            if own.node == NodeId(0) && verdict == Acceptance::OtherCluster {
                // Members connect to a new node as soon as they have added it, possibly before the new node has learned that it has joined.
                tracing::info!(
                    %node, %cluster, address,
                    "rejected a connection, because this node has not joined a cluster yet"
                );
            } else {
                tracing::warn!(%node, %cluster, address, reason = %verdict, "rejected a connection");
            }
        });
    }

    fn log_once(&self, refusal: String, log: impl FnOnce()) {
        let mut logged = self.logged();
        if logged.refusals.len() < REFUSALS_MAX && logged.refusals.insert(refusal) {
            log();
        }
    }

    fn log_end(&self, peer: Peer, address: &str, end: &End) {
        let End::Read(error) = end else {
            return tracing::debug!(?peer, address, reason = %with_sources(end), "connection ended");
        };
        self.count(error);
        match (error, peer) {
            (ReadError::Malformed(error), Peer::Node(node)) => {
                tracing::warn!(
                    node = %self.shared.label(node), address, %error,
                    "closed a connection after a malformed frame"
                );
            }
            (ReadError::Malformed(error), Peer::Stranger) => self.noise(address, &error.to_string()),
            _ => tracing::debug!(?peer, address, reason = %with_sources(end), "connection ended"),
        }
    }

    fn count(&self, error: &ReadError) {
        if matches!(error, ReadError::Malformed(_)) {
            self.shared.counters.frames_malformed.add(1);
        }
    }

    /// Logs a failure that anyone can cause, at most once per [`NOISE_PAUSE`].
    fn noise(&self, address: &str, reason: &str) {
        let now = Instant::now();
        let mut logged = self.logged();
        if logged.noise.is_none_or(|last| now >= last + NOISE_PAUSE) {
            logged.noise = Some(now);
            tracing::warn!(address, reason, "closed a connection from an unidentified peer");
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        lock(&self.current)
    }

    fn logged(&self) -> MutexGuard<'_, Logged> {
        lock(&self.logged)
    }
}

/// Port probes and nodes that are stopping both disconnect before the handshake, so this is not a warning.
fn log_early_disconnect(address: &str) {
    tracing::debug!(address, "a peer disconnected before the handshake");
}

/// The peer at the other end of a connection, and the limits that apply to the peer.
struct Channel<'a> {
    /// The identity that the peer claims; `None` for an unknown peer.
    claim: Option<Identity>,
    encryption: &'a Encryption,
    heard: Heard,
    limits: FrameLimits,
    idle: Duration,
}

/// Closes the outbox when dropped, so that the outbox is closed no matter how the connection ends.
struct Closing(Arc<Outbox>);

impl Drop for Closing {
    fn drop(&mut self) {
        self.0.close();
    }
}
