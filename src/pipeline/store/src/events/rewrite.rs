//! Checks the files of events, and replaces the files that have erased events or lost pages.
//!
//! A rewrite changes only the list in memory, and the next flush makes the change durable. After a crash before that flush, the old file is
//! still used.

use super::file::{EventFile, Writer};
use super::page::{self, EventPage};
use super::read::mark;
use super::shortage::readable;
use crate::delete::tombstones::Tombstone;
use crate::error::Error;
use crate::state::{Condition, PartitionState};
use async_trait::async_trait;
use hourmark_model::domain::Hour;
use hourmark_scan::{EventRun, EventSelection, EventStart};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// A sweep flushes after copying this many bytes, which bounds the disk space that the sweep needs.
const COPIED_BYTES_MAX: u64 = 64 << 20;

/// The other replicas of a partition.
#[async_trait]
pub trait Peers: Sync {
    /// Reads from a replica whose log reaches at least the position `end`. Returns `None` if no replica has the entries.
    async fn read(&self, selection: EventSelection, end: u64) -> Option<EventRun>;
}

/// Describes each listed file in which a check or another read has found lost pages.
pub fn damage(state: &PartitionState) -> Vec<String> {
    damaged_files(state).into_iter().map(|(_, what)| what).collect()
}

/// Copies the lost pages that other replicas still have.
pub async fn repair(state: &PartitionState, peers: &impl Peers) -> Result<(), Error> {
    for (file, what) in damaged_files(state) {
        // The copies must contain no erased events, so the peer must have applied as much as this replica. The sweep of a later erasure
        // either replaces the file first, or finds the file's new version.
        let end = state.applied().map_or(0, |applied| applied.next().0);
        let mut pages = state.read_events(&file).await?;
        let lost = pages.iter().filter(|page| page.is_lost()).count();
        let mut copied = 0;
        for page in pages.iter_mut().filter(|page| page.is_lost()) {
            if let Some(copy) = copy(peers, page.span.start.max(mark(state).first)..page.span.end, end).await {
                *page = copy;
                copied += 1;
            }
        }
        if (copied > 0 || lost == 0) && state.replace_events(&file, pages).await? {
            tracing::info!(
                partition = state.id().0,
                damage = what,
                lost,
                copied,
                "copied lost pages of events from other nodes"
            );
        }
    }
    Ok(())
}

async fn copy(peers: &impl Peers, mut offsets: Range<u64>, end: u64) -> Option<EventPage> {
    let mut entries = Vec::new();
    while !offsets.is_empty() {
        let selection = EventSelection { start: EventStart::Position(offsets.start), bytes_max: page::FULL_BYTES };
        let run = peers.read(selection, end).await.filter(|run| run.next > offsets.start)?;
        entries.extend(run.entries.into_iter().filter(|entry| entry.offset < offsets.end));
        offsets.start = run.next;
    }
    let mut entries = entries.into_iter();
    let mut page = EventPage::of(entries.next()?);
    entries.for_each(|entry| page.push(entry));
    Some(page)
}

fn damaged_files(state: &PartitionState) -> Vec<(Arc<EventFile>, String)> {
    let (listed, first) = {
        let inner = state.shared.lock();
        (Arc::clone(&inner.events.pages().files), readable(&inner).first)
    };
    // A file that was dropped for lack of space is missing on purpose.
    listed
        .iter()
        .filter(|file| file.end() > first)
        .filter_map(|file| state.shared.event_files.damage_of(file.number).map(|what| (Arc::clone(file), what)))
        .collect()
}

impl PartitionState {
    /// Reads all files from the disk, so that [`damage`] is complete.
    pub(crate) async fn check_events(&self) -> Result<(), Error> {
        // Skip the files that were dropped for lack of space, which are missing on purpose.
        let first = readable(&self.shared.lock()).first;
        let mut offsets = first..self.applied().map_or(0, |applied| applied.next().0);
        while let Some(file) = self.next_event_file(&offsets)? {
            let files = self.shared.event_files.clone();
            let number = file.number;
            match self.shared.environment.tasks.background(move || files.bypass_cache(number)).await {
                Ok(()) | Err(Error::Damaged { .. }) => self.read_events(&file).await?,
                Err(error) => return Err(error),
            };
            offsets.start = file.end();
        }
        Ok(())
    }

