//! The `as_of` field, which tells a client how current the result of a local read is.

use cluster_base::PartitionId;
use hourmark_scan::StoredAt;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// How current this node's replica was when it was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AsOf {
    /// The partition.
    pub partition: u16,
    /// The result includes the partition's log up to and including this offset. Null if it includes no entry.
    pub offset: Option<u64>,
    /// The result includes all events that were acknowledged at least this many milliseconds ago.
    pub age_ms: u64,
}

impl AsOf {
    /// The state that rows of `partition` were read in.
    pub fn new(partition: PartitionId, at: &StoredAt) -> AsOf {
        let age_ms = u64::try_from(at.age.as_millis()).unwrap_or(u64::MAX);
        AsOf { partition: partition.0, offset: at.consumed.map(|offset| offset.0), age_ms }
    }
}
