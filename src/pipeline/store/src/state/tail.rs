//! The tail: the envelopes and deduplication results of the entries after `consumed`, up to `applied`. Pure.
//!
//! The tail exists only in memory. After a restart, the log replays these entries.

use crate::dedup::{Decision, PartApps};
use crate::delete::command::ScopedCommand;
use bytes::Bytes;
use cluster_base::{LogPosition, Offset};
use hourmark_model::domain::{Acceptance, Expiry, Selection};
use hourmark_model::format::{
    Batch, Checkpoint, ClockMark, Envelope, EventsEntry, ProducerCapacity, RestoreStep, RetentionMark, Tally,
};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio::time::Instant;

/// The disk space that one byte of an entry with events may eventually need, for its checkpoint and its flush. Of the measured inputs, new
/// apps with short names and one event each need the most: 31 times their size. Long, distinct routes need 9 times their size.
pub const GROWTH_FACTOR_MAX: u64 = 32;

/// The disk space that a [repeated byte](Batch::repeated_bytes) may need. It can be in a day, in minutes and in exemplars, each in the
/// checkpoint and in a segment. A small day goes into the redo file and sled instead, which rewrites whole pages.
const REPEATED_FACTOR_MAX: u64 = 8;

/// The kind of a tail entry.
#[derive(Debug, Clone)]
pub enum TailKind {
    /// Events, or a command.
    Enveloped(Enveloped),
    /// A change of the partition's replicas.
    Membership(Bytes),
    /// An accepted restore step. Like a command, the step is executed by the checkpoint that covers its entry.
    RestoreStep(Arc<RestoreStep>),
    /// A change of which events are retained.
    Mark(RetentionMark),
    /// A capacity for the table of producers.
    Capacity(ProducerCapacity),
    /// A clock mark.
    Clock(ClockMark),
    /// Anything else: a checkpoint, a rejected restore step, a blank entry, or an entry that cannot be decoded.
    Other,
}

/// An entry that has an envelope.
#[derive(Debug, Clone)]
pub struct Enveloped {
    /// The envelope, which is needed to deduplicate the entry again when `consumed` passes it.
    pub envelope: Envelope,
    /// The apps on which the deduplication result depended.
    pub apps: PartApps,
    /// Which parts count.
    pub acceptance: Acceptance,
    /// The number of events in the entry.
    pub events: u64,
    /// The number of events in the parts that count.
    pub accepted: u64,
    /// See [`surcharge_bytes`].
    pub surcharge_bytes: u64,
    /// When this replica applied the entry.
    pub applied_at: Instant,
    /// The entry's command, unless the entry is a duplicate.
    pub command: Option<Arc<ScopedCommand>>,
    /// The batches of the parts that count, if they may have to be retained.
    pub batches: Vec<Bytes>,
    /// If the entry is a replay, the offset of the quarantined entry. A replay is not deduplicated by its envelope.
    pub replayed: Option<u64>,
}

/// An entry of the tail.
#[derive(Debug, Clone)]
pub struct TailEntry {
    /// The position of the entry in the log.
    pub position: LogPosition,
    /// The size of the entry's payload.
    pub bytes: u64,
    /// The kind of entry, with the data that is needed to consume it.
    pub kind: TailKind,
}

/// The entries, oldest first, without gaps.
#[derive(Debug, Clone, Default)]
pub struct Tail {
    entries: VecDeque<TailEntry>,
    events: u64,
    input_bytes: u64,
    commands: usize,
    marks: VecDeque<RetentionMark>,
}

/// Returns how much larger an entry of `payload_bytes` has to count, so that [`GROWTH_FACTOR_MAX`] also covers what its compression has
/// saved, and the text that the store repeats.
pub fn surcharge_bytes(entry: &EventsEntry, payload_bytes: u64) -> u64 {
    let parts = entry.parts.iter().filter(|part| part.events > 1);
    let repeated_bytes: u64 = parts.map(|part| Batch::repeated_bytes(&part.batch)).sum();
    let saved_bytes = (entry.batch_bytes() as u64).saturating_sub(payload_bytes);
    saved_bytes + repeated_bytes / (GROWTH_FACTOR_MAX / REPEATED_FACTOR_MAX)
}

impl Enveloped {
    /// Combines an entry of events with its deduplication result. `batches` has the batch of every part, or is empty.
    pub fn of(
        entry: &EventsEntry,
        payload_bytes: u64,
        batches: Vec<Bytes>,
        envelope: Envelope,
        acceptance: Acceptance,
    ) -> Enveloped {
        let counting = entry.parts.iter().enumerate().filter(|(index, _)| acceptance.counts(*index));
        let accepted = counting.map(|(_, part)| u64::from(part.events)).sum();
        let counts = |index| acceptance.counts(index) || cluster_base::planted::has("retains-duplicates");
        let batches = (0..)
            .zip(batches)
            .filter_map(|(index, batch)| (counts(index) && !batch.is_empty()).then_some(batch))
            .collect();
        Enveloped {
            envelope,
            apps: PartApps::new(),
            acceptance,
            events: entry.events(),
            accepted,
            surcharge_bytes: surcharge_bytes(entry, payload_bytes),
            applied_at: Instant::now(),
            command: None,
            batches,
            replayed: None,
        }
    }

