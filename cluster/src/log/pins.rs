//! Decides which entries have to be purged, because they keep old segments from being released.

use super::record::record_bytes;
use super::state::State;
use cluster_base::{GroupId, LogPosition};

/// A segment is almost unused if its entries take at most this share of it. A busy group leaves more behind until its next flush.
const LINGERING_SHARE: u64 = 16;

/// A purge that the log needs: a group's old entries keep segments from being removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NeededPurge {
    /// The group to purge.
    pub group: GroupId,
    /// The group's last entry in these segments. After a purge up to this entry, the group no longer needs the segments.
    pub upto: LogPosition,
}

/// See [`super::Log::needed_purges`].
pub(super) fn needed_purges(state: &State) -> Vec<NeededPurge> {
    let kept = match state.bytes_in_use() {
        _ if state.is_disk_full || state.is_disk_tight => 0,
        bytes if bytes > state.bounds.bytes_max => state.bounds.bytes_max / 2,
        _ => u64::MAX,
    };
    // Choose the segments to release, oldest first, until at most `kept` bytes are in use. The current segment always stays.
    let mut rest = state.bytes_in_use();
    let older = state.segments.values().take(state.segments.len() - 1);
    let last = older.take_while(|segment| {
        let goes = rest > kept || segment.generation < state.scrub_below;
        rest -= segment.bytes;
        goes
    });
    last.last().map_or_else(Vec::new, |segment| purges_through(state, segment.generation))
}

/// See [`super::Log::lingering_purges`].
pub(super) fn lingering_purges(state: &State) -> Vec<NeededPurge> {
    let oldest = *state.segments.keys().next().expect("a log has a segment");
    // A member that was away only briefly should still find the entries that it lacks.
    let is_old = state.segments.len() > 2 || (state.segments.len() == 2 && state.is_half_used());
    let mut entries = state.groups.values().flat_map(|group| group.entries_in(oldest));
    let bytes_max = state.bounds.segment_bytes / LINGERING_SHARE;
    let mut is_almost_unused =
        || entries.try_fold(bytes_max, |left, entry| left.checked_sub(record_bytes(entry.length as usize))).is_some();
    if is_old && is_almost_unused() { purges_through(state, oldest) } else { Vec::new() }
}

fn purges_through(state: &State, generation: u64) -> Vec<NeededPurge> {
    let purges = state.groups.iter().filter_map(|(id, group)| {
        let last = group.last_in(generation)?;
        Some(NeededPurge { group: *id, upto: last.position })
    });
    purges.collect()
}
