//! Requests and responses between nodes, and the connections that carry them.
//!
//! Guarantees:
//! - Requests to one peer on one lane arrive in the order of [`Transport::send`], at most once, complete and unaltered. They arrive only at
//!   the intended node of this cluster. Without certificates, this assumes that nodes state their true identities.
//! - Each call ends with a response or an error, at the latest at its deadline. [`CallError::may_have_arrived`] says whether a failed call
//!   may have had an effect. The transport never resends a request.
//! - [`Limits`] bounds everything that the transport holds. A call over a limit is rejected immediately. If a peer is over a limit, the
//!   transport pauses reading from that peer.
//! - Bulk data does not delay the control lane.
//!
//! If a deadline passes and the peer has sent no response since the call was queued, the connection may have died silently. The transport
//! then closes the connection, and the next call reconnects. The meaning of a request is left to the handler.

mod calls;
mod connection;
mod dial;
mod frame;
mod gate;
mod handler;
mod handshake;
mod heard;
mod limits;
mod lookup;
mod message;
mod reader;
mod reply;
mod server;
mod shared;
mod stats;
#[cfg(test)]
mod tests;
mod unknown_peer;
mod writer;

pub use frame::{BODY_BYTES_MAX, HEADER_BYTES_MAX};
pub use gate::{Gate, Roster};
pub use handler::{Directory, Handler};
pub use limits::Limits;
pub(crate) use lookup::{LookupCache, look_up};
pub use message::{
    CallError, EARLIER_INCARNATIONS_MAX, Identity, Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Peer,
    Pending, Request, Response,
};
pub use reply::Reply;
pub use stats::TransportStats;
pub use unknown_peer::{call_as_unknown_peer, try_certificates};

use cluster_base::NodeId;
use cluster_base::environment::{Environment, Listener, lock};
use cluster_base::label::NodeLabel;
use connection::Connection;
use heard::HeardNodes;
use reader::Buffers;
use server::Server;
use shared::Shared;
use stats::Counters;
use std::collections::BTreeMap;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard};
use tokio::sync::watch;
use tokio::time::Instant;

/// All connections of this node. Cheap to clone, and all clones share the same connections.
#[derive(Clone)]
pub struct Transport {
    shared: Arc<Shared>,
    connections: Arc<Mutex<Connections>>,
}

type Connections = BTreeMap<(NodeId, Lane), Arc<Connection>>;

impl Transport {
    /// Starts to accept connections from `listener`, and passes their requests to `handler`. Calls can be made immediately, because
    /// outgoing connections are opened on demand.
    pub fn start(
        environment: &Environment,
        identity: Identity,
        listener: Arc<dyn Listener>,
        gate: Gate,
        directory: Arc<dyn Directory>,
        handler: Arc<dyn Handler>,
        limits: Limits,
    ) -> Transport {
        limits.check();
        let shared = Arc::new(Shared {
            environment: environment.clone(),
            identity,
            gate,
            directory,
            handler,
            buffers: Buffers::new(limits.receive_buffers_bytes_max),
            limits,
            counters: Counters::default(),
            heard: HeardNodes::new(),
            answered: HeardNodes::new(),
            stop: watch::Sender::new(false),
            numbers: AtomicU64::new(0),
        });
        environment.tasks.spawn("transport-listen", Server::listen(shared.clone(), listener));
        Transport { shared, connections: Arc::default() }
    }

    /// Returns the identity that this node sends to other nodes.
    pub fn identity(&self) -> Identity {
        self.shared.identity
    }

    /// Returns the gate, which decides which peers may connect.
    pub fn gate(&self) -> &Gate {
        &self.shared.gate
    }

    /// Queues a request after all earlier requests to this peer on this lane. The outcome is available at the deadline at the latest.
    ///
    /// The call fails immediately, without sending anything, if the peer was unreachable a moment ago, if the peer's queue is full, or if
    /// the request is too large for a frame.
    ///
    /// This node cannot call itself: use [`Reply::local`].
    pub fn send(&self, to: NodeId, lane: Lane, request: Request, deadline: Instant) -> Pending {
        let counters = &self.shared.counters;
        counters.calls.add(1);
        match self.connection(to, lane).send(request, deadline) {
            Ok(pending) => pending,
            Err(error) => {
                counters.calls_failed.add(1);
                match error {
                    CallError::Overloaded => counters.calls_overloaded.add(1),
                    CallError::Deadline => counters.calls_late.add(1),
                    _ => {}
                }
                Pending::failed(error)
            }
        }
    }

    /// Sends a request and waits for its outcome.
    pub async fn call(
        &self,
        to: NodeId,
        lane: Lane,
        request: Request,
        deadline: Instant,
    ) -> Result<Response, CallError> {
        self.send(to, lane, request, deadline).await
    }

    /// Returns when the last complete frame from `node` arrived on any connection, or `None` if no frame ever did.
    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.shared.heard.last(node)
    }

    /// Returns when `node` last responded to a call from this node, or `None` if it never did.
    pub fn last_answered(&self, node: NodeId) -> Option<Instant> {
        self.shared.answered.last(node)
    }

    /// How to refer to a node in log messages and errors.
    pub(crate) fn label(&self, node: NodeId) -> NodeLabel {
        self.shared.label(node)
    }

    /// Returns the statistics since the transport started.
    pub fn stats(&self) -> TransportStats {
        self.shared.counters.read()
    }

    /// Stops listening, closes all connections, and fails all current and future calls.
    pub fn shutdown(&self) {
        self.shared.stop.send_replace(true);
        for connection in self.connections().values() {
            connection.stop();
        }
    }

    fn connection(&self, to: NodeId, lane: Lane) -> Arc<Connection> {
        let mut connections = self.connections();
        let connection = connections.entry((to, lane)).or_insert_with(|| {
            let connection = Connection::new(self.shared.clone(), to, lane);
            if *self.shared.stop.borrow() {
                connection.stop();
            }
            Arc::new(connection)
        });
        connection.clone()
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        lock(&self.connections)
    }
}
