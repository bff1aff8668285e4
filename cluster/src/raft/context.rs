//! What the groups of a node have in common.

use super::narrow_links::NarrowLinks;
use super::restored::CommittedElsewhere;
use super::snapshot_turns::SnapshotTurns;
use crate::config::Config;
use crate::log::Log;
use crate::transport::{BODY_BYTES_MAX, Transport};
use cluster_base::environment::Environment;
use cluster_base::{NodeId, PAYLOAD_BYTES_MAX, SNAPSHOT_CHUNK_BYTES_MAX};
use std::sync::Arc;

const _: () = assert!(PAYLOAD_BYTES_MAX <= BODY_BYTES_MAX, "a frame holds the largest entry");
const _: () = assert!(SNAPSHOT_CHUNK_BYTES_MAX <= BODY_BYTES_MAX, "a frame holds a chunk of a snapshot");

/// What every group of a node shares.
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
}

/// Returns the highest feature level that a node is known to support.
pub type FeatureLevels = Arc<dyn Fn(NodeId) -> u16 + Send + Sync>;

impl GroupContext {
    /// The largest payload of one append, by the configuration and by what a record of the log can hold.
    pub fn payload_bytes_max(&self) -> usize {
        self.config.payload_bytes_max.min(self.log.payload_bytes_max())
    }

    /// Whether a message of a node has arrived lately; always true of this node.
    pub fn is_alive(&self, node: NodeId) -> bool {
        let heard = || self.transport.last_heard(node);
        node == self.node || heard().is_some_and(|at| at.elapsed() < self.config.alive_timeout)
    }
}
