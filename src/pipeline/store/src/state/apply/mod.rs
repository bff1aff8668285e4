//! The partition as the log's state machine, which deduplicates events and merges checkpoints.
//!
//! The outcome depends only on the state and the entry. Large checkpoints are merged in the background while entries of events
//! are applied, so that no ack waits for them. The merged rows are put in place in one last step, so that reads see all of a
//! checkpoint or nothing.
//!
//! A checkpoint that is applied again after a restart finds the replica at the checkpoint's `base`, so checkpoints need not carry
//! deduplication state.

mod consumption;
mod merging;

use super::tail::{Enveloped, TailEntry, TailKind, surcharge_bytes};
use super::{Condition, Inner, PartitionState, Shared};
use crate::dedup::{Decision, Identities, PartApps};
use crate::delete::command::ScopedCommand;
use crate::error::Error;
use crate::read::lossy_apps::LossyApps;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::{
    Begun, Committed, Durable, LogPosition, Offset, Pace, Payload, Snapshot, SnapshotChunks, StateMachine,
};
use hourmark_model::domain::Acceptance;
use hourmark_model::format;
use hourmark_model::format::{
    Batch, CheckpointReader, Entry, EntryKind, Envelope, EventsEntry, Part, ProducerCapacity, RESTORING_RESPONSE,
    ReplayEntry, ReplayResult, RestoreStep,
};
use std::io;
use std::sync::Arc;

/// A checkpoint of more than this many bytes, which is a few hundred rows, is merged in the background.
const LONG_BYTES: usize = 16 << 10;

#[async_trait]
impl StateMachine for PartitionState {
    fn durable(&self) -> Durable {
        self.shared.lock().durable.clone()
    }

    /// The response depends on the kind of entry:
    /// - Events and commands get [`hourmark_model::domain::DedupResults`] in postcard, or [`RESTORING_RESPONSE`] during a restore.
    /// - A checkpoint gets a [`CheckpointResult`].
    /// - A restore step gets the resulting phase.
    /// - A replay gets a [`ReplayResult`] in postcard.
    /// - Any other entry gets an empty response.
    ///
    /// An entry that only a newer build could read is an error. A damaged entry of events or a damaged checkpoint is not an error. Every
    /// replica and build sees the same bytes, so all replicas skip the entry, and the aggregator quarantines it.
    ///
    /// [`CheckpointResult`]: format::CheckpointResult
    fn apply(&self, entry: Committed) -> io::Result<Bytes> {
        match self.shared.begin(entry)? {
            Begun::Done(response) => Ok(response),
            Begun::Deferred(mut rest) => loop {
                if let Some(response) = rest.step()? {
                    return Ok(response);
                }
            },
        }
    }

    /// Entries of events are quick, because only their headers are read. Each row of a checkpoint takes about half a microsecond.
    fn pace(&self, payload: &Bytes) -> Pace {
        match EntryKind::of(payload) {
            Ok(EntryKind::Checkpoint) if payload.len() <= LONG_BYTES && !self.shared.lock().tail.has_commands() => {
                Pace::InTurn
            }
            Ok(EntryKind::Checkpoint | EntryKind::RestoreStep) => Pace::Long,
            Ok(
                EntryKind::Events
                | EntryKind::Command
                | EntryKind::RetentionMark
                | EntryKind::ProducerCapacity
                | EntryKind::ClockMark
                | EntryKind::Replay,
            )
            | Err(_) => Pace::Quick,
        }
    }

    /// Decides immediately whether a checkpoint is applied. The remaining steps merge its rows and then advance
    /// `consumed`. Deduplication results depend on neither step.
    fn begin(&self, entry: Committed) -> io::Result<Begun> {
        Ok(self.shared.begin(entry)?)
    }

    /// Rejects entries whose stamp is far ahead of the current time.
    fn admits(&self, payload: &Bytes) -> bool {
        Entry::stamp_of(payload).is_none_or(|stamp_ms| self.shared.admits_stamp(stamp_ms))
    }

    fn surcharge_bytes(&self, payload: &Bytes) -> u64 {
        let replayed = |_| ReplayEntry::decode(payload).map(|replay| replay.events);
        EventsEntry::decode(payload).or_else(replayed).map_or(0, |entry| surcharge_bytes(&entry, payload.len() as u64))
    }

    async fn snapshot(&self) -> io::Result<Snapshot> {
        let (state, tasks) = (self.clone(), self.shared.environment.tasks.clone());
        Ok(tasks.blocking(move || state.capture()).await?.into_snapshot())
    }

