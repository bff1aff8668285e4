//! The loop that reads one source. It works in *rounds*: one fetch from every leader, while the previous round is committed.
//!
//! The reader keeps nothing that it cannot load again, so every failure has the same remedy: it starts over from the stored offsets.
//! It can also be dropped at any time.

use super::decode::Chunk;
use super::fields;
use super::offsets::Offsets;
use super::topic::{Client, Leader, Position, Topic};
use super::writer::Writer;
use crate::codec::{ErrorCode, FetchedPartition};
use crate::records::{self, RecordBatch};
use crate::values::Mapper;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::PartitionId;
use cluster_base::environment::{Backoff, lock};
use futures::FutureExt as _;
use futures::future::{join, join_all};
use hourmark_ingest::Permit;
use hourmark_ingest::intake::catching_panics;
use hourmark_model::format::{Part, SourceDefinition, SourceFence, SourceId, SourceRange, TopicOffsets};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// What a round fetches from all leaders together: some 50,000 uncompressed records.
const ROUND_BYTES: usize = 4 << 20;
/// What a round decompresses. Two rounds are in memory at a time.
const ROUND_DECOMPRESSED_BYTES: usize = 16 << 20;
/// How long a broker collects records for a reader that has caught up.
const FETCH_WAIT: Duration = Duration::from_millis(250);
/// How soon added partitions are noticed.
const METADATA_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_WAIT_MIN: Duration = Duration::from_millis(100);
const RETRY_WAIT_MAX: Duration = Duration::from_secs(5);
/// The partitions whose missing offsets a message lists.
const GAPS_LISTED_MAX: usize = 10;

/// The end of each message that advises a new source, which has no offsets and so can count records again.
pub const HOW_TO_REPLACE: &str = "remove the source and add it again (if the topic has records that were already counted, \
                                  erase their events first or use --from latest)";

/// Reads the offsets that the Hourmark partitions have stored. `hourmark-node` implements it.
#[async_trait]
pub trait StoredOffsets: Send + Sync + 'static {
    /// Returns the offsets of a source in one partition, including all that were committed before the call.
    async fn offsets(&self, partition: PartitionId, source: SourceId) -> Result<TopicOffsets, String>;
}

/// How far a reader is. Nodes send it to each other in postcard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// Whether its last round has succeeded.
    pub is_running: bool,
    /// Why its last round has failed.
    pub error: Option<String>,
    /// The events that this reader has committed.
    pub accepted: u64,
    /// The records, or lines of records, that it has skipped as invalid.
    pub rejected: u64,
    /// The error code of a recent one. Its message could quote the record, which only admins may see.
    pub last_rejection: Option<String>,
    /// By topic partition.
    pub partitions: BTreeMap<i32, PartitionProgress>,
}

/// How far a topic partition is read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionProgress {
    /// All Hourmark partitions have the records before this offset.
    pub offset: u64,
    /// The offset after the newest record, as of the last fetch.
    pub end: Option<u64>,
}

/// The reader of one source.
pub struct Reader {
    name: String,
    definition: SourceDefinition,
    /// The stamp of its ranges.
    revision: AtomicU64,
    writer: Arc<Writer>,
    stored: Arc<dyn StoredOffsets>,
    progress: Mutex<Progress>,
}

/// What was fetched, and is not committed yet.
#[derive(Default)]
struct Round {
    chunks: Vec<Chunk>,
    parts: BTreeMap<PartitionId, Vec<Part>>,
    permits: Vec<Permit>,
    /// Whether more records can be fetched immediately.
    is_behind: bool,
    /// The topic partitions that do not have the requested offset.
    out_of_range: Vec<i32>,
    /// Describes a batch that cannot be read.
    unreadable: Option<String>,
    /// Why a leader or a partition is missing. The others are committed all the same.
    error: Option<String>,
}

/// What the fetches of a round have in common.
#[derive(Clone, Copy)]
struct Fetch<'a> {
    client: &'a Client,
    mapper: &'a Arc<Mapper>,
    offsets: &'a Offsets,
    leader_count: usize,
    wait: Duration,
}

