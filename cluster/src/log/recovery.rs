//! Opening a log after a crash: what was synced is restored, the remains of an unfinished write are cut off, damage is refused.
//!
//! All records of all segments are numbered one after the other (LSN). Recovery follows the numbers from the oldest segment on,
//! until neither the current segment nor the beginning of the next one has the next LSN. What comes after that point is one of two
//! things:
//!
//! - a **torn tail**: the remains of a write that was never synced. It was never reported as done, so it is overwritten with zeros,
//!   because it could be taken for records later.
//! - **damage**: bytes that had been synced are missing or altered. Then nothing is changed, and the log does not open.
//!
//! The records tell the two apart: each one says up to which LSN everything had been synced when it was written. If a valid record
//! after that point says so of the missing LSN, the log is damaged. After a short idle time and when the log is closed, a mark says
//! so of the last write. Only for what was synced in the last moment before a crash there is no such record.
//!
//! Each segment begins with the state of every group, so older segments are needed only for their entries. If these states are
//! incomplete, the segment does not count as begun: otherwise a group could be forgotten when the segment before is removed. The
//! states of every segment but the oldest are compared with what was replayed up to there, and in the end every entry that should
//! exist must have been found.
//!
//! So if a file is missing, the log consists of the segments after it, provided that they are complete. Older ones are leftovers:
//! early versions of this program forgot a segment that could not be removed on a full disk, and went on removing the next ones.

use super::error::Error;
use super::index::{Change, Group, Location};
use super::record::{self, Header, Kind, RecordError};
use super::segment::{self, FIRST_RECORD, Segment};
use bytes::Bytes;
use cluster_base::GroupId;
use cluster_base::environment::Disk;
use cluster_base::history::{self, Observation};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

/// A log as it was found on the disk.
pub(super) struct Recovered {
    pub groups: BTreeMap<GroupId, Group>,
    /// Segments that have begun, by generation.
    pub segments: BTreeMap<u64, Arc<Segment>>,
    /// Later segments that have not begun.
    pub spares: VecDeque<Arc<Segment>>,
    /// Where the next record goes in the last segment.
    pub position: u64,
    /// The next record's LSN.
    pub next_lsn: u64,
    /// The LSN of the last record that is no mark.
    pub changed_lsn: u64,
}

/// Reads the log in a directory; `None` if there is none. What it returns is durable.
pub(super) fn recover(disk: &dyn Disk, directory: &Path, segment_bytes: u64) -> Result<Option<Recovered>, Error> {
    let failed = |action| move |source| Error::Io { action, path: directory.to_owned(), source };
    create_directory(disk, directory).map_err(failed("create log directory"))?;
    segment::remove_temporary(disk, directory).map_err(failed("remove an unfinished segment in"))?;
    let names = disk.list(directory).map_err(failed("list log directory"))?;
    let generations: Vec<u64> = names.iter().filter_map(|name| segment::generation_of(name)).collect();
    let segments = generations.iter().map(|generation| Segment::open(disk, directory, *generation));
    let mut left_over = segments.collect::<Result<Vec<_>, _>>()?;
    if left_over.is_empty() {
        return Ok(None);
    }
    // The log is what follows the last gap; see the module.
    let gap = left_over.windows(2).rposition(|pair| pair[0].generation + 1 != pair[1].generation);
    let segments = left_over.split_off(gap.map_or(0, |last| last + 1));
    let replay = Replay::run(&segments)?;
    replay.check_whole(&segments[0])?;
    let mut found = settle(disk, directory, segments, replay, segment_bytes)?;
    found.segments.extend(left_over.into_iter().map(|segment| (segment.generation, Arc::new(segment))));
    Ok(Some(found))
}

/// Creates a directory and its parents, durably.
fn create_directory(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    disk.create_directory(directory)?;
    directory.ancestors().skip(1).try_for_each(|parent| disk.sync_directory(parent))
}

