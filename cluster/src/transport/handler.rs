//! What the transport needs from its user: the addresses of other nodes, and someone to take their requests.

use super::message::{Incarnation, IncarnationRefusal, IncarnationWatch, Lane, Peer, Request};
use super::reply::Reply;
use crate::tls::Certificate;
use cluster_base::{ClusterId, NodeId};
use std::time::Duration;

/// Knows where nodes listen.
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

/// Takes the requests of other nodes.
pub trait Handler: Send + Sync + 'static {
    /// Takes one request. Called in the order of arrival on a connection, and by several connections at once. Must not block:
    /// answer at once, queue, or spawn a task. Answers may be given in any order.
    fn accept(&self, from: Peer, request: Request, reply: Reply);

    /// Takes an unknown peer's request instead of [`Handler::accept`], with the certificate that it has shown.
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

    /// Called when a node says which incarnation it is in, at each connection in either direction. `silent_for`: how long nothing came from
    /// it; `lane`: that on which it connects, `None` if this node does. The connection ends when the result is closed.
    fn admit_incarnation(
        &self,
        _node: NodeId,
        _incarnation: Incarnation,
        _silent_for: Option<Duration>,
        _lane: Option<Lane>,
    ) -> Result<Option<IncarnationWatch>, IncarnationRefusal> {
        Ok(None)
    }

    /// Whether a node is known to send its incarnation. A process that sends none in its name is an older copy of it, and is refused.
    fn expects_incarnation(&self, _node: NodeId) -> bool {
        false
    }

    /// Called when another node refuses this node's incarnation.
    fn on_refused(&self, _by: NodeId, _why: IncarnationRefusal) {}

    /// Called when a node of another cluster took this one for a node of its own, and was refused.
    fn refused(&self, _cluster: ClusterId) {}

    /// Called when what seems to be a node was turned away for speaking TLS, for not speaking it, or for its certificate.
    fn turned_away(&self) {}

    /// Whether requests of this kind are accepted from unknown peers, that is without a node's identity. By default none is.
    fn serves_strangers(&self, _kind: u8) -> bool {
        false
    }
}
