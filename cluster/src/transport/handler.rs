//! The traits that a user of the transport implements: a directory of node addresses, and a handler for incoming requests.

use super::message::{Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Peer, Request};
use super::reply::Reply;
use crate::tls::Certificate;
use cluster_base::{ClusterId, NodeId};
use std::time::Duration;

/// Provides the addresses at which nodes listen.
pub trait Directory: Send + Sync + 'static {
    /// The `host:port` that a node listens on, or `None` if it is unknown. Called for every new connection.
    fn address(&self, node: NodeId) -> Option<String>;

    /// The name of a node, for log messages and errors, or `None` if it is unknown.
    fn name(&self, _node: NodeId) -> Option<String> {
        None
    }

    /// Called when a node was not reached at an address.
    fn note_unreachable(&self, _node: NodeId, _address: &str) {}
}

/// Handles the requests of other nodes.
pub trait Handler: Send + Sync + 'static {
    /// Handles one request. The requests of one connection are passed in the order of their arrival, and different connections call this
    /// method concurrently.
    ///
    /// The method must not block: respond immediately, queue the request, or spawn a task. Responses may be sent in any order.
    fn accept(&self, from: Peer, request: Request, reply: Reply);

    /// Called instead of [`Handler::accept`] for the request of an unknown peer, with the certificate that the peer has presented.
    fn accept_stranger(&self, _certificate: Option<&Certificate>, request: Request, reply: Reply) {
        self.accept(Peer::Stranger, request, reply);
    }

    /// Whether a connection to or from this node may be made now. Unknown peers are served regardless.
    fn may_connect(&self, _node: NodeId) -> bool {
        true
    }

    /// The incarnation that this node sends in handshakes. With `None`, no incarnations are exchanged.
    fn incarnation(&self) -> Option<Incarnation> {
        None
    }

    /// Called when a node sends its incarnation, which happens on each incoming and outgoing connection. The connection ends when the
    /// returned watch is closed.
    ///
    /// `silent_for` is the time since the last frame from that node. `lane` is the lane of an incoming connection, and `None` for an
    /// outgoing connection.
    fn admit_incarnation(
        &self,
        _node: NodeId,
        _incarnation: Incarnation,
        _silent_for: Option<Duration>,
        _lane: Option<Lane>,
    ) -> Result<Option<IncarnationWatch>, IncarnationRefusal> {
        Ok(None)
    }

    /// Whether a node is known to send its incarnation. A process that claims to be such a node but sends no incarnation is an outdated
    /// copy, and is rejected.
    fn expects_incarnation(&self, _node: NodeId) -> bool {
        false
    }

    /// Called when another node rejects this node's incarnation.
    fn on_refused(&self, _by: NodeId, _why: IncarnationRefusal) {}

    /// Called when this node has rejected a node of another cluster, which expected a member of its own cluster at this address.
    fn refused(&self, _cluster: ClusterId) {}

    /// Called when a peer that seems to be a node was rejected for using TLS, for not using TLS, or for its certificate.
    fn turned_away(&self) {}

    /// Whether requests of this kind are accepted from unknown peers, which have no node identity. By default, no kind is accepted.
    fn serves_strangers(&self, _kind: u8) -> bool {
        false
    }
}
