//! What the log holds in memory, and where the next record goes.
//!
//! A record gets its LSN and its place in a segment as soon as it is accepted, under one lock. The writer only copies the record to that
//! place. So the order of the log is the order of the calls, an entry can be read from memory immediately, and the log knows whether there
//! is room before it promises anything.
//!
//! ```text
//!    oldest segment   …   current segment                      spare (ready, empty)
//!   [ records       ] … [ state · records ▸ position  reserve ] [                  ]
//! ```
//!
//! While there is no spare, the last bytes of the current segment are reserved for records that are not entries, because votes must be
//! saved on a full disk too.

use super::index::{Change, Group, Located, Location};
use super::record::{self, Header, Kind};
use super::segment::{Done, Draft, FIRST_RECORD, Queued, Segment};
use bytes::Bytes;
use cluster_base::{GroupId, LogPosition, Offset};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

/// A record takes at most a quarter of a segment.
const RECORD_SHARE: u64 = 4;
/// Bytes reserved for records that are not entries while there is no spare segment: some 700 votes.
const RESERVE_BYTES: u64 = 64 << 10;
/// Records larger than 1/1,024 of a segment leave the last 1/64 to smaller records. That fits some thousand commands and setting changes.
const SMALL_SHARE: u64 = 1024;
const KEPT_FOR_SMALL_SHARE: u64 = 64;
/// The list of cached records is cleaned of dropped entries when the list exceeds this length, which takes 100 KB.
const CACHED_UNTIDIED: usize = 4096;

/// Whether the disk has room for more.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Space {
    /// The next segment exists, or is expected to fit on the disk.
    Ok,
    /// The disk is full: the next segment cannot be created, or only the product's reserve is left. Propose nothing; there is still
    /// room for what leaders replicate to this node.
    Low,
    /// A record of the largest size may not fit any more: check each entry before it is handed to Raft.
    Full,
}

/// A job for the segment files, see purge.rs.
pub(super) enum SegmentJob {
    /// No record in this segment is needed any more. Recycle the segment with this generation, or remove the segment if there is none.
    Release(Arc<Segment>, Option<u64>),
    /// Remove a spare for which the disk has no room.
    Discard(Arc<Segment>),
    /// Create a segment of this generation.
    Prepare(u64),
}

/// Room that is promised to entries of a group, which Raft has accepted and will append.
#[derive(Default)]
pub(super) struct Promise {
    /// Bytes that were promised and not given up.
    pub bytes: u64,
    /// The part of `bytes` that has since been placed in the log.
    pub placed_bytes: u64,
}

impl Promise {
    fn open_bytes(&self) -> u64 {
        self.bytes.saturating_sub(self.placed_bytes)
    }
}

/// The state of the log, see the module.
pub(super) struct State {
    pub groups: BTreeMap<GroupId, Group>,
    /// Segments that have begun, by generation. The last segment is the current segment.
    pub segments: BTreeMap<u64, Arc<Segment>>,
    /// Segments that have not begun, in order of generation.
    pub spares: VecDeque<Arc<Segment>>,
    /// Where the next record goes.
    pub position: u64,
    pub next_lsn: u64,
    pub synced_lsn: u64,
    /// The last synced LSN of a record that is not a mark.
    pub changed_lsn: u64,
    pub queue: VecDeque<Queued>,
    pub queued_bytes: usize,
    /// Room that groups' entries were promised on their way into the log.
    pub promises: BTreeMap<GroupId, Promise>,
    /// Whether a caller is waiting for a queued record.
    pub is_urgent: bool,
    /// Whether the last record is not a mark.
    pub is_unmarked: bool,
    /// Whether the last attempt to create a segment found the disk full.
    pub is_disk_full: bool,
    /// See [`super::Log::yield_room`].
    pub yields_room: bool,
    /// See [`super::Log::keep_free`].
    pub kept_free_bytes: u64,
    /// Whether the disk has less than `kept_free_bytes` free.
    pub is_disk_short: bool,
    /// A former spare that has to be removed before any other file changes, so that the generations have no gap.
    pub discarded: Option<Arc<Segment>>,
    /// Whether another segment would leave less than the reserve, and so stop writes.
    pub is_disk_tight: bool,
    /// The size up to which the log may grow for members that are catching up; 0 until the disk has been measured.
    pub held_bytes_max: u64,
    pub is_closing: bool,
    pub failure: Option<String>,
    /// Pairs of LSN and generation: once everything up to that LSN is synced, segments below that generation are not needed.
    releases: VecDeque<(u64, u64)>,
    released_below: u64,
    /// Segments below this generation are to be removed soon, and not recycled.
    pub scrub_below: u64,
    /// Records whose payload is cached, oldest first. Some of the records may have been dropped from the log since.
    cached: VecDeque<(GroupId, Offset, u64)>,
    cached_bytes: usize,
    /// The length of `cached` at which the dropped records are removed from the list.
    tidy_at: usize,
    pub bounds: Bounds,
}

