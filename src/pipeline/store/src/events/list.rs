//! Tracks the pages and files of events that a partition has.

use super::file::EventFile;
use super::page::{EventPage, FULL_BYTES, Span};
use crate::error::Error;
use crate::retirement::{Numbered, Retired, Retirement};
use crate::segments::file::Files;
use hourmark_model::format::RetainedEntry;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The pages at one moment, oldest first. Their files are not removed while this value exists.
#[derive(Clone, Default)]
pub struct Pages {
    pub files: Arc<Vec<Arc<EventFile>>>,
    queued: Vec<Arc<EventPage>>,
}

/// Where a page is.
pub enum Place<'a> {
    File(&'a EventFile, usize),
    Memory(&'a EventPage),
}

/// The retained events as of `consumed`.
#[derive(Default)]
pub struct EventList {
    pages: Pages,
    /// The size of the entries that no flush has taken yet.
    queued_bytes: usize,
    /// How many more bytes fit into the last page. This is 0 once a flush has taken the page.
    room: usize,
    /// The outdated rows, by the number of their file.
    changed: BTreeMap<u64, Option<Arc<EventFile>>>,
    pub retirement: Retirement<EventFile>,
    /// The last page that this node has [dropped for lack of space](super::shortage). The list keeps such pages until a mark expires them.
    pub given_up: Option<Span>,
}

/// What a flush has to make durable.
pub struct EventChanges {
    pub pages: Vec<Arc<EventPage>>,
    pub rows: BTreeMap<u64, Option<Arc<EventFile>>>,
    retired: Retired<EventFile>,
}

impl Numbered for EventFile {
    fn file_number(&self) -> Option<u64> {
        Some(self.number)
    }
}

impl Pages {
    /// Returns the pages in order, skipping the leading pages for which `is_passed` is true.
    pub fn after(&self, is_passed: impl Fn(Span) -> bool) -> impl DoubleEndedIterator<Item = Place<'_>> {
        let passed = self.files.partition_point(|file| file.index.last().is_none_or(|(span, _)| is_passed(*span)));
        let stored =
            self.files[passed..].iter().flat_map(|file| (0..file.index.len()).map(|page| Place::File(file, page)));
        stored.chain(self.queued.iter().map(|page| Place::Memory(page))).filter(move |place| !is_passed(place.span()))
    }
}

impl Place<'_> {
    pub fn span(&self) -> Span {
        match self {
            Place::File(file, page) => file.index[*page].0,
            Place::Memory(page) => page.span,
        }
    }

    pub fn disk_bytes(&self) -> u64 {
        match self {
            Place::File(file, page) => file.index[*page].1.end - file.index[*page].1.start,
            Place::Memory(_) => 0,
        }
    }

    /// See [`EventFile::read`]. Blocks.
    pub fn read(&self, files: &Files) -> Result<EventPage, Error> {
        match self {
            Place::File(file, page) => file.read(files, *page),
            Place::Memory(page) => Ok(EventPage::clone(page)),
        }
    }
}

impl EventList {
    /// Returns the list as it is stored in the row store. `others` are unlisted files, which can be removed after the next flush.
    pub fn new(mut files: Vec<Arc<EventFile>>, others: impl IntoIterator<Item = u64>) -> EventList {
        files.sort_by_key(|file| file.end());
        let mut list =
            EventList { pages: Pages { files: Arc::new(files), queued: Vec::new() }, ..EventList::default() };
        list.retirement.retire(others.into_iter().map(|number| Arc::new(EventFile { number, ..EventFile::default() })));
        list
    }

    pub fn pages(&self) -> &Pages {
        &self.pages
    }

    /// Returns the first file that has an entry at `offset` or later.
    pub fn file_from(&self, offset: u64) -> Option<Arc<EventFile>> {
        self.pages.files.get(self.pages.files.partition_point(|file| file.end() <= offset)).cloned()
    }

    pub fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Adds an entry after all others.
    pub fn push(&mut self, entry: RetainedEntry) {
        let bytes = entry.bytes();
        if let Some(last) = self.pages.queued.last_mut().filter(|_| bytes <= self.room) {
            Arc::make_mut(last).push(entry);
        } else {
            self.pages.queued.push(Arc::new(EventPage::of(entry)));
            self.room = FULL_BYTES;
        }
        self.room = self.room.saturating_sub(bytes);
        self.queued_bytes += bytes;
    }

    /// Drops the files and the pages in memory that have only entries before the offset `first`.
    pub fn expire(&mut self, first: u64) {
        self.pages.queued.retain(|page| page.span.end > first);
        self.splice(0..self.pages.files.partition_point(|file| file.end() <= first), Vec::new());
    }

    /// Replaces pages in memory with the files to which a flush has written them. The entries before `first` have expired in the meantime.
    pub fn add_flushed(&mut self, files: Vec<Arc<EventFile>>, first: u64) {
        let end = files.last().map_or(0, |file| file.end());
        self.pages.queued.retain(|page| page.span.end > end);
        self.splice(self.pages.files.len()..self.pages.files.len(), files);
        self.expire(first);
    }

    /// Replaces a file with its new version. If the list no longer has the file, discards the new version and returns false.
    pub fn replace(&mut self, old: &Arc<EventFile>, new: Vec<Arc<EventFile>>) -> bool {
        let place = self.pages.files.iter().position(|file| Arc::ptr_eq(file, old));
        match place {
            Some(place) => self.splice(place..place + 1, new),
            None => self.retirement.unlist(new),
        }
        place.is_some()
    }

    /// Replaces all pages and files with the files of a durable snapshot.
    pub fn install(&mut self, files: Vec<Arc<EventFile>>) {
        let old = std::mem::replace(self, EventList::new(files, []));
        self.retirement = old.retirement;
        self.retirement.unlist_all(old.pages.files.iter().cloned());
    }

    /// Takes the changes for a flush. [`EventList::written`] or [`EventList::not_written`] must follow.
    pub fn take_changes(&mut self) -> EventChanges {
        self.queued_bytes = 0;
        self.room = 0;
        EventChanges {
            pages: self.pages.queued.clone(),
            rows: std::mem::take(&mut self.changed),
            retired: self.retirement.take_retired(),
        }
    }

    /// Notes that the changes are durable.
    pub fn written(&mut self, changes: EventChanges) {
        self.retirement.written(changes.retired);
    }

    /// Notes that the changes may or may not be in the row store.
    pub fn not_written(&mut self, changes: EventChanges) {
        let newer = std::mem::replace(&mut self.changed, changes.rows);
        self.changed.extend(newer);
        self.retirement.not_written(changes.retired);
        self.queued_bytes = self.pages.queued.iter().flat_map(|page| &page.entries).map(RetainedEntry::bytes).sum();
    }

    fn splice(&mut self, places: std::ops::Range<usize>, new: Vec<Arc<EventFile>>) {
        self.changed.extend(new.iter().map(|file| (file.number, Some(Arc::clone(file)))));
        for old in Arc::make_mut(&mut self.pages.files).splice(places, new) {
            self.changed.insert(old.number, None);
            self.retirement.retire([old]);
        }
    }
}
