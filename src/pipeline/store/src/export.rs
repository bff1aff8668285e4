//! Exports a partition's state, as of one `consumed`, as the records of a backup. The replica continues to apply entries and to flush.
//!
//! Replicas with equal `consumed` give equal records, however they divide their blocks and segments. The exception is an app that is close
//! to the limit for quiet apps: such an app may have its own minutes on only one of the replicas.
//!
//! The requests and the points come first, then the hours of apps, and then the routes and minutes as the chunks of segments. The export
//! succeeds only if the rollups match the state's digest.
//!
//! A period is 48 hours of an app, a day of a route, or the minutes of an hour. Erased and expired rollups are left out, so a backup needs
//! no tombstones.

use crate::dedup::sequence_windows::{Owner, SequenceWindow};
use crate::dedup::{self, ProducerSlot};
use crate::error::{Error, damaged};
use crate::rows::series::Series;
use crate::segments::summation::Summation;
use crate::snapshot::Capture;
use crate::snapshot::totals::Totals;
use crate::state::{PartitionState, Shared};
use hourmark_model::domain::{Coverage, Hour};
use hourmark_model::format::{
    self, Baseline, PartitionHead, Period, Record, RecordTotals, RollupsRecord, StoredRollup,
};
use hourmark_model::segment::{self, Bucket, Checksum, Chunk, PeriodSummary, SeriesKey};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::sync::Arc;

/// A page ends once its records have this many bytes. Tests use a lower value, because their stores are small.
const PAGE_BYTES: usize = if cfg!(test) { 4 << 10 } else { 1 << 20 };

/// An export fails when the saved old values of changed rollups need this much memory, as can happen during an import.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// Larger chunks are divided, so that their records fit into the entries of a small log.
const CHUNK_BYTES_MAX: usize = 12 << 10;

/// One request for checksums takes this many steps of a few milliseconds.
const SUMMATION_STEPS: usize = 32;

/// An export in progress. An exporter must not be used after an error.
pub struct Exporter {
    shared: Arc<Shared>,
    capture: Capture,
    head: PartitionHead,
    /// The coverage of the requests that this partition has accepted.
    coverage: Coverage,
    /// The windows that are not exported yet.
    producers: BTreeMap<Owner, Arc<SequenceWindow<ProducerSlot>>>,
    /// The period whose rollups may continue on the next page of the store.
    unfinished: Option<SeriesPeriod>,
    /// Records that were read and not returned yet.
    pending: VecDeque<Record>,
    /// The totals of the rows that were read; `None` once they have been checked.
    rows: Option<Totals>,
    totals: RecordTotals,
    /// [`RowStore::losses`](crate::rows::RowStore::losses) before the capture.
    losses: u64,
    /// The segment whose checksum [`Exporter::skip_unchanged`] is computing.
    summation: Option<Box<Summation>>,
    /// The result of `skip_unchanged`, which is kept for a repeated request.
    checksums: Option<Vec<(Period, Checksum)>>,
}

/// The rollups of a series in a period.
struct SeriesPeriod {
    series: Series,
    period: Period,
    rollups: Vec<(Hour, StoredRollup)>,
}

impl PartitionState {
    /// Captures the state as of `consumed`. `partitions` is the number of partitions in the cluster. Fails with [`Error::Busy`] during a
    /// restore. Blocks.
    pub fn export(&self, partitions: u16) -> Result<Exporter, Error> {
        let losses = self.shared.rows.losses();
        // Check before capturing, so that a restore that has finished by now is complete in the capture.
        if self.is_restoring() {
            return Err(Error::Busy);
        }
        let mut capture = self.capture()?;
        // The exports of all partitions may wait on one node, so they share the limit. An export that fails before its turn is cheap to
        // open again.
        capture.limit_kept_bytes(KEPT_BYTES_MAX / usize::from(partitions));
        capture.segments().skip_exemplars();
        capture.skip_events();
        let producers = capture.take_producers();
        let summary = capture.summary();
        if summary.restore.phase.is_restoring() {
            return Err(Error::Busy);
        }
        let baseline = Baseline {
            watermark_ms: summary.watermark_ms,
            clock_ms: summary.clock_ms,
            minutes_from: summary.minutes_from(),
            revision_floor: summary.erasures.revision_floor,
            duplicate: summary.tally.duplicate,
            quarantined: summary.tally.quarantined,
            erased: summary.erasures.events,
        };
        let sources = dedup::source_offsets(&producers);
        let head = PartitionHead { partition: self.id(), consumed: summary.offset(), baseline, sources };
        Ok(Exporter {
            shared: Arc::clone(&self.shared),
            capture,
            head,
            coverage: Coverage::of(self.id().0, partitions),
            producers,
            unfinished: None,
            pending: VecDeque::new(),
            rows: Some(Totals::new(&self.shared.sketch)),
            totals: RecordTotals::default(),
            losses,
            summation: None,
            checksums: None,
        })
    }
}