/// The size limits of the log.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    pub segment_bytes: u64,
    pub bytes_max: u64,
    pub spares_max: usize,
    pub cache_bytes_max: usize,
    pub queue_bytes_max: usize,
}

impl Bounds {
    /// The largest payload of one record.
    pub fn payload_bytes_max(&self) -> usize {
        (self.segment_bytes / RECORD_SHARE) as usize - record::HEADER_BYTES
    }
}

impl State {
    /// A log that continues at `position` of the last segment.
    pub fn new(
        groups: BTreeMap<GroupId, Group>,
        segments: BTreeMap<u64, Arc<Segment>>,
        spares: VecDeque<Arc<Segment>>,
        (position, next_lsn, changed_lsn): (u64, u64, u64),
        bounds: Bounds,
    ) -> State {
        let oldest = *segments.keys().next().expect("a log has a segment");
        let mut state = State {
            groups,
            segments,
            spares,
            position,
            next_lsn,
            synced_lsn: next_lsn - 1,
            changed_lsn,
            queue: VecDeque::new(),
            queued_bytes: 0,
            promises: BTreeMap::new(),
            is_urgent: false,
            is_unmarked: next_lsn > 1,
            is_disk_full: false,
            yields_room: false,
            kept_free_bytes: 0,
            is_disk_short: false,
            discarded: None,
            is_disk_tight: false,
            held_bytes_max: 0,
            is_closing: false,
            failure: None,
            releases: VecDeque::new(),
            released_below: oldest,
            scrub_below: 0,
            cached: VecDeque::new(),
            cached_bytes: 0,
            tidy_at: CACHED_UNTIDIED,
            bounds,
        };
        state.note_release(state.synced_lsn);
        state.settle_releases();
        state
    }

    /// Fails if the log is closed or has failed.
    pub fn check_open(&self) -> io::Result<()> {
        match &self.failure {
            Some(reason) => Err(io::Error::other(reason.clone())),
            None if self.is_closing => Err(io::Error::new(io::ErrorKind::BrokenPipe, "the log is closed")),
            None => Ok(()),
        }
    }

    /// Fails while the log has to leave the free space to other users of the disk, see [`super::Log::yield_room`].
    pub fn check_room(&self) -> io::Result<()> {
        match self.yields_room {
            true => {
                Err(io::Error::new(io::ErrorKind::StorageFull, "the remaining disk space is reserved for the store"))
            }
            false => Ok(()),
        }
    }

    /// Returns how much free space the next segment must leave for the product. The result is 0 if the log could not continue otherwise,
    /// because without room for checkpoints and erasures, nobody could use the reserve to free space.
    pub fn bytes_to_leave(&self) -> u64 {
        if self.admits(self.bounds.segment_bytes / RECORD_SHARE) { self.kept_free_bytes } else { 0 }
    }

