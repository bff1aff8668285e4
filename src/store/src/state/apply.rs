//! The partition as the log's state machine: gives verdicts on events, and merges checkpoints.
//!
//! The outcome depends only on the state and the entry. Large checkpoints are merged in the background while entries of events
//! are applied, so that no ack waits for them. The merged rows are put in place in one last step, so that reads see all of a
//! checkpoint or nothing.

use super::checkpoint_runs::CheckpointRuns;
use super::recent::{Recent, SeriesRows};
use super::recent_row::RecentRow;
use super::restore::Restoring;
use super::tail::{EntryKind, Enveloped, TailEntry};
use super::{Condition, DeltaCounts, Inner, PartitionState, Shared, quarantine};
use crate::dedup::Decision;
use crate::delete::erase::{Erasing, ScopedCommand};
use crate::delete::tombstones::Tombstones;
use crate::error::Error;
use crate::rows::keys;
use crate::rows::series::Series;
use crate::segments::runs::NewRuns;
use async_trait::async_trait;
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::{
    Begun, Committed, DeferredWork, Durable, HISTORY, LogPosition, Offset, Pace, Payload, Snapshot, SnapshotChunks,
    StateMachine,
};
use hourmark_model::domain::{AppId, CLOCK_AHEAD_MAX_MS, Expiry, Hour, Rollup};
use hourmark_model::format;
use hourmark_model::format::{
    Checkpoint, CheckpointReader, CheckpointResult, Entry, EntryBody, Envelope, MinuteLimits, RESTORING_RESPONSE,
    RestoreStep, StoredRollup,
};
use std::io;
use std::sync::Arc;
use tokio::time::Instant;

/// A checkpoint of at least this many bytes, which are some hundred rows, is merged in the background.
const LONG_BYTES: usize = 16 << 10;

#[async_trait]
impl StateMachine for PartitionState {
    fn durable(&self) -> Durable {
        self.shared.lock().durable.clone()
    }

    /// The answer is [`hourmark_model::domain::DedupResults`] in postcard for events and commands, a [`CheckpointResult`] for a checkpoint,
    /// the resulting phase for a restore step, and empty for anything else. During a restore, events and commands get [`RESTORING_RESPONSE`].
    ///
    /// An entry that only a newer build could read is an error. Damaged events or checkpoints are the same to every replica and build, so
    /// all of them count nothing of it, and the aggregator sets it aside.
    fn apply(&self, entry: Committed) -> io::Result<Bytes> {
        match self.shared.begin(entry)? {
            Begun::Done(answer) => Ok(answer),
            Begun::Deferred(mut rest) => loop {
                if let Some(answer) = rest.step()? {
                    return Ok(answer);
                }
            },
        }
    }

    /// Entries of events are quick, because only their headers are read. Each row of a checkpoint takes about half a microsecond.
    fn pace(&self, payload: &Bytes) -> Pace {
        match Entry::checkpoint(payload) {
            None if RestoreStep::is_entry(payload) => Pace::Long,
            None => Pace::Quick,
            Some(checkpoint) if checkpoint.len() < LONG_BYTES && !self.shared.lock().tail.has_commands() => {
                Pace::InTurn
            }
            Some(_) => Pace::Long,
        }
    }

    /// Decides at once whether a checkpoint is applied. The rest merges its rows and then moves `consumed`; the verdicts on
    /// events do not depend on either.
    fn begin(&self, entry: Committed) -> io::Result<Begun> {
        Ok(self.shared.begin(entry)?)
    }

