//! A file of events. All calls block.
//!
//! The file `events/<partition>-<number>.events` is a sequence of [pages](super::page). The index is stored in the file's row, so a
//! partition opens without reading the file.

use super::page::{EventPage, Span};
use crate::error::Error;
use crate::segments::file::{Files, fatal};
use cluster_base::environment::File;
use hourmark_model::domain::Hour;
use serde::{Deserialize, Serialize};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock};

/// A file ends once it has this many bytes. Expiry frees only whole files, and an erasure holds a whole file in memory.
const FULL_BYTES: u64 = if cfg!(test) { 1024 } else { 8 << 20 };
const LOST: &str = "some of its events were lost with a damaged file";

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct EventFile {
    pub number: u64,
    /// The span of each page, and the page's byte range in the file.
    pub index: Vec<(Span, Range<u64>)>,
    /// A range that contains the hours of all events in the file. The first sweep computes the range, so that a flush need not
    /// decode events.
    #[serde(skip)]
    pub hours: OnceLock<Range<Hour>>,
    /// Whether the node has removed the file because of a full disk, although the file is still listed. Changes only under the
    /// `compacting` lock.
    #[serde(skip)]
    pub is_given_up: AtomicBool,
}

/// Writes pages to new files. Dropping the writer before [`Writer::keep`] removes the files.
pub struct Writer {
    files: Files,
    written: Vec<Arc<EventFile>>,
    open: Option<(EventFile, Box<dyn File>)>,
}

impl EventFile {
    /// Returns the offset after the file's last entry.
    pub fn end(&self) -> u64 {
        self.index.last().map_or(0, |(span, _)| span.end)
    }

    pub fn bytes(&self) -> u64 {
        self.index.last().map_or(0, |(_, place)| place.end)
    }

    /// Reads and checks a page. Damage is not an error: the damage is recorded in `files`, and a lost page is returned.
    pub fn read(&self, files: &Files, page: usize) -> Result<EventPage, Error> {
        let (span, place) = &self.index[page];
        let read = files.read(self.number, place.start, place.end).and_then(|bytes| match EventPage::decode(&bytes) {
            Ok(page) if page.span != *span => Err(files.damaged(self.number, "a page is misplaced")),
            Ok(page) if page.is_lost() => Err(files.damaged(self.number, LOST)),
            decoded => decoded.map_err(|error| files.damaged(self.number, error)),
        });
        if let Err(Error::Damaged { .. }) = read { Ok(EventPage::lost(*span)) } else { read }
    }

    /// Reads the pages that have entries from the offset `first` on.
    pub fn read_from(&self, files: &Files, first: u64) -> Result<Vec<EventPage>, Error> {
        let expired = self.index.partition_point(|(span, _)| span.end <= first);
        (expired..self.index.len()).map(|page| self.read(files, page)).collect()
    }
}

impl Writer {
    pub fn new(files: &Files) -> Writer {
        Writer { files: files.clone(), written: Vec::new(), open: None }
    }

    /// Writes pages to new files, and returns the files; durable on return.
    pub fn write_all<'a>(
        files: &Files,
        pages: impl IntoIterator<Item = &'a EventPage>,
    ) -> io::Result<Vec<Arc<EventFile>>> {
        let mut writer = Writer::new(files);
        pages.into_iter().try_for_each(|page| writer.push(page))?;
        writer.sync()?;
        Ok(writer.keep())
    }

    pub fn push(&mut self, page: &EventPage) -> io::Result<()> {
        if self.open.is_none() {
            self.files.create_directory()?;
            let (number, handle) = self.files.create()?;
            self.open = Some((EventFile { number, ..EventFile::default() }, handle));
        }
        let (file, handle) = self.open.as_mut().expect("it was just created");
        let bytes = page.encode();
        handle.write_at(&mut [IoSlice::new(&bytes)], file.bytes())?;
        file.index.push((page.span, file.bytes()..file.bytes() + bytes.len() as u64));
        if page.is_lost() {
            self.files.damaged(file.number, LOST);
        }
        if file.bytes() >= FULL_BYTES { self.end_file() } else { Ok(()) }
    }

    /// Makes the files and their names durable.
    pub fn sync(&mut self) -> io::Result<()> {
        self.end_file()?;
        if !self.written.is_empty() {
            self.files.sync()?;
        }
        Ok(())
    }

    /// Returns the synced files, and prevents their removal when the writer is dropped.
    pub fn keep(mut self) -> Vec<Arc<EventFile>> {
        std::mem::take(&mut self.written)
    }

    fn end_file(&mut self) -> io::Result<()> {
        let Some((file, handle)) = self.open.take() else { return Ok(()) };
        self.written.push(Arc::new(file));
        handle.sync().map_err(fatal)
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        for number in self.written.iter().map(|file| file.number).chain(self.open.take().map(|(file, _)| file.number)) {
            // If this fails, the next start finds that no row lists the file.
            let _ = self.files.remove(number);
        }
    }
}
