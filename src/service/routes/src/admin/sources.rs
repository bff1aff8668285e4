//! What the routes for sources need from the rest of the node.

use async_trait::async_trait;
use hourmark_admin_api::{
    PrometheusChange, PrometheusRequest, SourceChange, SourcePreview, SourceRecords, SourceRequest, SourceResponse,
};

/// Manages the sources, which read Kafka topics or Prometheus. `src/service/sources` implements it.
#[async_trait]
pub trait SourceManager: Send + Sync + 'static {
    /// Returns all sources, sorted by name.
    async fn list(&self) -> Vec<SourceResponse>;

    /// Adds a source after connecting to its topic. If it exists with this topic and mapping, replaces its brokers and credentials.
    async fn add(&self, name: &str, request: SourceRequest, sharing: TopicSharing)
    -> Result<SourceChange, SourceError>;

    /// Previews a source that reads Prometheus, and adds it. If it exists, it continues at its offsets with these settings.
    async fn add_prometheus(&self, name: &str, request: PrometheusRequest) -> Result<PrometheusChange, SourceError>;

    /// Changes a source that exists.
    async fn change(&self, name: &str, action: SourceAction) -> Result<(), SourceError>;

    /// Reads a sample of a topic as this source would.
    async fn preview(&self, request: SourceRequest) -> Result<SourcePreview, SourceError>;

    /// Counts the records of the running sources.
    async fn records(&self) -> SourceRecords;

    /// Continues a source at its offsets, with the brokers and the field mapping of the request.
    async fn change_fields(&self, name: &str, request: SourceRequest) -> Result<(), SourceError>;

    /// Continues a source at the first records that it has not read, although Kafka has reused its offsets.
    async fn accept_loss(&self, name: &str) -> Result<(), SourceError>;

    /// Continues a source at its stored offsets, although Kafka has reported that they refer to other records.
    async fn keep_offsets(&self, name: &str) -> Result<(), SourceError>;
}

/// Whether a new source may read a topic that another source reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TopicSharing {
    /// It may not.
    Rejected,
    /// It may, with another mapping.
    Allowed,
}

/// A change to a source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SourceAction {
    /// Stops reading, and keeps the offsets.
    Pause,
    /// Continues at the stored offsets.
    Resume,
    /// Continues at the stored offsets, or at the oldest record where Kafka has deleted those.
    ResumeSkippingMissing,
    /// Continues at the stored offsets, but in one partition not before an offset.
    ResumeAt {
        /// The partition of the topic.
        partition: i32,
        /// The first offset that is not skipped.
        offset: u64,
    },
    /// Removes the source. Its events stay.
    Remove,
}

/// Why a source was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SourceError {
    /// The field mapping is invalid.
    #[error("{0}")]
    InvalidFields(String),
    /// This member of the request is invalid.
    #[error("{1}")]
    Invalid(&'static str, String),
    /// Prometheus cannot be reached, rejects the login, or has no histogram that can be read.
    #[error("{0}")]
    Prometheus(String),
    /// No source has this name.
    #[error("source {0} does not exist")]
    NotFound(String),
    /// The request contradicts a source that exists.
    #[error("{0}")]
    Exists(String),
    /// The cluster has this many sources, which is the limit.
    #[error("the cluster has reached its limit of {0} sources: remove unused sources")]
    TooMany(usize),
    /// The brokers cannot be reached, reject the login, or do not have the topic.
    #[error("{0}")]
    Kafka(String),
    /// The metadata group has not responded.
    #[error("{0}; the change may or may not have been applied")]
    Unavailable(String),
}