    /// Rewrites the files with events that a durable tombstone hides. Damaged pages might contain such events, so they are removed too.
    pub(crate) async fn sweep_events(&self, tombstone: &Arc<Tombstone>) -> Result<(), Error> {
        let mut offsets = 0..tombstone.offset;
        let mut copied_bytes = 0;
        while let Some(file) = self.next_event_file(&offsets)? {
            if file.hours.get().is_none_or(|hours| tombstone.selection.may_overlap(hours))
                && let Some(pages) = self.pages_after(&file, tombstone).await?
            {
                if !self.replace_events(&file, pages).await? {
                    continue;
                }
                copied_bytes += file.bytes();
            }
            offsets.start = file.end();
            if copied_bytes >= COPIED_BYTES_MAX {
                self.flush().await?;
                copied_bytes = 0;
            }
        }
        Ok(())
    }

    /// Returns the pages of a file after an erasure; `None` if the file needs no rewrite.
    async fn pages_after(
        &self,
        file: &Arc<EventFile>,
        tombstone: &Arc<Tombstone>,
    ) -> Result<Option<Vec<EventPage>>, Error> {
        // A file that was dropped for lack of space is missing on purpose, and its erased events are gone too. The lock prevents the file
        // from being dropped during the read.
        let _turn = self.shared.compacting.lock().await;
        if file.is_given_up.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let (file, tombstones) = (Arc::clone(file), [Arc::clone(tombstone)]);
        let files = self.shared.event_files.clone();
        let first = mark(self).first;
        let erase = move || {
            // Read the expired pages too, because their bytes are still on the disk.
            let mut pages = file.read_from(&files, 0)?;
            let mut is_changed = pages.iter().any(EventPage::is_lost);
            if !is_changed {
                file.hours.get_or_init(|| hours_of(&pages));
            }
            for page in &mut pages {
                is_changed |= page::erase(&mut page.entries, &tombstones);
            }
            pages.retain(|page| page.span.end > first);
            Ok(is_changed.then_some(pages))
        };
        self.shared.environment.tasks.background(erase).await
    }

    /// Returns the first file that overlaps these offsets. Callers hold one file at a time, so that the other files can expire.
    fn next_event_file(&self, offsets: &Range<u64>) -> Result<Option<Arc<EventFile>>, Error> {
        let inner = self.shared.lock();
        let file = inner.events.file_from(offsets.start).filter(|file| file.index[0].0.start < offsets.end);
        if inner.condition == Condition::Closed { Err(Error::Closed) } else { Ok(file) }
    }

    async fn read_events(&self, file: &Arc<EventFile>) -> Result<Vec<EventPage>, Error> {
        let (state, file) = (self.clone(), Arc::clone(file));
        self.shared
            .environment
            .tasks
            .background(move || file.read_from(&state.shared.event_files, mark(&state).first))
            .await
    }

    /// Replaces a file with these pages. Returns false if the file has left the list in the meantime.
    async fn replace_events(&self, old: &Arc<EventFile>, pages: Vec<EventPage>) -> Result<bool, Error> {
        let _turn = self.shared.compacting.lock().await;
        if self.shared.lock().condition != Condition::Sound {
            return Err(Error::Closed);
        }
        let files = self.shared.event_files.clone();
        let new = self.shared.environment.tasks.background(move || Writer::write_all(&files, &pages)).await?;
        let mut inner = self.shared.lock();
        inner.behind_since.get_or_insert_with(Instant::now);
        Ok(inner.events.replace(old, new))
    }
}

fn hours_of(pages: &[EventPage]) -> Range<Hour> {
    let mut hours = Hour(u32::MAX)..Hour(0);
    for batch in pages.iter().flat_map(|page| &page.entries).flat_map(|entry| &entry.batches) {
        for hour in page::decode(batch).times().map(|time| time.hour()) {
            hours = hours.start.min(hour)..hours.end.max(Hour(hour.0 + 1));
        }
    }
    hours
}
