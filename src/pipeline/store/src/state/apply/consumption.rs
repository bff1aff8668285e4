//! The last step of a checkpoint: puts the merged rows in place and consumes the log entries that the checkpoint covers.
//!
//! Both happen under the lock of `recent`, so reads see all of a checkpoint or nothing.

use crate::dedup::Shift;
use crate::delete::erase::Erasing;
use crate::error::Error;
use crate::segments::runs::NewRuns;
use crate::state::recent::{Recent, SeriesRows};
use crate::state::restore::Restoring;
use crate::state::tail::{Enveloped, TailEntry, TailKind};
use crate::state::{Condition, DeltaCounts, Inner, Shared, quarantine};
use bytes::Bytes;
use cluster_base::history::{self, Observation};
use cluster_base::{HISTORY, LogPosition, Offset};
use hourmark_model::domain::{Erased, Hour};
use hourmark_model::format::{
    Checkpoint, CheckpointResult, ClockMark, Consumed, MinuteLimits, Quarantined, RetainedEntry, RetentionMark,
};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The rows that a checkpoint has changed.
#[derive(Default)]
pub(super) struct Merged {
    pub(super) series: Vec<SeriesRows>,
    /// The value to XOR into the digest of the apps' hours.
    pub(super) digest: u64,
    /// How many of these hours are new.
    pub(super) new_rows: u64,
    /// The routes and minutes, if the checkpoint's version has any.
    pub(super) runs: Option<NewRuns>,
    /// Whether the routes and minutes were encoded as runs, which proves that no replica of an older release is left.
    pub(super) has_encoded_runs: bool,
    /// Which minutes are kept after the checkpoint.
    pub(super) limits: Option<MinuteLimits>,
    /// The number of events that got no row, because their hours had expired.
    pub(super) expired_events: u64,
    /// The command that precedes the checkpoint's events. It has finished reading the data to erase.
    pub(super) erasing: Option<Erasing>,
    /// The restore step that precedes the checkpoint's events. It has finished reading its records.
    pub(super) restoring: Option<Restoring>,
    /// The quarantined entry whose replay the checkpoint has aggregated.
    pub(super) released: Option<Quarantined>,
}

impl Shared {
    /// The last step of a checkpoint: puts its merged rows in place and moves `consumed`, under both locks.
    pub(super) fn finish_checkpoint(
        &self,
        position: LogPosition,
        checkpoint: &Checkpoint,
        counts: &DeltaCounts,
        mut merged: Merged,
    ) -> Result<Bytes, Error> {
        // Check the tally before any change, so that a checkpoint that miscounts its events leaves the rollups untouched.
        let mut recent = self.lock_recent();
        let checked = {
            let mut inner = self.lock();
            let consumed = inner.summary.offset().map(|consumed| consumed.0);
            assert_eq!(consumed, checkpoint.base, "`consumed` stands still while a checkpoint is merged");
            inner.is_changing = true;
            inner.check_tally(checkpoint, counts)
        };

        // Inserting the rows can take milliseconds, so it happens without the lock of `inner`, which entries of events need.
        if checked.is_ok() {
            merged.put_rows(&mut recent);
        }

        // Update the rest of the state while `recent` is still locked, so that reads see the rows and `consumed` change together.
        let mut inner = self.lock();
        let consumed = checked.and_then(|()| {
            let released = merged.released.take();
            inner.add_merged(merged);
            let copies = inner.change_quarantine(checkpoint, released, &mut recent);
            inner.recent_dirty = recent.dirty();
            inner.consume(checkpoint)?;
            inner.summary.tally.quarantined -= copies;
            inner.summary.tally.duplicate += copies;
            Ok(())
        });
        if let Err(what) = consumed {
            // Mark the state before the locks are released, so that no snapshot or flush captures the half-changed state.
            inner.condition = Condition::Broken;
            return Err(self.broken(what));
        }

        inner.summary.checkpoint = Some(position.offset.0);
        inner.is_changing = false;
        if let Some(share) = inner.used_up_share() {
            share.used_up.notify_one();
        }
        let consumed = inner.summary.reached();
        let clock = inner.summary.clock();
        drop(inner);
        drop(recent);

        history::record(Observation::ClockCheckpointed {
            partition: self.id,
            offset: position.offset,
            repair_after_ms: clock.step_ms_max().map(|step_ms| clock.marked_ms().saturating_add(step_ms)),
        });
        self.announce_checkpoint(position, checkpoint, consumed);
        Ok(CheckpointResult::Applied.encode())
    }

