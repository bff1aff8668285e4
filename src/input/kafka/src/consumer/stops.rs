//! Explains why a source has to stop, and how to continue.

use super::divergence::{Divergence, is_recreated};
use super::topic::{Position, Topic};
use crate::codec::FetchedPartition;
use crate::records::{self, RecordBatch};
use hourmark_model::format::{SourceDefinition, SourceMode};
use hourmark_pull::Offsets;
use std::ops::Range;

/// The partitions whose missing offsets a message lists.
const GAPS_LISTED_MAX: usize = 10;

/// The end of each message that advises a new source, which has no offsets and so can count records again.
pub const HOW_TO_REPLACE: &str = "remove the source and add it again (if the topic has records that were already counted, \
                                  erase their events first or use --from latest)";

const DIVERGED: &str = SourceMode::DIVERGED;

const HOW_TO_ACCEPT: &str = "run `hourmark source resume NAME --accept-loss`";

/// Returns the reason to stop if the offsets belong to another Kafka cluster.
pub fn explain_other_cluster(source: &SourceDefinition, topic: &Topic) -> Option<String> {
    let (expected, found) = source.kafka_cluster.as_deref().zip(topic.cluster_id())?;
    (expected != found).then(|| {
        format!(
            "the brokers belong to Kafka cluster {found:?}, but the offsets are those of {expected:?}; to read the \
             new cluster, {HOW_TO_REPLACE}"
        )
    })
}

/// Returns the reason to stop if the offsets belong to an earlier topic with the same name.
pub fn explain_other_topic(topic: &Topic, offsets: &Offsets) -> Option<String> {
    is_recreated(topic, offsets).then(|| {
        format!(
            "{DIVERGED}: it was deleted and recreated, and any unread records of the old topic are lost; to read the \
             new topic from its start, {HOW_TO_ACCEPT}"
        )
    })
}

pub fn explain_divergence(Divergence { partition, read, common }: &Divergence) -> String {
    let (extent, next) = match common {
        Some(common) => (format!("from offset {common} on"), format!("continue at offset {common}")),
        None => ("from an unknown offset on".to_owned(), format!("skip the new records before offset {read}")),
    };
    format!(
        "{DIVERGED}: partition {partition} was read up to offset {read}, but Kafka has lost its records {extent}, as \
         after an unclean leader election; to keep the counted events and {next}, {HOW_TO_ACCEPT}. If you know that no \
         record was lost, pass --keep-offsets instead"
    )
}

/// Returns the offsets from `start` to the end of the first fetched batch. A corrupt header can claim any end.
pub fn first_batch(fetched: &FetchedPartition, start: u64) -> Range<u64> {
    let claimed = RecordBatch::claimed_next_offset(&fetched.records).filter(|end| *end <= fetched.high_watermark);
    start..claimed.and_then(|end| u64::try_from(end).ok()).unwrap_or(0).max(start + 1)
}

pub fn explain_unreadable(partition: i32, offsets: &Range<u64>, error: &records::Error) -> String {
    let remedy = match error {
        records::Error::TooLarge(_) => "to count them, raise body_bytes_max on all nodes and resume the source; ",
        _ => "",
    };
    format!(
        "cannot read offsets {} to {} of partition {partition}: {error}; {remedy}to continue without them, run \
         `hourmark source resume` with --skip-to {partition}:{}",
        offsets.start,
        offsets.end - 1,
        offsets.end
    )
}

/// Says which offsets these partitions lack. Fails if they lack none by now.
pub async fn explain_gaps(topic: &mut Topic, offsets: &Offsets, partitions: &[i32]) -> Result<String, String> {
    let earliest = topic.offsets(Position::Earliest).await?;
    let ends = topic.offsets(Position::End).await?;
    let mut gaps = Vec::new();
    let mut missing: u64 = 0;
    for partition in partitions {
        let next = offsets.wanted(*partition).start;
        if let Some(end) = ends.get(partition).filter(|end| **end < next) {
            return Ok(format!(
                "{DIVERGED}: partition {partition} ends at offset {end}, but was read up to {next}, so the topic was recreated or \
                 has lost records; to read it as a new topic, {HOW_TO_REPLACE}"
            ));
        }
        if let Some(first) = earliest.get(partition).filter(|first| **first > next) {
            missing = missing.saturating_add(first - next);
            gaps.push(format!("offsets {next} to {} of partition {partition}", first - 1));
        }
    }
    if gaps.is_empty() {
        return Err("a broker has rejected an offset that the topic has".to_owned());
    }
    let others = gaps.len().saturating_sub(GAPS_LISTED_MAX);
    gaps.truncate(GAPS_LISTED_MAX);
    gaps.extend((others > 0).then(|| format!("and offsets of {others} more partitions")));
    Ok(format!(
        "Kafka has deleted up to {missing} records before they were read: {}; to continue without them, run \
         `hourmark source resume NAME --skip-missing`",
        gaps.join(", ")
    ))
}
