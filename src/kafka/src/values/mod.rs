//! Joins the values of records into one text, so that the readers can parse them in bulk.
//!
//! A value is one JSON object, or several with one on each line. If a single object lacks the app or the time, the record's key or
//! timestamp is added under the name of that field. The events of a record never depend on other records.

mod format;
mod mapper;
#[cfg(test)]
mod tests;

pub(crate) use format::Unreadable;
pub use mapper::Mapper;

use crate::records::Record;
use hourmark_ingest::intake::catching_panics;
use hourmark_ingest::{BodyHash, Error, Source};
use hourmark_model::domain::Event;
use hourmark_model::format::RecordCounts;
use hourmark_readers::{Rejections, Sink};
use std::collections::BTreeMap;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The bytes of a value that a sample shows.
pub(crate) const SAMPLE_BYTES_MAX: usize = 512;

/// The values of some records. A sink numbers their lines from 1.
#[derive(Debug)]
pub struct Values {
    mapper: Arc<Mapper>,
    /// Each line ends with a line feed.
    lines: Vec<u8>,
    line_count: u64,
    /// The number of the first line and the offset of each record that has lines.
    starts: Vec<(u64, i64)>,
    /// Covers keys and values, but no timestamps: some clients set them again for a retry.
    hash: u64,
    unreadable: BTreeMap<Unreadable, Skipped>,
    counts: RecordCounts,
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
            hash: 0,
            unreadable: BTreeMap::new(),
            counts: RecordCounts::default(),
        }
    }

    /// Adds a record. [`Source::bytes`] grows by at most the size of the value and of two added fields.
    pub fn push(&mut self, record: &Record<'_>) {
        let value = record.value.unwrap_or_default();
        self.hash = xxh3_64_with_seed(value, xxh3_64_with_seed(record.key.unwrap_or_default(), self.hash));
        self.push_unhashed(record);
    }

    /// Like [`Values::push`] for a record that is identified by its offset. The values must not be submitted as a [`Source`].
    pub(crate) fn push_unhashed(&mut self, record: &Record<'_>) {
        let value = record.value.unwrap_or_default();
        match format::text_of(value) {
            Ok(text) => self.push_text(text, record),
            Err(reason) => {
                let first = || Skipped { count: 0, first_offset: record.offset, first_value: sample(value).to_vec() };
                self.unreadable.entry(reason).or_insert_with(first).count += 1;
            }
        }
    }

    /// Gives `sink` the event or the rejection of each line.
    pub fn read_into(&self, sink: &mut Sink<'_>) {
        self.mapper.layout().read(&self.lines, sink);
    }

    /// Calls `each` with every event and the name of its route.
    pub(crate) fn for_each_event(&self, each: impl FnMut(&Event<'_>, &str)) {
        self.mapper.layout().for_each_named(&self.lines, each);
    }

    /// Counts the records. `rejections` are those of a sink that has read only these values.
    pub(crate) fn counts(&self, rejections: &Rejections) -> RecordCounts {
        let unreadable: u64 = self.unreadable.values().map(|skipped| skipped.count).sum();
        RecordCounts { read: self.line_count + unreadable, discarded: rejections.count + unreadable, ..self.counts }
    }

    /// Returns the records that have no lines, because their values are not text.
    pub(crate) fn unreadable(&self) -> &BTreeMap<Unreadable, Skipped> {
        &self.unreadable
    }

    /// Returns the offset of the record that has this line, and the start of the line.
    pub(crate) fn line(&self, number: u64) -> Option<(i64, &[u8])> {
        let record = self.starts.partition_point(|(first, _)| *first <= number).checked_sub(1)?;
        let mut line_starts = [0].into_iter().chain(memchr::memchr_iter(b'\n', &self.lines).map(|end| end + 1));
        let rest = &self.lines[line_starts.nth(usize::try_from(number - 1).ok()?)?..];
        Some((self.starts[record].1, sample(&rest[..memchr::memchr(b'\n', rest)?])))
    }

    fn push_text(&mut self, text: &[u8], record: &Record<'_>) {
        self.starts.push((self.line_count + 1, record.offset));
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
        self.lines.len() + size_of_val(&self.starts[..])
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        hash.update(&self.hash.to_le_bytes());
        catching_panics(|| {
            self.read_into(sink);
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
