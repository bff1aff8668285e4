//! Loads the offsets of one source, and gives its ranges their identity.

use crate::offsets::Offsets;
use crate::writer::{Parts, RangeWriter};
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use futures::future::join_all;
use hourmark_model::format::{CountedOffsets, Part, RecordOrigin, SourceId, TopicOffsets, WriteId};
use hourmark_readers::Batches;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Reads the offsets that the Hourmark partitions have stored. `hourmark-sources` implements it.
#[async_trait]
pub trait StoredOffsets: Send + Sync + 'static {
    /// Returns the offsets of a source in one partition, including all that were committed before the call.
    async fn offsets(&self, partition: PartitionId, source: SourceId) -> Result<TopicOffsets, String>;
}

/// One reader's access to the offsets of its source.
pub struct Cursor {
    source: SourceId,
    /// The stamp of its ranges.
    revision: AtomicU64,
    writer: Arc<RangeWriter>,
    stored: Arc<dyn StoredOffsets>,
}

impl Cursor {
    /// Creates a cursor whose ranges pass no fence until it is [confirmed](Cursor::confirm).
    pub fn new(source: SourceId, writer: Arc<RangeWriter>, stored: Arc<dyn StoredOffsets>) -> Cursor {
        Cursor { source, revision: AtomicU64::new(0), writer, stored }
    }

    /// Notes that the source is active in this revision of the definitions, so that its ranges pass older [fences](WriteId::SourceFence).
    pub fn confirm(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }

    /// Returns the source and its revision, with which any other write passes the same fences as a range.
    pub fn stamp(&self) -> (SourceId, u64) {
        (self.source, self.revision.load(Ordering::Relaxed))
    }

    /// Returns the offsets of all partitions. `start` and `counted` are those of the source's definition.
    pub async fn load(&self, start: &TopicOffsets, counted: &[CountedOffsets]) -> Result<Offsets, String> {
        let partitions = self.writer.partitions();
        let mut requests = Vec::new();
        for partition in &partitions {
            requests.push(self.stored.offsets(*partition, self.source));
        }
        let mut stored = BTreeMap::new();
        for (partition, offsets) in std::iter::zip(partitions, join_all(requests).await) {
            stored.insert(partition, offsets?);
        }
        Ok(Offsets::new(start, &stored, counted))
    }

    /// [Advances](Offsets::advance) a topic partition to `end`, and adds the `batches` of these offsets to the partitions that need them.
    pub fn advance(
        &self,
        offsets: &mut Offsets,
        (topic_partition, end): (i32, u64),
        origin: RecordOrigin,
        batches: &Batches,
        parts: &mut Parts,
    ) {
        let revision = self.revision.load(Ordering::Relaxed);
        for (partition, offsets) in offsets.advance(topic_partition, end) {
            let identity =
                Some(WriteId::SourceRange { source: self.source, topic_partition, offsets, revision, origin });
            parts.entry(partition).or_default().push(match batches.iter().find(|(id, ..)| *id == partition.0) {
                Some((_, events, batch)) => Part { identity, events: *events, batch: batch.clone() },
                None => Part { identity, events: 0, batch: Bytes::new() },
            });
        }
    }
}