/// Overwrites the remains of unsynced writes, removes segments that cannot be used again, and syncs what was accepted.
fn settle(
    disk: &dyn Disk,
    directory: &Path,
    mut segments: Vec<Segment>,
    replay: Replay,
    segment_bytes: u64,
) -> Result<Recovered, Error> {
    let mut spares: Vec<Segment> = segments.split_off(replay.end.segment + 1);
    let failed = |action, path: &Path| {
        let path = path.to_owned();
        move |source| Error::Io { action, path, source }
    };
    let is_reusable = |spare: &Segment| spare.bytes == segment_bytes && !replay.dirty.contains_key(&spare.generation);
    let kept = spares.iter().take_while(|spare| is_reusable(spare)).count();
    // Newest first, each durably, so that a crash in between leaves no gap in the generations.
    for spare in spares.drain(kept..).rev() {
        spare.remove(disk, directory).map_err(failed("remove log segment", &spare.path))?;
    }
    let current = segments.last().expect("the end lies in a segment");
    let cleaned = match replay.dirty.get(&current.generation) {
        Some(remains) => current.clear(remains.clone()),
        None => current.sync(),
    };
    cleaned.map_err(failed("sync log segment", &current.path))?;
    if !replay.dirty.is_empty() {
        tracing::info!(
            path = %current.path.display(),
            "truncated an incomplete write at the end of the log; the write was never acknowledged"
        );
        history::record(Observation::TornWriteTruncated);
    }
    Ok(Recovered {
        groups: replay.groups,
        segments: segments.into_iter().map(|segment| (segment.generation, Arc::new(segment))).collect(),
        spares: spares.into_iter().map(Arc::new).collect(),
        position: replay.end.position,
        next_lsn: replay.end.lsn,
        changed_lsn: replay.end.changed_lsn,
    })
}

/// Where the log ends.
#[derive(Debug, Clone, Copy)]
struct End {
    /// The index of the segment, counted from the oldest.
    segment: usize,
    position: u64,
    /// The LSN that would come next.
    lsn: u64,
    /// The LSN of the last record that is no mark.
    changed_lsn: u64,
}

/// Whether all of the states at the beginning of a segment are there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Beginning {
    Whole,
    Torn,
}

/// What the records say, as far as they were followed.
struct Replay {
    groups: BTreeMap<GroupId, Group>,
    end: End,
    /// Where remains of unsynced writes lie, by generation.
    dirty: BTreeMap<u64, Range<u64>>,
}

impl Replay {
    fn run(segments: &[Segment]) -> Result<Replay, Error> {
        let end = End { segment: 0, position: FIRST_RECORD, lsn: 0, changed_lsn: 0 };
        let mut replay = Replay { groups: BTreeMap::new(), end, dirty: BTreeMap::new() };
        let mut buffer = Vec::new();
        // Applies the records, segment by segment, as long as each segment continues the one before.
        for (number, segment) in segments.iter().enumerate() {
            read(segment, &mut buffer)?;
            if number == 0 {
                replay.end.lsn = first_lsn(segment, &buffer)?;
            } else if !begins_with(segment, &buffer, replay.end.lsn) {
                break;
            }
            let before = replay.end;
            replay.end = End { segment: number, position: FIRST_RECORD, ..before };
            if replay.follow(segment, &buffer)? == Beginning::Torn {
                // The segments before the oldest one were removed only after its beginning had been synced, so this is damage.
                if number == 0 {
                    return Err(damaged(
                        segment,
                        replay.end.position,
                        "the state records at the start of the segment are incomplete".into(),
                    ));
                }
                replay.end = before;
                break;
            }
        }
        // Searches the rest for records: they are remains of unsynced writes, or prove that something synced is missing.
        for (number, segment) in segments.iter().enumerate().skip(replay.end.segment) {
            read(segment, &mut buffer)?;
            let from = if number == replay.end.segment { replay.end.position } else { FIRST_RECORD };
            if let Some(remains) = remains(segment, &buffer, from, replay.end, &segments[replay.end.segment])? {
                replay.dirty.insert(segment.generation, remains);
            }
        }
        Ok(replay)
    }

    /// Applies the records of one segment, until one is missing.
    fn follow(&mut self, segment: &Segment, buffer: &[u8]) -> Result<Beginning, Error> {
        let mut has_only_states = true;
        let mut beginning = Beginning::Whole;
        loop {
            let at = self.end.position;
            let (header, payload) = match record::decode(&buffer[at as usize..], segment.salt, segment.generation) {
                Ok((header, payload)) if header.lsn == self.end.lsn => (header, payload),
                Err(RecordError::NewerVersion) => return Err(newer(segment, at)),
                _ => return Ok(beginning),
            };
            // The states come first in a segment. With the last of them, which has another subkind, it has begun.
            has_only_states &= header.kind == Kind::State;
            if header.kind == Kind::State && !has_only_states {
                return Err(damaged(segment, at, "a state record follows other records".into()));
            }
            if has_only_states {
                beginning = if header.subkind == record::MORE_STATES { Beginning::Torn } else { Beginning::Whole };
            }
            let place = Location { generation: segment.generation, at, lsn: header.lsn };
            let applied = self.apply(&header, payload, place);
            applied.map_err(|reason| damaged(segment, at, format!("group {}: {reason}", header.group.0)))?;
            if header.kind != Kind::Mark {
                self.end.changed_lsn = header.lsn;
            }
            self.end.position += record::record_bytes(payload.len());
            self.end.lsn += 1;
        }
    }

