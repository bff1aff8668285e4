//! Reads several segments as one merged segment, without the erased data. All calls block.

use super::cursor::{Cursor, damage_among};
use super::file::{Files, SegmentWriter};
use super::list::{Buckets, Listed};
use super::summation::known_checksum;
use crate::error::Error;
use hourmark_model::domain::SketchConfig;
use hourmark_model::segment::{Bucket, Checksum, Chunk, Entries, Merger, SeriesKey};

/// A step merges whole apps until it has read this many bytes, which takes about a millisecond.
const STEP_BYTES: usize = 128 << 10;

/// Merges segments of one bucket, step by step. A merge must not be used after an error.
pub struct Merge {
    cursors: Vec<Cursor>,
    has_begun: bool,
    entries: Entries,
    merger: Merger,
}

/// Merges segments into a new file.
pub struct MergeToFile {
    merge: Merge,
    writer: SegmentWriter,
}

/// Reads all buckets of a list, each as one segment.
pub struct AllEntries {
    sketch: SketchConfig,
    /// The buckets that have not been started yet. Finished buckets are released, so that their files can be removed.
    buckets: Buckets,
    begun: Option<(Bucket, Merge)>,
    splitter: Merger,
}

impl Merge {
    /// Begins to merge these segments.
    pub fn new(bucket: Bucket, inputs: &[Listed], sketch: &SketchConfig) -> Merge {
        let cursors = inputs.iter().map(|listed| Cursor::new(bucket, listed.clone())).collect();
        Merge { cursors, has_begun: false, entries: Entries::default(), merger: Merger::new(sketch) }
    }

    /// Calls `out` for the next entries. Returns false if there were none left.
    pub fn step(&mut self, out: &mut dyn FnMut(SeriesKey<'_>, Chunk<'_>)) -> Result<bool, Error> {
        if !std::mem::replace(&mut self.has_begun, true) {
            self.cursors.iter_mut().try_for_each(|cursor| cursor.seek(&[]))?;
        }
        let (mut app, mut bytes) = (Vec::new(), 0);
        while bytes < STEP_BYTES
            && let Some(first) = self.cursors.iter().filter_map(|cursor| Some(cursor.entry()?.0)).min()
        {
            // Merge one whole app at a time, because the minutes of its routes may also count in the app's own series.
            app.clear();
            app.extend_from_slice(first.whole_app().0);
            for cursor in &mut self.cursors {
                while let Some((key, chunk)) = cursor.entry().filter(|(key, _)| key.0.starts_with(&app)) {
                    self.entries.push(key, chunk, cursor.erased(key));
                    if let Some((copy, left)) = cursor.left_to_app(key, chunk) {
                        self.entries.push(key.whole_app(), Chunk(&copy), !left);
                    }
                    cursor.advance()?;
                }
            }
            bytes += self.entries.bytes();
            self.merger.merge(&mut self.entries, out).map_err(|error| damage_among(&self.cursors, &error))?;
        }
        Ok(bytes > 0)
    }
}

impl MergeToFile {
    /// Returns whether the result has begun to take disk space.
    pub fn has_written(&self) -> bool {
        self.writer.has_written()
    }

    /// Begins to merge these segments.
    pub fn new(files: &Files, bucket: Bucket, inputs: &[Listed], sketch: &SketchConfig) -> MergeToFile {
        MergeToFile { merge: Merge::new(bucket, inputs, sketch), writer: files.writer(bucket) }
    }

    /// Merges and writes some entries. Returns false if there were none left.
    pub fn step(&mut self) -> Result<bool, Error> {
        let has_read = self.merge.step(&mut |key, chunk| self.writer.push(key, chunk))?;
        self.writer.write_full()?;
        Ok(has_read)
    }

    /// Does all remaining steps, and returns the writer, which has yet to be finished.
    pub fn complete(mut self) -> Result<SegmentWriter, Error> {
        while self.step()? {}
        Ok(self.writer)
    }
}

impl AllEntries {
    /// Begins to read these segments.
    pub fn new(buckets: Buckets, sketch: &SketchConfig) -> AllEntries {
        AllEntries { sketch: sketch.clone(), buckets, begun: None, splitter: Merger::new(sketch) }
    }

    /// Returns the buckets that have not been started yet.
    pub fn buckets(&self) -> &Buckets {
        &self.buckets
    }

    /// Calls `is_skipped` for each remaining bucket whose checksum is known, and leaves the bucket out if the call returns true.
    pub fn skip_known(&mut self, mut is_skipped: impl FnMut(Bucket, Checksum) -> bool) {
        self.buckets.retain(|bucket, all| !known_checksum(all).is_some_and(|checksum| is_skipped(*bucket, checksum)));
    }

    /// Leaves out the exemplars.
    pub fn skip_exemplars(&mut self) {
        self.buckets.retain(|bucket, _| !bucket.has_exemplars());
    }

    /// Calls `out` for the next entries, ascending by bucket and key. Returns false if there were none left.
    ///
    /// A chunk larger than `bytes_max` is split by its windows, so a key can occur several times.
    pub fn step(
        &mut self,
        bytes_max: usize,
        out: &mut dyn FnMut(Bucket, SeriesKey<'_>, Chunk<'_>),
    ) -> Result<bool, Error> {
        if self.begun.is_none() {
            self.begun = self.buckets.pop_first().map(|(bucket, all)| (bucket, Merge::new(bucket, &all, &self.sketch)));
        }
        let Some((bucket, merge)) = &mut self.begun else { return Ok(false) };
        let mut split = Ok(());
        let has_read = merge.step(&mut |key, chunk| {
            if split.is_ok() {
                split = self.splitter.split(chunk, bytes_max, &mut |piece| out(*bucket, key, piece));
            }
        })?;
        split.map_err(|error| damage_among(&merge.cursors, &error))?;
        if !has_read {
            self.begun = None;
        }
        Ok(true)
    }
}
