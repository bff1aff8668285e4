//! The offsets of sources: for each topic partition, the next offset whose events this partition needs. Pure.
//!
//! An offset is the floor of an empty window in the table of producers, so it is stored, snapshotted and digested like any other window. An
//! offset is never forgotten, and a full table does not reject a new offset, because only an admin can add sources. The origin of each
//! offset and the fence of each source are such windows too. Backups keep the origins, but not the fences, because a restored cluster
//! counts its own revisions.

use super::sequence_windows::{SequenceWindows, Slot};
use cluster_base::planted;
use hourmark_model::domain::DedupResult;
use hourmark_model::format::{RecordOrigin, SourceId, SourceRow, TopicOffsets};
use std::ops::{Bound, Range};

/// An owner that was last seen in this hour never becomes idle, so its window is never forgotten.
pub const NEVER_IDLE: u32 = u32::MAX;

/// The rows of one source, as one log entry changes them.
pub struct SourceRows<'a, T: Slot> {
    pub table: &'a mut SequenceWindows<T>,
    pub source: SourceId,
    /// The offset of the log entry.
    pub entry: u64,
}

impl<T: Slot> SourceRows<'_, T> {
    /// Rejects all later ranges with a lower revision.
    pub fn fence(&mut self, revision: u64) -> DedupResult {
        self.raise(SourceRow::Fence, revision);
        DedupResult::Accepted
    }

    /// Returns whether the source was paused or removed after this revision.
    pub fn is_fenced(&self, revision: u64) -> bool {
        self.get(SourceRow::Fence).is_some_and(|fence| revision < fence) && !planted::has("ignores-fences")
    }

    /// Accepts a range unless it is empty or fenced. If its topic partition has a stored offset, the range must also begin there. For
    /// example, after `0..100` was accepted, `100..150` is accepted, but `90..150` and `110..150` are rejected as expired.
    pub fn commit(
        &mut self,
        topic_partition: i32,
        range: Range<u64>,
        revision: u64,
        origin: RecordOrigin,
    ) -> DedupResult {
        let stored = self.get(SourceRow::Offset(topic_partition));
        let continues = stored.is_none_or(|stored| stored == range.start) || planted::has("overlapping-ranges");
        if self.is_fenced(revision) || range.is_empty() || !continues {
            return DedupResult::Expired;
        }
        self.raise(SourceRow::Offset(topic_partition), range.end);
        if origin != RecordOrigin::default() {
            self.raise(SourceRow::Origin(topic_partition), origin.to_stored());
        }
        DedupResult::Accepted
    }

    fn get(&self, row: SourceRow) -> Option<u64> {
        self.table.window(row.name(self.source).as_bytes()).map(|window| window.floor())
    }

    fn raise(&mut self, row: SourceRow, number: u64) {
        raise(self.table, row.name(self.source).as_bytes(), number, self.entry);
    }
}

/// Raises the number that an empty window stores as its floor. Such a window is never forgotten.
pub fn raise<T: Slot>(table: &mut SequenceWindows<T>, owner: &[u8], floor: u64, entry: u64) {
    if table.window(owner).is_none() {
        table.admit(owner, NEVER_IDLE);
    }
    table.raise_floor(owner, floor, entry);
}

/// Returns the stored offsets of a source.
pub fn offsets<T: Slot>(table: &SequenceWindows<T>, source: SourceId) -> TopicOffsets {
    let prefix = source.producer_prefix();
    let following = table.owners().range::<[u8], _>((Bound::Included(prefix.as_bytes()), Bound::Unbounded));
    let own = following.map_while(|(owner, window)| Some((owner.strip_prefix(prefix.as_bytes())?, window.floor())));
    own.filter_map(|(number, offset)| Some((str::from_utf8(number).ok()?.parse().ok()?, offset))).collect()
}
