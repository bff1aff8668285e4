//! Writes a whole partition's routes and minutes to new files, for a snapshot or a conversion. All calls block.

use super::file::{Files, SegmentWriter};
use super::list::{Buckets, Listed};
use crate::error::Error;
use crate::state::breakdowns::BreakdownTotals;
use hourmark_model::domain::{Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, Checksummer, Chunk, Entries, Merger, SeriesKey};

/// Accepts checked entries in ascending order of bucket and key. Dropping an unfinished loader removes its files.
pub struct Loader {
    files: Files,
    merger: Merger,
    checksummer: Checksummer,
    /// The entries of the current app.
    entries: Entries,
    writer: Option<(Bucket, SegmentWriter)>,
    written: Buckets,
    /// The totals of the data that was added as rollups.
    converted: BreakdownTotals,
}

impl Loader {
    /// Returns an empty loader.
    pub fn new(files: &Files, sketch: &SketchConfig) -> Loader {
        Loader {
            files: files.clone(),
            merger: Merger::new(sketch),
            checksummer: Checksummer::new(sketch),
            entries: Entries::default(),
            writer: None,
            written: Buckets::new(),
            converted: BreakdownTotals::default(),
        }
    }

    /// Adds a chunk.
    pub fn add_chunk(&mut self, bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Result<(), Error> {
        self.go_to(bucket, key)?;
        self.entries.push(key, chunk, 0);
        Ok(())
    }

    /// Adds the rollup of one window. Fails with [`Error::Snapshot`] if the rollup is inconsistent.
    pub fn add_rollup(
        &mut self,
        bucket: Bucket,
        key: SeriesKey<'_>,
        window: usize,
        rollup: &Rollup,
    ) -> Result<(), Error> {
        self.go_to(bucket, key)?;
        let chunk = self.merger.chunk_of([(window, rollup)]).ok_or_else(|| invalid("a rollup contradicts itself"))?;
        self.converted.add(bucket, self.checksummer.check(bucket, key, chunk).map_err(invalid)?);
        self.entries.push(key, chunk, 0);
        Ok(())
    }

    /// Makes the files durable, and returns them with the totals of the data that was added as rollups.
    pub fn finish(mut self) -> Result<(Buckets, BreakdownTotals), Error> {
        self.end_bucket()?;
        if !self.written.is_empty() {
            self.files.sync()?;
        }
        Ok((std::mem::take(&mut self.written), std::mem::take(&mut self.converted)))
    }

    fn go_to(&mut self, bucket: Bucket, key: SeriesKey<'_>) -> Result<(), Error> {
        if self.writer.as_ref().is_none_or(|(last, _)| *last != bucket) {
            self.end_bucket()?;
            self.writer = Some((bucket, self.files.writer(bucket)));
        } else if self.entries.last_key().is_some_and(|last| last.whole_app() != key.whole_app()) {
            self.end_app()?;
        }
        Ok(())
    }

    fn end_app(&mut self) -> Result<(), Error> {
        let Some((_, writer)) = &mut self.writer else { return Ok(()) };
        self.merger.merge(&mut self.entries, &mut |key, chunk| writer.push(key, chunk)).map_err(invalid)?;
        Ok(writer.write_full()?)
    }

    fn end_bucket(&mut self) -> Result<(), Error> {
        self.end_app()?;
        if let Some((bucket, writer)) = self.writer.take()
            && let Some(segment) = writer.finish_in_row_if_small()?
        {
            self.written.insert(bucket, vec![Listed::new(segment)]);
        }
        Ok(())
    }
}

impl Drop for Loader {
    fn drop(&mut self) {
        discard(&self.files, &self.written);
    }
}

/// Removes files that no row has ever listed.
pub fn discard(files: &Files, buckets: &Buckets) {
    for number in buckets.values().flatten().filter_map(|listed| listed.segment.number()) {
        // If this fails, the next start finds that no list has the file.
        let _ = files.remove(number);
    }
}

fn invalid(what: impl ToString) -> Error {
    Error::Snapshot(what.to_string())
}
