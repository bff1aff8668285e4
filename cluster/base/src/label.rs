//! How log messages and errors refer to nodes and Raft groups.
//!
//! The numbers alone mislead: a node called `node-2` often has the number 3, and group 1 is partition 0.

use crate::{GroupId, NodeId};
use std::fmt;

/// Displays a node as `node-2 (node 3)`, or as `node 3` if its name is unknown.
#[derive(Debug, Clone)]
pub struct NodeLabel {
    /// The node's number.
    pub id: NodeId,
    /// The node's name in the cluster metadata.
    pub name: Option<String>,
}

/// Displays a Raft group as `partition 0` or `metadata`.
#[derive(Debug, Clone, Copy)]
pub struct GroupLabel(pub GroupId);

impl fmt::Display for NodeLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.name {
            // Each node chooses its own name, which must not break a log line.
            Some(name) => write!(f, "{} (node {})", name.replace(char::is_control, " "), self.id),
            None => write!(f, "node {}", self.id),
        }
    }
}

impl fmt::Display for GroupLabel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.partition() {
            Some(partition) => write!(f, "partition {partition}"),
            None => f.write_str("metadata"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_shown_by_name_and_number_on_one_line() {
        let shown = |name: Option<&str>| NodeLabel { id: NodeId(3), name: name.map(str::to_owned) }.to_string();
        assert_eq!([Some("node-2"), Some("a\nb"), None].map(shown), ["node-2 (node 3)", "a b (node 3)", "node 3"]);
    }

    #[test]
    fn a_group_is_shown_as_its_partition() {
        assert_eq!([0, 1].map(|group| GroupLabel(GroupId(group)).to_string()), ["metadata", "partition 0"]);
    }
}