    /// Announces an applied checkpoint to the simulator's history and to the tasks that wait for `consumed`.
    fn announce_checkpoint(&self, position: LogPosition, checkpoint: &Checkpoint, consumed: Consumed) {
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
    }
}

impl Merged {
    /// Changes the hours of apps in memory. The command or restore step is applied first, because it precedes the events in the log.
    fn put_rows(&mut self, recent: &mut Recent) {
        self.erasing.iter().for_each(|erasing| erasing.remove_from(recent));
        self.restoring.iter_mut().for_each(|restoring| restoring.add_to(recent));
        self.series.drain(..).for_each(|rows| recent.put(rows));
    }
}

impl Inner {
    /// Changes the counters, the digests and the segments, in the same order as [`Merged::put_rows`].
    fn add_merged(&mut self, merged: Merged) {
        assert!(merged.series.is_empty(), "the rows are in place before their digest changes");
        self.restore_steps += u64::from(merged.restoring.is_some());
        self.summary.rows_digest ^= merged.digest;
        self.summary.rollups += merged.new_rows;
        self.summary.erasures.events += merged.expired_events;
        if let Some(erasing) = merged.erasing {
            erasing.finish(self);
        }
        if let Some(restoring) = merged.restoring {
            restoring.finish(self);
        }

        let Some(runs) = merged.runs else { return };
        if runs.has_imported(self.summary.running_hour()) {
            self.imported_at = Some(Instant::now());
        }
        let Inner { summary, segments, .. } = self;
        // The minutes that are stored so far may differ between replicas. The comparison therefore starts at an hour that is derived from
        // the log's clock, which is the same on all replicas.
        let compared_from = summary.breakdowns.as_ref().map_or(Hour(0), |_| Hour(summary.running_hour().0 + 1));
        let totals = summary.breakdowns.get_or_insert_default();
        if merged.has_encoded_runs {
            totals.begin_comparing(compared_from);
        }
        runs.add_to(segments, totals);
        merged.limits.inspect(|limits| totals.expire(limits.first_hour));
        segments.expire_minutes(totals.minutes_from);
    }

    /// Adds the rows of the entries that the checkpoint quarantines, and removes those of the `released` entry.
    ///
    /// A replay puts events into the log a second time. Returns how many quarantined events have thereby become duplicates: those of the
    /// released entry, and those of failed replays, whose original stays in the quarantine.
    fn change_quarantine(
        &mut self,
        checkpoint: &Checkpoint,
        released: Option<Quarantined>,
        recent: &mut Recent,
    ) -> u64 {
        let mut copies = 0;
        if let Some(entry) = released {
            self.summary.rows_digest ^= quarantine::hash(&entry);
            self.summary.quarantined_entries -= 1;
            self.quarantine_changes += 1;
            recent.release(entry.offset);
            copies += entry.events;
        }
        for entry in &checkpoint.quarantined {
            if self.tail.get(Offset(entry.offset)).is_some_and(TailEntry::is_replay) {
                copies += entry.events;
                continue;
            }
            self.summary.rows_digest ^= quarantine::hash(entry);
            self.summary.quarantined_entries += 1;
            recent.quarantine(entry.clone());
        }
        copies
    }

    /// Queues the counted events of an entry for the next flush, if retention is on.
    fn retain(&mut self, Offset(offset): Offset, Enveloped { accepted, batches, .. }: Enveloped) {
        let retained = &mut self.summary.retained;
        if retained.mark.is_on && !batches.is_empty() {
            retained.hash = xxh3_64_with_seed([offset, accepted].map(u64::to_le_bytes).as_flattened(), retained.hash);
            self.events.push(RetainedEntry { offset, arrival_ms: self.identities_at_consumed.clock.stamp_ms, batches });
        }
    }

