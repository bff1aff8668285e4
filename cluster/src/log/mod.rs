//! This node's write-ahead log. All Raft groups share one log, so that one fsync commits the waiting records of all groups.
//!
//! ```text
//!   group 0 ─┐  append, vote,    ┌── segment 7 ──┐┌── segment 8 ──┐┌─ segment 9 ─┐
//!   group 1 ─┼─ truncate, purge ▶│ states·records ││ states·rec▸   ││   (spare)   │
//!   group 2 ─┘   one order       └────────────────┘└───────────────┘└─────────────┘
//!                                   one write + one fsync for all that waits
//! ```
//!
//! **Promises.**
//! - The order of the log is the order of the calls. A vote is never reordered with an append of any group.
//! - A write that was reported as done survives a power cut. Any other write may or may not survive, but it is never altered, and never
//!   survives without all earlier writes.
//! - A group's entries have no gap. An append that would leave a gap is rejected. A gap that is found when the log opens counts as damage.
//! - A failed write or fsync is never retried. Every later call fails, and the node stops.
//! - When the log opens, the remains of an unfinished write at the end are cut off. If synced data is damaged, the log does not open.
//!   `recovery.rs` explains how the two cases are distinguished.
//!
//! **Full disk.** The next segment is created before it is needed. If the creation fails, at most half of the current segment is in use.
//! The other half is room for the entries that were already proposed, and for the entries that other leaders replicate to this node.
//! - From then on, [`Log::accepts_appends`] is false, and leaders propose only checkpoints, maintenance entries and metadata.
//! - Leaders and followers reserve room with [`GroupLog::admit`] before they hand entries to Raft.
//! - The end of the last segment is kept for small entries, such as a command that frees space.
//! - An append may still find no room, if the segment was full before the failure was known. The append and its group then wait for space.
//! - Votes, truncations and purges have their own reserve, and wait only when that reserve is used up too.
//! - Purging ends the shortage, because it frees segments, which are then reused or removed.
//!
//! **Bound.** Above `bytes_max`, or when the disk is full, [`Log::needed_purges`] names the groups whose old entries have to be purged.
//! Segments are removed oldest first, so one old entry of an idle group keeps all newer segments on the disk.
//!
//! **Left to others.** The log does not decide when to purge, because only the product knows what it has stored durably. The log does not
//! interpret entries either.

mod allowance;
mod config;
mod error;
mod group_state;
mod index;
mod pins;
mod purge;
mod reader;
mod record;
mod recovery;
mod segment;
mod shared;
mod state;
mod writer;

pub(crate) use allowance::Allowed;
pub use allowance::{Allowance, Unmeasured};
pub use config::LogConfig;
pub use error::Error;
pub use group_state::GroupState;
pub use pins::NeededPurge;
pub use record::Record;
pub use segment::Done;
pub(crate) use segment::generation_of;
pub use shared::Activity;
pub use state::Space;

use bytes::Bytes;
use cluster_base::environment::{Environment, lock};
use cluster_base::{GroupId, LogPosition, Offset};
use futures::future::BoxFuture;
use index::Change;
use segment::Segment;
use shared::{Running, Shared};
use state::State;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, oneshot, watch};

/// The size of a record without its payload, in bytes, assuming the largest padding.
pub const RECORD_OVERHEAD_BYTES: u64 = (record::HEADER_BYTES + record::ALIGNMENT) as u64;

/// How often [`Log::scrub`] checks its progress.
const SCRUB_INTERVAL: Duration = Duration::from_secs(1);

/// A vote takes at most this many bytes.
pub const VOTE_BYTES_MAX: usize = 256;

/// The log. Cheap to clone.
#[derive(Clone)]
pub struct Log {
    shared: Arc<Shared>,
}

/// A guard that reserves room for entries on their way into the log, until the guard is dropped.
pub struct Admitted {
    log: GroupLog,
    bytes: u64,
}

impl Drop for Admitted {
    fn drop(&mut self) {
        self.log.shared.lock().give_up(self.log.group, self.bytes);
    }
}

/// One group's share of the log. Cheap to clone. Only one caller may write, and only one call at a time.
#[derive(Clone)]
pub struct GroupLog {
    shared: Arc<Shared>,
    group: GroupId,
}

