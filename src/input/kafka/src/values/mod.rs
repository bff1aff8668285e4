//! Joins the values of records into one text, so that the readers can parse them in bulk.
//!
//! A value has one or several JSON objects or lines of a log. Avro becomes JSON first, and OTLP exports are kept apart for their own reader.
//! If a single object lacks the app or the time, the record's key or timestamp is added under the name of that field. The events of a
//! record never depend on other records, except that a sampled root vouches for the weights of other spans.

mod avro;
mod format;
mod mapper;
mod schemas;
#[cfg(test)]
mod tests;

pub(crate) use format::Unreadable;
pub use mapper::{Mapper, NoteRoots, SpanRules};
pub use schemas::{Schema, SchemaId};
pub(crate) use schemas::{Schemas, UnknownSchema};

use crate::records::Record;
use hourmark_ingest::intake::{Content, catching_panics};
use hourmark_ingest::{BodyHash, Error, Source};
use hourmark_model::domain::{Details, Event, EventTime, WeightLimit};
use hourmark_model::format::{Batch, BatchBuilder, Detail, Overflow, RecordCounts};
use hourmark_otlp::{Encoding, read_exports};
use hourmark_readers::{Rejections, Sink};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The bytes of a value that a sample shows.
pub(crate) const SAMPLE_BYTES_MAX: usize = 512;

/// The values of some records. A sink numbers their lines from 1, and then their exports.
pub struct Values {
    mapper: Arc<Mapper>,
    /// Each line ends with a line feed.
    lines: Vec<u8>,
    line_count: u64,
    /// The number of the first line and the offset of each record that has lines.
    starts: Vec<(u64, i64)>,
    exports: Vec<Export>,
    export_bytes: usize,
    /// What the sampled roots of the exports vouch for, once they have been read.
    root_limit: OnceLock<Option<WeightLimit>>,
    /// The schema of the last value that had one, so that most values take no lock.
    schema: Option<(SchemaId, Arc<Schema>)>,
    /// Scratch memory.
    json: Vec<u8>,
    /// Covers keys and values, but no timestamps: some clients set them again for a retry.
    hash: u64,
    unreadable: BTreeMap<Unreadable, Skipped>,
    /// How many of these records, apart from tombstones, follow each number of lines and exports.
    lost: BTreeMap<usize, u64>,
    /// The first timestamp that a record has.
    time: Option<EventTime>,
    counts: RecordCounts,
}

/// A record with spans.
struct Export {
    offset: i64,
    body: Vec<u8>,
    encoding: Encoding,
}

/// The records that were skipped for one reason.
#[derive(Debug)]
pub(crate) struct Skipped {
    pub(crate) count: u64,
    pub(crate) first_offset: i64,
    pub(crate) first_value: Vec<u8>,
}

impl Values {
    /// Creates an empty list.
    pub fn new(mapper: Arc<Mapper>) -> Values {
        Values {
            mapper,
            lines: Vec::new(),
            line_count: 0,
            starts: Vec::new(),
            exports: Vec::new(),
            export_bytes: 0,
            root_limit: OnceLock::new(),
            schema: None,
            json: Vec::new(),
            hash: 0,
            unreadable: BTreeMap::new(),
            lost: BTreeMap::new(),
            time: None,
            counts: RecordCounts::default(),
        }
    }

    /// Adds a record. [`Source::bytes`] grows by at most the size of the value and of two added fields.
    pub fn push(&mut self, record: &Record<'_>) {
        let value = record.value.unwrap_or_default();
        self.hash = xxh3_64_with_seed(value, xxh3_64_with_seed(record.key.unwrap_or_default(), self.hash));
        self.note_time(record);
        self.push_without_schema(value, record);
    }

    /// Like [`Values::push`] for a record that is identified by its offset. The values must not be submitted as a [`Source`].
    /// After an error, nothing was added.
    pub(crate) fn push_unhashed(&mut self, record: &Record<'_>) -> Result<(), UnknownSchema> {
        let value = record.value.unwrap_or_default();
        self.note_time(record);
        let found = self
            .mapper
            .schemas
            .as_ref()
            .and_then(|schemas| Some((schemas, SchemaId::of(record.value?, record.headers)?)));
        let Some((schemas, (id, payload))) = found else {
            self.push_without_schema(value, record);
            return Ok(());
        };
        let schema = match self.schema.take() {
            Some((last, schema)) if last == id => schema,
            _ => schemas.get(id)?,
        };
        let mut scratch = std::mem::take(&mut self.json);
        match schema.json_of(payload, &mut scratch) {
            Ok(json) => self.push_text(json, record),
            Err(reason) => self.skip(reason, value, record),
        }
        self.json = scratch;
        self.schema = Some((id, schema));
        Ok(())
    }

