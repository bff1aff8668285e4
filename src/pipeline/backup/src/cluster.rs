//! What backups and restores need of a cluster. A node implements these traits, and its [routes](crate::protocol) expose them.

use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::{NodeId, PartitionId};
use hourmark_model::format::{PartitionHead, Period, Record, RecordTotals, RestoreId, RestorePhase, RestoreStep};
use hourmark_model::segment::{Checksum, PeriodSummary};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A node closes an export of which no page was requested for this long, because an open export holds memory and blocks sweeps.
pub const EXPORT_IDLE_MAX: Duration = Duration::from_secs(60);

/// The checksums of some periods of routes and minutes.
pub type Checksums = Vec<(Period, Checksum)>;

/// A running cluster, or the data directories of stopped nodes.
#[async_trait]
pub trait Source: Send + Sync {
    /// Opens an export of one partition, or of each partition in ascending order. An export has everything that was acknowledged
    /// before the call.
    async fn open(&self, partition: Option<PartitionId>) -> Result<Vec<Export>, ClusterError>;

    /// Returns the checksums of an export's periods, as far as they are known, and leaves out the records of those that `earlier` has
    /// with the same checksum. To be called before page 1, until it returns `Some`. An older cluster rejects the call.
    async fn skip_unchanged(
        &self,
        _export: Export,
        _earlier: &[PeriodSummary],
    ) -> Result<Option<Checksums>, ClusterError> {
        Ok(Some(Checksums::new()))
    }

    /// Returns a page of an export. `number` begins with 0, and is that of the last call or the next one.
    async fn page(&self, export: Export, number: u64) -> Result<ExportPage, ClusterError>;

    /// Returns the metadata. To be called after the exports were read, so that it has every source of which they have events.
    async fn metadata(&self) -> Result<Metadata, ClusterError>;

    /// Like [`Source::metadata`], and also returns the incidents for the manifest.
    async fn metadata_and_incidents(&self) -> Result<(Metadata, Bytes), ClusterError> {
        Ok((self.metadata().await?, Bytes::new()))
    }

    /// Reports that a backup is complete, for the metric. `began_ms`: when it began, in ms since the epoch.
    async fn complete(&self, began_ms: u64) -> Result<(), ClusterError>;
}

/// A cluster into which a backup is restored. Every call can be repeated.
#[async_trait]
pub trait Destination: Send + Sync {
    /// Checks that the backup fits the cluster, closes all partitions, and installs settings, API keys, sources and the manifest's
    /// `incidents`. Returns the status of each partition, ascending. Slot `s` belongs to partition `s % partitions`.
    async fn begin(&self, plan: &Plan, incidents: &Bytes) -> Result<Vec<PartitionStatus>, ClusterError>;

    /// Appends a step that adds records, waits until the leader has merged it, and returns the phase after the step.
    async fn add(&self, partition: PartitionId, step: RestoreStep) -> Result<RestorePhase, ClusterError>;

    /// Checks that the partitions together have the backup's totals, and opens them.
    async fn finish(&self, plan: &Plan) -> Result<(), ClusterError>;
}

/// Why a cluster has not carried out a call.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum ClusterError {
    /// The same call may succeed later. It may have had its effect.
    #[error("{0}")]
    Unavailable(String),
    /// The export has ended, for example with its node. The partition has to be exported again.
    #[error("{0}")]
    ExportLost(String),
    /// The user has to change something. The text says what.
    #[error("{0}")]
    Rejected(String),
}

/// The state of a partition at one moment, which a node keeps open for a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Export {
    /// The partition.
    pub partition: PartitionId,
    /// The node.
    pub node: NodeId,
    /// A random number.
    pub id: u128,
}

/// A part of an export.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExportPage {
    /// Page 0. Requesting it again keeps the export open.
    Head(PartitionHead),
    /// The next records: requests first, then rollups in the order of the store.
    Records(Vec<Record>),
    /// The last page, with the totals of all records.
    End(RecordTotals),
}

/// What a backup has of the cluster's metadata.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Metadata {
    /// The cluster's ID, as `GET /v1/cluster` shows it.
    pub cluster_id: String,
    /// The version of Hourmark that has read the data.
    pub written_by: String,
    /// The setting of this name. A cluster can restore the backup only if it has the same value.
    pub relative_accuracy: f64,
    /// The setting `lateness`, with the same condition.
    pub lateness_ms: u64,
    /// Whether requests need an API key. If so, a cluster can restore the backup only if it needs keys too.
    pub requires_key: bool,
    /// The changeable settings as the cluster stores them; empty if they were never changed.
    #[serde(with = "base64_text")]
    pub settings: Bytes,
    /// The hashes and rights of the API keys, as the cluster stores them.
    #[serde(with = "base64_text")]
    pub keys: Bytes,
    /// The definitions of the sources as the cluster stores them, but with empty passwords.
    #[serde(with = "base64_text")]
    pub sources: Bytes,
    /// What the backup may lack, in sentences for the user.
    pub warnings: Vec<String>,
}

/// A backup without its records.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// Identifies the backup.
    pub id: RestoreId,
    /// The original cluster.
    pub metadata: Metadata,
    /// All partitions of the original cluster, ascending.
    pub partitions: Vec<PartitionHead>,
    /// The number of records.
    pub records: u64,
    /// What the records hold.
    pub totals: RecordTotals,
}

/// How far a partition has been restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionStatus {
    /// Its phase.
    pub phase: RestorePhase,
    /// The limit for the sum of [`Record::bytes`] in a step with several records.
    pub step_bytes_max: usize,
}

pub(crate) mod base64_text {
    use base64::Engine as _;
    use base64::engine::general_purpose::STANDARD;
    use bytes::Bytes;
    use serde::de::Error as _;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(bytes: &Bytes, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&STANDARD.encode(bytes))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        STANDARD.decode(String::deserialize(deserializer)?).map(Bytes::from).map_err(D::Error::custom)
    }
}
