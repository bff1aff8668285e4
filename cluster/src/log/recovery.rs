//! Opens a log after a crash. Recovery restores the synced records, cuts off the remains of an unfinished write, and rejects a damaged log.
//!
//! The records of all segments have consecutive numbers (LSNs). Recovery follows the LSNs from the oldest segment on, until neither the
//! current segment nor the beginning of the next segment has the next LSN. The bytes after that point are one of two things:
//!
//! - a **torn tail**: the remains of a write that was never synced, and so never reported as done. The remains are overwritten with zeros,
//!   because they could later be mistaken for records.
//! - **damage**: synced bytes are missing or altered. Recovery then changes nothing, and the log does not open.
//!
//! The records distinguish the two cases. Each record stores the LSN up to which the log was synced when the record was written. If a valid
//! record after that point shows that the missing LSN was synced, the log is damaged. For the last write, a mark stores this proof, after a
//! short idle time and when the log is closed. Only records that were synced in the last moment before a crash have no such proof.
//!
//! Each segment begins with the state of every group, so older segments are needed only for their entries. If these states are incomplete,
//! the segment does not count as begun. Otherwise a group could be forgotten when the previous segment is removed. The states of every
//! segment except the oldest are compared with the replayed state, and at the end, every entry that should exist must have been found.
//!
//! So if a file is missing, the log consists of the segments after the gap, provided that they are complete. The older segments are
//! leftovers: early versions of this program forgot a segment that could not be removed on a full disk, and continued to remove later
//! segments.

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
    /// The LSN of the last record that is not a mark.
    pub changed_lsn: u64,
}

/// Reads the log in a directory, or returns `None` if the directory has no log. The returned state is durable.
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
    // The log consists of the segments after the last gap; see the module documentation.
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
    // Remove the newest spare first, and each spare durably, so that a crash in between leaves no gap in the generations.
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
    /// The LSN of the last record that is not a mark.
    changed_lsn: u64,
}

/// Whether the state records at the beginning of a segment are complete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Beginning {
    Whole,
    Torn,
}

/// The state that results from the records that were replayed so far.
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
        // Apply the records, segment by segment, while each segment continues the previous segment.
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
                // The segments before the oldest segment were removed only after its beginning had been synced, so this is damage.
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
        // Search the remaining bytes for records. Such records are remains of unsynced writes, or prove that a synced record is missing.
        for (number, segment) in segments.iter().enumerate().skip(replay.end.segment) {
            read(segment, &mut buffer)?;
            let from = if number == replay.end.segment { replay.end.position } else { FIRST_RECORD };
            if let Some(remains) = remains(segment, &buffer, from, replay.end, &segments[replay.end.segment])? {
                replay.dirty.insert(segment.generation, remains);
            }
        }
        Ok(replay)
    }

    /// Applies the records of one segment, until the next record is missing.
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
            // The state records come first in a segment. The last state record has another subkind, and marks the segment as begun.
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
        // The previous segment was removed only after the beginning of this segment had been synced.
        _ => Err(damaged(segment, FIRST_RECORD, "the first record was synced, but cannot be read".into())),
    }
}

fn begins_with(segment: &Segment, buffer: &[u8], lsn: u64) -> bool {
    match record::decode(&buffer[FIRST_RECORD as usize..], segment.salt, segment.generation) {
        Ok((header, _)) => header.lsn == lsn,
        Err(_) => false,
    }
}

/// Returns the range after the end of the log that holds remains of unsynced writes. Fails if a record there proves that the log is
/// damaged.
fn remains(segment: &Segment, buffer: &[u8], from: u64, end: End, last: &Segment) -> Result<Option<Range<u64>>, Error> {
    let mut found: Option<Range<u64>> = None;
    for at in (from..segment.bytes).step_by(record::ALIGNMENT) {
        let bytes = &buffer[at as usize..];
        // A lower LSN belongs to the former content of a recycled file, or lies inside a payload.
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
