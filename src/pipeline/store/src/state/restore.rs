//! Executes a restore step. This is the first phase of applying the checkpoint that covers the step's log entry. The state does not change
//! until the checkpoint's last step.
//!
//! The records of a restore step come from a file, and may be invalid. A record that the partition cannot store is skipped and not counted.
//! The restore then does not reach the backup's totals, and never finishes.

use super::recent::Recent;
use super::recent_row::RecentRow;
use super::{Inner, PartitionState, Shared};
use crate::error::Error;
use crate::rows::keys::Generation;
use crate::rows::series::Series;
use crate::segments::runs::{self, NewRuns};
use hourmark_model::domain::{EventTime, Hour};
use hourmark_model::format::{
    Baseline, Period, Record, RecordTotals, RestoreAction, RestorePhase, RestoreStep, RollupsRecord, StoredRollup,
};
use hourmark_model::segment::{self, Bucket, Entries, Merger, SeriesKey};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Rollups that are decoded at a time.
const ROLLUPS_AT_A_TIME: u64 = 1024;
/// Looking up a series takes as long as decoding this many rollups.
const RECORD_ROLLUPS: u64 = 16;
/// No real counter or revision is this high, and the sum of a few such numbers does not overflow.
const COUNTER_MAX: u64 = 1 << 60;

/// A restore step that is being executed.
pub struct Restoring {
    step: Arc<RestoreStep>,
    records_read: usize,
    /// The restored hours by series. A step is ordered by period, and can contain a series several times.
    rows: BTreeMap<Series, BTreeMap<Hour, RecentRow>>,
    /// The totals of this and all earlier steps.
    totals: RecordTotals,
    /// The number of new hours of apps.
    hours: u64,
    /// The value to XOR into the digest of the apps' hours.
    digest: u64,
    /// The routes and minutes so far.
    entries: BTreeMap<Bucket, Entries>,
    /// The `entries` as runs, after all records have been read; `None` if there are no routes or minutes.
    runs: Option<NewRuns>,
}

impl PartitionState {
    /// Returns how far the partition has been restored, as of `applied`.
    pub fn restore_phase(&self) -> RestorePhase {
        self.shared.lock().identities_at_applied.restore_phase
    }

    /// Returns whether the rollups may be incomplete because of a restore, as of `applied` or as of `consumed`.
    pub fn is_restoring(&self) -> bool {
        let inner = self.shared.lock();
        inner.identities_at_applied.restore_phase.is_restoring() || inner.summary.restore.phase.is_restoring()
    }

    /// Returns what restore steps have added, as of `consumed`.
    pub fn restored_totals(&self) -> RecordTotals {
        self.shared.lock().summary.restore.totals
    }

    /// Returns whether the partition has never deduplicated events or a command, as of `applied`. A partition that is being restored counts
    /// as unused until the restore finishes.
    pub fn is_unused(&self) -> bool {
        self.shared.lock().identities_at_applied.is_unused()
    }
}

impl Restoring {
    /// Begins a step. `totals` is what the earlier steps have added.
    pub fn new(step: Arc<RestoreStep>, totals: RecordTotals) -> Restoring {
        let (records_read, rows, hours, digest, entries, runs) = Default::default();
        Restoring { step, records_read, rows, totals, hours, digest, entries, runs }
    }

    /// Returns the baseline, if the step finishes the restore.
    pub fn baseline(&self) -> Option<Baseline> {
        let RestoreAction::Finish { baseline, .. } = &self.step.action else { return None };
        Some(Baseline {
            revision_floor: baseline.revision_floor.min(COUNTER_MAX),
            duplicate: baseline.duplicate.min(COUNTER_MAX),
            quarantined: baseline.quarantined.min(COUNTER_MAX),
            erased: baseline.erased.min(COUNTER_MAX),
            ..*baseline
        })
    }

    /// Reads some of the records. Returns whether any are left. Blocks.
    pub(crate) fn read_some(&mut self, shared: &Shared, generation: Generation) -> Result<bool, Error> {
        let step = Arc::clone(&self.step);
        let RestoreAction::Add { records, .. } = &step.action else { return Ok(false) };
        let (mut merger, mut read) = (Merger::new(&shared.sketch), 0);
        while read < ROLLUPS_AT_A_TIME {
            let Some(record) = records.get(self.records_read) else { return self.make_runs(shared).map(|()| false) };
            self.records_read += 1;
            if let Record::Rollups(record) = record {
                let rollups = match record.period {
                    Period::Hours(_) => self.read_hours(record, shared, generation)?,
                    Period::RouteHours(day) => self.read_series(record, Bucket::Day(day), &mut merger).unwrap_or(0),
                    Period::Minutes(hour) => self.read_series(record, Bucket::Minutes(hour), &mut merger).unwrap_or(0),
                };
                if rollups == 0 {
                    tracing::error!(
                        partition = %shared.id, app = %record.app, period = ?record.period,
                        "skipped an invalid or repeated record of a backup; the restore cannot finish"
                    );
                }
                read += RECORD_ROLLUPS + rollups;
            }
        }
        Ok(true)
    }

