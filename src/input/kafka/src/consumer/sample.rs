//! Fetches and decodes some records of a topic, without storing anything.

use super::decode::{self, Chunk};
use super::topic::{Position, Topic};
use super::writer::Writer;
use crate::codec::FetchedPartition;
use crate::values::Mapper;
use hourmark_ingest::intake::catching_panics;
use hourmark_model::format::{SourceFields, TopicOffsets};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

/// Each partition takes a request.
const PARTITIONS_MAX: usize = 16;
/// What is fetched for each record. A broker returns at least one batch.
const RECORD_BYTES: usize = 3 << 10;

/// The records of some partitions that are nearest to a position.
pub struct Sample {
    /// The first offset of each partition of the topic, and its end.
    pub earliest: TopicOffsets,
    pub ends: TopicOffsets,
    pub parts: Vec<(FetchedPartition, Range<u64>)>,
    /// The name of the topic.
    pub topic: String,
}

impl Sample {
    /// Fetches up to `records` of each partition. Afterwards, `topic` knows only some of its partitions.
    pub async fn fetch(topic: &mut Topic, position: Position, records: u64) -> Result<Sample, String> {
        let earliest = topic.offsets(Position::Earliest).await?;
        let ends = topic.offsets(Position::Stable).await?;
        let with_records =
            ends.iter().filter(|(partition, end)| earliest.get(partition).is_some_and(|first| first < end));
        let sampled = Vec::from_iter(with_records.take(PARTITIONS_MAX).map(|(partition, _)| *partition));
        topic.retain(|partition| sampled.contains(&partition));
        let mut parts = Vec::new();
        for leader in &mut topic.leaders {
            for partition in leader.partitions.clone() {
                let skipped = if position == Position::Earliest { 0 } else { ends[&partition].saturating_sub(records) };
                let start = earliest[&partition].max(skipped);
                leader.partitions = vec![partition];
                let fetched =
                    leader.fetch(&topic.client, vec![start], records as usize * RECORD_BYTES, Duration::ZERO).await?;
                parts.extend(fetched.into_iter().map(|fetched| (fetched, start..start + records)));
            }
        }
        Ok(Sample { earliest, ends, parts, topic: topic.client.name.clone() })
    }
}

/// Decodes a part of a sample, up to a record that cannot be read. That is an error only if it is the first.
pub async fn decode(
    writer: &Writer,
    mapper: &Arc<Mapper>,
    fields: &SourceFields,
    topic: &str,
    (fetched, wanted): &(FetchedPartition, Range<u64>),
) -> Result<Vec<Chunk>, String> {
    let mut chunks: Vec<Chunk> = Vec::new();
    // Each new schema interrupts the decoder.
    let error = loop {
        let rest = chunks.last().map_or(wanted.start, |chunk| chunk.end)..wanted.end;
        let mut decoder = writer.decoder(mapper.clone(), Vec::new(), writer.ranges.intake.settings().body_bytes_max);
        decoder.calls = None;
        decoder.destination.drop_losses();
        let fetched = fetched.clone();
        let permit = writer.ranges.intake.admit().map_err(|error| error.to_string())?;
        let decoded = writer
            .ranges
            .intake
            .prepare(permit, move |permit| catching_panics(|| Ok(decoder.decode(fetched, rest, permit))));
        match decoded.await.map_err(|error| error.to_string())?.0 {
            Ok(more) if more.is_empty() => return Ok(chunks),
            Ok(more) => chunks.extend(more),
            Err(decode::Error::Records(error)) => break error.to_string(),
            Err(decode::Error::Schema(id)) => {
                if let Err(error) = writer.load_schema(mapper, fields, topic, id).await {
                    break error;
                }
            }
        }
    };
    if chunks.is_empty() { Err(format!("cannot read partition {}: {error}", fetched.index)) } else { Ok(chunks) }
}