    /// Refuses entries whose stamp is far ahead of this node's clock. Such a stamp would advance the log's clock for good, which
    /// makes all replicas forget producers and seal hours too early.
    fn admits(&self, payload: &Bytes) -> bool {
        let latest = self.shared.environment.clock.now_ms().saturating_add(CLOCK_AHEAD_MAX_MS);
        let stamp = Entry::stamp_of(payload).filter(|stamp| *stamp > latest);
        if let Some(stamp_ms) = stamp {
            tracing::warn!(
                partition = %self.shared.id, stamp_ms,
                "rejected a write from a node whose clock is far ahead; synchronize the clocks with NTP"
            );
        }
        stamp.is_none()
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
                Payload::Membership(membership) => EntryKind::Membership(membership),
                _ => EntryKind::Other,
            };
            self.lock().push(TailEntry { position, bytes: 0, kind });
            return Ok(Begun::Done(Bytes::new()));
        };
        let bytes = payload.len() as u64;
        if RestoreStep::is_entry(&payload) {
            let step = RestoreStep::decode(&payload).map_err(Error::UnknownEntry)?;
            return Ok(self.decide_restore_step(position, bytes, step));
        }
        let read = format::decode_with_route(&payload).and_then(|(body, route)| match body {
            EntryBody::Checkpoint(body) => self.begin_checkpoint(position, bytes, CheckpointReader::new(body)?),
            EntryBody::Events(entry) => Ok(self.decide(position, bytes, entry.envelope(), |envelope, decision| {
                Enveloped::of(&entry, envelope, decision)
            })),
            EntryBody::Command(entry) => Ok(self.decide(position, bytes, entry.envelope, |envelope, decision| {
                Enveloped::of_command(ScopedCommand { command: entry.command, route }, envelope, decision)
            })),
        });
        read.or_else(|error| {
            if matches!(error, format::Error::Version(..)) || Entry::is_command(&payload) {
                return Err(Error::UnknownEntry(error));
            }
            self.lock().push(TailEntry { position, bytes, kind: EntryKind::Other });
            Ok(Begun::Done(self.unreadable(position, &error)))
        })
    }

    /// The answer to an entry that cannot be read.
    fn unreadable(&self, position: LogPosition, error: &format::Error) -> Bytes {
        tracing::error!(partition = %self.id, %position, %error, "cannot decode a log entry");
        Bytes::new()
    }

    /// An error if the entry is not the next one of the log.
    fn check_order(&self, position: LogPosition) -> Result<(), Error> {
        let expected = self.lock().applied().map_or(Offset(0), Offset::next);
        if position.offset == expected {
            return Ok(());
        }
        Err(self.broken(format!("entry {position} was applied, but offset {expected} was expected")))
    }

    /// Decides which parts of an entry count, and adds it to the tail.
    fn decide(
        &self,
        position: LogPosition,
        bytes: u64,
        envelope: Envelope,
        decided: impl FnOnce(Envelope, &Decision) -> Enveloped,
    ) -> Begun {
        let mut inner = self.lock();
        let decision = inner.identities_at_applied.decide(position.offset.0, &envelope);
        inner.push(TailEntry { position, bytes, kind: EntryKind::Enveloped(decided(envelope, &decision)) });
        if inner.identities_at_applied.restore_phase.is_restoring() {
            return Begun::Done(Bytes::from_static(RESTORING_RESPONSE));
        }
        drop(inner);
        Begun::Done(postcard::to_allocvec(decision.verdicts()).expect("memory is there").into())
    }

    /// Decides whether a restore step is accepted, and adds it to the tail.
    fn decide_restore_step(&self, position: LogPosition, bytes: u64, step: RestoreStep) -> Begun {
        let mut inner = self.lock();
        let is_accepted = inner.identities_at_applied.decide_restore_step(position.offset.0, &step);
        let kind = if is_accepted { EntryKind::RestoreStep(Arc::new(step)) } else { EntryKind::Other };
        inner.push(TailEntry { position, bytes, kind });
        let phase = inner.identities_at_applied.restore_phase;
        Begun::Done(postcard::to_allocvec(&phase).expect("memory is there").into())
    }

    /// Skips a checkpoint, or returns the merging of it as the rest of its application.
    fn begin_checkpoint(
        self: &Arc<Self>,
        position: LogPosition,
        bytes: u64,
        checkpoint: CheckpointReader<Bytes>,
    ) -> Result<Begun, format::Error> {
        let runs = CheckpointRuns::new(&checkpoint)?;
        let mut inner = self.lock();
        let is_applied = inner.applies(position.offset, checkpoint.head());
        inner.push(TailEntry { position, bytes, kind: EntryKind::Other });
        if !is_applied {
            return Ok(Begun::Done(CheckpointResult::Skipped.encode()));
        }
        let erasures = &inner.summary.erasures;
        let first = inner.tail.next_command().filter(|entry| entry.position.offset.0 <= checkpoint.head().through);
        let command = first.and_then(|entry| Some((entry.position.offset, entry.command()?)));
        let erasing = command.map(|(offset, command)| Erasing::new(offset, Arc::clone(command), &inner));
        let restore = inner.summary.restore;
        let step = first.and_then(TailEntry::restore_step);
        let restoring = step.map(|step| Restoring::new(Arc::clone(step), restore.totals));
        let baseline = restoring.as_ref().and_then(Restoring::baseline).unwrap_or_default();
        Ok(Begun::Deferred(Box::new(Merging {
            shared: Arc::clone(self),
            position,
            generation: inner.generation,
            expiry: erasing.as_ref().and_then(Erasing::expiry).unwrap_or(&erasures.expiry).clone(),
            revision_floor: erasures.revision_floor.max(baseline.revision_floor),
            tombstones: inner.tombstones.clone(),
            minutes_from: inner.summary.minutes_from().max(baseline.minutes_from),
            erasing,
            restoring,
            merged: Merged {
                runs: runs.is_expected().then(NewRuns::default),
                has_encoded_runs: runs.are_encoded(),
                // Later steps may bring more minutes of the hours that would expire.
                limits: checkpoint.limits().filter(|_| !restore.phase.is_restoring()),
                ..Merged::default()
            },
            checkpoint,
            runs,
            counts: DeltaCounts::default(),
        })))
    }

    /// The last step of a checkpoint: puts its merged rows in place and moves `consumed`, under both locks.
    fn finish_checkpoint(
        &self,
        position: LogPosition,
        checkpoint: &Checkpoint,
        counts: &DeltaCounts,
        mut merged: Merged,
    ) -> Result<Bytes, Error> {
        let mut recent = self.lock_recent();
        let checked = {
            let mut inner = self.lock();
            let consumed = inner.summary.offset().map(|consumed| consumed.0);
            assert_eq!(consumed, checkpoint.base, "`consumed` stands still while a checkpoint is merged");
            inner.is_changing = true;
            inner.check_tally(checkpoint, counts)
        };
        // Nothing has changed so far, and nothing does unless the checkpoint accounts for every event of its stretch.
        if checked.is_ok() {
            merged.erasing.iter().for_each(|erasing| erasing.remove_from(&mut recent));
            merged.restoring.iter_mut().for_each(|restoring| restoring.add_to(&mut recent));
            merged.series.into_iter().for_each(|rows| recent.put(rows));
        }
        let mut inner = self.lock();
        let consumed = checked.and_then(|()| {
            inner.summary.rows_digest ^= merged.digest;
            inner.summary.rollups += merged.new_rows;
            inner.summary.erasures.events += merged.expired_events;
            if let Some(erasing) = merged.erasing {
                erasing.finish(&mut inner);
            }
            if let Some(restoring) = merged.restoring {
                restoring.finish(&mut inner);
            }
            if let Some(runs) = merged.runs {
                let Inner { summary, segments, .. } = &mut *inner;
                // The minutes that are stored so far may differ between replicas, but the log's clock does not.
                let compared_from = summary.breakdowns.as_ref().map_or(Hour(0), |_| Hour(summary.running_hour().0 + 1));
                let totals = summary.breakdowns.get_or_insert_default();
                if merged.has_encoded_runs {
                    totals.begin_comparing(compared_from);
                }
                runs.add_to(segments, totals);
                merged.limits.inspect(|limits| totals.expire(limits.first_hour));
                segments.expire_minutes(totals.minutes_from);
            }
            inner.quarantine(checkpoint, &mut recent);
            inner.recent_dirty = recent.dirty();
            inner.consume(checkpoint)
        });
        if let Err(what) = consumed {
            // Before the locks are released: a snapshot or a flush must not capture the half-changed state.
            inner.condition = Condition::Broken;
            return Err(self.broken(what));
        }
        inner.summary.checkpoint = Some(position.offset.0);
        inner.is_changing = false;
        if let Some(share) = inner.used_up_share() {
            share.used_up.notify_one();
        }
        let consumed = inner.summary.reached();
        drop(inner);
        drop(recent);
        tracing::debug!(
            target: HISTORY,
            partition = self.id.0,
            offset = position.offset.0,
            through = checkpoint.through,
            "checkpoint applied"
        );
        history::record(Observation::CheckpointApplied {
            partition: self.id,
            offset: position.offset,
            through: Offset(checkpoint.through),
        });
        self.consumed.send_replace(consumed);
        Ok(CheckpointResult::Applied.encode())
    }
}

