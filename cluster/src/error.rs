//! Why a node does not start.

use crate::log;
use cluster_base::environment::is_exhausted;
use cluster_base::label::GroupLabel;
use cluster_base::{ClusterId, GroupId, NodeId, PartitionId};
use std::io;

/// The advice for the case that no node has an intact replica of a partition.
pub(crate) const LOST_STORE_ADVICE: &str = "if you have a good copy of a damaged file, put it back; otherwise restore \
    the data from a backup, or stop all nodes, save the rest with `hourmark backup --from-data-dir DIR --skip-damaged \
    TARGET`, and restore that into a new cluster";

/// Why a node does not start.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A setting is out of its bounds.
    #[error("invalid configuration: {0}")]
    Config(String),
    /// Another process uses the data directory.
    #[error("the data directory is in use by another process")]
    InUse,
    /// The address cannot be listened on.
    #[error("cannot listen for other nodes on {address}")]
    Listen {
        /// The address.
        address: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// A disk operation has failed, or a small file is damaged.
    #[error("{action}")]
    Disk {
        /// What was attempted.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// The log does not open.
    #[error("cannot open the write-ahead log")]
    Log(#[from] log::Error),
    /// The data directory and the member in `--join` belong to different clusters. Use an empty directory to join the member's cluster.
    #[error(
        "this data directory belongs to cluster {own}, but {address} is a member of cluster {other}; check --join and \
         --data-dir. To add a node to cluster {other}, keep this directory and give that node an empty directory"
    )]
    OtherCluster {
        /// The cluster of the data directory.
        own: ClusterId,
        /// The cluster of the member.
        other: ClusterId,
        /// The member.
        address: String,
    },
    /// The cluster rejects this node.
    #[error("{0}")]
    Refused(String),
    /// This node was removed from the cluster.
    #[error("this node (number {node}) was removed from cluster {cluster} and cannot rejoin with this data directory")]
    Left {
        /// The cluster.
        cluster: ClusterId,
        /// This node.
        node: NodeId,
    },
    /// The data directory holds a node's data, but lacks the `identity` file.
    #[error(
        "this data directory contains a node's data ({held}), but its `identity` file is missing; restore that file, \
         or keep this directory and start a new node with an empty directory and --join"
    )]
    IdentityMissing {
        /// What was found, relative to the data directory.
        held: String,
    },
    /// The `identity` file is damaged.
    #[error(
        "{0}; the node cannot start without its identity. Either restore the file from a backup of this same \
         directory, or move the data directory aside and start with --join to add a new node, which copies its \
         replicas from the other nodes"
    )]
    IdentityDamaged(String),
    /// The files of the data directory belong to different nodes.
    #[error(
        "the `identity` file in this data directory belongs to node {own_node} of cluster {own}, but the metadata \
         belongs to node {node} of cluster {cluster}; restore the matching `identity` file, or keep this directory \
         and start a new node with an empty directory and --join"
    )]
    Mixed {
        /// The cluster, by the file `identity`.
        own: ClusterId,
        /// The node, by the file `identity`.
        own_node: NodeId,
        /// The cluster, by the file `metadata`.
        cluster: ClusterId,
        /// The node, by the file `metadata`.
        node: NodeId,
    },
    /// The log is gone, including this node's votes. Under its old id, the node could vote twice in one term.
    #[error(
        "this node's write-ahead log is missing, so it cannot safely rejoin the cluster. Check --data-dir and that \
         all disks are mounted. If the log is lost, move the data directory aside and start with --join to add a new \
         node"
    )]
    LogLost,
    /// The metadata is gone, and the log does not reach back far enough to rebuild the metadata.
    #[error(
        "this node's `metadata` file is missing or outdated, and cannot be rebuilt from the write-ahead log; move the \
         data directory aside and start with --join to add a new node"
    )]
    MetadataLost,
    /// A partition's store has lost entries that its log does not have any more, and no other node has a replica.
    #[error(
        "the store of partition {partition} has lost entries that are no longer in the log, and there is no other \
         replica to rebuild it from; {LOST_STORE_ADVICE}"
    )]
    StoreLost {
        /// The partition.
        partition: PartitionId,
    },
    /// A group does not open.
    #[error("cannot open the replica of {}", GroupLabel(*group))]
    Open {
        /// The group.
        group: GroupId,
        /// The underlying error.
        source: io::Error,
    },
    /// The node had to stop while it started.
    #[error("the node stopped during startup: {0}")]
    Stopped(String),
    /// Another node knows a newer state of this directory, or another process that runs as this node.
    #[error("{0}")]
    Stale(String),
}

impl Error {
    /// Returns whether a replica could not be opened because the disk is full or too many files are open, so that a retry may help.
    pub(crate) fn is_exhausted(&self) -> bool {
        matches!(self, Error::Open { source, .. } if is_exhausted(source))
    }
}
