//! The loop that reads one source. It works in *rounds*: one fetch from every leader, while the previous round is committed.
//!
//! The reader needs nothing that it cannot load again, so every failure has the same remedy: it starts over from the stored offsets.
//! It can also be dropped at any time.

use super::decode::{self, Chunk, Past};
use super::divergence::divergences;
use super::fields;
use super::stops::{
    explain_divergence, explain_gaps, explain_other_cluster, explain_other_topic, explain_unreadable, first_batch,
};
use super::topic::{Client, Leader, Topic};
use super::writer::Writer;
use crate::codec::{ErrorCode, FetchedPartition};
use crate::records;
use crate::values::{Mapper, SchemaId};
use cluster_base::environment::{Backoff, lock};
use futures::FutureExt as _;
use futures::future::{join, join_all};
use hourmark_ingest::{Confirmation, Permit};
use hourmark_model::format::{RecordCounts, RecordOrigin, SourceDefinition};
use hourmark_pull::{Cursor, Health, Offsets, Parts, Retries, StoredOffsets};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::time::Instant;

/// What a round fetches from all leaders together: some 50,000 uncompressed records.
const ROUND_BYTES: usize = 4 << 20;
/// What a round decompresses. Two rounds are in memory at a time.
const ROUND_DECOMPRESSED_BYTES: usize = 16 << 20;
/// How long a broker collects records for a reader that has caught up.
const FETCH_WAIT: Duration = Duration::from_millis(250);
/// The wait after a broker has withheld records. Kafka 3.6 and 3.7 cancel a read from tiered storage when the wait ends.
const SLOW_FETCH_WAIT: Duration = Duration::from_secs(10);
/// How soon added partitions are noticed.
const METADATA_INTERVAL: Duration = Duration::from_secs(10);
const RETRY_WAIT_MIN: Duration = Duration::from_millis(100);
const RETRY_WAIT_MAX: Duration = Duration::from_secs(5);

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
    cursor: Cursor,
    retries: Retries,
    counts: Mutex<RecordCounts>,
    /// The app of the last committed event of each topic partition.
    last_apps: Mutex<BTreeMap<i32, String>>,
    /// It outlasts a failure, so that its schemas still work while the registry is down.
    mapper: OnceLock<Result<Arc<Mapper>, String>>,
    writer: Arc<Writer>,
    /// [`Reader::retries`] has its health.
    progress: Mutex<Progress>,
}

/// What was fetched, and is not committed yet.
#[derive(Default)]
struct Round {
    chunks: Vec<Chunk>,
    parts: Parts,
    permits: Vec<Permit>,
    /// Whether more records can be fetched immediately.
    is_behind: bool,
    /// Whether a partition has unread records, but returned none.
    is_withheld: bool,
    /// Describes a partition whose leader lacks records that were read.
    diverged: Option<String>,
    /// The topic partitions that do not have the requested offset.
    out_of_range: Vec<i32>,
    /// Describes a batch that cannot be read.
    unreadable: Option<String>,
    /// The topic partitions that wait for a schema, each with its offset and the schema's ID.
    awaited_schemas: Vec<(i32, u64, SchemaId)>,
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
    pace: Pace,
}

/// What the previous round means for a fetch.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Pace {
    /// There was none, so the leaders must first be checked for divergence.
    First,
    Behind,
    Withheld,
    CaughtUp,
}

impl Pace {
    fn after(round: &Round) -> Pace {
        match round {
            Round { is_behind: true, .. } => Pace::Behind,
            Round { is_withheld: true, .. } => Pace::Withheld,
            _ => Pace::CaughtUp,
        }
    }

