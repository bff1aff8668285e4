//! The offsets of sources: for each topic partition, the next offset whose events this partition needs. Pure.
//!
//! An offset is the floor of an empty window in the table of producers, so it is stored, snapshotted and digested like any other window.
//! It is never forgotten, and a full table does not reject it: only an admin can add sources.

use super::sequence_windows::{SequenceWindows, Slot};
use hourmark_model::domain::DedupResult;
use hourmark_model::format::{SourceId, TopicOffsets};
use std::ops::{Bound, Range};

/// As the hour in which an owner was last seen, this keeps it from ever being idle.
const NEVER_IDLE: u32 = u32::MAX;

/// Accepts a range that continues at the stored offset, or the first range of its owner. `entry`: the offset of the log entry.
pub fn judge<T: Slot>(table: &mut SequenceWindows<T>, owner: &[u8], range: Range<u64>, entry: u64) -> DedupResult {
    let stored = table.window(owner).map(|window| window.floor());
    let continues =
        stored.is_none_or(|stored| stored == range.start) || cluster_base::planted::has("overlapping-ranges");
    if range.is_empty() || !continues {
        return DedupResult::Expired;
    }
    if stored.is_none() {
        table.admit(owner, NEVER_IDLE);
    }
    table.raise_floor(owner, range.end, entry);
    DedupResult::Accepted
}

/// Returns the stored offsets of a source.
pub fn offsets<T: Slot>(table: &SequenceWindows<T>, source: SourceId) -> TopicOffsets {
    let prefix = source.producer_prefix();
    let following = table.owners().range::<[u8], _>((Bound::Included(prefix.as_bytes()), Bound::Unbounded));
    let own = following.map_while(|(owner, window)| Some((owner.strip_prefix(prefix.as_bytes())?, window.floor())));
    own.filter_map(|(number, offset)| Some((str::from_utf8(number).ok()?.parse().ok()?, offset))).collect()
}
