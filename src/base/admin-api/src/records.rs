//! The responses that show how Kafka records are read.

use hourmark_model::format::RecordCounts;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// How a source would read a sample of its topic.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourcePreview {
    /// The layout that was detected, in words. Null if none was detected.
    pub layout: Option<String>,
    /// Up to five events or rejections, in words.
    pub records: Vec<String>,
    /// Counts the whole sample.
    pub counts: RecordCounts,
    /// Why the source may miss records.
    pub warnings: Vec<String>,
}

/// The records of all running sources.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SourceRecords {
    /// The counts since each reader started, by the name of its source.
    pub source_records: BTreeMap<String, RecordCounts>,
}

/// How one node reads the records of Kafka producers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ProducerRecords {
    /// The settings that must be equal on all nodes, by name. Empty if the node has no Kafka port.
    pub mapping: BTreeMap<String, String>,
    /// The counts since the node started.
    pub counts: RecordCounts,
}
