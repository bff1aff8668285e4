//! Where nodes say that they are. The metadata has their addresses too, but cannot be changed before its group has a leader, and after a
//! move the nodes first have to find each other to elect one.

use cluster_base::NodeId;
use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The addresses that were heard.
#[derive(Debug, Default)]
pub struct Addresses {
    heard: Mutex<BTreeMap<NodeId, Heard>>,
}

#[derive(Debug)]
struct Heard {
    address: String,
    /// The node was not reached there since, so the address that the metadata has is tried next; and so on in turn. An address that was
    /// heard may be that of a copy, or of a place that the node has left again.
    is_doubted: bool,
}

impl Addresses {
    /// Notes where a node says that it is.
    pub fn note(&self, node: NodeId, address: &str) {
        let mut heard = lock(&self.heard);
        if heard.get(&node).is_none_or(|heard| heard.address != address) {
            heard.insert(node, Heard { address: address.to_owned(), is_doubted: false });
        }
    }

    /// Where to look for a node; `known` is what the metadata says.
    pub fn of(&self, node: NodeId, known: Option<String>) -> Option<String> {
        match lock(&self.heard).get(&node) {
            Some(heard) if !heard.is_doubted || known.is_none() => Some(heard.address.clone()),
            _ => known,
        }
    }

    /// A node was not reached at an address.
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