    /// Adds all cells of a record with routes or minutes, and returns their number; `None` if the record is invalid.
    ///
    /// A repeated record is added again, and makes the restore exceed the backup's totals.
    fn read_series(&mut self, record: &RollupsRecord, bucket: Bucket, merger: &mut Merger) -> Option<u64> {
        let added = segment::record_totals(record).ok().filter(|_| bucket.hours().start < EventTime::end().hour())?;
        let (key, chunk) = match segment::record_chunk(record).ok()? {
            Some((_, key, chunk)) => (key, chunk),
            None => {
                let rollups = segment::record_rollups(record).ok()?;
                let windows = rollups.iter().map(|(window, stored)| (*window, &stored.rollup));
                (SeriesKey::encode(&record.app, record.route.as_ref()), merger.chunk_of(windows)?)
            }
        };
        Some(SeriesKey(&key))
            .filter(|key| key.is_valid())
            .map(|key| self.entries.entry(bucket).or_default().push(key, chunk, 0))?;
        self.totals += added;
        Some(added.rollups)
    }

    fn make_runs(&mut self, shared: &Shared) -> Result<(), Error> {
        for (bucket, mut entries) in std::mem::take(&mut self.entries) {
            let pages = runs::merged_pages(&mut entries, &shared.sketch);
            let added = pages
                .and_then(|pages| self.runs.get_or_insert_default().add(&shared.files, bucket, pages, &shared.sketch));
            if let Err(error) = added {
                // This fails only for sums that exceed any real count.
                tracing::error!(partition = %shared.id, ?bucket, %error, "skipped invalid records of a backup; the restore cannot finish");
                self.totals.rollups = u64::MAX;
            }
        }
        Ok(())
    }

    /// Adds the rollups of a record with an app's hours, and returns their number. An invalid or repeated record adds nothing.
    fn read_hours(&mut self, record: &RollupsRecord, shared: &Shared, generation: Generation) -> Result<u64, Error> {
        let Ok(rollups) = record.decode() else { return Ok(0) };
        let series = Series::of_app(&record.app);
        let added = RecordTotals::of(record.period, &rollups);
        let end = EventTime::end().hour();
        let is_valid = |(window, stored): &(Hour, StoredRollup)| {
            (1..=COUNTER_MAX).contains(&stored.rollup.count()) && stored.revision <= COUNTER_MAX && *window < end
        };
        let windows: Vec<Hour> = rollups.iter().map(|(window, _)| *window).collect();
        if !rollups.iter().all(is_valid)
            || self.totals.events.saturating_add(added.events) > COUNTER_MAX
            || self.has_any(&series, &windows, shared, generation)?
        {
            return Ok(0);
        }
        self.totals += added;
        for (window, stored) in rollups {
            let row = RecentRow::new(&series.suffix(window), stored);
            self.hours += 1;
            self.digest ^= row.hash();
            self.rows.entry(series.clone()).or_default().insert(window, row);
        }
        Ok(added.rollups)
    }

    /// Returns whether one of these windows has a rollup already.
    fn has_any(
        &self,
        series: &Series,
        windows: &[Hour],
        shared: &Shared,
        generation: Generation,
    ) -> Result<bool, Error> {
        let in_step = self.rows.get(series).is_some_and(|rows| windows.iter().any(|window| rows.contains_key(window)));
        let in_memory = {
            let recent = shared.lock_recent();
            let find = recent.of_series(series);
            windows.iter().any(|window| find(*window).is_some())
        };
        // Read the row store after memory, because a row leaves memory only when the row store has it.
        Ok(in_step || in_memory || !shared.blocks(generation).find(series, windows)?.is_empty())
    }

    /// Puts the rollups into memory, once all records are read.
    pub fn add_to(&mut self, recent: &mut Recent) {
        for (series, rows) in std::mem::take(&mut self.rows) {
            recent.put((series, rows.into_iter().collect()));
        }
    }

    /// Updates the rest of the state. The caller must have held the lock of `recent` since `add_to`.
    pub(crate) fn finish(self, inner: &mut Inner) {
        let (baseline, summary) = (self.baseline(), &mut inner.summary);
        let events = self.totals.events - summary.restore.totals.events;
        summary.restore.totals = self.totals;
        summary.events += events;
        summary.tally.counted += events;
        summary.rollups += self.hours;
        summary.rows_digest ^= self.digest;
        if let Some(runs) = self.runs {
            runs.add_to(&mut inner.segments, summary.breakdowns.get_or_insert_default());
        }

        // The last step adds the backup's baseline, which accounts for the events that are in no rollup.
        let Some(baseline) = baseline else { return };
        summary.watermark_ms = summary.watermark_ms.max(baseline.watermark_ms);
        summary.events += baseline.duplicate + baseline.quarantined + baseline.erased;
        summary.tally.duplicate += baseline.duplicate;
        summary.tally.quarantined += baseline.quarantined;
        summary.tally.counted += baseline.erased;
        summary.erasures.events += baseline.erased;
        summary.erasures.revision_floor = summary.erasures.revision_floor.max(baseline.revision_floor);
        if baseline.minutes_from > summary.minutes_from() {
            summary.breakdowns.get_or_insert_default().expire_before(baseline.minutes_from);
            inner.segments.expire_minutes(baseline.minutes_from);
        }
    }
}
