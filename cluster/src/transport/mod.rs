//! Node to node: requests, answers, and the connections that carry them.
//!
//! What it promises:
//! - Requests to one peer on one lane arrive in the order of [`Transport::send`], at most once, complete and unaltered, and only at
//!   the intended node of this cluster (without certificates: if what nodes say about themselves is true).
//! - Each call ends: with an answer, or with an error at its deadline at the latest. [`CallError::may_have_arrived`] says whether a
//!   failed call may have had an effect. Nothing is sent again by itself.
//! - All that it holds is bounded by [`Limits`]. Callers over a bound are refused at once; from peers over a bound it stops reading
//!   for a while.
//! - Bulk data does not delay the control lane.
//!
//! If a deadline passes and the peer has answered nothing since the call was queued, the connection is dropped: it may have died
//! silently, and the next call then makes a new one. What a request means is decided by its handler.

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
// The released name.
pub use unknown_peer::call_as_unknown_peer as call_stranger;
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

/// All connections of this node. Cheap to clone; all clones are the same.
#[derive(Clone)]
pub struct Transport {
    shared: Arc<Shared>,
    connections: Arc<Mutex<Connections>>,
}

type Connections = BTreeMap<(NodeId, Lane), Arc<Connection>>;

impl Transport {
    /// Starts to accept connections from `listener`, and gives their requests to `handler`. Calls can be made at once; connections
    /// are made when they are needed.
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

    /// This node's identity, as it tells other nodes.
    pub fn identity(&self) -> Identity {
        self.shared.identity
    }

    /// Who may speak to this node.
    pub fn gate(&self) -> &Gate {
        &self.shared.gate
    }

    /// Sends a request: when this returns, it is queued after all that were sent to this peer on this lane before. The outcome is
    /// there at the deadline at the latest. Fails at once, without sending anything, if the peer could not be reached a moment ago,
    /// if too much waits for it, or if the request is too large for a frame.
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

    /// When a whole frame of this node last arrived, on any connection; `None` if none ever did.
    pub fn last_heard(&self, node: NodeId) -> Option<Instant> {
        self.shared.heard.last(node)
    }

    /// When a node last answered a call of this one; `None` if it never did.
    pub fn last_answered(&self, node: NodeId) -> Option<Instant> {
        self.shared.answered.last(node)
    }

    /// How to refer to a node in log messages and errors.
    pub(crate) fn label(&self, node: NodeId) -> NodeLabel {
        self.shared.label(node)
    }

    /// What was counted so far.
    pub fn stats(&self) -> TransportStats {
        self.shared.counters.read()
    }

    /// Stops listening, closes all connections and fails all calls, also those still to come.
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
