//! Zones are groups of nodes that can fail together. Pure.
//!
//! A node without a zone is assumed to fail alone. So a cluster without zones needs no special rules, and the nodes can get their zones one
//! at a time.

use cluster_base::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The zone of each node that has one.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Zones(pub BTreeMap<NodeId, String>);

impl Zones {
    /// Returns how many of `nodes` fail when the zone of `node` does.
    pub fn count_with(&self, node: NodeId, nodes: &[NodeId]) -> usize {
        let zone = self.0.get(&node).filter(|_| !cluster_base::planted::has("ignores-zones"));
        nodes.iter().filter(|other| **other == node || (zone.is_some() && self.0.get(other) == zone)).count()
    }

    /// Returns the lowest limit per zone under which `count` of the nodes can be chosen.
    pub fn limit(&self, nodes: &BTreeSet<NodeId>, count: usize) -> usize {
        (1..count).find(|limit| self.first(nodes, count, *limit).len() == count).unwrap_or(count)
    }

    /// Returns the first `count` nodes, skipping those whose zone has reached the limit.
    pub fn first(&self, nodes: &BTreeSet<NodeId>, count: usize, limit: usize) -> Vec<NodeId> {
        let mut chosen = Vec::new();
        for node in nodes {
            if chosen.len() < count && self.count_with(*node, &chosen) < limit {
                chosen.push(*node);
            }
        }
        chosen
    }
}
