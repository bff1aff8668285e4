//! Turns the fetched batches of a topic partition into batches of events, without control records and aborted transactions.

use crate::codec::{AbortedTransaction, FetchedPartition};
use crate::records::{self, RecordBatch};
use crate::values::{Mapper, NoteRoots, SchemaId, UnknownSchema, Values};
use bytes::Bytes;
use hourmark_ingest::{Intake, Permit, Source as _};
use hourmark_model::domain::{EventTime, TimeLimits};
use hourmark_model::format::{BATCH_BYTES_MAX, Batch, BatchBuilder, RecordCounts, WEIGHTED_BATCH_BYTES_MAX};
use hourmark_pull::{Destination, requests_in};
use hourmark_readers::{Batches, Reason, Rejections, Sink};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The values in a chunk, unless it is a single record. Their events fit into a batch, even if `{id}` makes all routes longer.
/// Large chunks are faster, because each chunk repeats the names of its apps and routes, and every replica looks them up.
const CHUNK_BYTES_MAX: usize = BATCH_BYTES_MAX / 4;
const WEIGHTED_CHUNK_BYTES_MAX: usize = WEIGHTED_BATCH_BYTES_MAX / 4;

/// Avro grows when it becomes JSON. After this much growth, the rest of a topic partition is fetched again.
const GROWTH_BYTES_MAX: usize = 16 << 20;

/// The events of consecutive offsets of a topic partition. A chunk starts where the previous one has ended.
pub struct Chunk {
    pub topic_partition: i32,
    /// The offset after its last one.
    pub end: u64,
    /// The leader epoch of the record batch in which it ends.
    pub epoch: Option<u32>,
    pub counts: RecordCounts,
    pub batches: Batches,
    pub rejections: Rejections,
    /// The app of the last event of the topic partition up to its end, if that is known.
    pub last_app: Option<String>,
    /// Kept for the sample of bad records.
    pub values: Values,
}

/// Why the first wanted record cannot be decoded.
#[derive(Debug)]
pub enum Error {
    Records(records::Error),
    /// It can be once this schema is fetched.
    Schema(SchemaId),
}

impl From<records::Error> for Error {
    fn from(error: records::Error) -> Error {
        Error::Records(error)
    }
}

/// Decodes the partitions of one response.
pub struct Decoder {
    pub mapper: Arc<Mapper>,
    pub note_roots: NoteRoots,
    pub destination: Destination,
    /// Decides whose outgoing calls are kept; `None` if the cluster stores none.
    pub calls: Option<Intake>,
    /// The limit for a decompressed record batch.
    pub batch_bytes_max: usize,
    /// No further record batch is read once this many decompressed bytes were. The rest is fetched again.
    pub budget_bytes: usize,
    /// By topic partition.
    pub pasts: BTreeMap<i32, Past>,
    pub builder: BatchBuilder,
}

/// What precedes the next chunk of a topic partition, and decides its losses.
#[derive(Default)]
pub struct Past {
    /// The app of the last event. A record that names no app and has no event beside it is this app's loss.
    pub app: Option<String>,
    /// The number of offsets that are skipped.
    pub skipped: u64,
}

/// The transactions that are aborted at the current offset. Source: KIP-98.
struct Aborted {
    /// Those that have not begun, the earliest last.
    upcoming: Vec<AbortedTransaction>,
    producers: BTreeSet<i64>,
}

impl Chunk {
    /// Returns the number of its events.
    pub fn accepted(&self) -> u64 {
        self.batches.iter().map(|(_, events, batch)| requests_in(*events, batch)).sum()
    }

    /// Returns the error code of one of its bad records.
    pub fn rejection(&self) -> Option<&'static str> {
        let of_line = self.rejections.listed.last().map(|(_, reason)| reason.code());
        of_line.or_else(|| self.values.unreadable().keys().next().map(|reason| reason.code()))
    }
}

