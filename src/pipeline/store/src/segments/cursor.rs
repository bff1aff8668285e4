//! Cursors that read the entries of segments in key order. All calls block.

use super::list::{Buckets, Listed};
use crate::error::Error;
use hourmark_model::format;
use hourmark_model::segment::{Bucket, Chunk, PageReader, SeriesKey, WindowSet};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

/// A position in one segment. Seeking forward is cheap, and reads each page at most once.
pub struct Cursor {
    bucket: Bucket,
    listed: Listed,
    page: usize,
    /// `None` before the first seek, and at the end.
    reader: Option<PageReader>,
    /// No entry lies between this key and the position. `None` before the first seek.
    passed: Option<Vec<u8>>,
}

/// Cursors in all segments of one version of the list. The cursors of a bucket are opened when the bucket is first needed.
pub struct Cursors {
    buckets: Arc<Buckets>,
    open: BTreeMap<Bucket, Vec<Cursor>>,
}

/// A callback that gets the key and the chunk of an entry, and the wanted windows that are not erased.
pub type Visit<'a> = dyn FnMut(SeriesKey<'_>, Chunk<'_>, WindowSet) -> Result<(), format::Error> + 'a;

impl Cursor {
    /// Returns a cursor that has no position yet.
    pub fn new(bucket: Bucket, listed: Listed) -> Cursor {
        Cursor { bucket, listed, page: 0, reader: None, passed: None }
    }

    /// Returns the entry at the cursor's position; `None` at the end.
    #[inline]
    pub fn entry(&self) -> Option<(SeriesKey<'_>, Chunk<'_>)> {
        self.reader.as_ref().map(|reader| (reader.key(), reader.chunk()))
    }

    /// Returns the erased windows of a series.
    #[inline]
    pub fn erased(&self, key: SeriesKey<'_>) -> WindowSet {
        self.listed.erased(self.bucket, key)
    }