    async fn install(&self, durable: Durable, chunks: Box<dyn SnapshotChunks>) -> io::Result<()> {
        Ok(self.install_snapshot(durable, chunks).await?)
    }
}

impl Shared {
    fn begin(self: &Arc<Self>, entry: Committed) -> Result<Begun, Error> {
        let begun = self.try_begin(entry);
        if begun.is_err() {
            self.lock().condition = Condition::Broken;
        }
        begun
    }

    fn try_begin(self: &Arc<Self>, entry: Committed) -> Result<Begun, Error> {
        let position = entry.position;
        self.check_order(position)?;
        let Payload::Data(payload) = entry.payload else {
            let kind = match entry.payload {
                Payload::Membership(membership) => TailKind::Membership(membership),
                _ => TailKind::Other,
            };
            self.lock().push(TailEntry { position, bytes: 0, kind });
            return Ok(Begun::Done(Bytes::new()));
        };
        let bytes = payload.len() as u64;
        let entry = match Entry::decode(&payload) {
            Ok(entry) => entry,
            Err(error) if matches!(EntryKind::of(&payload), Ok(EntryKind::Events | EntryKind::Replay)) => {
                return self.skip_if_damaged(position, bytes, error);
            }
            // Skipping a command, a restore step or a mark would change the results of later entries.
            Err(error) => return Err(Error::UnknownEntry(error)),
        };
        match entry {
            Entry::Events(entry) => Ok(self.decide_events(position, bytes, &entry)),
            Entry::Replay(replay) => Ok(self.decide_replay(position, bytes, &replay)),
            Entry::Checkpoint(checkpoint) => CheckpointReader::new(checkpoint)
                .and_then(|checkpoint| self.begin_checkpoint(position, bytes, checkpoint))
                .or_else(|error| self.skip_if_damaged(position, bytes, error)),
            Entry::Command(entry, series) => {
                Ok(self.decide(position, bytes, entry.envelope, &[], |envelope, decision| {
                    Enveloped::of_command(ScopedCommand { command: entry.command, series }, envelope, decision)
                }))
            }
            Entry::RestoreStep(step) => Ok(self.decide_restore_step(position, bytes, step)),
            Entry::RetentionMark(mark) => {
                self.lock().push(TailEntry { position, bytes, kind: TailKind::Mark(mark) });
                Ok(Begun::Done(Bytes::new()))
            }
            Entry::ProducerCapacity(capacity) => Ok(self.raise_capacity(position, bytes, capacity)),
            Entry::ClockMark(mark) => {
                let mut inner = self.lock();
                inner.identities_at_applied.mark_time(position.offset.0, mark);
                inner.push(TailEntry { position, bytes, kind: TailKind::Clock(mark) });
                Ok(Begun::Done(Bytes::new()))
            }
        }
    }

    fn decide_events(&self, position: LogPosition, bytes: u64, entry: &EventsEntry) -> Begun {
        LossyApps::note(&self.lossy_apps, entry);
        let batches = self.batches_to_retain(entry);
        self.decide(position, bytes, entry.envelope(), &entry.parts, |envelope, decision| {
            Enveloped::of(entry, bytes, batches, envelope, decision.acceptance())
        })
    }

    /// Accepts a replay unless the quarantine may have changed since its events were read.
    ///
    /// A command moves from the tail to the summary when it is executed, so the result does not depend on `consumed`.
    fn decide_replay(&self, position: LogPosition, bytes: u64, replay: &ReplayEntry) -> Begun {
        LossyApps::note(&self.lossy_apps, &replay.events);
        let batches = self.batches_to_retain(&replay.events);
        let mut inner = self.lock();
        let is_accepted = replay.last_command == inner.tail.last_command().or(inner.summary.erasures.last_command());
        let acceptance = if is_accepted { Acceptance::All } else { Acceptance::Nothing };
        let events = Enveloped::of(&replay.events, bytes, batches, replay.events.envelope(), acceptance);
        let kind = TailKind::Enveloped(Enveloped { replayed: Some(replay.offset), ..events });
        inner.push(TailEntry { position, bytes, kind });
        let result = ReplayResult { offset: position.offset.0, is_accepted };
        Begun::Done(postcard::to_vec(&result).expect("serializing to a vector cannot fail").into())
    }