    /// Returns why a change contradicts a group's log, or `None` if the change is valid.
    pub fn refusal(&self, group: GroupId, change: &Change) -> Option<String> {
        self.groups.get(&group).map_or_else(|| Group::default().refusal(change), |group| group.refusal(change))
    }

    /// Whether a change would leave a group as it is.
    pub fn is_noop(&self, group: GroupId, change: &Change) -> bool {
        self.groups.get(&group).map_or_else(|| Group::default().is_noop(change), |group| group.is_noop(change))
    }

    /// Whether a record with such a payload can be placed now. Begins the next segment if that is needed and there is a spare.
    pub fn has_room_for(&mut self, kind: Kind, payload_bytes: usize) -> bool {
        let bytes = record::record_bytes(payload_bytes);
        let is_entry = kind == Kind::Entry;
        let is_queue_full = self.queued_bytes > 0 && self.queued_bytes + payload_bytes > self.bounds.queue_bytes_max;
        if is_entry && is_queue_full {
            return false;
        }
        loop {
            let kept = if is_entry && self.spares.is_empty() { reserve(self.current().bytes) } else { 0 };
            if self.position + bytes + kept <= self.current().bytes {
                return true;
            }
            match self.spares.pop_front() {
                Some(spare) => self.begin(spare),
                None => return false,
            }
        }
    }

    /// Whether the disk has room for more.
    pub fn space(&self) -> Space {
        match () {
            () if !self.is_disk_full && !self.is_disk_short => Space::Ok,
            () if self.admits(self.bounds.segment_bytes / RECORD_SHARE) => Space::Low,
            () => Space::Full,
        }
    }

    /// Returns whether there is room for `bytes` bytes of records, in addition to the promised room.
    pub fn admits(&self, bytes: u64) -> bool {
        // A spare can lose space in two ways: a record that does not fit leaves the rest of a segment empty, and the groups' states take
        // the beginning. Each loss can be as large as the largest record.
        let spare_bytes = self.spares.iter().map(|spare| spare.bytes - 2 * self.bounds.segment_bytes / RECORD_SHARE);
        !self.is_disk_full || self.end_after(bytes) <= self.current().bytes + spare_bytes.sum::<u64>()
    }

    /// Returns the size that the current segment would need for [`State::admits`] to accept `bytes`.
    fn end_after(&self, bytes: u64) -> u64 {
        let promised: u64 = self.promises.values().map(Promise::open_bytes).sum();
        let segment_bytes = self.bounds.segment_bytes;
        let kept = if bytes > segment_bytes / SMALL_SHARE { segment_bytes / KEPT_FOR_SMALL_SHARE } else { 0 };
        // Nothing is kept at the expense of the largest record, which must fit unless the log reports `Space::Full`.
        let needed = (bytes + kept).min(bytes.max(segment_bytes / RECORD_SHARE));
        self.position + promised + needed + reserve(self.current().bytes)
    }

    /// Returns how many spares the disk has room for.
    pub fn spares_max(&self) -> usize {
        let largest_bytes = self.bounds.segment_bytes / RECORD_SHARE;
        match () {
            // A flush that has found no space needs the room more urgently, because no segment can be released without the flush.
            () if self.yields_room && self.end_after(largest_bytes) <= self.current().bytes => 0,
            () if self.is_disk_tight => 1,
            () => self.bounds.spares_max,
        }
    }

    /// Promises room to entries of a group, until [`State::give_up`].
    pub fn promise(&mut self, group: GroupId, bytes: u64) {
        self.promises.entry(group).or_default().bytes += bytes;
    }

    /// Ends a promise, whose entries have been placed or never will be. In the second case, the bytes placed so far count toward the wrong
    /// promise until the group's other promises end too. This error can only hold back too little room, never too much.
    pub fn give_up(&mut self, group: GroupId, bytes: u64) {
        if let Some(promise) = self.promises.get_mut(&group) {
            promise.bytes -= bytes;
            promise.placed_bytes = promise.placed_bytes.saturating_sub(bytes);
            if promise.bytes == 0 {
                self.promises.remove(&group);
            }
        }
    }

