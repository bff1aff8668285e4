//! Stores the list of segments in the row store, and removes the files that are no longer listed. All calls block.
//!
//! Each bucket has a row, which is a sealed layout (version 1, CRC32C) in postcard. The row has the number of each file and the offsets of
//! its tombstones, followed by the pages of a small day, which has no file. A row is always written as a whole, so it does not matter
//! whether an earlier, failed attempt has reached the store.

use super::file::{Files, Location, Segment};
use super::list::{Buckets, ListChanges, Listed};
use super::merge::MergeToFile;
use crate::delete::tombstones::Tombstones;
use crate::error::{Error, damaged};
use crate::rows::keys::{self, Generation, RowKind};
use crate::rows::paging::for_each;
use crate::rows::{RowBatch, RowStore, prefix_end};
use crate::state::{Condition, Shared};
use bytes::Bytes;
use cluster_base::PartitionId;
use hourmark_model::format::{self, codec};
use hourmark_model::segment::{Bucket, PageReader};
use serde::{Deserialize, Serialize};
use std::io;
use std::sync::Arc;

const VERSION: u8 = 1;

/// The value of a bucket's row.
#[derive(Default, Serialize, Deserialize)]
pub struct Row {
    /// The number of each file, and the offsets of its tombstones.
    pub files: Vec<(u64, Vec<u64>)>,
    /// The pages of a small day. They need no tombstones, because the flush has removed their erased data.
    pub pages: Vec<Bytes>,
}

impl Row {
    pub fn decode(value: &[u8]) -> Result<Row, format::Error> {
        codec::open("list of segments", VERSION, value)?.last_value()
    }
}

/// Segments of a bucket in memory, and the segment that a flush has made of them, unless all their data was erased.
type Replacement = (Bucket, Vec<Listed>, Option<Arc<Segment>>);

/// Opens a listed file by its number, or returns `None` to leave the file out.
pub type LoadFile<'a> = dyn FnMut(&Files, Bucket, u64) -> Result<Option<Segment>, Error> + 'a;

/// Reads the list of a generation, and opens each file.
pub fn load(
    rows: &dyn RowStore,
    (partition, generation): (PartitionId, Generation),
    files: &Files,
    tombstones: &Tombstones,
    load_file: &mut LoadFile<'_>,
) -> Result<Buckets, Error> {
    let (prefix, mut buckets) = (keys::key(partition, generation, &[RowKind::Segments as u8]), Buckets::new());
    for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
        let bucket = Bucket::split(&key[prefix.len()..]).ok_or_else(|| damaged(partition, &key, "key"))?.0;
        let row = Row::decode(&value).map_err(|error| damaged(partition, &key, error))?;
        if !row.pages.is_empty() {
            let checked = row.pages.iter().try_for_each(|page| PageReader::new(page.clone()).map(drop));
            checked.map_err(|error| damaged(partition, &key, error))?;
            buckets.entry(bucket).or_default().push(Listed::new(files.in_row(row.pages)));
        }
        for (number, offsets) in row.files {
            let find = |offset: &u64| tombstones.0.iter().find(|tombstone| tombstone.offset == *offset).cloned();
            let tombstones = offsets.iter().map(find).collect::<Option<_>>();
            let tombstones = tombstones.ok_or_else(|| damaged(partition, &key, "its tombstone is missing"))?;
            if let Some(segment) = load_file(files, bucket, number)? {
                buckets.entry(bucket).or_default().push(Listed { segment: Arc::new(segment), tombstones });
            }
        }
        Ok(())
    })?;
    Ok(buckets)
}

/// Adds the rows of these buckets to a batch. The buckets must have no runs.
pub fn put_rows(batch: &mut RowBatch, (partition, generation): (PartitionId, Generation), buckets: &Buckets) {
    for (bucket, all) in buckets {
        let key = keys::key(partition, generation, &keys::segments(*bucket));
        let mut row = Row::default();
        for Listed { segment, tombstones } in all {
            match segment.location() {
                Location::File(number) => {
                    row.files.push((*number, tombstones.iter().map(|tombstone| tombstone.offset).collect()));
                }
                Location::Row(pages) if row.pages.is_empty() && tombstones.is_empty() => row.pages.clone_from(pages),
                _ => panic!("the segments of {bucket:?} in memory are merged before they are listed"),
            }
        }
        if all.is_empty() { batch.remove(key) } else { batch.put(key, codec::seal_value(VERSION, &row).into()) }
    }
}