    /// Combines a command with its deduplication result.
    pub fn of_command(command: ScopedCommand, envelope: Envelope, decision: &Decision) -> Enveloped {
        let acceptance = decision.acceptance();
        let command = acceptance.counts(0).then(|| Arc::new(command));
        Enveloped {
            envelope,
            apps: PartApps::new(),
            acceptance,
            events: 0,
            accepted: 0,
            surcharge_bytes: 0,
            applied_at: Instant::now(),
            command,
            batches: Vec::new(),
            replayed: None,
        }
    }
}

impl Tail {
    /// Adds the next entry.
    pub fn push(&mut self, entry: TailEntry) {
        if let Some(last) = self.entries.back() {
            assert_eq!(entry.position.offset, last.position.offset.next(), "the tail has no gaps");
        }
        if let TailKind::Mark(mark) = entry.kind {
            self.marks.push_back(mark);
        }
        self.events += entry.events();
        self.input_bytes += entry.input_bytes();
        self.commands += usize::from(entry.is_command());
        self.entries.push_back(entry);
    }

    /// The entry at an offset.
    pub fn get(&self, offset: Offset) -> Option<&TailEntry> {
        let first = self.entries.front()?.position.offset;
        self.entries.get(usize::try_from(offset.0.checked_sub(first.0)?).ok()?)
    }

    /// Removes the entries up to and including `through`, and returns them, oldest first.
    pub fn take_through(&mut self, through: Offset) -> Vec<TailEntry> {
        let count = self.entries.partition_point(|entry| entry.position.offset <= through);
        let taken: Vec<_> = self.entries.drain(..count).collect();
        self.events -= taken.iter().map(TailEntry::events).sum::<u64>();
        self.input_bytes -= taken.iter().map(TailEntry::input_bytes).sum::<u64>();
        self.commands -= taken.iter().filter(|entry| entry.is_command()).count();
        self.marks.drain(..taken.iter().filter(|entry| matches!(entry.kind, TailKind::Mark(_))).count());
        taken
    }

    /// The last entry.
    pub fn last(&self) -> Option<&TailEntry> {
        self.entries.back()
    }

    /// Events in all entries.
    pub fn events(&self) -> u64 {
        self.events
    }

    /// Returns the size of the entries that a checkpoint will turn into rows and segments, with their surcharges. Checkpoint entries are
    /// not included.
    pub fn input_bytes(&self) -> u64 {
        self.input_bytes
    }

    /// Returns when the first entry with events after `offset` was applied, if there is one.
    pub fn first_applied_after(&self, offset: Option<Offset>) -> Option<Instant> {
        let skipped = self.entries.partition_point(|entry| Some(entry.position.offset) <= offset);
        self.entries.range(skipped..).find_map(|entry| match &entry.kind {
            TailKind::Enveloped(events) if events.events > 0 => Some(events.applied_at),
            _ => None,
        })
    }

    /// Returns the offset of the first entry that has events that count. The search starts at the first entry whose offset is at least
    /// `offset` and whose stamp is at least `stamp_ms`.
    pub fn first_accepted(&self, offset: u64, stamp_ms: u64) -> Option<u64> {
        let enveloped = self.entries.iter().filter_map(|entry| match &entry.kind {
            TailKind::Enveloped(events) => Some((entry.position.offset.0, events)),
            _ => None,
        });
        let mut later = enveloped.skip_while(|(at, events)| *at < offset || events.envelope.stamp_ms < stamp_ms);
        later.find_map(|(at, events)| (events.accepted > 0).then_some(at))
    }

    /// Returns the retention marks in the tail, oldest first.
    pub fn marks(&self) -> impl Iterator<Item = RetentionMark> {
        self.marks.iter().copied()
    }

    /// Returns whether any command or restore step waits to be executed.
    pub fn has_commands(&self) -> bool {
        self.commands > 0
    }

    /// Returns the first command or restore step, unless events or a replay precede it in the tail. The next checkpoint executes this
    /// entry if the checkpoint covers it.
    pub fn next_command(&self) -> Option<&TailEntry> {
        let mut first =
            self.entries.iter().take_while(|entry| entry.events() == 0 && entry.accepted_replay().is_none());
        first.find(|entry| entry.is_command())
    }

