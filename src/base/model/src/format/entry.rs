//! An entry of a partition's log: one byte that is its [`EntryKind`], and then the layout of that kind.

use super::cell::{Breakdowns, MinuteLimits};
use super::checkpoint::Checkpoint;
use super::clock_mark::ClockMark;
use super::codec::Error;
use super::command::CommandEntry;
use super::entry_kind::EntryKind;
use super::events_entry::EventsEntry;
use super::producer_capacity::ProducerCapacity;
use super::replay::ReplayEntry;
use super::restore::RestoreStep;
use super::retained::RetentionMark;
use crate::domain::ErasedSeries;
use bytes::Bytes;

const KIND_CHECKPOINT: u8 = EntryKind::Checkpoint as u8;

/// A decoded entry. Whoever applies or aggregates entries matches on it, so the compiler finds every place that a new kind concerns.
#[derive(Debug, Clone, PartialEq)]
pub enum Entry {
    /// Events of many requests.
    Events(EventsEntry),
    /// An aggregator's progress. It may be large, so its bytes are left to a [`CheckpointReader`](super::CheckpointReader).
    Checkpoint(Bytes),
    /// What an operator or the retention asks for, and the series that it applies to unless it applies to whole apps.
    Command(CommandEntry, Option<ErasedSeries>),
    /// A step of a restore.
    RestoreStep(RestoreStep),
    /// Says whether the events that follow are kept whole.
    RetentionMark(RetentionMark),
    /// The capacity of the table of producers.
    ProducerCapacity(ProducerCapacity),
    /// Tells the partition what time it is.
    ClockMark(ClockMark),
    /// The events of a quarantined entry.
    Replay(ReplayEntry),
}

impl Entry {
    /// Reads an entry. Batches and checkpoints are slices of `bytes`, and are not checked.
    ///
    /// [`Error::Version`] if the entry is of a kind or version that a newer build may understand.
    #[inline]
    pub fn decode(bytes: &Bytes) -> Result<Entry, Error> {
        match EntryKind::of(bytes)? {
            EntryKind::Events => EventsEntry::decode(bytes).map(Entry::Events),
            EntryKind::Checkpoint => Ok(Entry::Checkpoint(bytes.slice(1..))),
            EntryKind::Command => CommandEntry::decode(bytes).map(|(entry, series)| Entry::Command(entry, series)),
            EntryKind::RestoreStep => RestoreStep::decode(bytes).map(Entry::RestoreStep),
            EntryKind::RetentionMark => RetentionMark::decode(bytes).map(Entry::RetentionMark),
            EntryKind::ProducerCapacity => ProducerCapacity::decode(bytes).map(Entry::ProducerCapacity),
            EntryKind::ClockMark => ClockMark::decode(bytes).map(Entry::ClockMark),
            EntryKind::Replay => ReplayEntry::decode(bytes).map(Entry::Replay),
        }
    }

    /// Writes an entry.
    pub fn encode(&self) -> Bytes {
        match self {
            Entry::Events(events) => events.encode(),
            Entry::Checkpoint(checkpoint) => [&[KIND_CHECKPOINT], &checkpoint[..]].concat().into(),
            Entry::Command(command, series) => command.encode(series.as_ref()),
            Entry::RestoreStep(step) => step.encode(),
            Entry::RetentionMark(mark) => mark.encode(),
            Entry::ProducerCapacity(capacity) => capacity.encode(),
            Entry::ClockMark(mark) => mark.encode(),
            Entry::Replay(replay) => replay.encode(),
        }
    }

    /// The stamp in the envelope of an encoded entry, if it has one.
    pub fn stamp_of(bytes: &[u8]) -> Option<u64> {
        EventsEntry::stamp_of(bytes).or_else(|| Some(CommandEntry::decode(bytes).ok()?.0.envelope.stamp_ms))
    }

    /// The bytes of the [`Checkpoint`], if the encoded entry is one. They are not checked.
    pub fn checkpoint(bytes: &[u8]) -> Option<&[u8]> {
        bytes.strip_prefix(&[KIND_CHECKPOINT])
    }

    /// Writes the entry of a checkpoint that may have breakdowns.
    pub fn encode_checkpoint(checkpoint: &Checkpoint, breakdowns: Option<&Breakdowns>) -> Bytes {
        [&[KIND_CHECKPOINT], &*checkpoint.encode_with(breakdowns)].concat().into()
    }

    /// Like [`Entry::encode_checkpoint`], with runs that consist of these pieces.
    pub(crate) fn encode_with_runs(checkpoint: &Checkpoint, limits: Option<MinuteLimits>, runs: &[&[u8]]) -> Bytes {
        checkpoint.encode_with_runs(KIND_CHECKPOINT, limits, runs)
    }
}