/// Deltas and cells in one step.
const STEP_DELTAS: usize = 256;

/// The merging of a checkpoint, in steps. Entries of events are applied in between, but no other checkpoint, and no snapshot is
/// installed. The state does not change before the last step.
struct Merging {
    shared: Arc<Shared>,
    position: LogPosition,
    generation: keys::Generation,
    /// The command that comes before the deltas, until it has read what it erases.
    erasing: Option<Erasing>,
    /// The restore step that comes before the deltas, until it has read its records.
    restoring: Option<Restoring>,
    /// This and the next two are as that command or step leaves them.
    expiry: Expiry,
    revision_floor: u64,
    tombstones: Tombstones,
    /// The minutes of earlier hours had expired before this checkpoint.
    minutes_from: Hour,
    checkpoint: CheckpointReader<Bytes>,
    runs: CheckpointRuns,
    /// How many events the deltas count so far.
    counts: DeltaCounts,
    /// The merged rows so far.
    merged: Merged,
}

impl DeferredWork for Merging {
    fn remaining(&self) -> usize {
        self.checkpoint.remaining() + self.runs.remaining()
    }

    /// Waits for the flush of earlier checkpoints, unless that fails: the log takes nothing more then, and a leader that
    /// waited here could not begin to answer.
    fn is_ready(&self) -> bool {
        let inner = self.shared.lock();
        inner.used_up_share().is_none() || inner.has_failed_write || inner.condition != Condition::Sound
    }