impl Exporter {
    /// Returns the state without its rollups and requests.
    pub fn head(&self) -> PartitionHead {
        self.head.clone()
    }

    /// Returns about 1 MiB of records; `None` after the last. Fails with [`Error::Busy`] if too many rollups have changed since the
    /// capture. Blocks.
    pub fn next_records(&mut self) -> Result<Option<Vec<Record>>, Error> {
        self.capture.limit_kept_bytes(KEPT_BYTES_MAX);
        let mut records = Vec::new();
        let mut bytes = 0;
        while bytes < PAGE_BYTES {
            if let Some(record) = self.pending.pop_front() {
                bytes += record.bytes();
                records.push(record);
            } else if !self.read_on()? {
                break;
            }
        }
        Ok((!records.is_empty()).then_some(records))
    }

    /// Returns the totals of all records, once [`Exporter::next_records`] has returned `None`.
    pub fn totals(&self) -> RecordTotals {
        self.totals
    }

    /// Leaves out the periods whose checksums have not changed since an earlier backup, and returns all known checksums. The totals still
    /// include the skipped periods.
    ///
    /// Call this before reading the first records, and call it again for as long as it returns `None`. Blocks.
    pub fn skip_unchanged(&mut self, earlier: &[PeriodSummary]) -> Result<Option<Vec<(Period, Checksum)>>, Error> {
        self.capture.limit_kept_bytes(KEPT_BYTES_MAX);
        if self.checksums.is_none() && self.sum_segments()? {
            let earlier: BTreeMap<_, _> = earlier.iter().map(|summary| (summary.period, summary)).collect();
            let Exporter { capture, rows: Some(rows), totals, .. } = self else { return Err(Error::Closed) };
            let mut checksums = Vec::new();
            capture.segments().skip_known(|bucket, checksum| {
                let period = segment::period_of(bucket);
                checksums.push((period, checksum));
                let Some(same) = earlier.get(&period).filter(|summary| summary.checksum == checksum) else {
                    return false;
                };
                // The export still ends with a comparison of all checksums with the digest.
                rows.add_bucket(bucket, checksum);
                *totals += RecordTotals { rollups: same.rollups, events: 0 };
                true
            });
            self.checksums = Some(checksums);
        }
        Ok(self.checksums.clone())
    }

    /// Computes checksums for some of the segments that no check has read since they were written. Returns true if no such segment is left.
    fn sum_segments(&mut self) -> Result<bool, Error> {
        let buckets = self.capture.segments().buckets().iter();
        let mut unsummed = buckets
            .flat_map(|(bucket, all)| all.iter().map(move |listed| (*bucket, listed)))
            .filter(|(_, listed)| listed.tombstones.is_empty() && listed.segment.checksum.get().is_none())
            .map(|(bucket, listed)| Box::new(Summation::new(bucket, listed.segment.clone(), &self.shared.sketch)));
        for _ in 0..SUMMATION_STEPS {
            let Some(mut summation) = self.summation.take().or_else(|| unsummed.next()) else { return Ok(true) };
            self.summation = summation.step()?.then_some(summation);
        }
        Ok(false)
    }

