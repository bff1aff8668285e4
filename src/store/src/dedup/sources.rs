//! The offsets of sources: for each topic partition, the next offset whose events this partition needs. Pure.
//!
//! An offset is the floor of an empty window in the table of producers, so it is stored, snapshotted and digested like any other window.
//! It is never forgotten, and a full table does not reject it: only an admin can add sources. A source's [fence](SourceFence) is one more
//! such window. Backups leave it out, because another cluster counts its own revisions. So is the [`Origin`] of each offset,
//! which backups keep.

use super::sequence_windows::{SequenceWindows, Slot};
use cluster_base::planted;
use hourmark_model::domain::{DedupResult, Identity};
use hourmark_model::format::{Origin, SourceFence, SourceId, TopicOffsets};
use std::ops::{Bound, Range};

/// As the hour in which an owner was last seen, this keeps it from ever being idle.
pub const NEVER_IDLE: u32 = u32::MAX;

/// Accepts a fence, or a range that is not fenced and continues at the stored offset, if any. `entry`: the offset of the log entry.
pub fn judge<T: Slot>(table: &mut SequenceWindows<T>, part: &Identity, range: Range<u64>, entry: u64) -> DedupResult {
    let owner = part.producer.as_str().as_bytes();
    let fence = SourceFence::producer_for(&part.producer).into_bytes();
    let stored = table.window(owner).map(|window| window.floor());
    if owner != fence {
        let is_fenced = table.window(&fence).is_some_and(|fence| SourceFence::stamp_of(part) < fence.floor())
            && !planted::has("ignores-fences");
        let continues = stored.is_none_or(|stored| stored == range.start) || planted::has("overlapping-ranges");
        if is_fenced || range.is_empty() || !continues {
            return DedupResult::Expired;
        }
    }
    raise(table, owner, range.end, entry);
    if let Some(origin) = Origin::stamp_of(part)
        && let Some((source, partition)) = SourceId::of_producer(part.producer.as_str())
    {
        raise(table, format!("{}{}", source.producer_prefix(), Origin::key(partition)).as_bytes(), origin, entry);
    }
    DedupResult::Accepted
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
