//! The response of `GET /v1/kafka/bad-records`.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A sample of the Kafka records that did not become events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BadRecordsResponse {
    /// The node that has this sample.
    pub node: u64,
    /// Up to 10 records for each error code, newest first.
    pub records: Vec<BadRecordResponse>,
}

/// A Kafka record that did not become an event.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct BadRecordResponse {
    /// When the node saw the record, in RFC 3339.
    pub seen_at: String,
    /// The record's topic.
    pub topic: String,
    /// The record's Kafka partition.
    pub partition: i32,
    /// The record's offset in the partition, or in its batch if a producer has sent it.
    pub offset: i64,
    /// The error code, as in `hourmark_ingest_rejections_total`.
    pub code: String,
    /// What is wrong.
    pub message: String,
    /// The first 512 bytes of the value, including fields that were added from the key and the timestamp. Invalid UTF-8 is replaced.
    pub value: String,
}