    /// Reads a window of requests or a page of rollups. Returns false if no work was left.
    fn read_on(&mut self) -> Result<bool, Error> {
        let clock = self.capture.summary().clock();
        let hour = clock.hours().reached;
        // The clocks may be behind by the lead, so add the lead to the dates. If the clocks are right, the restored cluster corrects
        // the dates.
        let dated = |mut record| {
            if let Record::Requests(requests) = &mut record {
                requests.seen_hour = requests.seen_hour.saturating_add(clock.lead_hours());
            }
            record
        };

        // Export the deduplication records first.
        if let Some((_, generation)) = self.capture.next_bodies() {
            self.pending.extend(dedup::body_records(&generation, hour, self.coverage).into_iter().map(dated));
            return Ok(true);
        }
        if let Some((owner, window)) = self.capture.next_points() {
            self.pending.extend(dedup::points_records(&owner, &window));
            return Ok(true);
        }
        if let Some((owner, window)) = self.producers.pop_first() {
            self.pending.extend(dedup::requests_records(&owner, &window, hour, self.coverage).into_iter().map(dated));
            return Ok(true);
        }

        // Then export the hours of apps, and after the last hour the routes and minutes.
        let page = self.capture.next_rollups()?;
        let Some(mut rows) = self.rows.take() else { return Ok(false) };
        let Some(page) = page else {
            self.finish_period();
            return self.read_series(rows).map(|()| true);
        };
        let lost = self.shared.lock().lost.clone();
        for ((series, window), mut stored) in page {
            rows.add(&series, window, &stored);
            // Otherwise queries would report the lost minutes as minutes without events.
            if lost.contains_key(&Bucket::Minutes(window)) {
                stored.rollup.set_has_minutes(false);
            }
            self.add(series, window, stored);
        }
        self.rows = Some(rows);
        Ok(true)
    }

    /// Reads some chunks of routes and minutes, and checks the totals after the last.
    fn read_series(&mut self, mut rows: Totals) -> Result<(), Error> {
        let mut copied: Result<(), format::Error> = Ok(());
        let mut copy = |bucket, key: SeriesKey<'_>, chunk: Chunk<'_>| {
            rows.add_chunk(bucket, key, chunk)?;
            self.totals.rollups += u64::from(chunk.windows()?.count_ones());
            self.pending.push_back(Record::Rollups(segment::chunk_record(bucket, key, chunk)));
            Ok(())
        };
        let has_read = self.capture.next_series(CHUNK_BYTES_MAX, &mut |bucket, key, chunk| {
            if copied.is_ok() {
                copied = copy(bucket, key, chunk);
            }
        })?;
        copied.map_err(|error| self.report_damage(error))?;
        if has_read {
            self.rows = Some(rows);
            return Ok(());
        }
        self.check(rows)
    }

    fn add(&mut self, series: Series, window: Hour, stored: StoredRollup) {
        let period = Period::of_hour(window);
        if self.unfinished.as_ref().is_some_and(|last| last.series != series || last.period != period) {
            self.finish_period();
        }
        let unfinished = self.unfinished.get_or_insert_with(|| SeriesPeriod { series, period, rollups: Vec::new() });
        unfinished.rollups.push((window, stored));
    }

    fn finish_period(&mut self) {
        let Some(SeriesPeriod { series, period, rollups }) = self.unfinished.take() else { return };
        self.totals += RecordTotals::of(period, &rollups);
        let records = RollupsRecord::encode_all(period, &series.app(), None, &rollups);
        self.pending.extend(records.into_iter().map(Record::Rollups));
    }

    /// Compares the rows with the captured summary. If they differ, the rows are damaged and the node stops.
    fn check(&mut self, mut rows: Totals) -> Result<(), Error> {
        rows.digest ^= self.capture.quarantine_digest()?;
        let Err(what) = rows.check(self.capture.summary()) else { return Ok(()) };
        // This is not damage: a full disk has lost unflushed rows. These rows are still in memory, and will be written again.
        if self.shared.rows.losses() != self.losses {
            return Err(Error::Rows(io::ErrorKind::StorageFull.into()));
        }
        Err(self.report_damage(what))
    }

    fn report_damage(&self, what: impl std::fmt::Display) -> Error {
        let error = damaged(self.shared.id, &[], what);
        self.shared.report(self.capture.generation(), &error);
        error
    }
}
