//! Responds to other nodes while this node has no cluster yet.

use super::founding::NewNode;
use super::join::JoinResponse;
use crate::transport::{Directory, Gate, Handler, Identity, Limits, Peer, Reply, Request, Transport};
use crate::{envelope, message};
use cluster_base::environment::{Environment, Listener};
use cluster_base::{ClusterId, NodeId};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

/// Responds to every request with [`JoinResponse::New`], until the responder is dropped.
pub struct FoundingResponder {
    transport: Transport,
    says: Arc<NewNodeHandler>,
}

impl FoundingResponder {
    /// Starts to accept connections. The listener is shared, because the node keeps using it after joining.
    pub fn start(
        environment: &Environment,
        listener: &Arc<dyn Listener>,
        gate: &Gate,
        node: NewNode,
    ) -> FoundingResponder {
        let nobody = Identity { cluster: ClusterId(0), node: NodeId(0) };
        let says =
            Arc::new(NewNodeHandler { node, called_by: OnceLock::new(), has_turned_away: AtomicBool::new(false) });
        let directory = Arc::new(NoAddresses);
        let transport = Transport::start(
            environment,
            nobody,
            listener.clone(),
            gate.clone(),
            directory,
            says.clone(),
            Limits::default(),
        );
        FoundingResponder { transport, says }
    }

    /// Returns the gate, which decides which peers may connect.
    pub fn gate(&self) -> &Gate {
        self.transport.gate()
    }

    /// Returns whether a peer that seems to be a node has called, but a TLS mismatch has kept the peer from naming or proving its cluster.
    pub fn has_turned_a_node_away(&self) -> bool {
        self.says.has_turned_away.load(Ordering::Relaxed)
    }

    /// Returns the description of this node that responses currently carry.
    pub fn node(&self) -> NewNode {
        self.says.now()
    }
}

impl Drop for FoundingResponder {
    fn drop(&mut self) {
        self.transport.shutdown();
    }
}

struct NewNodeHandler {
    node: NewNode,
    called_by: OnceLock<ClusterId>,
    has_turned_away: AtomicBool,
}

impl NewNodeHandler {
    fn now(&self) -> NewNode {
        NewNode { called_by: self.called_by.get().copied(), ..self.node.clone() }
    }
}

impl Handler for NewNodeHandler {
    fn accept(&self, _: Peer, _: Request, reply: Reply) {
        envelope::answer(reply, &JoinResponse::New(self.now()));
    }

    fn refused(&self, cluster: ClusterId) {
        self.called_by.get_or_init(|| cluster);
    }

    fn turned_away(&self) {
        self.has_turned_away.store(true, Ordering::Relaxed);
    }

    fn serves_strangers(&self, kind: u8) -> bool {
        kind == message::JOIN
    }
}

/// A new node knows no other nodes by id.
struct NoAddresses;

impl Directory for NoAddresses {
    fn address(&self, _: NodeId) -> Option<String> {
        None
    }
}