impl Progress {
    /// Returns the number of offsets that are not read yet, as of the last fetch; `None` before the first one.
    pub fn lag(&self) -> Option<u64> {
        self.partitions.values().filter_map(PartitionProgress::lag).reduce(u64::saturating_add)
    }
}

impl PartitionProgress {
    fn lag(&self) -> Option<u64> {
        Some(self.end?.saturating_sub(self.offset))
    }
}

impl Reader {
    /// Creates a reader, which does nothing until it is [run](Reader::run).
    pub fn new(
        name: &str,
        definition: SourceDefinition,
        writer: Arc<Writer>,
        stored: Arc<dyn StoredOffsets>,
    ) -> Reader {
        Reader {
            name: name.to_owned(),
            definition,
            revision: AtomicU64::new(0),
            writer,
            stored,
            progress: Mutex::default(),
        }
    }

    /// Returns the definition that it reads.
    pub fn definition(&self) -> &SourceDefinition {
        &self.definition
    }

    /// Notes that the source is active in this revision of the definitions, so that its ranges pass older [fences](SourceFence).
    pub fn confirm(&self, revision: u64) {
        self.revision.store(revision, Ordering::Relaxed);
    }

    /// Returns how far it is.
    pub fn progress(&self) -> Progress {
        lock(&self.progress).clone()
    }

    /// Reads, and retries after every failure or panic. Returns only if it must stop, with the reason.
    pub async fn run(&self) -> String {
        let mut backoff = Backoff::new(RETRY_WAIT_MIN, RETRY_WAIT_MAX);
        loop {
            let error = match AssertUnwindSafe(self.read(&mut backoff).boxed()).catch_unwind().await {
                Ok(Ok(reason)) => return reason,
                Ok(Err(error)) => error,
                Err(_) => "the reader panicked, which is a bug in Hourmark".to_owned(),
            };
            self.note_failure(error);
            sleep(backoff.next_random_wait(&*self.writer.environment.entropy)).await;
        }
    }

    /// Reads from the stored offsets. Returns the reason to stop, or an error after which to start over.
    async fn read(&self, backoff: &mut Backoff) -> Result<String, String> {
        let definition = &self.definition;
        let mapper = Arc::new(fields::mapper(&definition.fields, &definition.exclude)?);
        let mut topic = Topic::open(&self.writer.environment, &definition.brokers, &definition.topic).await?;
        if let (Some(expected), Some(found)) = (definition.kafka_cluster.as_deref(), topic.cluster_id())
            && expected != found
        {
            return Ok(format!(
                "the brokers belong to Kafka cluster {found:?}, but the offsets are those of {expected:?}; to read the \
                 new cluster, {HOW_TO_REPLACE}"
            ));
        }
        let mut offsets = self.load_offsets().await?;
        self.note_partitions(&topic, &offsets);
        let mut refreshed = Instant::now();
        let mut round = self.fetch(&mut topic, &mapper, &mut offsets, Duration::ZERO).await;
        // Only offsets that were just loaded prove a gap. Later, another reader may have read the records in time.
        if !round.out_of_range.is_empty() {
            return explain_gaps(&mut topic, &offsets, &round.out_of_range).await;
        }
        // A later round only starts over, so that a batch that was corrupted in transit is fetched once more.
        if let Some(reason) = round.unreadable.take() {
            return Ok(reason);
        }
        loop {
            if let Some(error) = round.error.take() {
                if !round.chunks.is_empty() {
                    self.commit(round).await?;
                    backoff.reset();
                }
                return Err(error);
            }
            let wait = if round.is_behind { Duration::ZERO } else { FETCH_WAIT };
            let (next, committed) = join(self.fetch(&mut topic, &mapper, &mut offsets, wait), self.commit(round)).await;
            committed?;
            round = next;
            backoff.reset();
            self.note_success();
            if refreshed.elapsed() >= METADATA_INTERVAL && round.error.is_none() {
                round.error = topic.refresh().await.err();
                refreshed = Instant::now();
            }
        }
    }