impl Log {
    /// Opens the log in `config.directory`. An empty or missing directory gives a new log. A directory must not be opened twice at a time.
    ///
    /// [`Error::Damaged`] means that this node's history cannot be trusted. [`Error::Io`] means that a retry may help.
    pub fn open(environment: &Environment, config: LogConfig) -> BoxFuture<'_, Result<Log, Error>> {
        Box::pin(async move {
            let bounds = config.check()?;
            let salt = environment.entropy.next_u64();
            let disk = Arc::clone(&environment.disk);
            let directory = config.directory.clone();
            let opened = environment.tasks.blocking(move || {
                let found = recovery::recover(&*disk, &directory, bounds.segment_bytes)?;
                Ok(match found {
                    Some(found) => {
                        let ends = (found.position, found.next_lsn, found.changed_lsn);
                        State::new(found.groups, found.segments, found.spares, ends, bounds)
                    }
                    None => {
                        let first =
                            Segment::create(&*disk, &directory, 1, bounds.segment_bytes, salt).map_err(|source| {
                                Error::Io { action: "create the first log segment in", path: directory, source }
                            })?;
                        let segments = BTreeMap::from([(1, Arc::new(first))]);
                        State::new(BTreeMap::new(), segments, VecDeque::new(), (segment::FIRST_RECORD, 1, 0), bounds)
                    }
                })
            });
            let state = opened.await?;
            let shared = Arc::new(Shared {
                state: Mutex::new(state),
                environment: environment.clone(),
                config,
                bounds,
                work: Notify::new(),
                chores: Notify::new(),
                room: Notify::new(),
                running: watch::channel(2).0,
                activity: Mutex::default(),
                allowance: Allowance::default(),
            });
            let running = Running(Arc::clone(&shared));
            environment.tasks.spawn("log writer", async move { writer::run(&running.0).await });
            let running = Running(Arc::clone(&shared));
            environment.tasks.spawn("log segments", async move { purge::run(&running.0).await });
            Ok(Log { shared })
        })
    }

    /// A group's share of the log; empty if the group has written nothing yet.
    pub fn group(&self, group: GroupId) -> GroupLog {
        GroupLog { shared: Arc::clone(&self.shared), group }
    }

    /// Every group that has a vote or ever had an entry.
    pub fn groups(&self) -> Vec<GroupId> {
        self.shared.lock().groups.keys().copied().collect()
    }

    /// Whether the disk has room for more.
    pub fn space(&self) -> Space {
        self.shared.lock().space()
    }

    /// While `yields` is true, the log creates no segments and removes its spares, so that other users of the disk get the space. When the
    /// log needs a segment, it behaves as on a full disk.
    pub fn yield_room(&self, yields: bool) {
        let mut state = self.shared.lock();
        state.yields_room = yields;
        if yields && state.spares.len() > state.spares_max() {
            self.shared.chores.notify_one();
        }
    }

    /// Leaves `reserve_bytes` free for other users of the disk. The log takes a segment from this reserve only if it cannot continue
    /// otherwise, and reports [`Space::Low`] if `free_bytes` is below the reserve.
    pub fn keep_free(&self, reserve_bytes: u64, free_bytes: u64) {
        let mut state = self.shared.lock();
        state.kept_free_bytes = reserve_bytes;
        state.is_disk_short = free_bytes < reserve_bytes;
        state.is_disk_tight = free_bytes < reserve_bytes.saturating_add(self.shared.bounds.segment_bytes);
        // The other half is for the store, which keeps growing, and for the snapshots that this node receives.
        state.held_bytes_max = free_bytes.saturating_sub(reserve_bytes).saturating_add(state.bytes()) / 2;
        if state.is_disk_tight && state.spares.len() > 1 {
            self.shared.chores.notify_one();
        }
    }

    /// Returns what clients may append before the product has measured the disk again.
    pub(crate) fn allowance(&self) -> &Allowance {
        &self.shared.allowance
    }

    /// Returns whether [`GroupLog::admit`] has room for an entry with such a payload.
    pub(crate) fn admits_entry(&self, payload_bytes: usize) -> bool {
        self.shared.lock().admits(payload_bytes as u64 + RECORD_OVERHEAD_BYTES)
    }

    /// Returns whether the disk has room for the entries that members need to catch up, even beyond the log's usual limit.
    pub(crate) fn has_room_to_hold(&self) -> bool {
        let state = self.shared.lock();
        !state.is_disk_full && !state.is_disk_tight && state.bytes() < state.held_bytes_max
    }

    /// Returns whether this node should propose new entries. Leaders check this *before* they propose, see the module documentation.
    pub fn accepts_appends(&self) -> bool {
        self.space() == Space::Ok
    }

    /// Returns how far this node's log is durable. The number grows with each synced change, and never decreases. Starting the node does
    /// not change the number.
    pub fn synced(&self) -> u64 {
        self.shared.lock().changed_lsn
    }

    /// The largest payload of one record, in bytes: a quarter of a segment.
    pub fn payload_bytes_max(&self) -> usize {
        self.shared.bounds.payload_bytes_max()
    }

    /// Returns the size of all segment files in bytes, including the spares.
    pub fn bytes(&self) -> u64 {
        self.shared.lock().bytes()
    }

    /// Returns which groups have to be purged, and how far. Once more than `bytes_max` is in use, half of `bytes_max` may stay. While the
    /// disk is full, only the newest segment may stay. Otherwise the result is empty, unless the log is being [scrubbed](Log::scrub).
    pub fn needed_purges(&self) -> Vec<NeededPurge> {
        pins::needed_purges(&self.shared.lock())
    }

    /// Returns the purges that would release the oldest segment, if only a few old entries keep it. These purges are not urgent. Without
    /// them, an idle group would make the log grow to its bound, and fill each new segment with zeros instead of recycling one.
    pub fn lingering_purges(&self) -> Vec<NeededPurge> {
        pins::lingering_purges(&self.shared.lock())
    }

    /// Returns whether old entries have to be purged even if followers still need them, except for followers that are catching up. This is
    /// the case if more than twice `bytes_max` is in use, or if the disk has no room for another segment.
    pub fn must_shrink(&self) -> bool {
        self.shared.lock().must_shrink()
    }

    /// Removes all current files of the log, and returns when they are gone. This includes the spares, which still hold their contents from
    /// before they were recycled. The log continues in a new file, and [`Log::needed_purges`] names the entries in the old files.
    pub async fn scrub(&self) {
        self.shared.lock().begin_scrub();
        loop {
            let is_scrubbed = {
                let mut state = self.shared.lock();
                state.leave_scrubbed_segment();
                self.shared.press(&mut state);
                state.is_scrubbed()
            };
            self.shared.chores.notify_one();
            // The last file is removed a moment after the log has forgotten it.
            tokio::time::sleep(SCRUB_INTERVAL).await;
            if is_scrubbed {
                return;
            }
        }
    }

    /// Returns the number and duration of the syncs since the log was opened.
    pub fn activity(&self) -> Activity {
        *lock(&self.shared.activity)
    }

    /// Writes and syncs all waiting records, and marks them as synced. Afterwards, every call except a read fails.
    pub async fn close(&self) {
        self.shared.lock().is_closing = true;
        self.shared.work.notify_one();
        self.shared.chores.notify_one();
        self.shared.room.notify_waiters();
        // The wait fails only without a sender, and this handle keeps the sender alive.
        let _ = self.shared.running.subscribe().wait_for(|running| *running == 0).await;
    }
}