    fn step(&mut self) -> io::Result<Option<Bytes>> {
        let shared = Arc::clone(&self.shared);
        let _long_hold = shared.begin_long_hold();
        let stepped = self.try_step();
        if stepped.is_err() {
            shared.lock().condition = Condition::Broken;
        }
        Ok(stepped?)
    }
}

impl Merging {
    fn try_step(&mut self) -> Result<Option<Bytes>, Error> {
        if let Some(erasing) = &mut self.erasing {
            let read = erasing.step(&PartitionState { shared: Arc::clone(&self.shared) }.reader());
            if read.inspect_err(|error| self.shared.report(self.generation, error))? {
                return Ok(None);
            }
            if let Some(tombstone) = erasing.tombstone() {
                self.revision_floor = self.revision_floor.max(tombstone.revision_floor);
                self.tombstones.0.push(Arc::new(tombstone));
            }
            self.merged.erasing = self.erasing.take();
        }
        if let Some(restoring) = &mut self.restoring {
            let read = restoring.read_some(&self.shared, self.generation);
            if read.inspect_err(|error| self.shared.report(self.generation, error))? {
                return Ok(None);
            }
            self.merged.restoring = self.restoring.take();
        }
        let mut apps: Vec<(AppId, Vec<(Hour, Rollup)>)> = Vec::new();
        let mut read = 0;
        while read < STEP_DELTAS {
            let (app, hour, mut delta, cells) = match self.checkpoint.next_with_cells() {
                Ok(Some(next)) => next,
                Ok(None) => break,
                Err(error) => return Ok(Some(self.shared.unreadable(self.position, &error))),
            };
            read += 1 + cells.len();
            self.counts.add(app, hour, &delta);
            self.runs.add_cells(app, hour, &mut delta, cells);
            match apps.last_mut() {
                Some((last, deltas)) if last == app => deltas.push((hour, delta)),
                _ => apps.push((app.clone(), vec![(hour, delta)])),
            }
        }
        for (app, deltas) in apps {
            self.merge_app(&app, deltas).inspect_err(|error| self.shared.report(self.generation, error))?;
        }
        if read >= STEP_DELTAS {
            return Ok(None);
        }
        if let Some(new) = &mut self.merged.runs {
            let expiry = Some(&self.expiry).filter(|_| self.merged.expired_events > 0);
            match self.runs.check_some(&self.shared, self.minutes_from, expiry, new) {
                Ok(true) => return Ok(None),
                Ok(false) => {}
                Err(error) => return Ok(Some(self.shared.unreadable(self.position, &error))),
            }
        }
        self.finish().map(Some)
    }