impl Shared {
    /// Merges the runs of each changed bucket into one segment, except the runs of an import. Adds the rows of these buckets to the batch
    /// of a flush.
    ///
    /// If the files do not fit on the disk, none of them stays. They would be of no use, and a deletion may need their space.
    pub(crate) fn write_segments(
        &self,
        changes: &ListChanges,
        generation: Generation,
        batch: &mut RowBatch,
    ) -> Result<(), Error> {
        let mut replacements = Vec::new();
        let written = self.write_files(changes, &mut replacements).inspect_err(|_| {
            // No row lists these files, so a file that cannot be removed now is removed after the next start.
            let numbers = replacements.iter().filter_map(|(.., new)| new.as_ref()?.number());
            numbers.for_each(|number| _ = self.files.remove(number));
        })?;
        for (bucket, inputs, new) in replacements {
            self.lock().segments.replace(bucket, &inputs, new);
        }

        // The names of the new files must be durable before any row lists them.
        if !written.is_empty() {
            self.files.sync()?;
        }
        put_rows(batch, (self.id, generation), &written);
        Ok(())
    }

    /// Writes the segments that are in memory, and returns the changed buckets as they are to be listed.
    fn write_files(&self, changes: &ListChanges, replacements: &mut Vec<Replacement>) -> Result<Buckets, Error> {
        let mut written = Buckets::new();
        let running = self.lock().summary.running_hour();
        for (bucket, all) in &changes.buckets {
            let (mut stored, mut in_memory): (Vec<Listed>, Vec<Listed>) =
                all.iter().cloned().partition(Listed::is_file);

            // The large runs of an import would hardly shrink in a merge, so each is written unchanged to its own file.
            let is_unmerged = |run: &mut Listed| run.is_imported_run(*bucket, running) && run.tombstones.is_empty();
            for run in in_memory.extract_if(.., is_unmerged).collect::<Vec<_>>() {
                let Location::Run(pages) = run.segment.location() else { unreachable!("it is a run") };
                let file = self.files.write_run(*bucket, pages)?.map(Listed::new);
                replacements.push((*bucket, vec![run], file.as_ref().map(|new| Arc::clone(&new.segment))));
                stored.extend(file);
            }

            // Merge the other segments in memory, because a row can hold only one such segment, and no runs or erased data.
            if in_memory.iter().any(|listed| listed.is_run() || !listed.tombstones.is_empty()) {
                let writer = MergeToFile::new(&self.files, *bucket, &in_memory, &self.sketch).complete()?;
                let merged = writer.finish_in_row_if_small()?.map(Listed::new);
                replacements.push((*bucket, in_memory, merged.as_ref().map(|new| Arc::clone(&new.segment))));
                stored.extend(merged);
            } else {
                stored.extend(in_memory);
            }
            written.insert(*bucket, stored);
        }
        Ok(written)
    }

    /// Removes the files that no row lists and no reader uses; durable on return. Returns true if no unlisted file is left.
    ///
    /// The caller holds the lock for writing, so the partition cannot be opened again meanwhile.
    pub(crate) fn remove_unlisted(&self) -> io::Result<bool> {
        let [segments, events] = {
            let inner = self.lock();
            if inner.condition == Condition::Closed {
                Default::default()
            } else {
                [inner.segments.retirement.removable(), inner.events.retirement.removable()]
            }
        };
        self.files.remove_all(&segments)?;
        self.event_files.remove_all(&events)?;
        let mut inner = self.lock();
        let are_segments_gone = inner.segments.retirement.removed(&segments);
        let are_events_gone = inner.events.retirement.removed(&events);
        Ok(are_segments_gone && are_events_gone)
    }
}
