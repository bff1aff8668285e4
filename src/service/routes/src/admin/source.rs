//! What this module needs from the rest of the node.

use async_trait::async_trait;
use bytes::Bytes;
use cluster::{NodeId, PartitionId};
use hourmark_admin_api::{CommandError, Digest, FileCheck, QuarantinedEntry, SecurityResponse, SettingsResponse};
use hourmark_metrics::{Gauges, HealthGauges, MinuteGauges};
use std::collections::BTreeMap;

/// How an entry leaves the quarantine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Release {
    /// Its events are counted, if it is known which of them are retries.
    Replay,
    /// Its events are counted, also if some may be retries.
    ForcedReplay,
    /// Its events are dropped.
    Discard,
}

/// Why an entry has not left the quarantine.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReleaseError {
    /// Some of its bytes cannot be decoded.
    #[error("the entry stays quarantined: it cannot be decoded ({0}), so it can only be discarded")]
    Unreadable(String),
    /// It needs [`Release::ForcedReplay`].
    #[error(
        "the entry stays quarantined: it has no record of which events are retries, because it was quarantined before \
         the upgrade to 0.8.0 or could not be decoded then; force the replay to count all of its events"
    )]
    UnknownRetries,
    /// The aggregator has failed on its events again.
    #[error(
        "the entry stays quarantined: aggregating its events has failed again; report the bug with the log of the \
         partition's leader, and retry with a version that fixes it"
    )]
    Failed,
    /// The cluster is too old, or the outcome is unknown.
    #[error(transparent)]
    Command(#[from] CommandError),
}

/// The source of the answers. `src/service/node` implements it, so that this module needs no other one.
#[async_trait]
pub trait Source: Send + Sync + 'static {
    /// The cluster, as this node knows it.
    fn status(&self) -> cluster::Status;

    /// Settings that all nodes of the cluster share.
    fn settings(&self) -> SettingsResponse;

    /// What protects this node.
    fn security(&self) -> SecurityResponse;

    /// Returns the text that the dashboard shows in its header, if there is one.
    fn notice(&self) -> Option<String>;

    /// Disk space of this node, in bytes, if it can be determined.
    async fn disk_used_bytes(&self) -> Option<u64>;

    /// Whether this node serves reads and writes; the error says why not.
    fn ready(&self) -> Result<(), String>;

    /// How far a partition's events are aggregated: as this node's replica knows it, or else the leader if it answers soon.
    async fn progress(&self, partition: PartitionId) -> Option<Progress>;

    /// Digests of this node's replicas, by partition.
    async fn digests(&self) -> Result<Vec<Digest>, String>;

    /// Waits briefly for the check with this number, or for a new one.
    async fn check_files(&self, number: Option<u64>) -> Option<FileCheck>;

    /// Returns how many files are known to be damaged.
    fn damaged_files(&self) -> usize;

    /// The quarantined entries of this node's replicas, by partition and offset; at most `entries_max`.
    async fn quarantined(&self, entries_max: usize) -> Result<Vec<QuarantinedEntry>, String>;

    /// The bytes of a quarantined entry.
    async fn quarantined_payload(&self, partition: PartitionId, offset: u64) -> Result<Option<Bytes>, String>;

    /// Drains a node (`true`), or ends its draining. Returns `false` if no other node could take its replicas. An error says
    /// why nothing could be decided.
    async fn drain_node(&self, node: NodeId, drains: bool) -> Result<bool, String>;

    /// Returns the nodes that are down but would be needed for a majority if `node` were removed; empty if the removal is safe.
    async fn missing_for_removal(&self, node: NodeId) -> Vec<NodeId>;

    /// Removes a node for good. Returns `false` if there is no such node, or if it is the last one.
    async fn remove_node(&self, node: NodeId) -> Result<bool, String>;

    /// Says what a removal that has not finished is waiting for, if any group still needs the node.
    fn pending_removal(&self, node: NodeId) -> Option<String>;

    /// Returns the zones, and how far the replicas are.
    fn replication(&self) -> cluster::Replication;

    /// Replaces the replication factor `from`. An error says why nothing could be decided.
    async fn change_replication_factor(&self, from: u8, to: u8) -> Result<cluster::FactorChange, String>;

    /// Takes an entry out of the quarantine, and returns how many events were replayed; `None` if this node has no such entry.
    async fn release(&self, partition: PartitionId, offset: u64, release: Release)
    -> Result<Option<u64>, ReleaseError>;

    /// The figures on `/metrics` that are read when someone asks for them.
    async fn gauges(&self) -> (Gauges, HealthGauges);

    /// Returns the stored minutes of this node's replicas, by partition.
    fn stored_minutes(&self) -> BTreeMap<u16, MinuteGauges>;

    /// Like [`Source::stored_minutes`] for retained events.
    fn retained_events(&self) -> BTreeMap<u16, MinuteGauges>;

    /// Returns for how long all of this node's replicas recognise a body; `None` without replicas.
    fn body_horizon_seconds(&self) -> Option<u64>;

    /// Returns the size of the table of points of each of this node's replicas.
    fn points_bytes(&self) -> BTreeMap<u16, u64>;

    /// Returns when the cluster's last successful backup began, in ms since the epoch; 0 if there was none.
    fn last_backup_ms(&self) -> u64;

    /// The metrics of the busiest apps with this prefix, as the text of a scrape. It comes soon, also without a majority.
    async fn busiest_apps(&self, prefix: &str, apps_max: usize) -> String;
}

/// How far the events of a partition are aggregated.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    /// The stored rollups hold all events up to and including this offset; `None` before the first checkpoint.
    pub consumed_offset: Option<u64>,
    /// Number of events behind it.
    pub lag_events: u64,
}
