//! Decides whether a checkpoint is applied, and merges its deltas with the existing rows in steps.
//!
//! Reads do not see the merged rows until [`super::consumption`] puts them in place.

use super::consumption::Merged;
use crate::delete::erase::Erasing;
use crate::delete::tombstones::Tombstones;
use crate::error::Error;
use crate::rows::keys;
use crate::rows::series::Series;
use crate::segments::runs::NewRuns;
use crate::state::checkpoint_runs::CheckpointRuns;
use crate::state::recent_row::RecentRow;
use crate::state::restore::Restoring;
use crate::state::tail::{TailEntry, TailKind};
use crate::state::{Condition, DeltaCounts, Inner, PartitionState, Shared};
use bytes::Bytes;
use cluster_base::{Begun, DeferredWork, LogPosition, Offset};
use hourmark_model::domain::{AppId, Expiry, Hour, Rollup};
use hourmark_model::format;
use hourmark_model::format::{Checkpoint, CheckpointReader, CheckpointResult, Quarantined, StoredRollup};
use std::io;
use std::sync::Arc;

/// The work limit of one step, measured in deltas and cells.
const STEP_DELTAS: usize = 256;

impl Shared {
    /// Skips a checkpoint, or returns the deferred work that merges it.
    pub(super) fn begin_checkpoint(
        self: &Arc<Self>,
        position: LogPosition,
        bytes: u64,
        checkpoint: CheckpointReader<Bytes>,
    ) -> Result<Begun, format::Error> {
        let runs = CheckpointRuns::new(&checkpoint)?;
        let mut inner = self.lock();
        let is_applied = inner.condition != Condition::Broken && inner.applies(position.offset, checkpoint.head());
        inner.push(TailEntry { position, bytes, kind: TailKind::Other });
        if !is_applied {
            return Ok(Begun::Done(CheckpointResult::Skipped.encode()));
        }

        // Only a command or restore step that precedes all events can be executed. It may change the limits for the deltas.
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
                // Apply no limits during a restore, because later steps may add minutes to the hours that would expire.
                limits: checkpoint.limits().filter(|_| !restore.phase.is_restoring()),
                ..Merged::default()
            },
            checkpoint,
            runs,
            counts: DeltaCounts::default(),
        })))
    }
}

/// Merges a checkpoint in steps. Entries of events are applied between the steps, but no other checkpoint is applied and no snapshot is
/// installed. The state does not change before the last step.
struct Merging {
    shared: Arc<Shared>,
    position: LogPosition,
    generation: keys::Generation,
    /// The command that precedes the deltas, until it has read the data to erase.
    erasing: Option<Erasing>,
    /// The restore step that comes before the deltas, until it has read its records.
    restoring: Option<Restoring>,
    /// `expiry`, `revision_floor` and `tombstones` include the effects of the command or restore step.
    expiry: Expiry,
    revision_floor: u64,
    tombstones: Tombstones,
    /// The minutes of earlier hours had expired before this checkpoint.
    minutes_from: Hour,
    checkpoint: CheckpointReader<Bytes>,
    runs: CheckpointRuns,
    /// The number of events in the deltas that were read so far.
    counts: DeltaCounts,
    /// The merged rows so far.
    merged: Merged,
}

impl DeferredWork for Merging {
    fn remaining(&self) -> usize {
        self.checkpoint.remaining() + self.runs.remaining()
    }

