//! The released signatures of `hourmark::rollup`.

use super::Implementor;
use cluster::environment::{Disk, Environment};
use cluster::{LogPosition, Offset, PartitionId};
use hourmark::domain::{Acceptance, AppId, Erased, Expiry, Hour, Rollup, Route, Selection, SketchConfig};
use hourmark::format::{
    Checkpoint, Consumed, FilledHours, MinuteLimits, PartitionHead, Quarantined, Record, RecordTotals, RestorePhase,
    ScanSelection, SeriesSelection, SourceId, StoredApps, StoredAt, StoredHours, StoredRollup, StoredScan,
    StoredSeries, StoredSummary, Tally, TopicOffsets,
};
use hourmark::metrics::StoreMetrics;
use hourmark::rollup;
use hourmark::rollup::journal_rows::JournalRows;
use hourmark::rollup::rows::{Change, Parts, Row, RowBatch, RowStore, Syncs, Visit};
use hourmark::rollup::sled_rows::SledRows;
use hourmark::rollup::{
    Account, Backlog, Digest, Engine, Error, Exporter, Gauges, PartitionState, Policy, Reader, RecentRow, Store,
    StoredMinutes, journal_rows, rows,
};
use std::io;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

const _: &str = rollup::DIRECTORY;
const _: u64 = rollup::EDGE_SPAN;
const _: u64 = rollup::SEQUENCES_MIN;
const _: fn(&dyn Disk, &Path, u64, &str) -> io::Result<()> = journal_rows::move_aside;
const _: usize = rows::ASIDE_MAX;
const _: Option<&Change> = None::<&(Vec<u8>, Option<Vec<u8>>)>;
const _: Option<&Parts<'static>> = None::<&(dyn Iterator<Item = Result<RowBatch, Error>> + 'static)>;
const _: Option<&Row> = None::<&(Vec<u8>, Vec<u8>)>;
const _: Option<&Visit<'static>> = None::<&(dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'static)>;
const _: fn(&dyn RowStore, u64) -> io::Result<()> = rows::flush_since;
const _: fn(&[u8]) -> Vec<u8> = rows::prefix_end;

const _: fn(&Exporter) -> PartitionHead = Exporter::head;
const _: fn(&mut Exporter) -> Result<Option<Vec<Record>>, Error> = Exporter::next_records;
const _: fn(&Exporter) -> RecordTotals = Exporter::totals;

const _: fn(&PartitionState, u64) -> bool = PartitionState::is_swept;
const _: fn(&PartitionState, u16) -> Result<Exporter, Error> = PartitionState::export;
const _: fn(&PartitionState) -> Backlog = PartitionState::backlog;
const _: fn(&PartitionState) -> Reader = PartitionState::reader;
const _: fn(&PartitionState) -> RestorePhase = PartitionState::restore_phase;
const _: fn(&PartitionState) -> bool = PartitionState::is_restoring;
const _: fn(&PartitionState) -> RecordTotals = PartitionState::restored_totals;
const _: fn(&PartitionState) -> bool = PartitionState::is_unused;
const _: fn(&PartitionState) -> PartitionId = PartitionState::id;
const _: fn(&PartitionState, Instant, Offset) = PartitionState::note_committed;
const _: fn(&PartitionState) -> Consumed = PartitionState::consumed;
const _: fn(&PartitionState) -> Receiver<Consumed> = PartitionState::watch_consumed;
const _: fn(&PartitionState) -> Receiver<Option<LogPosition>> = PartitionState::watch_durable;
const _: fn(&PartitionState) -> Option<Offset> = PartitionState::applied;
const _: fn(&PartitionState, SourceId) -> TopicOffsets = PartitionState::source_offsets;
const _: fn(&PartitionState, Offset) -> Option<Acceptance> = PartitionState::acceptance;
const _: fn(&PartitionState, &Checkpoint) -> Result<(), Error> = PartitionState::check;
const _: fn(&PartitionState) -> bool = PartitionState::has_commands;
const _: fn(&PartitionState) -> Expiry = PartitionState::expiry;
const _: fn(&PartitionState) -> Hour = PartitionState::minutes_from;
const _: fn(&PartitionState) -> StoredMinutes = PartitionState::minutes;
const _: fn(&PartitionState, Offset) -> Option<Erased> = PartitionState::outcome;
const _: fn(&PartitionState) -> Digest = PartitionState::digest;
const _: fn(&PartitionState) -> Account = PartitionState::account;
const _: fn(&PartitionState) -> Gauges = PartitionState::figures;
async fn partition_state_flush(a: &PartitionState) -> Result<(), Error> {
    PartitionState::flush(a).await
}
async fn partition_state_write_out(a: &PartitionState) -> Result<(), Error> {
    PartitionState::write_out(a).await
}
async fn partition_state_verify(a: &PartitionState) -> Result<Digest, Error> {
    PartitionState::verify(a).await
}