    fn apply(&mut self, header: &Header, payload: &[u8], place: Location) -> Result<(), String> {
        let change = match (header.kind, header.position) {
            (Kind::Mark, _) => return Ok(()),
            (Kind::State, _) => return self.apply_state(header.group, payload),
            (Kind::Entry, Some(position)) => {
                Change::Entry { position, entry_kind: header.subkind, length: header.length, payload: None }
            }
            (Kind::Vote, _) => Change::Vote(Bytes::copy_from_slice(payload)),
            (Kind::Truncate, last) => Change::Truncate(last),
            (Kind::Purge, Some(upto)) => Change::Purge(upto),
            (Kind::Committed, committed) => Change::Committed(committed),
            (Kind::Reset, _) => Change::Reset,
            (Kind::Entry | Kind::Purge, None) => return Err("an entry or purge record has no position".to_owned()),
        };
        let group = self.groups.entry(header.group).or_default();
        if let Some(refusal) = group.refusal(&change) {
            return Err(refusal);
        }
        group.apply(change, place);
        Ok(())
    }

    fn apply_state(&mut self, group: GroupId, payload: &[u8]) -> Result<(), String> {
        let state = record::decode_state(payload).ok_or("a state record cannot be decoded")?;
        if self.end.segment == 0 {
            self.groups.insert(group, Group::restored(state));
            return Ok(());
        }
        let replayed = self.groups.get(&group).map(Group::log_state).unwrap_or_default();
        if replayed == state {
            return Ok(());
        }
        Err("the state at the start of the segment does not match the previous segments".to_owned())
    }

    /// Checks that every entry that should be there was found.
    fn check_whole(&self, oldest: &Segment) -> Result<(), Error> {
        let missing = self.groups.iter().find_map(|(id, group)| Some((id, group.missing()?)));
        let Some((group, (from, to))) = missing else { return Ok(()) };
        let reason = format!("group {}: entries {from} to {to} were in an older segment, which is missing", group.0);
        Err(damaged(oldest, FIRST_RECORD, reason))
    }
}

/// The LSN of the first record of the oldest segment.
fn first_lsn(segment: &Segment, buffer: &[u8]) -> Result<u64, Error> {
    match record::decode(&buffer[FIRST_RECORD as usize..], segment.salt, segment.generation) {
        Ok((header, _)) if segment.generation > 1 || header.lsn == 1 => Ok(header.lsn),
        Err(RecordError::NewerVersion) => Err(newer(segment, FIRST_RECORD)),
        _ if segment.generation == 1 => Ok(1),
        // The segment before it was removed only after this one's beginning had been synced.
        _ => Err(damaged(segment, FIRST_RECORD, "the first record was synced, but cannot be read".into())),
    }
}

fn begins_with(segment: &Segment, buffer: &[u8], lsn: u64) -> bool {
    match record::decode(&buffer[FIRST_RECORD as usize..], segment.salt, segment.generation) {
        Ok((header, _)) => header.lsn == lsn,
        Err(_) => false,
    }
}

/// The range after the end of the log that holds remains of unsynced writes; an error if a record there proves that the log is
/// damaged.
fn remains(segment: &Segment, buffer: &[u8], from: u64, end: End, last: &Segment) -> Result<Option<Range<u64>>, Error> {
    let mut found: Option<Range<u64>> = None;
    for at in (from..segment.bytes).step_by(record::ALIGNMENT) {
        let bytes = &buffer[at as usize..];
        // Older LSNs are those of a recycled file's former content, or lie inside a payload.
        if record::trace_of_record(bytes, segment.generation).is_none_or(|lsn| lsn < end.lsn) {
            continue;
        }
        match record::decode(bytes, segment.salt, segment.generation) {
            Ok((header, _)) if header.synced >= end.lsn => {
                let reason = format!(
                    "record {} cannot be read, but record {} at byte {at} of segment {} shows that it was synced",
                    end.lsn, header.lsn, segment.generation
                );
                return Err(damaged(last, end.position, reason));
            }
            Err(RecordError::NewerVersion) => return Err(newer(segment, at)),
            _ => {}
        }
        let until = (at + record::HEADER_BYTES as u64).min(segment.bytes);
        found = Some(found.map_or(from, |range| range.start)..until);
    }
    Ok(found)
}

fn read(segment: &Segment, buffer: &mut Vec<u8>) -> Result<(), Error> {
    let failed = |source| Error::Io { action: "read log segment", path: segment.path.clone(), source };
    segment.read_all(buffer).map_err(failed)
}

fn newer(segment: &Segment, position: u64) -> Error {
    damaged(segment, position, "the record was written by a newer version".into())
}

fn damaged(segment: &Segment, position: u64, reason: String) -> Error {
    Error::Damaged { path: segment.path.clone(), position, reason }
}
