//! The answers of the routes for operators. The command line parses them with the same types.
//!
//! Fields that older versions do not have are optional when parsing.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of the cluster, as seen by one node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ClusterAnswer)]
pub struct ClusterResponse {
    /// The cluster's random ID, generated when the first node started.
    #[schema(example = "9f0d3c2b1a0e4d5c8b7a6f5e4d3c2b1a")]
    pub cluster_id: String,
    /// The ID of the responding node.
    #[serde(default)]
    #[schema(required, example = 1)]
    pub node_id: u64,
    /// The feature level that all nodes support. The level rises automatically when the last older node is upgraded or
    /// removed, and never decreases.
    #[schema(required, nullable = false, example = 3)]
    pub feature_level: Option<u16>,
    /// All nodes that have not been removed, sorted by ID.
    pub nodes: Vec<NodeResponse>,
    /// All partitions, sorted by ID.
    pub partitions: Vec<PartitionResponse>,
    /// The settings that all nodes share. Only the replication factor can change.
    #[serde(default)]
    #[schema(required)]
    pub settings: SettingsResponse,
    /// The disk space that the responding node uses, in bytes, or null if it cannot be determined.
    #[serde(default)]
    #[schema(required, example = 73400320)]
    pub disk_used_bytes: Option<u64>,
    /// The security status of the responding node.
    #[serde(default)]
    #[schema(required)]
    pub security: SecurityResponse,
    /// A label for the dashboard: the first line of `notice.txt` in the responding node's data directory. Absent if there is no such
    /// file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub notice: Option<String>,
}

/// The security status of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SecurityAnswer)]
pub struct SecurityResponse {
    /// Whether requests require an API key.
    pub needs_key: bool,
    /// Whether the node's HTTP port uses TLS.
    pub https: bool,
    /// Whether all traffic between nodes requires TLS.
    pub nodes_encrypted: bool,
    /// Whether the node was started with `--insecure`.
    #[serde(default)]
    pub insecure: bool,
    /// One warning for each port of the node that is exposed to the network without authentication, or that
    /// rejects other machines for lack of an admin key.
    pub warnings: Vec<String>,
}

/// Settings that all nodes of a cluster share.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = SettingsAnswer)]
pub struct SettingsResponse {
    /// The maximum relative error of a quantile. Quantiles of up to 64 values are exact.
    #[serde(default)]
    #[schema(required, example = 0.01)]
    pub relative_accuracy: f64,
    /// How long an hour stays open after it ends, in milliseconds of event time.
    #[serde(default)]
    #[schema(required, example = 3600000)]
    pub lateness_ms: u64,
    /// The number of partitions.
    #[serde(default)]
    #[schema(required, example = 6)]
    pub partitions: usize,
    /// The number of replicas per partition, if the cluster has enough nodes.
    #[serde(default)]
    #[schema(required, example = 3)]
    pub replication_factor: u8,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeAnswer)]
pub struct NodeResponse {
    /// The node's ID. IDs are never reused.
    #[schema(example = 1)]
    pub id: u64,
    /// The node's name.
    pub name: String,
    /// The address for clients, as `host:port`.
    #[schema(example = "127.0.0.1:3600")]
    pub http_addr: String,
    /// The address for other nodes, as `host:port`.
    #[schema(example = "127.0.0.1:3601")]
    pub cluster_addr: String,
    /// Whether the cluster has heard from the node recently.
    pub alive: bool,
    /// The node's state, which determines whether the node is assigned replicas and leads partitions.
    #[serde(default)]
    #[schema(required)]
    pub standing: NodeState,
    /// The node's Hourmark version, or null if the responding node has not heard from this node since starting.
    #[schema(required, example = "0.2.0")]
    pub version: Option<String>,
    /// The highest feature level that the node supports, or null if the responding node has not heard from this node
    /// since starting.
    #[schema(required, example = 3)]
    pub feature_level: Option<u16>,
}

/// The state of a node in its cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Standing)]
pub enum NodeState {
    /// The node is assigned replicas and leads partitions as usual.
    #[default]
    Active,
    /// The node was unreachable for so long that its replicas moved to other nodes. It gets replicas again when it
    /// returns.
    Away,
    /// The node's replicas are being moved to other nodes at an operator's request.
    Draining,
    /// The node was removed permanently.
    Left,
}

/// The result of draining or removing a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeChange {
    /// The node's ID.
    #[schema(example = 3)]
    pub id: u64,
    /// The node's new state.
    pub standing: NodeState,
}

impl From<cluster_base::NodeState> for NodeState {
    fn from(standing: cluster_base::NodeState) -> NodeState {
        match standing {
            cluster_base::NodeState::Active => NodeState::Active,
            cluster_base::NodeState::Away => NodeState::Away,
            cluster_base::NodeState::Draining => NodeState::Draining,
            cluster_base::NodeState::Left => NodeState::Left,
        }
    }
}

