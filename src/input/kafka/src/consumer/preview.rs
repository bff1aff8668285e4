//! Shows how a source would read a few records, so that a wrong field mapping is noticed before it matters.

use super::decode::Chunk;
use super::sample::{self, Sample};
use super::topic::{Position, Topic};
use super::writer::Writer;
use crate::values::Mapper;
use bytes::Bytes;
use hourmark_model::domain::{Event, EventTime, OutcomeKind};
use hourmark_model::format::{Batch, RecordCounts, SourceFields};
use std::sync::Arc;

const SHOWN_MAX: usize = 5;
/// The records that are read of each partition.
const SAMPLED: u64 = 5;

/// The result of reading a sample of a topic.
#[derive(Debug, Default)]
pub struct Preview {
    /// Describes an event or a rejection in each line.
    pub records: Vec<String>,
    /// Counts the whole sample.
    pub counts: RecordCounts,
    /// Why the source may miss records.
    pub warnings: Vec<String>,
}

/// Reads the records that are nearest to a position. Stores nothing.
pub async fn preview(
    writer: &Writer,
    mut topic: Topic,
    fields: &SourceFields,
    exclude: &[String],
    position: Position,
) -> Result<Preview, String> {
    let mapper = Arc::new(super::fields::mapper(writer, fields, exclude)?);
    let Sample { earliest, ends, parts, topic: name } = Sample::fetch(&mut topic, position, SAMPLED).await?;
    let mut preview = Preview::default();
    // Earlier events may have been deleted.
    let mut complete_from = None;
    let mut batches = Vec::new();
    for part @ (fetched, wanted) in &parts {
        let follows_deletion = wanted.start > 0 && earliest.get(&fetched.index) == Some(&wanted.start);
        for chunk in sample::decode(writer, &mapper, fields, &name, part).await? {
            complete_from = complete_from.max(preview.add(&chunk).filter(|_| follows_deletion));
            batches.extend(chunk.batches);
        }
    }
    if let Some((since, oldest)) = mapper.since.zip(complete_from).filter(|(since, oldest)| since < oldest) {
        preview
            .warnings
            .push(format!("Kafka has deleted records before {oldest}, so a replay since {since} may be incomplete"));
    }
    let emptied = ends.iter().find(|(partition, end)| **end > 0 && earliest.get(partition) == Some(end));
    if let Some((partition, _)) = emptied.filter(|_| mapper.since.is_some()) {
        preview
            .warnings
            .push(format!("Kafka has deleted all records of partition {partition}, so a replay may be incomplete"));
    }
    preview.warnings.extend(label_warnings(&mapper, &batches));
    preview.warnings.extend(compaction_warning(&mut topic).await);
    if topic.client.id.is_none() {
        let warning = "the brokers report no topic ID, so the source could miss records if the topic is deleted and created again; \
                       in that case, remove the source and add it again";
        preview.warnings.push(warning.to_owned());
    }
    Ok(preview)
}

impl Preview {
    /// Returns the time of the chunk's newest event, because the others may be late.
    fn add(&mut self, chunk: &Chunk) -> Option<EventTime> {
        self.counts += chunk.counts;
        let of_lines = chunk.rejections.listed.iter().map(|(line, reason)| chunk.rejections.message(*line, *reason));
        let of_values = chunk.values.unreadable().keys().map(|reason| reason.message().to_owned());
        self.records.extend(of_lines.chain(of_values).take(SHOWN_MAX).map(|why| format!("rejected: {why}")));
        self.records.truncate(SHOWN_MAX);
        if self.warnings.is_empty() {
            self.warnings.clone_from(&chunk.rejections.warnings);
        }
        let mut newest = None;
        chunk.values.for_each_event(|event, route| {
            newest = newest.max(Some(event.time));
            if self.records.len() < SHOWN_MAX {
                self.records.push(describe(event, route));
            }
        });
        newest
    }
}

fn describe(event: &Event<'_>, route: &str) -> String {
    let route = if route.is_empty() { "no route".to_owned() } else { format!("route {route}") };
    let status = event.details.outcome.status().map_or("no status".to_owned(), |status| format!("status {status}"));
    let failed = if event.details.outcome.kind() == Some(OutcomeKind::Error) { ", failed" } else { "" };
    let duration = event.duration().map_or("no duration".to_owned(), |duration| format!("{} ms", duration.as_ms()));
    format!("{}, app {}, {duration}, {route}, {status}{failed}", event.time, event.app_id)
}

/// A mistyped field rejects no record, so nothing else would point to it.
fn label_warnings(mapper: &Mapper, batches: &[(u16, u32, Bytes)]) -> Vec<String> {
    let batches: Vec<_> = batches.iter().filter_map(|(_, _, bytes)| Batch::decode(bytes).ok()).collect();
    let found: Vec<&str> = batches.iter().flat_map(|batch| batch.labels().labels()).map(|(name, _)| *name).collect();
    let missing = mapper.labels.iter().filter(|label| !batches.is_empty() && !found.contains(&label.name.as_str()));
    let is_renamed = mapper.splits_environments && batches.iter().any(|batch| batch.labels().has_environments());
    let renamed = is_renamed.then(|| "events with the label environment count for the app ENVIRONMENT/APP".to_owned());
    missing.map(|label| format!("no event in this sample has a value for --label {label}")).chain(renamed).collect()
}

async fn compaction_warning(topic: &mut Topic) -> Option<String> {
    match topic.config("cleanup.policy").await {
        Ok(policy) => policy.contains("compact").then(|| {
            "the topic is compacted, so Kafka may remove records before they are read; set its cleanup.policy to delete".to_owned()
        }),
        Err(why) => Some(format!("cannot check whether the topic is compacted, which would lose records: {why}")),
    }
}
