//! The list of the files of events in the row store. All calls block.
//!
//! Each file has a row: a sealed layout (version 1, CRC32C) of an [`EventFile`] in postcard.

use super::file::{EventFile, Writer};
use super::list::{EventChanges, EventList};
use crate::error::{Error, damaged};
use crate::rows::keys::{self, Generation, RowKind};
use crate::rows::paging::for_each;
use crate::rows::{RowBatch, RowStore, prefix_end};
use crate::segments::file::{Content, Files};
use crate::state::Shared;
use cluster_base::PartitionId;
use cluster_base::environment::Disk;
use hourmark_model::format::codec::{self, Reader};
use std::collections::BTreeSet;
use std::sync::Arc;

const VERSION: u8 = 1;

/// Reads the list of a generation.
pub fn load(
    rows: &dyn RowStore,
    (partition, generation): (PartitionId, Generation),
    disk: &Arc<dyn Disk>,
) -> Result<(Files, EventList), Error> {
    let (files, numbers) = Files::open(disk, partition, Content::Events)?;
    let mut others = BTreeSet::from_iter(numbers);
    let mut listed = Vec::new();
    let prefix = keys::key(partition, generation, &[RowKind::Events as u8]);
    for_each(rows, &prefix, &prefix_end(&prefix), |(key, value)| {
        let file = codec::open("index of events", VERSION, &value).and_then(Reader::last_value::<EventFile>);
        let file = file.map_err(|error| damaged(partition, &key, error))?;
        others.remove(&file.number);
        files.reserve(file.number);
        listed.push(Arc::new(file));
        Ok(())
    })?;
    Ok((files, EventList::new(listed, others)))
}

impl Shared {
    /// Writes the queued pages to files, and adds the changed rows to the batch of a flush.
    pub(crate) fn write_events(
        &self,
        changes: &EventChanges,
        generation: Generation,
        batch: &mut RowBatch,
    ) -> Result<(), Error> {
        let new = Writer::write_all(&self.event_files, changes.pages.iter().map(Arc::as_ref))?;
        self.put_event_rows(new.iter().chain(changes.rows.values().flatten()), generation, batch);
        for (number, _) in changes.rows.iter().filter(|(_, file)| file.is_none()) {
            batch.remove(self.key(generation, &keys::events(*number)));
        }
        let inner = &mut *self.lock();
        inner.events.add_flushed(new, inner.summary.retained.mark.first);
        Ok(())
    }

    /// Adds the rows of these files to a batch.
    pub(crate) fn put_event_rows<'a>(
        &self,
        files: impl IntoIterator<Item = &'a Arc<EventFile>>,
        generation: Generation,
        batch: &mut RowBatch,
    ) {
        for file in files {
            batch.put(self.key(generation, &keys::events(file.number)), codec::seal_value(VERSION, &**file).into());
        }
    }
}