    fn wait(self) -> Duration {
        match self {
            Pace::First | Pace::Behind => Duration::ZERO,
            Pace::Withheld => SLOW_FETCH_WAIT,
            Pace::CaughtUp => FETCH_WAIT,
        }
    }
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
            cursor: Cursor::new(definition.id, writer.ranges.clone(), stored),
            retries: Retries::new(name, &writer.ranges.environment, Backoff::new(RETRY_WAIT_MIN, RETRY_WAIT_MAX)),
            definition,
            counts: Mutex::default(),
            last_apps: Mutex::default(),
            mapper: OnceLock::new(),
            writer,
            progress: Mutex::default(),
        }
    }

    /// Returns the definition that it reads.
    pub fn definition(&self) -> &SourceDefinition {
        &self.definition
    }

    /// Returns what stamps its ranges.
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    /// Counts the records that it has committed.
    pub fn counts(&self) -> RecordCounts {
        *lock(&self.counts)
    }

    /// Returns how far it is.
    pub fn progress(&self) -> Progress {
        let Health { is_running, error } = self.retries.health();
        Progress { is_running, error, ..lock(&self.progress).clone() }
    }

    /// Reads, and retries after every failure. Returns only if it must stop, with the reason.
    pub async fn run(&self) -> String {
        let offsets = || Vec::from_iter(self.progress().partitions.values().map(|partition| partition.offset));
        let stopped = self.retries.run(|| self.read().boxed(), offsets).await;
        stopped.unwrap_or_else(|crashed| format!("{crashed}, with --skip-to to pass the record"))
    }

    /// Reads only until all Hourmark partitions have the same records, so that the field mapping can change.
    pub async fn level(&self) -> Result<(), String> {
        let (mapper, mut topic) = self.open().await?;
        let mut offsets = self.load_offsets().await?;
        explain_other_topic(&topic, &offsets).map_or(Ok(()), Err)?;
        let mut pace = Pace::First;
        loop {
            topic.retain(|partition| !offsets.is_level(partition));
            if topic.partitions().is_empty() {
                return Ok(());
            }
            let mut round = self.fetch(&mut topic, &mapper, &mut offsets, pace).await;
            round.diverged.take().or(round.error.take()).map_or(Ok(()), Err)?;
            pace = Pace::after(&round);
            self.commit(round).await?;
        }
    }

    /// Reads from the stored offsets. Returns the reason to stop, or an error after which to start over.
    async fn read(&self) -> Result<String, String> {
        let (mapper, mut topic) = self.open().await?;
        if let Some(reason) = explain_other_cluster(&self.definition, &topic) {
            return Ok(reason);
        }
        let mut offsets = self.load_offsets().await?;
        if let Some(reason) = explain_other_topic(&topic, &offsets) {
            return Ok(reason);
        }
        self.note_partitions(&topic, &offsets);
        let mut refreshed = Instant::now();
        let mut round = self.fetch(&mut topic, &mapper, &mut offsets, Pace::First).await;
        if let Some(reason) = round.diverged.take() {
            return Ok(reason);
        }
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
                    self.retries.note_progress();
                }
                return Err(error);
            }
            let pace = Pace::after(&round);
            let (next, committed) = join(self.fetch(&mut topic, &mapper, &mut offsets, pace), self.commit(round)).await;
            committed?;
            round = next;
            self.retries.note_success();
            if refreshed.elapsed() >= METADATA_INTERVAL && round.error.is_none() {
                round.error = topic.refresh().await.err();
                refreshed = Instant::now();
            }
        }
    }

    async fn open(&self) -> Result<(Arc<Mapper>, Topic), String> {
        let SourceDefinition { brokers, topic, fields, exclude, .. } = &self.definition;
        let mapper = self.mapper.get_or_init(|| fields::mapper(&self.writer, fields, exclude).map(Arc::new)).clone()?;
        Ok((mapper, Topic::open(&self.writer.ranges.environment, brokers, &fields.credentials, topic).await?))
    }

    async fn load_offsets(&self) -> Result<Offsets, String> {
        self.cursor.load(&self.definition.start, &self.definition.counted).await
    }

    /// Fetches and decodes a round, and advances `offsets` past it.
    async fn fetch(&self, topic: &mut Topic, mapper: &Arc<Mapper>, offsets: &mut Offsets, pace: Pace) -> Round {
        let mut round = Round { error: topic.check_leaders().err(), ..Round::default() };
        let fetch =
            Fetch { client: &topic.client, mapper, offsets: &*offsets, leader_count: topic.leaders.len(), pace };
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
            round.is_withheld |= share.is_withheld;
            round.diverged = round.diverged.or(share.diverged);
            round.unreadable = round.unreadable.or(share.unreadable);
            round.error = round.error.or(share.error);
        }
        if !round.chunks.is_empty()
            && let Err(error) = topic.confirm_id().await
        {
            return Round { error: Some(error), ..Round::default() };
        }
        for chunk in &round.chunks {
            let origin = RecordOrigin { topic: topic.client.id, epoch: chunk.epoch };
            self.cursor.advance(offsets, (chunk.topic_partition, chunk.end), origin, &chunk.batches, &mut round.parts);
        }
        round
    }

    /// Returns one leader's share of a round, without parts.
    async fn fetch_from(&self, leader: &mut Leader, fetch: Fetch<'_>) -> Result<Round, String> {
        if fetch.pace == Pace::First
            && let Some(divergence) = divergences(leader, fetch.client, fetch.offsets).await?.first()
        {
            return Ok(Round { diverged: Some(explain_divergence(divergence)), ..Round::default() });
        }
        let mut wanted: BTreeMap<i32, Range<u64>> =
            leader.partitions.iter().map(|partition| (*partition, fetch.offsets.wanted(*partition))).collect();
        let starts: Vec<u64> = leader.partitions.iter().map(|partition| wanted[partition].start).collect();
        let fetched = leader.fetch(fetch.client, starts, ROUND_BYTES / fetch.leader_count, fetch.pace.wait()).await?;

        let mut round = Round::default();
        let mut permit = self.writer.ranges.intake.admit().map_err(|error| error.to_string())?;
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
            if partition.records.is_empty() {
                // A fetch that does not wait proves nothing.
                round.is_withheld |=
                    wanted.start.cast_signed() < partition.last_stable_offset && !fetch.pace.wait().is_zero();
            } else {
                readable.push((partition, wanted));
            }
        }
        if readable.is_empty() {
            return Ok(round);
        }
        let confirmation = self.writer.ranges.confirm_settings().await?;
        let budget_bytes = ROUND_DECOMPRESSED_BYTES / fetch.leader_count;
        let mut decoder = self.writer.decoder(fetch.mapper.clone(), self.definition.counted.clone(), budget_bytes);
        for (FetchedPartition { index, .. }, _) in &readable {
            let app = lock(&self.last_apps).get(index).cloned();
            decoder.pasts.insert(*index, Past { app, skipped: fetch.offsets.skipped(*index) });
        }
        let work = move |permit: &mut Permit| {
            catch_unwind(AssertUnwindSafe(|| {
                for (partition, wanted) in readable {
                    let (index, stable_offset) = (partition.index, partition.last_stable_offset);
                    let first_batch = first_batch(&partition, wanted.start);
                    match decoder.decode(partition, wanted.clone(), permit) {
                        Ok(chunks) => {
                            let end = chunks.last().map_or(wanted.start, |chunk| chunk.end);
                            round.is_behind |= end.cast_signed() < stable_offset;
                            round.chunks.extend(chunks);
                        }
                        Err(decode::Error::Schema(id)) => round.awaited_schemas.push((index, wanted.start, id)),
                        Err(decode::Error::Records(error)) => {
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
                round
            }))
        };
        // A panic of the decoder is a crash of this reader, and must not end the thread that all writes share.
        let (mut round, permit) =
            self.writer.ranges.intake.prepare(permit, work).await.unwrap_or_else(|panic| resume_unwind(panic));
        if round.chunks.iter().any(|chunk| chunk.values.has_spans()) {
            confirmation.check(Confirmation::ByMajority)?;
        }
        round.permits.push(permit);
        self.load_schemas(fetch.mapper, &mut round).await;
        Ok(round)
    }

    /// Fetches the schemas that a round has lacked. The next round then fetches their records again.
    async fn load_schemas(&self, mapper: &Mapper, round: &mut Round) {
        let mut tried = BTreeSet::new();
        for (partition, offset, id) in std::mem::take(&mut round.awaited_schemas) {
            if !tried.insert(id) {
                continue;
            }
            match self.writer.load_schema(mapper, &self.definition.fields, &self.definition.topic, id).await {
                Ok(()) => round.is_behind = true,
                Err(why) => {
                    let error = format!(
                        "the source waits for schema {id}: {why}. If only this record is wrong, skip it with `hourmark source resume \
                         {} --skip-to {partition}:{}`",
                        self.name,
                        offset + 1
                    );
                    round.error.get_or_insert(error);
                }
            }
        }
    }

    async fn commit(&self, round: Round) -> Result<(), String> {
        let Round { chunks, parts, permits, .. } = round;
        self.writer.ranges.commit(parts).await?;
        for chunk in chunks {
            self.writer.report(&self.name, &self.definition.topic, &chunk);
            *lock(&self.counts) += chunk.counts;
            lock(&self.last_apps).extend(chunk.last_app.clone().map(|app| (chunk.topic_partition, app)));
            let mut progress = lock(&self.progress);
            progress.partitions.entry(chunk.topic_partition).or_default().offset = chunk.end;
            progress.accepted += chunk.accepted();
            progress.rejected += chunk.counts.discarded;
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
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.writer.record_metrics.forget(&self.name);
    }
}