    /// Applies a change and places its record. The caller has checked that the change is valid and that there is room.
    pub fn place(&mut self, group: GroupId, change: Change, done: Option<Done>) {
        let (kind, subkind, position, payload) = parts(&change);
        let drops = matches!(kind, Kind::Truncate | Kind::Purge | Kind::Reset);
        let place = self.push(group, kind, subkind, position, payload.clone(), done);
        if kind == Kind::Entry {
            let offset = position.expect("an entry has a position").offset;
            if let Some(promise) = self.promises.get_mut(&group) {
                promise.placed_bytes += record::record_bytes(payload.len());
            }
            self.cached.push_back((group, offset, place.lsn));
            self.cached_bytes += payload.len();
        }
        self.cached_bytes -= self.groups.entry(group).or_default().apply(change, place);
        if drops {
            self.note_release(place.lsn);
        }
    }

    /// Places a mark; the caller has checked that there is room.
    pub fn place_mark(&mut self) {
        self.push(GroupId::METADATA, Kind::Mark, 0, None, Bytes::new(), None);
    }

    /// Takes all records that wait to be written.
    pub fn take(&mut self) -> Vec<Queued> {
        self.is_urgent = false;
        self.queue.drain(..).collect()
    }

    /// Notes that everything up to an LSN is synced. `changed` is the LSN of the last of these records that is not a mark. Returns whether
    /// a segment can be released now.
    pub fn note_synced(&mut self, lsn: u64, changed: Option<u64>, payload_bytes: usize) -> bool {
        assert!(lsn > self.synced_lsn, "synced through {} and then {lsn}", self.synced_lsn);
        self.synced_lsn = lsn;
        self.changed_lsn = changed.unwrap_or(self.changed_lsn);
        self.queued_bytes -= payload_bytes;
        self.evict();
        self.settle_releases()
    }

    /// Returns whether the oldest segment can be released.
    pub fn has_release(&self) -> bool {
        self.segments.keys().next().is_some_and(|oldest| *oldest < self.released_below)
    }

    /// Returns the next job for the segment files, if there is any.
    pub fn next_chore(&mut self) -> Option<SegmentJob> {
        let spares_max = self.spares_max();
        if self.discarded.is_none() && (self.is_disk_tight || self.yields_room) && self.spares.len() > spares_max {
            self.discarded = self.spares.pop_back();
        }
        if let Some(segment) = &self.discarded {
            return Some(SegmentJob::Discard(segment.clone()));
        }
        let next = self.spares.back().unwrap_or(self.current()).generation + 1;
        if self.has_release() {
            let oldest = *self.segments.keys().next().expect("a log has a segment");
            let segment = self.segments.remove(&oldest).expect("it was just seen");
            let is_fit = self.spares.len() < spares_max
                && segment.bytes == self.bounds.segment_bytes
                && oldest >= self.scrub_below;
            return Some(SegmentJob::Release(segment, is_fit.then_some(next)));
        }
        self.spares.is_empty().then_some(SegmentJob::Prepare(next))
    }

    /// Returns whether half of the current segment is in use. The next segment should exist by then: a record takes at most a quarter of a
    /// segment, so any record fits until three quarters are in use.
    pub fn is_half_used(&self) -> bool {
        self.position >= self.current().bytes / 2
    }

    /// Returns whether there is time to fill the next segment with more zeros. A segment without reserved room has to be filled completely,
    /// at twice the pace of the current segment.
    pub fn may_wait(&self, next: &Draft) -> bool {
        let is_in_time = if next.is_reserved() {
            !self.is_half_used()
        } else {
            u128::from(next.filled()) * u128::from(self.current().bytes)
                > 2 * u128::from(self.position) * u128::from(self.bounds.segment_bytes)
        };
        is_in_time && !self.is_disk_full && self.current().generation >= self.scrub_below
    }

    /// Bytes of all segment files, the spares included.
    pub fn bytes(&self) -> u64 {
        self.bytes_in_use() + self.spares.iter().map(|segment| segment.bytes).sum::<u64>()
    }