const _: fn(usize) -> Policy = Policy::within;
const _: fn(&Policy, &Backlog, usize, Instant) -> bool = Policy::is_due;

const _: fn(&Reader, &ScanSelection) -> Result<StoredScan, Error> = Reader::scan;
const _: fn(&Reader, &SeriesSelection) -> Result<StoredSeries, Error> = Reader::series;
const _: fn(&Reader, &AppId, Hour) -> Result<(StoredAt, Option<Arc<StoredRollup>>), Error> = Reader::get;
const _: fn(&Reader, &AppId, Range<Hour>, usize) -> Result<StoredHours, Error> = Reader::range;
const _: fn(&Reader, &AppId, Range<Hour>, usize) -> Result<StoredSummary, Error> = Reader::summary;
const _: fn(&Reader, &AppId, Hour) -> Result<Vec<Route>, Error> = Reader::routes;
const _: fn(&Reader, &str, Option<&str>, usize) -> Result<StoredApps, Error> = Reader::apps;
const _: fn(&Reader, &AppId, Hour) -> Result<FilledHours, Error> = Reader::hours_near;
const _: fn(&Reader, Offset, usize) -> Result<Vec<Quarantined>, Error> = Reader::quarantined;
const _: fn(&Reader) -> bool = Reader::may_wait;

const _: fn(&[u8], StoredRollup) -> RecentRow = RecentRow::new;
const _: fn(&RecentRow, &[u8], Rollup, &SketchConfig) -> RecentRow = RecentRow::with;
const _: fn(&RecentRow) -> u64 = RecentRow::hash;
const _: fn(&RecentRow) -> usize = RecentRow::memory_bytes;
const _: fn(&RecentRow) -> &Arc<StoredRollup> = RecentRow::stored;

const _: fn(&Store, PartitionId) -> Option<PartitionState> = Store::find;
const _: fn(&Store) -> Vec<PartitionState> = Store::partitions;
const _: fn(&Store) = Store::request_flush;
const _: fn(&Store) = Store::request_write_out;
const _: fn(&Store) -> bool = Store::is_disk_full;
async fn store_open(a: &Environment, b: Engine, c: SketchConfig, d: Policy, e: StoreMetrics) -> Result<Store, Error> {
    Store::open(a, b, c, d, e).await
}
async fn store_open_partition(a: &Store, b: PartitionId) -> Result<PartitionState, Error> {
    Store::open_partition(a, b).await
}
async fn store_compact(a: &Store) {
    Store::compact(a).await
}
async fn store_remove_partition(a: &Store, b: PartitionId) -> Result<(), Error> {
    Store::remove_partition(a, b).await
}
async fn store_flush(a: &Store) -> Result<usize, Error> {
    Store::flush(a).await
}
async fn store_write_out(a: &Store) -> Result<usize, Error> {
    Store::write_out(a).await
}
async fn store_sweep(a: &Store) {
    Store::sweep(a).await
}
async fn store_sweep_and_list(a: &Store) -> Vec<Selection> {
    Store::sweep_and_list(a).await
}
async fn store_begin_scrub(a: &Store) -> io::Result<bool> {
    Store::begin_scrub(a).await
}
async fn store_end_scrub(a: &Store) -> io::Result<()> {
    Store::end_scrub(a).await
}
async fn store_remove_asides(a: &Store) -> io::Result<()> {
    Store::remove_asides(a).await
}
async fn store_close(a: &Store) -> Result<(), Error> {
    Store::close(a).await
}