    /// Returns the batches of an entry if retention may be on at its offset. The batches are copied, because a slice would keep a whole
    /// buffer of the log or the network in memory until the next flush.
    fn batches_to_retain(&self, entry: &EventsEntry) -> Vec<Bytes> {
        let may_be_on = {
            let inner = self.lock();
            inner.summary.retained.mark.is_on || inner.tail.marks().any(|mark| mark.is_on)
        };
        entry.parts.iter().take_while(|_| may_be_on).map(|part| Bytes::copy_from_slice(&part.batch)).collect()
    }

    fn raise_capacity(&self, position: LogPosition, bytes: u64, capacity: ProducerCapacity) -> Begun {
        let mut inner = self.lock();
        inner.identities_at_applied.raise_capacity(position.offset.0, capacity);
        inner.push(TailEntry { position, bytes, kind: TailKind::Capacity(capacity) });
        Begun::Done(Bytes::new())
    }

    /// Skips an entry that cannot be decoded. Fails if the entry has a newer format, because replicas with a newer build would apply it.
    fn skip_if_damaged(&self, position: LogPosition, bytes: u64, error: format::Error) -> Result<Begun, Error> {
        if matches!(error, format::Error::Version(..)) {
            return Err(Error::UnknownEntry(error));
        }
        // The tail has no gaps, so a skipped entry is added too.
        self.lock().push(TailEntry { position, bytes, kind: TailKind::Other });
        Ok(Begun::Done(self.unreadable(position, &error)))
    }

    /// Logs that an entry cannot be decoded, and returns the entry's response.
    fn unreadable(&self, position: LogPosition, error: &format::Error) -> Bytes {
        tracing::error!(partition = %self.id, %position, %error, "cannot decode a log entry");
        Bytes::new()
    }

    /// Fails unless the entry directly follows the last applied entry.
    fn check_order(&self, position: LogPosition) -> Result<(), Error> {
        let expected = self.lock().applied().map_or(Offset(0), Offset::next);
        if position.offset == expected {
            return Ok(());
        }
        Err(self.broken(format!("entry {position} was applied, but offset {expected} was expected")))
    }

    /// Decides which parts of an entry count, and adds the entry to the tail.
    fn decide(
        &self,
        position: LogPosition,
        bytes: u64,
        envelope: Envelope,
        parts: &[Part],
        decided: impl FnOnce(Envelope, &Decision) -> Enveloped,
    ) -> Begun {
        let mut inner = self.lock();
        let apps = part_apps(&inner.identities_at_applied, parts);
        let decision = inner.identities_at_applied.decide(position.offset.0, &envelope, &apps);
        let kind = TailKind::Enveloped(Enveloped { apps, ..decided(envelope, &decision) });
        inner.push(TailEntry { position, bytes, kind });
        if inner.identities_at_applied.restore_phase.is_restoring() {
            return Begun::Done(Bytes::from_static(RESTORING_RESPONSE));
        }
        drop(inner);
        Begun::Done(postcard::to_vec(decision.results()).expect("serializing to a vector cannot fail").into())
    }

    /// Decides whether a restore step is accepted, and adds it to the tail.
    fn decide_restore_step(&self, position: LogPosition, bytes: u64, step: RestoreStep) -> Begun {
        let mut inner = self.lock();
        let is_accepted = inner.identities_at_applied.decide_restore_step(position.offset.0, &step);
        let kind = if is_accepted { TailKind::RestoreStep(Arc::new(step)) } else { TailKind::Other };
        inner.push(TailEntry { position, bytes, kind });
        let phase = inner.identities_at_applied.restore_phase;
        Begun::Done(postcard::to_vec(&phase).expect("serializing to a vector cannot fail").into())
    }
}

/// Returns the hash of the first app of each part that may need the reserve. Only batches of new producers in a nearly full table
/// are decoded.
fn part_apps(identities: &Identities, parts: &[Part]) -> PartApps {
    let first_app = |(index, part): (usize, &Part)| {
        part.identity.as_ref().filter(|identity| identities.may_need_reserve(identity))?;
        let mut first = None;
        Batch::decode(&part.batch).ok()?.for_each_app(|app, _| _ = first.get_or_insert(app));
        Some((index, xxhash_rust::xxh3::xxh3_64(first?.as_bytes())))
    };
    parts.iter().enumerate().filter_map(first_app).collect()
}

impl Inner {
    /// Adds the next applied entry to the tail.
    fn push(&mut self, entry: TailEntry) {
        self.applied_bytes += entry.bytes;
        self.tail.push(entry);
    }
}
