//! The resources that all groups of a node share.

use super::narrow_links::NarrowLinks;
use super::restored::CommittedElsewhere;
use super::snapshot_turns::SnapshotTurns;
use crate::config::Config;
use crate::log::Log;
use crate::transport::{BODY_BYTES_MAX, Transport};
use cluster_base::environment::Environment;
use cluster_base::{NodeId, PAYLOAD_BYTES_MAX, SNAPSHOT_CHUNK_BYTES_MAX};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const _: () = assert!(PAYLOAD_BYTES_MAX <= BODY_BYTES_MAX, "a frame holds the largest entry");
const _: () = assert!(SNAPSHOT_CHUNK_BYTES_MAX <= BODY_BYTES_MAX, "a frame holds a chunk of a snapshot");

/// The resources that all groups of a node share.
#[derive(Clone)]
pub struct GroupContext {
    pub environment: Environment,
    pub config: Arc<Config>,
    pub node: NodeId,
    pub log: Log,
    pub transport: Transport,
    pub committed_elsewhere: CommittedElsewhere,
    pub levels: FeatureLevels,
    pub snapshot_turns: SnapshotTurns,
    pub narrow_links: NarrowLinks,
    /// Whether this node has created the cluster, and the other founders hold no replicas yet. See [`crate::control::founders`].
    pub awaits_founders: Arc<AtomicBool>,
}

/// Returns the highest feature level that a node is known to support.
pub type FeatureLevels = Arc<dyn Fn(NodeId) -> u16 + Send + Sync>;

impl GroupContext {
    /// Returns the largest payload of one append. Both the configuration and the size of a log record limit the payload.
    pub fn payload_bytes_max(&self) -> usize {
        self.config.payload_bytes_max.min(self.log.payload_bytes_max())
    }

    /// Returns whether appends to partitions have to wait for the replicas of the other founders.
    pub fn awaits_founders(&self) -> bool {
        self.awaits_founders.load(Ordering::Relaxed)
    }

    /// Returns whether a message from `node` has arrived recently. This node itself always counts as alive.
    pub fn is_alive(&self, node: NodeId) -> bool {
        let heard = || self.transport.last_heard(node);
        node == self.node || heard().is_some_and(|at| at.elapsed() < self.config.alive_timeout)
    }
}