impl Decoder {
    /// Decodes the `wanted` offsets, as far as they were fetched. `permit` grows by the memory of the chunks.
    ///
    /// An unreadable batch is an error only if no wanted offset precedes it, so that skipping it loses no other record.
    pub fn decode(
        &mut self,
        fetched: FetchedPartition,
        wanted: Range<u64>,
        permit: &mut Permit,
    ) -> Result<Vec<Chunk>, Error> {
        let FetchedPartition { index, aborted, records: mut bytes, .. } = fetched;
        let mut aborted = Aborted::new(aborted);
        let bytes_max = if self.mapper.layout().has_weights() { WEIGHTED_CHUNK_BYTES_MAX } else { CHUNK_BYTES_MAX };
        let mut chunks = Vec::new();
        let mut values = Values::new(self.mapper.clone());
        // `values` has the records of `start..end`.
        let mut start = wanted.start;
        let mut end = wanted.start;
        let mut epoch = None;
        let mut offsets_present = 0;
        let mut growth_bytes = 0;
        let mut read_batches = || -> Result<(), Error> {
            while end < wanted.end && self.budget_bytes > 0 {
                let Some(batch) = RecordBatch::take(&mut bytes)? else { break };
                let reserved = permit.bytes();
                let records = batch.decompress(self.batch_bytes_max, permit)?;
                let decompressed = permit.bytes() - reserved;
                self.budget_bytes = self.budget_bytes.saturating_sub(records.bytes());
                let earlier_epoch = std::mem::replace(&mut epoch, batch.leader_epoch);
                aborted.reach(&batch);
                let is_visible = !batch.is_control() && !aborted.contains(&batch);
                for (place, record) in records.iter().enumerate() {
                    let record = record.map_err(records::Error::Malformed)?;
                    if batch.is_control() && record.key.is_some_and(is_abort_marker) {
                        aborted.producers.remove(&batch.producer_id);
                    }
                    // A response starts with the whole batch that contains the requested offset.
                    let offset = u64::try_from(record.offset).ok().filter(|offset| (end..wanted.end).contains(offset));
                    offsets_present += u64::from(offset.is_some());
                    let Some(offset) = offset.filter(|_| is_visible) else { continue };
                    if start < offset && values.bytes() + record.value.map_or(0, <[u8]>::len) > bytes_max {
                        let full = std::mem::replace(&mut values, Values::new(self.mapper.clone()));
                        chunks.push(self.finish(index, offset, epoch, full, permit)?);
                        start = offset;
                    }
                    // The offsets before a record that must wait are done, so that the error names that record.
                    end = offset;
                    let plain_bytes = values.bytes() + record.value.map_or(0, <[u8]>::len);
                    if let Err(UnknownSchema(id)) = values.push_unhashed(&record) {
                        epoch = if place == 0 { earlier_epoch } else { epoch };
                        return Err(Error::Schema(id));
                    }
                    end = offset + 1;
                    growth_bytes += values.bytes().saturating_sub(plain_bytes);
                    if growth_bytes > GROWTH_BYTES_MAX {
                        return Ok(());
                    }
                }
                // Compaction may have removed the last records of the batch.
                end = u64::try_from(batch.next_offset()).unwrap_or(0).clamp(end, wanted.end);
                permit.shrink(decompressed as usize);
            }
            Ok(())
        };
        if let Err(error) = read_batches()
            && (end == wanted.start || matches!(error, Error::Records(records::Error::Overloaded(_))))
        {
            return Err(error);
        }
        self.budget_bytes = self.budget_bytes.saturating_sub(growth_bytes);
        if start < end {
            let mut last = self.finish(index, end, epoch, values, permit)?;
            last.counts.compacted = (end - wanted.start).saturating_sub(offsets_present);
            chunks.push(last);
        }
        Ok(chunks)
    }