    /// Gives `sink` the event or the rejection of each line and span, and the loss of each unreadable record. `previous_app` is that of
    /// the last event before these records, if it is known.
    pub fn read_into(&self, sink: &mut Sink<'_>, previous_app: Option<&str>) {
        sink.assume_neighbor(previous_app.or(self.mapper.fixed_app.as_deref()).unwrap_or_default(), self.time);
        self.mapper.layout().read(&self.lines, sink);
        self.read_exports_into(sink);
        self.lost.iter().for_each(|(before, records)| sink.lose_unreadable(*records, *before));
    }

    /// Calls `each` with every event and the name of its route.
    pub(crate) fn for_each_event(&self, mut each: impl FnMut(&Event<'_>, &str)) {
        self.mapper.layout().for_each_named(&self.lines, &mut each);
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        self.read_exports_into(&mut sink);
        let (batches, _) = sink.finish();
        for batch in batches.iter().filter_map(|(_, _, bytes)| Batch::decode(bytes).ok()) {
            batch.for_each_app_with_labels(|app_id, events, details, _| {
                for (place, &(time, stored)) in events.iter().enumerate() {
                    let Detail { route, outcome, weight } = details.get(place).copied().unwrap_or_default();
                    let route = (route as usize).checked_sub(1).map_or("", |index| batch.routes()[index]);
                    each(
                        &Event::of_stored(app_id, time, stored, Details { method: "", route, outcome, weight }),
                        route,
                    );
                }
            });
        }
    }

    /// Returns the lines that the layout gets.
    pub(crate) fn lines(&self) -> &[u8] {
        &self.lines
    }

    /// Returns whether any value is an OTLP export.
    pub(crate) fn has_spans(&self) -> bool {
        !self.exports.is_empty()
    }

    /// Returns what the sampled roots among its spans vouch for. They must have been read.
    pub(crate) fn root_limit(&self) -> Option<WeightLimit> {
        self.root_limit.get().copied().flatten()
    }

    /// Counts the records. `rejections` are those of a sink that has read only these values.
    pub(crate) fn counts(&self, rejections: &Rejections) -> RecordCounts {
        let unreadable: u64 = self.unreadable.values().map(|skipped| skipped.count).sum();
        let discarded = rejections.count + unreadable;
        // An export counts as one record, but each of its spans can be discarded.
        let read = discarded.max(self.line_count + self.exports.len() as u64 + unreadable);
        RecordCounts { read, discarded, ..self.counts }
    }

    /// Returns the records that have no lines, because their values are not text.
    pub(crate) fn unreadable(&self) -> &BTreeMap<Unreadable, Skipped> {
        &self.unreadable
    }

    /// Returns the offset of the first bad record, and what is wrong with it. Tombstones are sent on purpose, and are left out.
    /// `rejections` are those of a sink that has read only these values.
    pub(crate) fn first_bad_record(&self, rejections: &Rejections) -> Option<(i64, String)> {
        let unreadable = self.unreadable.iter().filter(|(reason, _)| **reason != Unreadable::Empty);
        let unreadable = unreadable.map(|(reason, skipped)| (skipped.first_offset, reason.message().to_owned()));
        let first_line = rejections.listed.first();
        let invalid =
            first_line.and_then(|&(line, reason)| Some((self.line(line)?.0, rejections.message(line, reason))));
        unreadable.chain(invalid).min()
    }

    /// Returns the offset of the record that has this line, and the start of the line.
    pub(crate) fn line(&self, number: u64) -> Option<(i64, &[u8])> {
        if let Some(index) = number.checked_sub(self.line_count + 1) {
            return self.exports.get(usize::try_from(index).ok()?).map(|export| (export.offset, sample(&export.body)));
        }
        let record = self.starts.partition_point(|(first, _)| *first <= number).checked_sub(1)?;
        let mut line_starts = [0].into_iter().chain(memchr::memchr_iter(b'\n', &self.lines).map(|end| end + 1));
        let rest = &self.lines[line_starts.nth(usize::try_from(number - 1).ok()?)?..];
        Some((self.starts[record].1, sample(&rest[..memchr::memchr(b'\n', rest)?])))
    }

    fn read_exports_into(&self, sink: &mut Sink<'_>) {
        if let Some(rules) = self.mapper.span_rules.as_ref().filter(|_| self.has_spans()) {
            let numbered = (self.line_count + 1..).zip(&self.exports);
            let bodies = numbered.map(|(number, export)| (number, &export.body[..], export.encoding));
            let limit = read_exports(bodies, &rules(), sink);
            self.root_limit.get_or_init(|| limit);
        }
    }

    fn push_without_schema(&mut self, value: &[u8], record: &Record<'_>) {
        if let Some(encoding) = format::encoding_of_spans(value).filter(|_| self.mapper.span_rules.is_some()) {
            self.export_bytes += value.len() + size_of::<Export>();
            return self.exports.push(Export { offset: record.offset, body: value.to_vec(), encoding });
        }
        match format::text_of(value) {
            Ok(text) => self.push_text(text, record),
            Err(Unreadable::Binary | Unreadable::Protobuf) if self.mapper.reads_logs && format::is_log(value) => {
                self.push_text(value.trim_ascii(), record);
            }
            Err(reason) => self.skip(reason, value, record),
        }
    }

    fn skip(&mut self, reason: Unreadable, value: &[u8], record: &Record<'_>) {
        let first = || Skipped { count: 0, first_offset: record.offset, first_value: sample(value).to_vec() };
        self.unreadable.entry(reason).or_insert_with(first).count += 1;
        if reason != Unreadable::Empty {
            *self.lost.entry(self.line_count as usize + self.exports.len()).or_default() += 1;
        }
    }

    fn note_time(&mut self, record: &Record<'_>) {
        if self.time.is_none() && record.timestamp_ms > 0 {
            self.time = Some(EventTime(record.timestamp_ms.unsigned_abs()));
        }
    }

    fn push_element(&mut self, element: &[u8]) {
        self.line_count += 1;
        self.mapper.count_missing_fields(element, &mut self.counts);
        self.lines.extend(element.iter().map(|byte| if *byte == b'\n' { b' ' } else { *byte }));
        self.lines.push(b'\n');
    }

    fn push_text(&mut self, text: &[u8], record: &Record<'_>) {
        self.starts.push((self.line_count + 1, record.offset));
        // A line of a log can begin with a bracket too.
        if matches!(text, [b'[', .., b']'])
            && self.mapper.opens_arrays
            && let Ok(elements) = serde_json::from_slice::<Vec<&RawValue>>(text)
        {
            return elements.into_iter().for_each(|element| self.push_element(element.get().as_bytes()));
        }
        self.line_count += 1;
        let start = self.lines.len();
        self.lines.extend_from_slice(text);
        match memchr::memchr(b'\n', text) {
            None => self.mapper.add_missing_fields(&mut self.lines, start, record, &mut self.counts),
            Some(end) if text[..end].trim_ascii_end().ends_with(b"}") && is_object(&text[end..]) => {
                self.line_count += memchr::memchr_iter(b'\n', text).count() as u64;
                for line in text.split(|byte| *byte == b'\n') {
                    self.mapper.count_missing_fields(line.trim_ascii(), &mut self.counts);
                }
            }
            Some(_) if self.mapper.reads_logs && serde_json::from_slice::<&RawValue>(text).is_err() => {
                self.line_count += memchr::memchr_iter(b'\n', text).count() as u64;
            }
            // One object that is formatted for people.
            Some(_) => {
                memchr::memchr_iter(b'\n', text).for_each(|at| self.lines[start + at] = b' ');
                self.mapper.add_missing_fields(&mut self.lines, start, record, &mut self.counts);
            }
        }
        self.lines.push(b'\n');
    }
}

impl Source for Values {
    fn bytes(&self) -> usize {
        self.lines.len() + size_of_val(&self.starts[..]) + self.export_bytes
    }

    fn overflow(&self) -> Overflow {
        // Most clients drop a rejected batch instead of dividing it.
        Overflow::Merge
    }

    fn content(&self) -> Content {
        if self.has_spans() { Content::RequestsAndCalls } else { Content::Requests }
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        hash.update(&self.hash.to_le_bytes());
        catching_panics(|| {
            self.read_into(sink, None);
            Ok(())
        })
    }
}

fn is_object(text: &[u8]) -> bool {
    text.trim_ascii_start().starts_with(b"{")
}

fn sample(value: &[u8]) -> &[u8] {
    &value[..value.len().min(SAMPLE_BYTES_MAX)]
}