/// A partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = PartitionAnswer)]
pub struct PartitionResponse {
    /// The partition's number.
    pub id: u16,
    /// The ID of the leader, or null if no leader with a majority of the replicas is known.
    #[schema(required, example = 1)]
    pub leader: Option<u64>,
    /// The nodes whose replicas vote and are up to date.
    #[schema(example = json!([1, 2, 3]))]
    pub replicas: Vec<u64>,
    /// The nodes whose replicas vote. Empty if the partition has no leader to report them.
    #[serde(default)]
    #[schema(required, example = json!([1, 2, 3]))]
    pub voters: Vec<u64>,
    /// The nodes whose replicas are catching up and do not vote yet.
    #[serde(default)]
    #[schema(required)]
    pub learners: Vec<u64>,
    /// The Raft term.
    pub term: u64,
    /// The offset of the last entry known to be committed, or null if there is none.
    #[serde(default)]
    #[schema(required)]
    pub commit_offset: Option<u64>,
    /// The offset of the last entry applied by the responding node's replica, or by the leader if the node has no
    /// replica.
    #[serde(default)]
    #[schema(required)]
    pub applied_offset: Option<u64>,
    /// The offset of the last entry whose events are in stored rollups. Null before the first checkpoint, or if neither
    /// the responding node nor the leader could report it.
    #[serde(default)]
    #[schema(required)]
    pub consumed_offset: Option<u64>,
    /// The number of committed events that are not yet in stored rollups. Null if neither the responding node nor the
    /// leader could report it.
    #[serde(default)]
    #[schema(required)]
    pub lag_events: Option<u64>,
    /// The size of the partition's log, in bytes.
    #[serde(default)]
    #[schema(required)]
    pub log_bytes: u64,
}

/// Digests of a node's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DigestAnswer)]
pub struct DigestResponse {
    /// The ID of the responding node.
    #[schema(example = 1)]
    pub node_id: u64,
    /// One digest per open replica, sorted by partition.
    pub partitions: Vec<Digest>,
    /// The check of the replicas' files. Present only if the request has `check`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub check: Option<FileCheck>,
}

/// A check in which a node reads the files of all its replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FileCheck {
    /// The number of the check. Pass it as `check` to keep waiting for the result.
    pub number: u64,
    /// The result for each replica that the node should have, sorted by partition; null while the check is running.
    pub replicas: Option<Vec<ReplicaCheck>>,
}

/// The result of checking one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplicaCheck {
    /// The partition.
    pub partition: u16,
    /// Why the replica is not known to be whole; null if it is whole.
    pub problem: Option<String>,
}

/// The digest of a replica, and counts of the events in its log: `events` = `counted` + `duplicate` + `quarantined` +
/// `pending`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Digest {
    /// The partition.
    pub partition: u16,
    /// The stored rollups hold all events up to and including this offset; null before the first checkpoint.
    pub consumed_offset: Option<u64>,
    /// A hash of the stored rollups, in hexadecimal. Replicas with equal rollups have equal digests.
    #[schema(example = "5d41402abc4b2a76b9719d911017c592")]
    pub digest: String,
    /// Events in the log up to the last entry that this replica has applied.
    #[schema(example = 100_000)]
    pub events: u64,
    /// Events that were counted. Except for the `erased` events, they are in stored rollups.
    #[schema(example = 99_990)]
    pub counted: u64,
    /// Events that were not counted because they were duplicates.
    #[schema(example = 10)]
    pub duplicate: u64,
    /// Events in entries that could not be aggregated and were quarantined.
    #[schema(example = 0)]
    pub quarantined: u64,
    /// Acknowledged events after `consumed_offset`. Linearizable queries include them, but stored rollups do not yet.
    #[serde(default)]
    #[schema(required, example = 0)]
    pub pending: u64,
    /// Counted events that were erased or have expired.
    #[serde(default)]
    #[schema(required, example = 0)]
    pub erased: u64,
}

/// Entries that could not be aggregated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = QuarantineAnswer)]
pub struct QuarantineResponse {
    /// Up to 1,000 entries, sorted by partition and offset.
    pub entries: Vec<QuarantinedEntry>,
}

/// An entry that could not be aggregated. None of its events is counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QuarantinedEntry {
    /// The partition.
    pub partition: u16,
    /// The entry's offset in the log.
    pub offset: u64,
    /// The number of events in the entry.
    pub events: u64,
    /// The size of the entry, in bytes.
    pub bytes: u64,
    /// The reason why the entry was quarantined.
    pub reason: String,
}

/// An entry that has left the quarantine.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReleasedEntry {
    /// The number of events that were replayed. Retries and erased events are not included, and a discarded entry has none.
    pub replayed: u64,
}

/// The header of a response that may lack quarantined events. Its value is `true`.
pub const LACKS_QUARANTINED_HEADER: &str = "hourmark-lacks-quarantined";

/// What that header means, for people.
pub const LACKS_QUARANTINED: &str =
    "the result may lack events that are quarantined; an administrator can replay them with `hourmark quarantine`";