    fn finish(
        &mut self,
        topic_partition: i32,
        end: u64,
        epoch: Option<u32>,
        values: Values,
        permit: &mut Permit,
    ) -> Result<Chunk, records::Error> {
        let Destination { limits, .. } = self.destination;
        let partition_of = self.destination.partition_of(topic_partition, end);
        let since = self.mapper.since.filter(|since| *since > limits.earliest);
        let limits = TimeLimits { earliest: since.unwrap_or(limits.earliest), ..limits };
        let calls = self.calls.as_ref().filter(|_| values.has_spans());
        let admits = |app: &str| calls.is_some_and(|intake| intake.admits_caller(app));
        let is_known = |app: &str| calls.is_some_and(|intake| intake.has_requests(app));
        let Past { app: previous_app, skipped } = self.pasts.remove(&topic_partition).unwrap_or_default();
        let read = |sink: &mut Sink<'_>| {
            if self.mapper.splits_environments {
                sink.split_environments();
            }
            values.read_into(sink, previous_app.as_deref());
            sink.lose_skipped(skipped);
        };
        let mut sink = self.destination.sink(&mut self.builder, limits, &partition_of);
        if calls.is_some() {
            sink.keep_calls(&admits, &is_known);
        }
        read(&mut sink);
        // The next chunks are decoded before this one is committed.
        if let Some(limit) = values.root_limit() {
            (self.note_roots)(limit, None);
        }
        let last_app = sink.last_app().or(previous_app.as_deref()).map(str::to_owned);
        let (mut batches, mut rejections) = encode(sink, since);
        let before_since = since.map_or(0, |_| forget(&mut rejections, Reason::TimestampOutOfRange));

        // Only a single record of very many lines can be this large. It must not block the records after it, so its events become losses.
        let fits = |(_, _, batch): &(u16, u32, Bytes)| batch.len() <= Batch::bytes_max(batch);
        if !batches.iter().all(fits) {
            let mut sink = self.destination.sink(&mut self.builder, limits, &partition_of);
            read(&mut sink);
            sink.clear();
            (batches, rejections) = encode(sink, since);
            batches.retain(fits);
            rejections.add_explained(1, Reason::InvalidBatch, "", "the record has too many events".to_owned());
        }
        self.pasts.insert(topic_partition, Past { app: last_app.clone(), skipped: 0 });
        let bytes = values.bytes() + batches.iter().map(|(_, _, batch)| batch.len()).sum::<usize>();
        permit.grow(bytes).map_err(records::Error::Overloaded)?;
        let counts = RecordCounts { before_since, ..values.counts(&rejections) };
        Ok(Chunk { topic_partition, end, epoch, counts, batches, rejections, last_app, values })
    }
}

impl Aborted {
    fn new(mut upcoming: Vec<AbortedTransaction>) -> Aborted {
        upcoming.sort_by_key(|transaction| Reverse(transaction.first_offset));
        Aborted { upcoming, producers: BTreeSet::new() }
    }

    /// Begins the transactions that start in or before a batch. Each lasts until its producer's abort marker.
    fn reach(&mut self, batch: &RecordBatch) {
        while let Some(transaction) = self.upcoming.pop_if(|next| next.first_offset < batch.next_offset()) {
            self.producers.insert(transaction.producer_id);
        }
    }

    fn contains(&self, batch: &RecordBatch) -> bool {
        batch.is_transactional() && self.producers.contains(&batch.producer_id)
    }
}

/// Encodes the events and the losses of a sink. What precedes `since`, which is a full hour, is left out on purpose and is no loss.
fn encode(mut sink: Sink<'_>, since: Option<EventTime>) -> (Batches, Rejections) {
    if let Some(since) = since {
        let losses = sink.take_losses().into_iter().filter(|(loss, _)| loss.minute.start() >= since);
        losses.for_each(|(loss, requests)| sink.lose(loss, requests));
    }
    Destination::finish(sink)
}

/// Removes the rejections that have this reason, and returns their number.
fn forget(rejections: &mut Rejections, reason: Reason) -> u64 {
    let count = rejections.tallies.extract_if(.., |(_, other), _| *other == reason).map(|(_, count)| count).sum();
    rejections.listed.retain(|(_, other)| *other != reason);
    rejections.count -= count;
    count
}

/// The key of a control record is a version and a type, of two bytes each.
fn is_abort_marker(key: &[u8]) -> bool {
    matches!(key, [_, _, 0, 0, ..])
}