impl GroupLog {
    /// Returns the vote and the bounds of this group's log, including the effects of all calls so far.
    pub fn state(&self) -> GroupState {
        let state = self.shared.lock();
        state.groups.get(&self.group).map(|group| group.state().clone()).unwrap_or_default()
    }

    /// Reserves room for entries before they are handed to Raft. `bytes` includes the record headers. Returns `None` if the disk is full
    /// and the entries may not fit. The caller must then reject the entries.
    pub fn admit(&self, bytes: u64) -> Option<Admitted> {
        let mut state = self.shared.lock();
        state.admits(bytes).then(|| {
            state.promise(self.group, bytes);
            Admitted { log: self.clone(), bytes }
        })
    }

    /// Appends entries at consecutive offsets. An empty log may begin at any offset. The entries can be read when this method returns, and
    /// `done` is called when they are durable.
    ///
    /// Waits while more than `queue_bytes_max` is queued for the disk. Also waits for the next segment, which on a full disk takes until
    /// there is room (see the module documentation).
    ///
    /// Fails with `InvalidInput` if an entry would leave a gap or is too large, and with another error if the log has failed or is closed.
    /// After an error, the entries before the rejected entry are in the log, and `done` is not called.
    pub async fn append(&self, entries: Vec<Record>, done: Done) -> io::Result<()> {
        let mut done = Some(done);
        let count = entries.len();
        for (number, Record { position, entry_kind, payload }) in entries.into_iter().enumerate() {
            if payload.len() > self.shared.bounds.payload_bytes_max() {
                return Err(invalid(format!("entry {position} is too large ({} bytes)", payload.len())));
            }
            let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
            let entry = Change::Entry { position, entry_kind, length, payload: Some(payload) };
            let done = if number + 1 == count { done.take() } else { None };
            self.change(entry, done).await?;
            self.shared.allowance.note_logged(length.into());
        }
        self.shared.press(&mut self.shared.lock());
        // Without entries there is nothing to wait for.
        if let Some(done) = done {
            done(Ok(()));
        }
        Ok(())
    }