    async fn load_offsets(&self) -> Result<Offsets, String> {
        let partitions = self.writer.partitions();
        let mut requests = Vec::new();
        for partition in &partitions {
            requests.push(self.stored.offsets(*partition, self.definition.id));
        }
        let mut stored = BTreeMap::new();
        for (partition, offsets) in std::iter::zip(partitions, join_all(requests).await) {
            stored.insert(partition, offsets?);
        }
        Ok(Offsets::new(self.definition.start.clone(), stored, self.definition.counted.clone()))
    }

    /// Fetches and decodes a round, and advances `offsets` past it.
    async fn fetch(&self, topic: &mut Topic, mapper: &Arc<Mapper>, offsets: &mut Offsets, wait: Duration) -> Round {
        let mut round = Round { error: topic.check_leaders().err(), ..Round::default() };
        let fetch =
            Fetch { client: &topic.client, mapper, offsets: &*offsets, leader_count: topic.leaders.len(), wait };
        let mut fetches = Vec::new();
        for leader in &mut topic.leaders {
            fetches.push(self.fetch_from(leader, fetch));
        }
        let results = join_all(fetches).await;
        for result in results {
            let mut share = result.unwrap_or_else(|error| Round { error: Some(error), ..Round::default() });
            round.chunks.append(&mut share.chunks);
            round.permits.append(&mut share.permits);
            round.out_of_range.append(&mut share.out_of_range);
            round.is_behind |= share.is_behind;
            round.unreadable = round.unreadable.or(share.unreadable);
            round.error = round.error.or(share.error);
        }
        for chunk in &round.chunks {
            for (partition, range) in offsets.advance(chunk.topic_partition, chunk.end) {
                round.parts.entry(partition).or_default().push(self.part(chunk, partition, range));
            }
        }
        round
    }

    /// Returns one leader's share of a round, without parts.
    async fn fetch_from(&self, leader: &mut Leader, fetch: Fetch<'_>) -> Result<Round, String> {
        let mut wanted: BTreeMap<i32, Range<u64>> =
            leader.partitions.iter().map(|partition| (*partition, fetch.offsets.wanted(*partition))).collect();
        let starts: Vec<u64> = leader.partitions.iter().map(|partition| wanted[partition].start).collect();
        let fetched = leader.fetch(fetch.client, starts, ROUND_BYTES / fetch.leader_count, fetch.wait).await?;

        let mut round = Round::default();
        let mut permit = self.writer.intake.admit().map_err(|error| error.to_string())?;
        let mut readable = Vec::new();
        for partition in fetched {
            let Some(wanted) = wanted.remove(&partition.index) else { continue };
            if partition.error == ErrorCode::OFFSET_OUT_OF_RANGE {
                round.out_of_range.push(partition.index);
            }
            if partition.error != ErrorCode::NONE {
                round.error = Some(format!("cannot fetch partition {}: {}", partition.index, partition.error));
                continue;
            }
            self.note_end(partition.index, wanted.start, partition.high_watermark);
            permit.grow(partition.records.len()).map_err(|error| error.to_string())?;
            if !partition.records.is_empty() {
                readable.push((partition, wanted));
            }
        }
        if readable.is_empty() {
            return Ok(round);
        }
        let budget_bytes = ROUND_DECOMPRESSED_BYTES / fetch.leader_count;
        let mut decoder = self.writer.decoder(fetch.mapper.clone(), self.definition.counted.clone(), budget_bytes);
        let work = move |permit: &mut Permit| {
            catching_panics(|| {
                for (partition, wanted) in readable {
                    let (index, stable_offset) = (partition.index, partition.last_stable_offset);
                    let first_batch = first_batch(&partition, wanted.start);
                    match decoder.decode(partition, wanted.clone(), permit) {
                        Ok(chunks) => {
                            let end = chunks.last().map_or(wanted.start, |chunk| chunk.end);
                            round.is_behind |= end.cast_signed() < stable_offset;
                            round.chunks.extend(chunks);
                        }
                        Err(error) => {
                            if !matches!(error, records::Error::Overloaded(_)) {
                                round.unreadable = Some(explain_unreadable(index, &first_batch, &error));
                            }
                            let offset = wanted.start;
                            round.error = Some(format!("cannot read partition {index} after offset {offset}: {error}"));
                        }
                    }
                }
                // Fetching again without a wait must not become a busy loop.
                round.is_behind &= !round.chunks.is_empty();
                Ok(round)
            })
        };
        let (mut round, permit) = self.writer.intake.prepare(permit, work).await.map_err(|error| error.to_string())?;
        round.permits.push(permit);
        Ok(round)
    }

