//! When the last frame of each node arrived.

use cluster_base::NodeId;
use cluster_base::environment::lock;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// The most nodes that are remembered, which is far more than a cluster has. The limit is needed because a peer can claim any node id.
const NODES_MAX: usize = 4096;

/// The time of the last frame, for each node.
#[derive(Debug)]
pub(super) struct HeardNodes {
    start: Instant,
    nodes: Mutex<BTreeMap<NodeId, Heard>>,
}

/// When the last frame of one node arrived. All connections of that node share this time.
#[derive(Debug, Clone)]
pub(super) struct Heard {
    start: Instant,
    /// Nanoseconds since the start, plus one; 0 means never.
    at: Arc<AtomicU64>,
}

impl HeardNodes {
    pub(super) fn new() -> HeardNodes {
        HeardNodes { start: Instant::now(), nodes: Mutex::default() }
    }

    /// Returns the entry of a node. A new node is remembered from now on, unless the table is full.
    pub(super) fn of(&self, node: NodeId) -> Heard {
        let mut nodes = lock(&self.nodes);
        if nodes.len() >= NODES_MAX && !nodes.contains_key(&node) {
            return self.nobody();
        }
        nodes.entry(node).or_insert_with(|| self.nobody()).clone()
    }

    /// An entry that belongs to no node.
    pub(super) fn nobody(&self) -> Heard {
        Heard { start: self.start, at: Arc::default() }
    }

    /// When the last frame of a node arrived; `None` if none ever did.
    pub(super) fn last(&self, node: NodeId) -> Option<Instant> {
        let nodes = lock(&self.nodes);
        let nanoseconds = nodes.get(&node)?.at.load(Ordering::Relaxed).checked_sub(1)?;
        Some(self.start + Duration::from_nanos(nanoseconds))
    }
}

impl Heard {
    /// Notes that a frame arrived now.
    pub(super) fn now(&self) {
        let nanoseconds = u64::try_from(self.start.elapsed().as_nanos()).unwrap_or(u64::MAX - 1);
        self.at.fetch_max(nanoseconds + 1, Ordering::Relaxed);
    }
}
