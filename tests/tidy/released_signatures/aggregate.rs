//! The released signatures of `hourmark::aggregate`.

use super::Implementor;
use bytes::Bytes;
use cluster::environment::Environment;
use cluster::{Committed, Offset, PartitionId, ReaderPosition, Term};
use hourmark::aggregate::{
    Aggregation, FindPartition, Partition, ProposeError, ReadError, Settings, Watermark, WindowTable,
};
use hourmark::domain::{
    Acceptance, AppId, EventTime, Expiry, Hour, MinuteRetention, Rollup, Route, SketchConfig, Window,
};
use hourmark::format::{
    AppHours, AppSelection, Checkpoint, CheckpointResult, Consumed, Error, EventsEntry, FilledHours, OpenSelection,
    OpenSeries, OpenWindows, Quarantined, ScanSelection, Scanned, SeriesPage, SeriesSelection, Tally,
};
use hourmark::metrics::AggregateMetrics;
use ractor::SpawnErr;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::Receiver;
use tokio::time::Instant;

const _: Option<&FindPartition> = None::<&Arc<dyn Fn(PartitionId) -> Option<Arc<dyn Partition>> + Send + Sync>>;

const _: fn(&Aggregation, PartitionId) = Aggregation::request_checkpoint;
const _: fn(&Aggregation, PartitionId) = Aggregation::checkpoint_now;
async fn aggregation_start(
    a: Environment,
    b: Settings,
    c: AggregateMetrics,
    d: FindPartition,
    e: Receiver<BTreeMap<PartitionId, Term>>,
) -> Result<Aggregation, SpawnErr> {
    Aggregation::start(a, b, c, d, e).await
}
async fn aggregation_open_windows(
    a: &Aggregation,
    b: PartitionId,
    c: Option<Offset>,
    d: OpenSelection,
    e: Instant,
) -> Result<OpenWindows, ReadError> {
    Aggregation::open_windows(a, b, c, d, e).await
}
async fn aggregation_open_series(
    a: &Aggregation,
    b: PartitionId,
    c: Option<Offset>,
    d: SeriesSelection,
    e: Instant,
) -> Result<Vec<OpenSeries>, ReadError> {
    Aggregation::open_series(a, b, c, d, e).await
}
async fn aggregation_shutdown(a: &Aggregation) {
    Aggregation::shutdown(a).await
}

#[async_trait::async_trait]
impl Partition for Implementor {
    fn applied(&self) -> Receiver<Option<Offset>> {
        unreachable!()
    }
    async fn tail(&self, _: Offset, _: usize) -> io::Result<Vec<Committed>> {
        unreachable!()
    }
    fn bound_lag(&self, _: ReaderPosition) {}
    fn entry_bytes_max(&self) -> usize {
        unreachable!()
    }
    fn check(&self, _: &Checkpoint) -> Result<(), String> {
        unreachable!()
    }
    async fn propose(&self, _: Term, _: Bytes, _: Instant) -> Result<CheckpointResult, ProposeError> {
        unreachable!()
    }
    fn consumed(&self) -> Consumed {
        unreachable!()
    }
    fn stored_hours_near(&self, _: &AppId, _: Hour) -> io::Result<FilledHours> {
        unreachable!()
    }
    fn acceptance(&self, _: Offset) -> Option<Acceptance> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> Expiry = <Implementor as Partition>::expiry;
const _: fn(&Implementor) -> Window = <Implementor as Partition>::window;
const _: fn(&Implementor) -> Option<MinuteRetention> = <Implementor as Partition>::minute_retention;
const _: fn(&Implementor) -> Hour = <Implementor as Partition>::minutes_from;
const _: fn(&Implementor, &AppId, Hour) -> io::Result<Vec<Route>> = <Implementor as Partition>::stored_routes;
const _: fn(&Implementor) -> bool = <Implementor as Partition>::store_may_wait;

const _: fn(SketchConfig, Duration, Duration) -> Settings = Settings::new;
const _: fn(Settings, usize, usize) -> Settings = Settings::within;

const _: fn(u64, u64) -> Watermark = Watermark::new;
const _: fn(Watermark) -> u64 = Watermark::reached_ms;
const _: fn(&mut Watermark, EventTime, u64) = Watermark::observe;
const _: fn(&mut Watermark, u64) = Watermark::raise;
const _: fn(&mut Watermark, u64, u64) -> bool = Watermark::advance_idle;
const _: fn(Watermark) -> u64 = Watermark::sealed_hours;

const _: fn() -> WindowTable = WindowTable::recording_at_once;
const _: fn(&mut WindowTable, Window) = WindowTable::set_window;
const _: fn(&mut WindowTable, &EventsEntry, &Acceptance, &mut Watermark, &SketchConfig) -> Result<(), Error> =
    WindowTable::fold;
const _: fn(&mut WindowTable, Quarantined) = WindowTable::quarantine;
const _: fn(&WindowTable) -> bool = WindowTable::is_empty;
const _: fn(&WindowTable) -> u64 = WindowTable::entries;
const _: fn(&WindowTable) -> Tally = WindowTable::tally;
const _: fn(&WindowTable) -> &[Quarantined] = WindowTable::quarantined;
const _: fn(&WindowTable) -> u64 = WindowTable::late;
const _: fn(&WindowTable) -> usize = WindowTable::bytes;
const _: fn(&WindowTable, &SketchConfig) -> Vec<(AppId, Hour, Rollup)> = WindowTable::deltas;
const _: fn(&WindowTable, &AppId, &Range<Hour>, &SketchConfig) -> Vec<(Hour, Rollup)> = WindowTable::hours;
const _: fn(&WindowTable, &AppId) -> bool = WindowTable::knows;
const _: fn(&WindowTable) -> usize = WindowTable::app_count;
const _: fn(&WindowTable, &AppSelection) -> Vec<AppHours> = WindowTable::apps;
const _: fn(&WindowTable, &ScanSelection, &SketchConfig) -> Scanned = WindowTable::scan;
const _: fn(&WindowTable, &SeriesSelection, &SketchConfig) -> SeriesPage = WindowTable::series;

fields! {
    Settings {
        sketch: SketchConfig, lateness_ms: u64, checkpoint_interval: Duration, checkpoint_bytes: usize,
        pull_bytes: usize, propose_timeout: Duration, tick: Duration, idle_after: Duration, check_interval: Duration,
        stall_after: Duration,
    }
}

variant_fields! {
    ProposeError => Unfit { 0: String }
    ProposeError => NotAppended { 0: String }
    ProposeError => Unknown { 0: String }
    ReadError => Behind { 0: Duration }
}