    /// Marks all segments for removal, including the next segment, which may be in the middle of being recycled.
    pub fn begin_scrub(&mut self) {
        self.scrub_below = self.spares.back().unwrap_or(self.current()).generation + 2;
    }

    /// Moves on to the next segment, if a spare exists and the current segment is marked for removal.
    pub fn leave_scrubbed_segment(&mut self) {
        let may_leave = self.check_open().is_ok() && !self.is_disk_full && !self.groups.is_empty();
        if may_leave
            && self.current().generation < self.scrub_below
            && let Some(spare) = self.spares.pop_front()
        {
            self.begin(spare);
        }
    }

    /// Whether no segment is left that was marked for removal.
    pub fn is_scrubbed(&self) -> bool {
        self.segments.keys().all(|generation| *generation >= self.scrub_below)
    }

    /// See [`super::Log::must_shrink`].
    pub fn must_shrink(&self) -> bool {
        self.is_disk_full || self.is_disk_tight || self.bytes_in_use() > 2 * self.bounds.bytes_max
    }

    /// Bytes of the segments that have begun.
    pub fn bytes_in_use(&self) -> u64 {
        self.segments.values().map(|segment| segment.bytes).sum()
    }

    fn current(&self) -> &Arc<Segment> {
        self.segments.last_key_value().expect("a log has a segment").1
    }

    /// Makes a spare the current segment, and writes the state of every group at its beginning.
    fn begin(&mut self, spare: Arc<Segment>) {
        let bytes = spare.bytes;
        self.segments.insert(spare.generation, spare);
        self.position = FIRST_RECORD;
        let states = self.groups.iter().map(|(id, group)| (*id, record::encode_state(&group.log_state())));
        let mut states: VecDeque<(GroupId, Bytes)> = states.collect();
        while let Some((group, state)) = states.pop_front() {
            let end = self.position + record::record_bytes(state.len());
            let count = self.groups.len();
            assert!(end <= bytes / RECORD_SHARE, "a segment of {bytes} bytes is too small for {count} groups");
            let subkind = if states.is_empty() { 0 } else { record::MORE_STATES };
            self.push(group, Kind::State, subkind, None, state, None);
        }
        self.note_release(self.next_lsn - 1);
    }

    fn push(
        &mut self,
        group: GroupId,
        kind: Kind,
        subkind: u8,
        position: Option<LogPosition>,
        payload: Bytes,
        done: Option<Done>,
    ) -> Location {
        let segment = Arc::clone(self.current());
        let place = Location { generation: segment.generation, at: self.position, lsn: self.next_lsn };
        let length = u32::try_from(payload.len()).expect("payloads are bounded by the segment");
        let generation = segment.generation;
        let header = Header { length, generation, lsn: place.lsn, synced: 0, group, kind, subkind, position };
        self.position += record::record_bytes(payload.len());
        assert!(self.position <= segment.bytes, "a record ends at {} of {} bytes", self.position, segment.bytes);
        self.next_lsn += 1;
        self.queued_bytes += payload.len();
        self.is_unmarked = kind != Kind::Mark;
        self.queue.push_back(Queued { segment, at: place.at, header, payload, done });
        place
    }

    /// Notes that segments older than the oldest entry are not needed once `lsn` is synced.
    fn note_release(&mut self, lsn: u64) {
        // The current segment begins with the groups' states, so older segments are needed only for their entries.
        let oldest_entry = self.groups.values().filter_map(Group::oldest_generation).min();
        let below = oldest_entry.unwrap_or(u64::MAX).min(self.current().generation);
        if self.releases.back().map_or(self.released_below, |(_, below)| *below) < below {
            self.releases.push_back((lsn, below));
        }
    }

    fn settle_releases(&mut self) -> bool {
        let before = self.released_below;
        while let Some((lsn, below)) = self.releases.front()
            && *lsn <= self.synced_lsn
        {
            self.released_below = *below;
            self.releases.pop_front();
        }
        self.released_below > before
    }