    /// Applies a clock mark. Times that lie in the future are moved to the present, and a repair of the clocks undoes such a correction.
    fn consume_clock_mark(&mut self, Offset(offset): Offset, mark: ClockMark) {
        let summary = &mut self.summary;
        let clock = self.identities_at_consumed.clock;
        let RetentionMark { is_on, first_ms, .. } = summary.retained.mark;
        let to_ms = clock.after(mark).marked_ms();
        summary.retained.mark.first_ms = mark.correct(first_ms);
        match clock.shift(mark) {
            _ if !is_on => {}
            Some(Shift::Back(by_ms)) => summary.arrivals.set_back(offset, by_ms, to_ms, first_ms),
            Some(Shift::Repair(by_ms)) => {
                let restored_ms = summary.arrivals.repair(offset, by_ms, to_ms).unwrap_or(0);
                summary.retained.mark.first_ms = summary.retained.mark.first_ms.max(restored_ms);
            }
            None if mark.contradicts(clock.stamp_ms) => summary.arrivals.limit(offset, mark.latest_ms),
            None => {}
        }
        summary.watermark_ms = mark.correct(summary.watermark_ms);
        self.identities_at_consumed.mark_time(offset, mark);
    }

    /// Advances `consumed` to the checkpoint's end. An error names the broken invariant, and leaves the state unusable.
    ///
    /// Removes the covered entries from the tail and deduplicates them again, now with the windows as of `consumed`. The results must equal
    /// the original results, because a replica that restarts has only these windows.
    fn consume(&mut self, checkpoint: &Checkpoint) -> Result<(), String> {
        let oldest_applied_at = self.tail.first_applied_after(None);
        for entry in self.tail.take_through(Offset(checkpoint.through)) {
            self.consumed_bytes += entry.bytes;
            self.summary.consumed = Some(entry.position);
            if entry.accepted_replay().is_some() {
                self.summary.erasures.record(entry.position.offset.0, Erased::default());
            }
            match entry.kind {
                TailKind::Enveloped(events) => {
                    let mut decide =
                        || self.identities_at_consumed.decide(entry.position.offset.0, &events.envelope, &events.apps);
                    if events.replayed.is_none() && decide().acceptance() != events.acceptance {
                        return Err(format!("the deduplication result of entry {} has changed", entry.position));
                    }
                    self.summary.events += events.events;
                    if checkpoint.quarantined.iter().all(|quarantined| quarantined.offset != entry.position.offset.0) {
                        self.retain(entry.position.offset, events);
                    }
                }
                TailKind::Mark(next) => {
                    let mark = &mut self.summary.retained.mark;
                    *mark = mark.followed_by(next, entry.position.offset.0);
                    self.events.expire(mark.first);
                    self.summary.arrivals.expire(mark.first);
                }
                TailKind::RestoreStep(step) => {
                    if !self.identities_at_consumed.decide_restore_step(entry.position.offset.0, &step) {
                        return Err(format!("restore step {} is no longer accepted", entry.position));
                    }
                    self.summary.restore.phase = self.identities_at_consumed.restore_phase;
                }
                TailKind::Capacity(capacity) => {
                    self.identities_at_consumed.raise_capacity(entry.position.offset.0, capacity)
                }
                TailKind::Clock(mark) => self.consume_clock_mark(entry.position.offset, mark),
                TailKind::Membership(membership) => self.summary.membership = Some(membership),
                TailKind::Other => {}
            }
        }
        if self.summary.offset() != Some(Offset(checkpoint.through)) {
            return Err(format!(
                "the checkpoint ends at offset {}, which is not among the pending entries",
                checkpoint.through
            ));
        }

        // Copy the new totals, clock and digest into the summary, which is the part of the state that flushes and snapshots store.
        let summary = &mut self.summary;
        summary.watermark_ms = summary.watermark_ms.max(checkpoint.watermark_ms);
        summary.tally.counted += checkpoint.tally.counted;
        summary.tally.duplicate += checkpoint.tally.duplicate;
        summary.tally.quarantined += checkpoint.tally.quarantined;
        summary.clock_ms = self.identities_at_consumed.clock.stamp_ms;
        summary.marked_time = self.identities_at_consumed.clock.marked;
        summary.lead = self.identities_at_consumed.clock.lead;
        summary.identities_digest = self.identities_at_consumed.digest();
        if summary.events != summary.tally.total() {
            return Err(format!(
                "the log has {} events, but {} are accounted for",
                summary.events,
                summary.tally.total()
            ));
        }
        self.consumed_at = Instant::now();
        self.behind_since.get_or_insert(oldest_applied_at.unwrap_or(self.consumed_at));
        Ok(())
    }
}
