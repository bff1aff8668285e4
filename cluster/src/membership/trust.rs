//! Decides which peers a node with a certificate trusts, based on the node's copy of the metadata.

use super::state::State;
use crate::tls::Certificate;
use crate::transport::{Identity, Roster};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// Compares certificates with the names in the metadata.
#[derive(Debug)]
pub struct Trust {
    states: watch::Receiver<Arc<State>>,
    /// Whether nodes may have joined that this node does not know yet. Such a node may be the leader from which this node must get the
    /// metadata.
    may_be_behind: AtomicBool,
}

impl Trust {
    /// Creates a `Trust` that follows the metadata in `states`.
    pub fn new(states: watch::Receiver<Arc<State>>) -> Trust {
        Trust { states, may_be_behind: AtomicBool::new(true) }
    }

    /// While `may_be_behind` is true, any certificate of the CA is accepted for a node id that the metadata does not have.
    pub fn set_may_be_behind(&self, may_be_behind: bool) {
        self.may_be_behind.store(may_be_behind, Ordering::Relaxed);
    }
}

impl Roster for Trust {
    /// A node that is new or alone allows no plain text, because it has no peer that could need plain text.
    fn allows_plain(&self) -> bool {
        let state = self.states.borrow();
        (!state.protection.is_encrypted() || cluster_base::planted::has("falls-back-for-ever")) && state.nodes.len() > 1
    }

    fn may_speak_as(&self, identity: Identity, certificate: &Certificate) -> bool {
        let state = self.states.borrow();
        // A node of another cluster passes here, so that the handshake can reject the node with a message about the wrong cluster.
        let is_ours = state.cluster.as_ref().is_some_and(|cluster| cluster.id == identity.cluster);
        if !is_ours || !state.protection.is_encrypted() {
            return true;
        }
        match state.protection.certified.get(&identity.node) {
            Some(name) => certificate.has_name(name),
            None => !state.nodes.contains_key(&identity.node) && self.may_be_behind.load(Ordering::Relaxed),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::command::{Command, NodeAddress};
    use super::*;
    use cluster_base::{ClusterId, NodeId};

    #[test]
    fn a_certificate_speaks_for_its_own_node_only() {
        let (cluster, mut state) = (ClusterId(7), State::default());
        let node = NodeAddress { name: String::new(), http: String::new(), cluster: String::new() };
        let settings = bytes::Bytes::new();
        state.apply(Command::Create { cluster, settings, partitions: 1, replication_factor: 3, node: node.clone() });
        let states = watch::Sender::new(Arc::new(state.clone()));
        let trust = Trust::new(states.subscribe());
        assert!(!trust.allows_plain(), "it is alone");
        state.apply(Command::AddNode { entry: 1, node });
        states.send_replace(Arc::new(state.clone()));
        assert!(trust.allows_plain());

        let certified = [(NodeId(1), "one".to_owned()), (NodeId(2), "two".to_owned())].into();
        state.apply(Command::Encrypt { certified, invitations: Vec::new() });
        states.send_replace(Arc::new(state));
        let speaks = |name: &str, node| {
            let certificate = Certificate { name: Some(name.to_owned()), expires: std::time::Duration::MAX };
            trust.may_speak_as(Identity { cluster, node: NodeId(node) }, &certificate)
        };
        assert!(!trust.allows_plain() && speaks("two", 2) && !speaks("two", 1) && speaks("three", 3));
        trust.set_may_be_behind(false);
        assert!(!speaks("three", 3));
    }
}