    /// Drops the oldest cached payloads, but never a payload that is not on the disk yet.
    fn evict(&mut self) {
        while let Some((group, offset, lsn)) = self.cached.front().copied()
            && lsn <= self.synced_lsn
        {
            let is_gone = self.entry(group, offset).is_none_or(|entry| entry.place.lsn != lsn);
            if self.cached_bytes <= self.bounds.cache_bytes_max && !is_gone {
                break;
            }
            self.cached.pop_front();
            self.cached_bytes -= self.groups.get_mut(&group).map_or(0, |group| group.evict(offset, lsn));
        }
        // The loop above stops at the first entry that stays, although later entries may have been purged.
        if self.cached.len() >= self.tidy_at {
            let groups = &self.groups;
            let is_entry = |(group, offset, lsn): &(GroupId, Offset, u64)| {
                groups.get(group).and_then(|group| group.get(*offset)).is_some_and(|entry| entry.place.lsn == *lsn)
            };
            self.cached.retain(is_entry);
            self.tidy_at = 2 * self.cached.len().max(CACHED_UNTIDIED / 2);
        }
    }

    fn entry(&self, group: GroupId, offset: Offset) -> Option<&Located> {
        self.groups.get(&group)?.get(offset)
    }
}

/// Bytes of a segment that entries may not use while there is no spare.
fn reserve(segment_bytes: u64) -> u64 {
    RESERVE_BYTES.min(segment_bytes / 8)
}

/// The fields of a change's record.
pub(super) fn parts(change: &Change) -> (Kind, u8, Option<LogPosition>, Bytes) {
    match change {
        Change::Entry { position, entry_kind, payload, .. } => {
            (Kind::Entry, *entry_kind, Some(*position), payload.clone().unwrap_or_default())
        }
        Change::Vote(vote) => (Kind::Vote, 0, None, vote.clone()),
        Change::Truncate(last) => (Kind::Truncate, 0, *last, Bytes::new()),
        Change::Purge(upto) => (Kind::Purge, 0, Some(*upto), Bytes::new()),
        Change::Committed(committed) => (Kind::Committed, 0, *committed, Bytes::new()),
        Change::Reset => (Kind::Reset, 0, None, Bytes::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::environment::SystemDisk;
    use cluster_base::{NodeId, Term};
    use std::path::Path;

    #[test]
    fn purged_entries_leave_the_cache_though_an_older_one_stays() {
        let root = tempfile::tempdir().unwrap();
        let segment = Segment::create(&SystemDisk::new(root.path()).unwrap(), Path::new(""), 1, 8 << 20, 7).unwrap();
        let mib = 1 << 20;
        let bounds = Bounds {
            segment_bytes: 8 << 20,
            bytes_max: 1 << 30,
            spares_max: 1,
            cache_bytes_max: mib,
            queue_bytes_max: mib,
        };
        let segments = BTreeMap::from([(1, Arc::new(segment))]);
        let mut state = State::new(BTreeMap::new(), segments, VecDeque::new(), (FIRST_RECORD, 1, 0), bounds);
        let at = |offset| LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) };
        let entry = |offset| Change::Entry {
            position: at(offset),
            entry_kind: 0,
            length: 1,
            payload: Some(Bytes::from_static(b"x")),
        };
        let (idle, busy) = (GroupId(1), GroupId(2));
        state.place(idle, entry(0), None);
        for offset in 0..20_000 {
            state.place(busy, entry(offset), None);
            state.place(busy, Change::Purge(at(offset)), None);
            state.take();
            state.note_synced(state.next_lsn - 1, None, state.queued_bytes);
        }
        assert!(state.cached.len() <= CACHED_UNTIDIED, "{} entries of 1", state.cached.len());
        assert!(state.entry(idle, Offset(0)).is_some_and(|entry| entry.payload.is_some()), "it is still cached");
    }
}