    /// Takes the surcharge of an applied entry from the [`Allowance`].
    pub(crate) fn note_surcharge(&self, bytes: u64) {
        if bytes > 0 {
            self.shared.allowance.note_logged(bytes);
        }
    }

    /// Saves a vote of at most [`VOTE_BYTES_MAX`] bytes; durable when it returns.
    pub async fn save_vote(&self, vote: Bytes) -> io::Result<()> {
        if vote.len() > VOTE_BYTES_MAX {
            return Err(invalid(format!("the vote is too large ({} bytes)", vote.len())));
        }
        self.change_durably(Change::Vote(vote)).await
    }

    /// Saves the commit position. The position becomes durable with the next sync, which follows shortly.
    pub async fn save_committed(&self, committed: Option<LogPosition>) -> io::Result<()> {
        self.change(Change::Committed(committed), None).await
    }

    /// Drops every entry after `last`, which must be in the log or be the last purged entry. The truncation is durable before any later
    /// append or vote.
    pub async fn truncate_after(&self, last: Option<LogPosition>) -> io::Result<()> {
        self.change(Change::Truncate(last), None).await
    }

    /// Drops every entry up to and including `upto`. If `upto` is after the last entry, the next append continues after `upto`. The purge
    /// is durable before any later append or vote. A lower `upto` than before has no effect.
    pub async fn purge(&self, upto: LogPosition) -> io::Result<()> {
        self.change(Change::Purge(upto), None).await
    }

    /// Drops all entries and the purged and committed positions, for a replica that leaves the node. The reset is durable on return. Two
    /// things stay: the vote, which is needed to confirm leaders, and the position of the last entry ([`GroupState::dropped`]).
    pub async fn reset(&self) -> io::Result<()> {
        self.change_durably(Change::Reset).await
    }

    /// Returns the existing entries of a range, in order, with up to `bytes_max` bytes of payload. The first entry is returned even if it
    /// is larger. A damaged entry stops the node.
    pub async fn read(&self, offsets: Range<Offset>, bytes_max: usize) -> io::Result<Vec<Record>> {
        reader::read(&self.shared, self.group, offsets, bytes_max).await
    }

    /// Returns the position and the kind of each existing entry of a range, without reading the disk.
    pub(crate) fn kinds(&self, offsets: Range<Offset>) -> Vec<(LogPosition, u8)> {
        let state = self.shared.lock();
        let entries = state.groups.get(&self.group).into_iter().flat_map(|group| group.from(offsets.start));
        let entries = entries.take_while(|entry| entry.position.offset < offsets.end);
        entries.map(|entry| (entry.position, entry.entry_kind)).collect()
    }