    /// Merges the deltas of an app's hours with their rows. Holds the lock of `recent` only to look the rows up.
    fn merge_app(&mut self, app: &AppId, mut deltas: Vec<(Hour, Rollup)>) -> Result<(), Error> {
        // They were on their way when their hours expired.
        let horizon = self.expiry.horizon(app.as_str().as_bytes());
        let expired = deltas.drain(..deltas.partition_point(|(hour, _)| *hour < horizon));
        self.merged.expired_events += expired.map(|(_, delta)| delta.events()).sum::<u64>();
        if deltas.is_empty() {
            return Ok(());
        }
        let series = Series::of_app(app);
        let in_memory: Vec<Option<RecentRow>> = {
            let recent = self.shared.lock_recent();
            let find = recent.of_series(&series);
            deltas.iter().map(|(hour, _)| find(*hour).cloned()).collect()
        };
        // The store is read after memory: a row leaves memory only when the store has it.
        let missing = deltas.iter().zip(&in_memory).filter(|(_, row)| row.is_none());
        let missing: Vec<Hour> = missing.map(|((hour, _), _)| *hour).collect();
        let mut stored = self.shared.blocks(self.generation).find(&series, &missing)?.into_iter().peekable();
        let (mut suffix, mut rows) = (series.suffix(Hour(0)), Vec::with_capacity(deltas.len()));
        for ((hour, delta), old) in deltas.into_iter().zip(in_memory) {
            keys::set_hour(&mut suffix, hour);
            let old = old.or_else(|| Some(RecentRow::new(&suffix, stored.next_if(|(found, _)| *found == hour)?.1)));
            let old = old.filter(|old| !self.tombstones.hide(&series, hour, old.stored()));
            let row = match &old {
                Some(old) => old.with(&suffix, delta, &self.shared.sketch),
                None => RecentRow::new(&suffix, StoredRollup { revision: self.revision_floor + 1, rollup: delta }),
            };
            self.merged.new_rows += u64::from(old.is_none());
            self.merged.digest ^= old.map_or(0, |old| old.hash()) ^ row.hash();
            rows.push((hour, row));
        }
        match self.merged.series.last_mut() {
            Some((last, earlier)) if *last == series => earlier.append(&mut rows),
            _ => self.merged.series.push((series, rows)),
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<Bytes, Error> {
        match self.checkpoint.finish() {
            Ok(checkpoint) => {
                let merged = std::mem::take(&mut self.merged);
                self.shared.finish_checkpoint(self.position, &checkpoint, &self.counts, merged)
            }
            Err(error) => Ok(self.shared.unreadable(self.position, &error)),
        }
    }
}

/// The rows that a checkpoint has changed.
#[derive(Default)]
struct Merged {
    series: Vec<SeriesRows>,
    /// The change of the digest of the apps' hours, to XOR with it.
    digest: u64,
    /// How many of these hours are new.
    new_rows: u64,
    /// The routes and minutes, if the checkpoint's version has any.
    runs: Option<NewRuns>,
    /// Whether they came as runs, which proves that no older replica is left.
    has_encoded_runs: bool,
    /// Which minutes are kept after the checkpoint.
    limits: Option<MinuteLimits>,
    /// Events that got no row.
    expired_events: u64,
    /// The command before them, which has read what it erases.
    erasing: Option<Erasing>,
    /// The restore step before them, which has read its records.
    restoring: Option<Restoring>,
}

impl Inner {
    /// Adds the next applied entry to the tail.
    fn push(&mut self, entry: TailEntry) {
        self.applied_bytes += entry.bytes;
        self.tail.push(entry);
    }

    /// Whether the checkpoint at `offset` of the log is applied, not skipped.
    ///
    /// It must build on `consumed` and reach further. It must also come after the checkpoint that moved `consumed` here. A
    /// replica that restarts from this state is given all entries after `consumed` again, among them checkpoints that were
    /// skipped at first. They must be skipped again.
    fn applies(&self, offset: Offset, checkpoint: &Checkpoint) -> bool {
        let consumed = self.summary.offset().map(|consumed| consumed.0);
        checkpoint.base == consumed
            && consumed.is_none_or(|consumed| checkpoint.through > consumed)
            && checkpoint.through < offset.0
            && self.summary.checkpoint < Some(offset.0)
    }

    /// Adds the rows of entries that the checkpoint sets aside.
    fn quarantine(&mut self, checkpoint: &Checkpoint, recent: &mut Recent) {
        for entry in &checkpoint.quarantined {
            self.summary.rows_digest ^= quarantine::hash(entry);
            self.summary.quarantined_entries += 1;
            recent.quarantine(entry.clone());
        }
    }

    /// Moves `consumed` to the checkpoint's end. The error says which invariant is broken; the state is unusable then.
    ///
    /// Takes the stretch's entries out of the tail and decides about them once more, now with the windows as of `consumed`. The
    /// decisions must be those of the first time, because a replica that restarts has only these windows to decide with.
    fn consume(&mut self, checkpoint: &Checkpoint) -> Result<(), String> {
        for entry in self.tail.take_through(Offset(checkpoint.through)) {
            self.consumed_bytes += entry.bytes;
            self.summary.consumed = Some(entry.position);
            match entry.kind {
                EntryKind::Enveloped(events) => {
                    let decision = self.identities_at_consumed.decide(entry.position.offset.0, &events.envelope);
                    if decision.acceptance() != events.acceptance {
                        return Err(format!("the deduplication result of entry {} has changed", entry.position));
                    }
                    self.summary.events += events.events;
                }
                EntryKind::RestoreStep(step) => {
                    if !self.identities_at_consumed.decide_restore_step(entry.position.offset.0, &step) {
                        return Err(format!("restore step {} is no longer accepted", entry.position));
                    }
                    self.summary.restore.phase = self.identities_at_consumed.restore_phase;
                }
                EntryKind::Membership(membership) => self.summary.membership = Some(membership),
                EntryKind::Other => {}
            }
        }
        if self.summary.offset() != Some(Offset(checkpoint.through)) {
            return Err(format!(
                "the checkpoint ends at offset {}, which is not among the pending entries",
                checkpoint.through
            ));
        }
        let summary = &mut self.summary;
        summary.watermark_ms = summary.watermark_ms.max(checkpoint.watermark_ms);
        summary.tally.counted += checkpoint.tally.counted;
        summary.tally.duplicate += checkpoint.tally.duplicate;
        summary.tally.quarantined += checkpoint.tally.quarantined;
        summary.clock_ms = self.identities_at_consumed.clock_ms;
        summary.identities_digest = self.identities_at_consumed.digest();
        if summary.events != summary.tally.total() {
            return Err(format!(
                "the log has {} events, but {} are accounted for",
                summary.events,
                summary.tally.total()
            ));
        }
        self.behind_since.get_or_insert_with(Instant::now);
        Ok(())
    }
}
