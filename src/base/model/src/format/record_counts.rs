//! Counts the Kafka records that were not read as one might expect. Nodes send the counts to each other in postcard.

use serde::{Deserialize, Serialize};
use std::ops::AddAssign;

/// What has happened to the records of a source or of a node's producers. Each line of a value counts as a record.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct RecordCounts {
    /// All records.
    pub read: u64,
    /// The records that are not valid events.
    pub discarded: u64,
    /// The records without the app field, whose key became the app.
    pub key_as_app: u64,
    /// The records without the time field, whose Kafka timestamp became the time.
    pub record_time: u64,
    /// The records without the route field that the mapping names.
    pub no_route_field: u64,
    /// The records without the status field that the mapping names.
    pub no_status_field: u64,
    /// The records without the weight field that the mapping names.
    pub no_weight_field: u64,
    /// The records that were left out for being older than `since`.
    pub before_since: u64,
    /// The offsets whose records Kafka had removed by compaction. They are not part of `read`.
    pub compacted: u64,
}

impl RecordCounts {
    /// Returns each count with the name of its field.
    pub fn named(mut self) -> [(&'static str, u64); 9] {
        self.fields().map(|(name, count)| (name, *count))
    }

    fn fields(&mut self) -> [(&'static str, &mut u64); 9] {
        [
            ("read", &mut self.read),
            ("discarded", &mut self.discarded),
            ("key_as_app", &mut self.key_as_app),
            ("record_time", &mut self.record_time),
            ("no_route_field", &mut self.no_route_field),
            ("no_status_field", &mut self.no_status_field),
            ("no_weight_field", &mut self.no_weight_field),
            ("before_since", &mut self.before_since),
            ("compacted", &mut self.compacted),
        ]
    }
}

impl AddAssign for RecordCounts {
    fn add_assign(&mut self, other: RecordCounts) {
        for ((_, count), (_, more)) in self.fields().into_iter().zip(other.named()) {
            *count = count.saturating_add(more);
        }
    }
}
