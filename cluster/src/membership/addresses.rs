//! The addresses that nodes have announced for themselves.
//!
//! The metadata has the addresses too, but the metadata cannot change while its group has no leader. After a move, the nodes must first
//! find each other to elect that leader.

use cluster_base::NodeId;
use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The address that each node has last announced.
#[derive(Debug, Default)]
pub struct Addresses {
    heard: Mutex<BTreeMap<NodeId, Heard>>,
}

#[derive(Debug)]
struct Heard {
    address: String,
    /// Whether the last attempt at this address has failed. The address in the metadata is then tried next, and the two addresses
    /// alternate. An announced address may belong to a copy of the node, or the node may have moved again.
    is_doubted: bool,
}

impl Addresses {
    /// Records the address that a node has announced.
    pub fn note(&self, node: NodeId, address: &str) {
        let mut heard = lock(&self.heard);
        if heard.get(&node).is_none_or(|heard| heard.address != address) {
            heard.insert(node, Heard { address: address.to_owned(), is_doubted: false });
        }
    }

    /// Returns the address at which to try a node next. `known` is the node's address in the metadata.
    pub fn of(&self, node: NodeId, known: Option<String>) -> Option<String> {
        match lock(&self.heard).get(&node) {
            Some(heard) if !heard.is_doubted || known.is_none() => Some(heard.address.clone()),
            _ => known,
        }
    }

    /// Records that a node was unreachable at `address`.
    pub fn note_unreachable(&self, node: NodeId, address: &str) {
        if let Some(heard) = lock(&self.heard).get_mut(&node) {
            heard.is_doubted = heard.address == address;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_looked_for_where_it_says_and_where_the_metadata_says_in_turn() {
        let (addresses, node) = (Addresses::default(), NodeId(2));
        let known = || Some("old:1".to_owned());
        assert_eq!(addresses.of(node, known()), known());
        addresses.note(node, "new:1");
        assert_eq!(addresses.of(node, known()).unwrap(), "new:1");
        addresses.note_unreachable(node, "new:1");
        assert_eq!(addresses.of(node, known()), known());
        assert_eq!(addresses.of(node, None).unwrap(), "new:1");
        addresses.note_unreachable(node, "old:1");
        assert_eq!(addresses.of(node, known()).unwrap(), "new:1");
        addresses.note_unreachable(node, "new:1");
        addresses.note(node, "newer:1");
        assert_eq!(addresses.of(node, known()).unwrap(), "newer:1");
        assert_eq!(addresses.of(NodeId(3), None), None);
    }
}