    /// Returns the windows of a chunk that are erased in its series but still count in the app, together with a copy of the chunk to use
    /// under the app's key. Returns `None` if there are no such windows.
    #[inline]
    pub fn left_to_app(&self, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Option<(Vec<u8>, WindowSet)> {
        if self.listed.tombstones.is_empty() || !chunk.counts_in_app() {
            return None;
        }
        let hiding = self.listed.tombstones.iter().filter(|tombstone| !tombstone.keeps_app_minutes);
        let left = hiding.fold(self.erased(key), |left, tombstone| left & !tombstone.hidden_windows(self.bucket, key));
        (left != 0).then(|| {
            let mut copy = Vec::new();
            chunk.copy_apart(&mut copy);
            (copy, left)
        })
    }

    /// Moves to the first entry whose key is not below `key`.
    pub fn seek(&mut self, key: &[u8]) -> Result<(), Error> {
        let segment = &self.listed.segment;
        // Use the index for a backward seek, or if the key is in a later page. Otherwise scan forward, to avoid rereading the page.
        let is_ahead = self.passed.as_deref().is_some_and(|passed| passed < key);
        if !is_ahead || (self.reader.is_some() && segment.first_key(self.page + 1).is_some_and(|next| next <= key)) {
            self.open_page(segment.page_of(key))?;
            self.passed = Some(if self.page == 0 { Vec::new() } else { self.key().to_vec() });
        }
        while self.reader.is_some() && self.key() < key {
            self.advance()?;
        }
        Ok(())
    }

    /// Moves to the next entry.
    #[inline]
    pub fn advance(&mut self) -> Result<(), Error> {
        let (Some(reader), Some(passed)) = (&mut self.reader, &mut self.passed) else { return Ok(()) };
        passed.clear();
        passed.extend_from_slice(reader.key().0);
        match reader.advance() {
            Ok(true) => Ok(()),
            Ok(false) => self.open_page(self.page + 1),
            Err(error) => Err(self.damaged(error)),
        }
    }

    /// Like [`Cursors::visit`], in this segment.
    #[inline]
    pub fn visit(
        &mut self,
        windows: WindowSet,
        from: &[u8],
        is_wanted: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        each: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.seek(from)?;
        self.visit_from_here(windows, is_wanted, each)
    }

    /// Like [`Cursor::visit`], but starts at the current position.
    #[inline]
    pub fn visit_from_here(
        &mut self,
        windows: WindowSet,
        is_wanted: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        each: &mut Visit<'_>,
    ) -> Result<(), Error> {
        while let Some((key, chunk)) = self.entry().filter(|(key, chunk)| is_wanted(*key, *chunk)) {
            if let Some((copy, left)) = self.left_to_app(key, chunk) {
                each(key.whole_app(), Chunk(&copy), windows & left).map_err(|error| self.damaged(error))?;
            }
            let windows = windows & !self.erased(key);
            if windows != 0 {
                each(key, chunk, windows).map_err(|error| self.damaged(error))?;
            }
            self.advance()?;
        }
        Ok(())
    }

    /// Returns the cursor's segment.
    pub fn listed(&self) -> &Listed {
        &self.listed
    }

    /// Returns the error for an unreadable chunk of the cursor's segment.
    pub fn damaged(&self, error: impl Display) -> Error {
        self.listed.segment.damaged(error)
    }

    fn key(&self) -> &[u8] {
        self.reader.as_ref().map_or(&[], |reader| reader.key().0)
    }

    fn open_page(&mut self, page: usize) -> Result<(), Error> {
        let segment = &self.listed.segment;
        // After an error the position is unknown, so the next seek has to start from the index.
        let reader = (page < segment.pages()).then(|| segment.read(page)).transpose();
        self.reader = reader.inspect_err(|_| self.passed = None)?;
        self.page = page;
        Ok(())
    }
}

/// Returns the error for chunks that pass the checksums of their pages, but cannot be added up. Any of the segments may be at fault.
pub fn damage_among(cursors: &[Cursor], error: &format::Error) -> Error {
    let blamed = cursors.iter().min_by_key(|cursor| cursor.listed.is_run()).expect("the chunks came from a cursor");
    blamed.damaged(format!("{error}, in this or another segment of its bucket"))
}

impl Cursors {
    /// Returns cursors in these segments.
    pub fn new(buckets: Arc<Buckets>) -> Cursors {
        Cursors { buckets, open: BTreeMap::new() }
    }

    /// Returns further cursors in the same segments, which have no positions yet.
    pub fn fork(&self) -> Cursors {
        Cursors::new(Arc::clone(&self.buckets))
    }

    /// Returns whether a bucket has segments.
    pub fn has(&self, bucket: Bucket) -> bool {
        self.buckets.contains_key(&bucket)
    }

    /// Returns the buckets that have segments, ascending.
    pub fn buckets(&self) -> impl Iterator<Item = Bucket> {
        self.buckets.keys().copied()
    }

    /// Returns the cursors in the segments of a bucket.
    pub fn of(&mut self, bucket: Bucket) -> &mut [Cursor] {
        let Some(all) = self.buckets.get(&bucket) else { return &mut [] };
        self.open
            .entry(bucket)
            .or_insert_with(|| all.iter().map(|listed| Cursor::new(bucket, listed.clone())).collect())
    }

    /// Visits the entries whose keys have a prefix, in each segment of a bucket.
    pub fn visit_prefix(
        &mut self,
        windows: (Bucket, WindowSet),
        prefix: &[u8],
        each: &mut Visit<'_>,
    ) -> Result<(), Error> {
        self.visit(windows, prefix, |key, _| key.0.starts_with(prefix), each)
    }

    /// Visits the entries from the key `from` on, in each segment of a bucket, as long as `is_wanted` holds.
    ///
    /// The windows that an erased series has [left to its app](Cursor::left_to_app) are visited with the app's key.
    pub fn visit(
        &mut self,
        (bucket, windows): (Bucket, WindowSet),
        from: &[u8],
        is_wanted: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        each: &mut Visit<'_>,
    ) -> Result<(), Error> {
        if windows == 0 {
            return Ok(());
        }
        self.of(bucket).iter_mut().try_for_each(|cursor| cursor.visit(windows, from, &is_wanted, each))
    }
}