    /// Returns the offset of the last accepted command or replay.
    pub fn last_command(&self) -> Option<u64> {
        let last = self.entries.iter().rfind(|entry| entry.command().is_some() || entry.accepted_replay().is_some());
        last.map(|entry| entry.position.offset.0)
    }

    /// Returns the offset of the entry that leaves the quarantine with a checkpoint, because the checkpoint has aggregated its replay.
    ///
    /// The tail has at most one accepted replay, because a replay must name the previous one as executed.
    pub fn released_by(&self, checkpoint: &Checkpoint) -> Option<u64> {
        let mut covered = self.entries.iter().take_while(|entry| entry.position.offset.0 <= checkpoint.through);
        let (replay, offset) = covered.find_map(|entry| Some((entry.position.offset.0, entry.accepted_replay()?)))?;
        checkpoint.quarantined.iter().all(|failed| failed.offset != replay).then_some(offset)
    }

    /// Returns the commands that will certainly erase whole hours, with their offsets. `expiry` is the last one before the tail.
    pub fn erasures<'a>(&'a self, mut expiry: &'a Expiry) -> Vec<(Offset, Selection)> {
        let mut erasures = Vec::new();
        // A restore may change which expiries are outdated.
        for entry in self.entries.iter().take_while(|entry| self.has_commands() && entry.restore_step().is_none()) {
            let Some(scoped) = entry.command() else { continue };
            let Some(selection) = scoped.command.erases(expiry) else { continue };
            if let Selection::Expired(next) = selection {
                expiry = next;
            }
            if scoped.series.is_none() {
                erasures.push((entry.position.offset, selection.clone()));
            }
        }
        erasures
    }

    /// Counts the events in the entries that a checkpoint covers. The result must equal the checkpoint's own tally.
    ///
    /// Fails if the checkpoint's quarantined entries do not match the tail, or if the checkpoint covers a command that it cannot execute.
    pub fn tally(&self, checkpoint: &Checkpoint) -> Result<Tally, String> {
        let quarantined: BTreeMap<u64, u64> =
            checkpoint.quarantined.iter().map(|entry| (entry.offset, entry.events)).collect();
        let mut tally = Tally::default();
        let mut seen = 0;
        for entry in self.entries.iter().take_while(|entry| entry.position.offset.0 <= checkpoint.through) {
            if entry.is_command()
                && self.next_command().is_none_or(|next| next.position.offset != entry.position.offset)
            {
                return Err(format!("command {} is not the first entry in the checkpoint's range", entry.position));
            }
            if let Some(events) = quarantined.get(&entry.position.offset.0) {
                seen += 1;
                if *events != entry.events() {
                    return Err(format!("quarantined entry {} has {} events", entry.position, entry.events()));
                }
                tally.quarantined += events;
            } else if let TailKind::Enveloped(events) = &entry.kind {
                tally.counted += events.accepted;
                tally.duplicate += events.events - events.accepted;
            }
        }
        if seen != checkpoint.quarantined.len() {
            return Err("a quarantined entry is outside the checkpoint's range".to_owned());
        }
        Ok(tally)
    }
}

impl TailEntry {
    fn input_bytes(&self) -> u64 {
        match &self.kind {
            TailKind::Enveloped(events) if events.events > 0 => self.bytes + events.surcharge_bytes,
            TailKind::RestoreStep(_) => self.bytes,
            _ => 0,
        }
    }

    fn is_command(&self) -> bool {
        self.command().is_some() || self.restore_step().is_some()
    }

    /// Returns the entry's restore step, if the step was accepted.
    pub fn restore_step(&self) -> Option<&Arc<RestoreStep>> {
        match &self.kind {
            TailKind::RestoreStep(step) => Some(step),
            _ => None,
        }
    }

    /// Returns the entry's command, unless the entry is a duplicate.
    pub fn command(&self) -> Option<&Arc<ScopedCommand>> {
        match &self.kind {
            TailKind::Enveloped(enveloped) => enveloped.command.as_ref(),
            _ => None,
        }
    }

    /// Returns whether the entry is a replay, accepted or not.
    pub fn is_replay(&self) -> bool {
        matches!(&self.kind, TailKind::Enveloped(events) if events.replayed.is_some())
    }

    /// Returns the offset of the quarantined entry if the entry is an accepted replay.
    pub fn accepted_replay(&self) -> Option<u64> {
        match &self.kind {
            TailKind::Enveloped(events) => events.replayed.filter(|_| events.acceptance == Acceptance::All),
            _ => None,
        }
    }

    /// Returns the number of events in the entry.
    pub fn events(&self) -> u64 {
        match &self.kind {
            TailKind::Enveloped(events) => events.events,
            _ => 0,
        }
    }
}