    /// Returns the full position of the entry at an offset, without reading the entry. This also works for the last purged entry.
    pub fn position(&self, offset: Offset) -> Option<LogPosition> {
        let state = self.shared.lock();
        let group = state.groups.get(&self.group)?;
        let purged = group.state().purged.filter(|purged| purged.offset == offset);
        purged.or_else(|| group.get(offset).map(|entry| entry.position))
    }

    /// Bytes of the payloads of this group's entries.
    pub fn bytes(&self) -> u64 {
        self.shared.lock().groups.get(&self.group).map_or(0, index::Group::payload_bytes)
    }

    /// Returns whether the log has at most `entries` entries after `offset`, with at most `bytes` bytes of payload in total.
    pub fn has_at_most_after(&self, offset: Option<Offset>, entries: usize, bytes: u64) -> bool {
        let state = self.shared.lock();
        let Some(group) = state.groups.get(&self.group) else { return true };
        let from = offset.map_or(Offset(0), Offset::next);
        // A member at `offset` would also lack the purged entries, whose size is unknown.
        let are_there = group.state().purged.is_none_or(|purged| purged.offset < from);
        let mut after = group.from(from);
        let lengths = after.by_ref().take(entries).map(|entry| u64::from(entry.length));
        are_there && lengths.sum::<u64>() <= bytes && after.next().is_none()
    }

    /// Makes a change and waits until it is on the disk.
    async fn change_durably(&self, change: Change) -> io::Result<()> {
        let (sender, saved) = oneshot::channel();
        let done: Done = Box::new(move |result| {
            // The caller may have stopped waiting.
            let _ = sender.send(result);
        });
        self.change(change, Some(done)).await?;
        self.shared.press(&mut self.shared.lock());
        saved.await.unwrap_or_else(|_| Err(io::Error::other("the log writer has stopped")))
    }

    /// Adds a change to the log as soon as there is room for its record.
    async fn change(&self, change: Change, done: Option<Done>) -> io::Result<()> {
        let (kind, _, _, payload) = state::parts(&change);
        loop {
            let room = self.shared.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            {
                let mut state = self.shared.lock();
                state.check_open()?;
                if let Some(refusal) = state.refusal(self.group, &change) {
                    return Err(invalid(format!("group {}: {refusal}", self.group.0)));
                }
                if state.is_noop(self.group, &change) {
                    return Ok(());
                }
                if self.shared.has_room_for(&mut state, kind, payload.len()) {
                    let was_half_used = state.is_half_used();
                    state.place(self.group, change, done);
                    // From now on the next segment is needed soon.
                    if state.is_half_used() && !was_half_used {
                        self.shared.chores.notify_one();
                    }
                    if state.queue.len() == 1 {
                        self.shared.work.notify_one();
                    }
                    return Ok(());
                }
                // Writing the queued records may make room.
                self.shared.press(&mut state);
            }
            room.await;
        }
    }
}

fn invalid(reason: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, reason)
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::{NodeId, Term};

    #[tokio::test]
    async fn what_a_member_lacks_is_counted_in_entries_and_in_bytes() {
        let directory = tempfile::tempdir().unwrap();
        let environment = Environment::system(directory.path()).unwrap();
        let config = LogConfig { segment_bytes: 1 << 20, ..LogConfig::default() };
        let log = Log::open(&environment, config).await.unwrap().group(GroupId(1));
        let position = |offset| LogPosition { term: Term(1), leader: NodeId(1), offset: Offset(offset) };
        let entry = |offset| Record { position: position(offset), entry_kind: 1, payload: Bytes::from(vec![0; 100]) };
        log.append((0..10).map(entry).collect(), Box::new(|_| ())).await.unwrap();
        assert!(log.has_at_most_after(Some(Offset(5)), 4, 400));
        assert!(!log.has_at_most_after(Some(Offset(4)), 4, 1000), "five entries");
        assert!(!log.has_at_most_after(Some(Offset(5)), 4, 399));
        assert!(log.has_at_most_after(Some(Offset(9)), 0, 0));
        log.purge(position(6)).await.unwrap();
        assert!(!log.has_at_most_after(Some(Offset(5)), 100, 10_000), "one that it lacks is purged");
        assert!(log.has_at_most_after(Some(Offset(6)), 3, 300));
    }
}
