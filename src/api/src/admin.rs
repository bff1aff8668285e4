//! The answers of the routes for operators. The command line parses them with the same types.
//!
//! Fields that older versions do not have are optional when parsing.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster, as one node knows it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = ClusterAnswer)]
pub struct ClusterResponse {
    /// The cluster's identity, drawn when its first node started.
    #[schema(example = "9f0d3c2b1a0e4d5c8b7a6f5e4d3c2b1a")]
    pub cluster_id: String,
    /// The node that answers.
    #[serde(default)]
    #[schema(required, example = 1)]
    pub node_id: u64,
    /// What all nodes understand. Rises by itself when the last older node is updated or removed, and never goes down.
    #[schema(required, nullable = false, example = 3)]
    pub feature_level: Option<u16>,
    /// All nodes that have not left, by id.
    pub nodes: Vec<NodeResponse>,
    /// All partitions, by id.
    pub partitions: Vec<PartitionResponse>,
    /// Settings that all nodes of the cluster share; fixed when the cluster was created.
    #[serde(default)]
    #[schema(required)]
    pub settings: SettingsResponse,
    /// Disk space of the answering node, in bytes; null if it cannot be determined.
    #[serde(default)]
    #[schema(required, example = 73400320)]
    pub disk_used_bytes: Option<u64>,
    /// What protects the answering node.
    #[serde(default)]
    #[schema(required)]
    pub security: SecurityResponse,
}

/// What protects a node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = SecurityAnswer)]
pub struct SecurityResponse {
    /// Whether a request needs a key.
    pub needs_key: bool,
    /// Whether its HTTP port speaks TLS.
    pub https: bool,
    /// Whether all nodes talk to each other by TLS only.
    pub nodes_encrypted: bool,
    /// Its ports that are open to anybody on a network, each in a sentence.
    pub warnings: Vec<String>,
}

/// Settings that all nodes of a cluster share.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = SettingsAnswer)]
pub struct SettingsResponse {
    /// Limit for the relative error of a quantile; with up to 64 values quantiles are exact.
    #[serde(default)]
    #[schema(required, example = 0.01)]
    pub relative_accuracy: f64,
    /// How long after its end an hour is kept open, in ms of event time.
    #[serde(default)]
    #[schema(required, example = 3600000)]
    pub lateness_ms: u64,
    /// How many partitions there are.
    #[serde(default)]
    #[schema(required, example = 6)]
    pub partitions: usize,
    /// How many replicas each partition should have, if there are enough nodes.
    #[serde(default)]
    #[schema(required, example = 3)]
    pub replication_factor: u8,
}

/// A node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = NodeAnswer)]
pub struct NodeResponse {
    /// Its id, which no other node ever gets.
    #[schema(example = 1)]
    pub id: u64,
    /// Its name.
    pub name: String,
    /// Its address for clients, `host:port`.
    #[schema(example = "127.0.0.1:3600")]
    pub http_addr: String,
    /// Its address for other nodes, `host:port`.
    #[schema(example = "127.0.0.1:3601")]
    pub cluster_addr: String,
    /// Whether the cluster has heard from it lately.
    pub alive: bool,
    /// Whether it takes its share of replicas and leaderships.
    #[serde(default)]
    #[schema(required)]
    pub standing: NodeState,
    /// The version of its program; null if the answering node has not heard from it since its own start.
    #[schema(required, example = "0.2.0")]
    pub version: Option<String>,
    /// The highest feature level that it understands; null likewise.
    #[schema(required, example = 3)]
    pub feature_level: Option<u16>,
}

/// The standing of a node in its cluster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Standing)]
pub enum NodeState {
    /// It takes its share.
    #[default]
    Active,
    /// It was silent for so long that other nodes took over its replicas; it gets replicas again when it is back.
    Away,
    /// An operator is having its replicas moved to other nodes.
    Draining,
    /// It was removed for good.
    Left,
}

/// The new standing of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeChange {
    /// The node's id.
    #[schema(example = 3)]
    pub id: u64,
    /// Its standing from now on.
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
    /// Its number.
    pub id: u16,
    /// The node that leads it; null if no leader with a majority of the replicas is known.
    #[schema(required, example = 1)]
    pub leader: Option<u64>,
    /// The nodes whose replicas vote and are up to date.
    #[schema(example = json!([1, 2, 3]))]
    pub replicas: Vec<u64>,
    /// The nodes whose replicas vote; empty if there is no leader to tell them.
    #[serde(default)]
    #[schema(required, example = json!([1, 2, 3]))]
    pub voters: Vec<u64>,
    /// The nodes whose replicas still catch up and do not vote yet.
    #[serde(default)]
    #[schema(required)]
    pub learners: Vec<u64>,
    /// Raft's term.
    pub term: u64,
    /// The last entry known to be committed; null if there is none.
    #[serde(default)]
    #[schema(required)]
    pub commit_offset: Option<u64>,
    /// The last entry applied by the answering node's replica, or by the leader's if it has none.
    #[serde(default)]
    #[schema(required)]
    pub applied_offset: Option<u64>,
    /// The last entry whose events are in stored rollups. Null before the first checkpoint, or if neither the answering node
    /// nor the leader could tell.
    #[serde(default)]
    #[schema(required)]
    pub consumed_offset: Option<u64>,
    /// Committed events that are not in stored rollups yet; null if neither the answering node nor the leader could tell.
    #[serde(default)]
    #[schema(required)]
    pub lag_events: Option<u64>,
    /// Size of its log, in bytes.
    #[serde(default)]
    #[schema(required)]
    pub log_bytes: u64,
}

/// Digests of a node's replicas.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = DigestAnswer)]
pub struct DigestResponse {
    /// The node that answers.
    #[schema(example = 1)]
    pub node_id: u64,
    /// One for each replica, by partition.
    pub partitions: Vec<Digest>,
}

/// The digest of a replica, and what became of the events in its log: `events` = `counted` + `duplicate` + `quarantined` +
/// `pending`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Digest {
    /// The partition.
    pub partition: u16,
    /// The stored rollups hold all events up to and including this offset; null before the first checkpoint.
    pub consumed_offset: Option<u64>,
    /// Equal on replicas with equal rollups; hexadecimal.
    #[schema(example = "5d41402abc4b2a76b9719d911017c592")]
    pub digest: String,
    /// Events in the log up to the last entry that this replica has applied.
    #[schema(example = 100_000)]
    pub events: u64,
    /// Events that were counted. All but the `erased` ones are in stored rollups.
    #[schema(example = 99_990)]
    pub counted: u64,
    /// Events that are not counted because they had been sent before.
    #[schema(example = 10)]
    pub duplicate: u64,
    /// Events in entries that could not be aggregated and were quarantined.
    #[schema(example = 0)]
    pub quarantined: u64,
    /// Acked events behind `consumed_offset`. They are in every linearizable answer, but not yet in stored rollups.
    #[serde(default)]
    #[schema(required, example = 0)]
    pub pending: u64,
    /// Counted events that were erased or have expired.
    #[serde(default)]
    #[schema(required, example = 0)]
    pub erased: u64,
}

/// Entries that could not be aggregated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = QuarantineAnswer)]
pub struct QuarantineResponse {
    /// By partition and offset; at most 1,000.
    pub entries: Vec<QuarantinedEntry>,
}

/// An entry that could not be aggregated. None of its events is counted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct QuarantinedEntry {
    /// The partition.
    pub partition: u16,
    /// Its offset in the log.
    pub offset: u64,
    /// Number of events in it.
    pub events: u64,
    /// Its size in bytes.
    pub bytes: u64,
    /// Why it was quarantined.
    pub reason: String,
}
