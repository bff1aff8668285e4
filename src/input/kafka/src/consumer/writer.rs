//! What the readers of topics need besides the write path of all sources: decoders, schemas, and the counts of records.

use super::decode::{Chunk, Decoder};
use crate::bad_records::BadRecords;
use crate::values::{Mapper, NoteRoots, Schema, SchemaId, SpanRules};
use async_trait::async_trait;
use hourmark_metrics::RecordMetrics;
use hourmark_model::format::{BatchBuilder, CountedOffsets, SourceFields};
use hourmark_pull::{Destination, RangeWriter};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Reaches the schema registries of sources. `hourmark-sources` implements it.
#[async_trait]
pub trait SchemaRegistry: Send + Sync + 'static {
    /// Fetches a schema of the values of `topic` from the registry that the fields of a source name. The error is a message without
    /// credentials.
    async fn schema(&self, fields: &SourceFields, topic: &str, id: SchemaId) -> Result<Schema, String>;
}

/// What all of a node's readers of topics share.
pub struct Writer {
    /// Commits their ranges.
    pub ranges: Arc<RangeWriter>,
    /// Gets the sample of their bad records.
    pub bad_records: BadRecords,
    /// Counts their records.
    pub record_metrics: RecordMetrics,
    /// The node's rules for `/v1/traces`.
    pub span_rules: SpanRules,
    /// Learns of their sampled roots.
    pub note_roots: NoteRoots,
    /// Fetches their schemas.
    pub registry: Arc<dyn SchemaRegistry>,
}

impl Writer {
    /// Returns a decoder with the time limits and the retention that apply now.
    pub(super) fn decoder(&self, mapper: Arc<Mapper>, counted: Vec<CountedOffsets>, budget_bytes: usize) -> Decoder {
        let RangeWriter { intake, log, .. } = &*self.ranges;
        Decoder {
            mapper,
            note_roots: self.note_roots.clone(),
            destination: Destination::new(&self.ranges, counted),
            calls: log.stores_calls().then(|| intake.clone()),
            batch_bytes_max: intake.settings().body_bytes_max,
            budget_bytes,
            pasts: BTreeMap::new(),
            builder: BatchBuilder::default(),
        }
    }

    /// Gives a mapper a schema, unless it has got it meanwhile.
    pub(super) async fn load_schema(
        &self,
        mapper: &Mapper,
        fields: &SourceFields,
        topic: &str,
        id: SchemaId,
    ) -> Result<(), String> {
        if let Some(schemas) = mapper.schemas.as_ref().filter(|schemas| schemas.get(id).is_err()) {
            schemas.insert(id, self.registry.schema(fields, topic, id).await?);
        }
        Ok(())
    }

    /// Counts the records of a chunk that was committed.
    pub(super) fn report(&self, source: &str, topic: &str, chunk: &Chunk) {
        self.record_metrics.add(source, &chunk.counts.named());
        let metrics = self.ranges.intake.metrics();
        metrics.rejected.inc_by(chunk.rejections.count);
        for ((app, reason), count) in &chunk.rejections.tallies {
            metrics.rejections.add(app, reason.code(), *count);
        }
        self.bad_records.report(topic, chunk.topic_partition, &chunk.values, &chunk.rejections);
    }
}