    /// Waits until earlier checkpoints are flushed, unless flushing fails. In that case the log accepts no more
    /// entries, and a leader that waited here could not start to serve queries.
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
        // Phase 1: execute the command or restore step, because the deltas must be merged into the state that it leaves.
        if let Some(erasing) = &mut self.erasing {
            let read = erasing.step(&PartitionState { shared: Arc::clone(&self.shared) }.reader());
            if let Err(error) = &read
                && self.shared.is_file_damage(error)
            {
                // Only this replica's own aggregator gets the response. The checkpoint is applied after the replica has been rebuilt.
                tracing::error!(%error, "cannot apply a command without a damaged file; closing the replica");
                self.shared.lock().condition = Condition::Broken;
                return Ok(Some(CheckpointResult::Skipped.encode()));
            }
            if read.inspect_err(|error| self.shared.stop_if_damaged(self.generation, error))? {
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
            if read.inspect_err(|error| self.shared.stop_if_damaged(self.generation, error))? {
                return Ok(None);
            }
            self.merged.restoring = self.restoring.take();
        }

        // Phase 2: merge the next deltas. They are grouped by app, so that one lookup finds all rows of an app.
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
            self.merge_app(&app, deltas).inspect_err(|error| self.shared.stop_if_damaged(self.generation, error))?;
        }
        if read >= STEP_DELTAS {
            return Ok(None);
        }

        // Phase 3: check the runs. This follows the last delta, because the deltas show whether any expired hours must be left out.
        if let Some(new) = &mut self.merged.runs {
            let expiry = (self.merged.expired_events > 0).then_some(&self.expiry);
            match self.runs.check_some(&self.shared, self.minutes_from, expiry, new) {
                Ok(true) => return Ok(None),
                Ok(false) => {}
                Err(error) => return Ok(Some(self.shared.unreadable(self.position, &error))),
            }
        }
        self.finish().map(Some)
    }

    /// Merges the deltas of an app's hours with their rows. Holds the lock of `recent` only to look up the rows.
    fn merge_app(&mut self, app: &AppId, mut deltas: Vec<(Hour, Rollup)>) -> Result<(), Error> {
        // These events were in flight when their hours expired.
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
        // Read the row store after memory, because a row leaves memory only when the row store has it.
        let missing = deltas.iter().zip(&in_memory).filter(|(_, row)| row.is_none());
        let missing: Vec<Hour> = missing.map(|((hour, _), _)| *hour).collect();
        let mut stored = self.shared.blocks(self.generation).find(&series, &missing)?.into_iter().peekable();

        // Build the new rows. An erased row counts as missing, and its successor starts above the revision floor to stay visible.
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

    /// Reads the entry that leaves the quarantine with the checkpoint, because its hash has to leave the digest.
    fn read_released(&self, checkpoint: &Checkpoint) -> Result<Option<Quarantined>, Error> {
        let Some(offset) = self.shared.lock().tail.released_by(checkpoint) else { return Ok(None) };
        let found = PartitionState { shared: Arc::clone(&self.shared) }.reader().quarantined_at(Offset(offset));
        found.inspect_err(|error| self.shared.stop_if_damaged(self.generation, error))
    }

    fn finish(&mut self) -> Result<Bytes, Error> {
        match self.checkpoint.finish() {
            Ok(checkpoint) => {
                let merged = Merged { released: self.read_released(&checkpoint)?, ..std::mem::take(&mut self.merged) };
                self.shared.finish_checkpoint(self.position, &checkpoint, &self.counts, merged)
            }
            Err(error) => Ok(self.shared.unreadable(self.position, &error)),
        }
    }
}

impl Inner {
    /// Returns whether the checkpoint at `offset` of the log is applied, as opposed to skipped.
    ///
    /// The checkpoint must start at `consumed` and end later. In the log, it must also follow the checkpoint that set `consumed`. The
    /// reason is that a restarted replica gets all entries after `consumed` again, including checkpoints that were skipped the first time.
    /// Such checkpoints must be skipped again.
    fn applies(&self, offset: Offset, checkpoint: &Checkpoint) -> bool {
        let consumed = self.summary.offset().map(|consumed| consumed.0);
        checkpoint.base == consumed
            && consumed.is_none_or(|consumed| checkpoint.through > consumed)
            && checkpoint.through < offset.0
            && self.summary.checkpoint < Some(offset.0)
    }
}
