//! The ID of a source, and the producer IDs under which its offsets are stored.

use crate::domain::{SLOTS, SOURCE_PREFIX};
use serde::{Deserialize, Serialize};

/// Identifies a source. It is random, so a source that gets the name of a removed one does not get its offsets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SourceId(pub u64);

impl SourceId {
    /// Returns the slot whose partition's leader runs the reader.
    pub fn slot(self) -> usize {
        (self.0 % u64::from(SLOTS)) as usize
    }

    /// Returns the start of the producer IDs of its ranges. The topic partition follows.
    pub fn producer_prefix(self) -> String {
        format!("{SOURCE_PREFIX}{:016x}/", self.0)
    }

    /// Returns the source and the topic partition in a producer ID; `None` if it is not that of a range.
    pub fn of_producer(producer: &str) -> Option<(SourceId, i32)> {
        let (id, topic_partition) = producer.strip_prefix(SOURCE_PREFIX)?.split_once('/')?;
        Some((SourceId(u64::from_str_radix(id, 16).ok()?), topic_partition.parse().ok()?))
    }
}