    fn part(&self, chunk: &Chunk, partition: PartitionId, offsets: Range<u64>) -> Part {
        let range = SourceRange { source: self.definition.id, topic_partition: chunk.topic_partition, offsets };
        let identity = Some(SourceFence::stamp(&range, self.revision.load(Ordering::Relaxed)));
        match chunk.batches.iter().find(|(id, ..)| *id == partition.0) {
            Some((_, events, batch)) => Part { identity, events: *events, batch: batch.clone() },
            None => Part { identity, events: 0, batch: Bytes::new() },
        }
    }

    async fn commit(&self, round: Round) -> Result<(), String> {
        let Round { chunks, parts, permits, .. } = round;
        self.writer.commit(parts).await?;
        for chunk in chunks {
            self.writer.report(&self.definition.topic, &chunk);
            let mut progress = lock(&self.progress);
            progress.partitions.entry(chunk.topic_partition).or_default().offset = chunk.end;
            progress.accepted += chunk.accepted();
            progress.rejected += chunk.rejected();
            if let Some(code) = chunk.rejection() {
                progress.last_rejection = Some(code.to_owned());
            }
        }
        drop(permits);
        Ok(())
    }

    fn note_partitions(&self, topic: &Topic, offsets: &Offsets) {
        let mut progress = lock(&self.progress);
        for partition in topic.partitions() {
            progress.partitions.entry(partition).or_default().offset = offsets.wanted(partition).start;
        }
    }

    /// `offset`: where the partition starts, if it was just added.
    fn note_end(&self, partition: i32, offset: u64, end: i64) {
        let mut progress = lock(&self.progress);
        let known = progress.partitions.entry(partition).or_insert(PartitionProgress { offset, end: None });
        known.end = u64::try_from(end).ok();
    }

    fn note_success(&self) {
        let mut progress = lock(&self.progress);
        progress.is_running = true;
        if progress.error.take().is_some() {
            tracing::info!(source = self.name, "the source has recovered");
        }
    }

    fn note_failure(&self, error: String) {
        let mut progress = lock(&self.progress);
        progress.is_running = false;
        if progress.error.as_ref() != Some(&error) {
            tracing::warn!(source = self.name, error, "cannot read the source; retrying");
        }
        progress.error = Some(error);
    }
}

/// Returns the offsets from `start` to the end of the first fetched batch. A corrupt header can claim any end.
fn first_batch(fetched: &FetchedPartition, start: u64) -> Range<u64> {
    let claimed = RecordBatch::claimed_next_offset(&fetched.records).filter(|end| *end <= fetched.high_watermark);
    start..claimed.and_then(|end| u64::try_from(end).ok()).unwrap_or(0).max(start + 1)
}

fn explain_unreadable(partition: i32, offsets: &Range<u64>, error: &records::Error) -> String {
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
async fn explain_gaps(topic: &mut Topic, offsets: &Offsets, partitions: &[i32]) -> Result<String, String> {
    let earliest = topic.offsets(Position::Earliest).await?;
    let ends = topic.offsets(Position::End).await?;
    let mut gaps = Vec::new();
    let mut missing: u64 = 0;
    for partition in partitions {
        let next = offsets.wanted(*partition).start;
        if let Some(end) = ends.get(partition).filter(|end| **end < next) {
            return Ok(format!(
                "partition {partition} ends at offset {end}, but was read up to {next}, so the topic was recreated or \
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