const _: fn(StoredMinutes, MinuteLimits) -> bool = StoredMinutes::exceed;

const _: fn(Arc<dyn Disk>, &Path, u64) -> io::Result<JournalRows> = JournalRows::open;
const _: fn(&JournalRows) -> bool = JournalRows::was_moved_aside;

const _: fn(&mut RowBatch, Vec<u8>, Vec<u8>) = RowBatch::put;
const _: fn(&mut RowBatch, Vec<u8>) = RowBatch::remove;
const _: fn(&mut RowBatch) = RowBatch::make_indivisible;
const _: fn(&RowBatch) -> bool = RowBatch::is_indivisible;
const _: fn(&RowBatch) -> usize = RowBatch::len;
const _: fn(&RowBatch) -> usize = RowBatch::bytes;
const _: fn(&RowBatch) -> bool = RowBatch::is_empty;
const _: fn(&RowBatch) -> &[Change] = RowBatch::changes;

impl RowStore for Implementor {
    fn get(&self, _: &[u8]) -> io::Result<Option<Vec<u8>>> {
        unreachable!()
    }
    fn visit(&self, _: &[u8], _: &[u8], _: &mut Visit<'_>) -> io::Result<()> {
        unreachable!()
    }
    fn last(&self, _: &[u8], _: &[u8]) -> io::Result<Option<Row>> {
        unreachable!()
    }
    fn apply(&self, _: RowBatch) -> io::Result<()> {
        unreachable!()
    }
    fn flush(&self) -> io::Result<()> {
        unreachable!()
    }
    fn close(&self) -> io::Result<()> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> bool = <Implementor as RowStore>::may_wait;
const _: fn(&Implementor, &[u8], &[u8], usize) -> io::Result<Vec<Row>> = <Implementor as RowStore>::scan;
const _: fn(&Implementor, &mut Parts<'_>) -> Result<(), Error> = <Implementor as RowStore>::apply_parts;
const _: fn(&Implementor) -> u64 = <Implementor as RowStore>::losses;
const _: fn(&Implementor) -> io::Result<()> = <Implementor as RowStore>::finish_interrupted;
const _: fn(&Implementor, u64) -> io::Result<()> = <Implementor as RowStore>::compact;
const _: fn(&Implementor, u64) -> io::Result<bool> = <Implementor as RowStore>::scrub;
const _: fn(&Implementor, u64) -> io::Result<()> = <Implementor as RowStore>::remove_asides;

const _: fn(&Syncs) -> io::Result<()> = Syncs::check;
const _: fn(&Syncs, io::Result<()>) -> io::Result<()> = Syncs::note;

const _: fn(&Path, u64, u64) -> io::Result<SledRows> = SledRows::open;
const _: fn(&SledRows) -> bool = SledRows::was_moved_aside;

fields! {
    Account { digest: Digest, events: u64, tally: Tally, pending: u64, erased: u64 }
    Backlog { since: Option<Instant>, dirty_rows: usize, dirty_bytes: usize, log_bytes: u64 }
    Digest { consumed: Option<Offset>, rollups: u64, identities: u64, counters: u64 }
    Gauges {
        consumed: Option<Offset>, durable: Option<Offset>, applied: Option<Offset>, lag_events: u64, lag: Duration,
        dirty_rows: usize, log_bytes: u64, rollups: u64, quarantined_entries: u64,
    }
    Policy { interval: Duration, rows_max: usize, row_bytes_max: usize, log_bytes_max: u64 }
    StoredMinutes { first: Option<Hour>, hours: usize, bytes: u64 }
}

variant_fields! {
    Engine => Sled { data_directory: PathBuf, cache_bytes: u64 }
    Error => Damaged { partition: PartitionId, what: String }
    Error => Newer { partition: PartitionId, source: hourmark::format::Error }
    Error => UnknownEntry { 0: hourmark::format::Error }
    Error => Broken { partition: PartitionId, what: String }
    Error => Snapshot { 0: String }
    Error => Rows { 0: io::Error }
}
