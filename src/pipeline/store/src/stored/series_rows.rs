//! Converts the routes and minutes of format version 3, which are rows of the store, into segments.
//!
//! 1. The rows are read, compared with their digest, and written to files that no row lists yet.
//! 2. One batch lists the files and gives the partition's state a new version. After a crash before this batch, the conversion restarts.
//! 3. The old rows are now ignored, and are removed in the background.
//!
//! The suffix of an old row consists of:
//! - the kind of the row,
//! - the first hour of its bucket (4 bytes, big endian),
//! - the app and a zero byte,
//! - either 1 and a route, or only 0, and then another zero byte,
//! - the last window (4 bytes, big endian), which is an hour since the epoch or a minute of the hour.
//!
//! The value of an old row is a [`Block`]. Snapshots of format version 3 have one row for each window.

use crate::blocks::packing::Packing;
use crate::delete::tombstones::Tombstones;
use crate::error::{Error, damaged};
use crate::rows::keys::{self, Generation, RowKind};
use crate::rows::paging::for_each;
use crate::rows::{RowBatch, RowStore, flush_since};
use crate::segments::file::Files;
use crate::segments::list::Buckets;
use crate::segments::loader::Loader;
use crate::segments::publish;
use crate::state::PartitionState;
use crate::state::recent_row::rollup_hash;
use crate::state::summary::StateSummary;
use cluster_base::PartitionId;
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_model::format::{Block, StoredRollup};
use hourmark_model::segment::{Bucket, SeriesKey};
use std::ops::ControlFlow;
use std::time::Duration;
use tokio::time::Instant;

/// The suffixes of all old rows lie between these two bounds.
const OLD_ROWS: [[u8; 1]; 2] = [[RowKind::LabelHours as u8], [RowKind::Minutes as u8 + 1]];

/// Old rows that one step removes.
const STEP_ROWS: usize = 2048;

const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The series and the window of an old row.
#[derive(Debug, Clone, Copy)]
pub struct OldKey<'a> {
    /// The bucket of the row.
    pub bucket: Bucket,
    /// The series of the row.
    pub series: SeriesKey<'a>,
    /// The index of the window within the bucket.
    pub window: usize,
}

impl<'a> OldKey<'a> {
    /// Parses the suffix of an old row; `None` if the suffix is invalid or belongs to another kind of row.
    pub fn split(suffix: &'a [u8]) -> Option<OldKey<'a>> {
        let ([kind, hour @ ..], rest) = suffix.split_first_chunk::<5>()?;
        let (names, window) = rest.split_last_chunk::<4>()?;
        let (hour, window) = (Hour(u32::from_be_bytes(*hour)), u32::from_be_bytes(*window));
        let whole_app = names.strip_suffix(&[0, 0]).map(SeriesKey).filter(|series| *series == series.whole_app());
        let route =
            Some(SeriesKey(names)).filter(|series| series.is_valid() && matches!(series.labels(), (Some(_), [])));
        let (bucket, series, window) = match keys::kind(&[*kind])? {
            RowKind::LabelHours if Hour(window).day() == hour => (Bucket::Day(hour), route?, window - hour.0),
            RowKind::Minutes => (Bucket::Minutes(hour), whole_app.or(route)?, window),
            _ => return None,
        };
        let is_valid = series.is_valid() && bucket.windows().unbounded_shr(window) != 0;
        is_valid.then_some(OldKey { bucket, series, window: window as usize })
    }

    fn hour(self) -> Hour {
        match self.bucket {
            Bucket::Day(day) => Hour(day.0 + self.window as u32),
            Bucket::Minutes(hour) | Bucket::Exemplars(hour) => hour,
        }
    }
}

/// Converts the rows of a state that [needs it](StateSummary::unconverted), and returns its segments; durable on return. Blocks.
pub fn convert(
    rows: &dyn RowStore,
    (partition, generation): (PartitionId, Generation),
    (summary, tombstones): (&mut StateSummary, &Tombstones),
    files: &Files,
    sketch: &SketchConfig,
) -> Result<Buckets, Error> {
    tracing::info!(partition = partition.0, "converting stored routes and minutes to segments");
    // Write the rollups to new files. The digest does not cover erased and expired rollups, so they are skipped.
    let (mut loader, mut digest, mut rollups) = (Loader::new(files, sketch), 0, 0u64);
    let mut reported = Instant::now();
    for_each_rollup(rows, (partition, generation), |suffix, key, stored| {
        let is_erased =
            tombstones.0.iter().any(|tombstone| tombstone.hides_in(key.series.app_name(), key.hour(), stored));
        if is_erased || key.bucket.has_minutes_before(summary.minutes_from()) {
            return Ok(());
        }
        digest ^= rollup_hash(suffix, stored);
        rollups += 1;
        if rollups.is_multiple_of(4096) && reported.elapsed() >= REPORT_INTERVAL {
            let kind = if matches!(key.bucket, Bucket::Day(_)) { "routes" } else { "minutes" };
            tracing::info!(partition = partition.0, rollups, reached = %key.hour(), "still converting {kind}");
            reported = Instant::now();
        }
        loader.add_rollup(key.bucket, key.series, key.window, &stored.rollup).map_err(|error| match error {
            Error::Snapshot(what) => damaged(partition, suffix, what),
            error => error,
        })
    })?;
    if summary.unconverted != Some(digest) {
        return Err(damaged(partition, &OLD_ROWS[0], "the routes and minutes do not match their digest"));
    }
    let (buckets, totals) = loader.finish()?;
    summary.set_converted(&totals);

    // Switch to the new files in one batch, so that a crash leaves either the old state or the converted state.
    let (losses, mut batch) = (rows.losses(), RowBatch::default());
    publish::put_rows(&mut batch, (partition, generation), &buckets);
    batch.put(keys::key(partition, generation, &keys::state()), summary.encode());
    rows.apply(batch)?;
    flush_since(rows, losses)?;
    tracing::info!(partition = partition.0, rollups, "converted stored routes and minutes to segments");
    Ok(buckets)
}

/// Calls `each` for all old rollups in order, each with the suffix that it would have in a separate row.
fn for_each_rollup(
    rows: &dyn RowStore,
    (partition, generation): (PartitionId, Generation),
    mut each: impl FnMut(&[u8], OldKey<'_>, &StoredRollup) -> Result<(), Error>,
) -> Result<(), Error> {
    let [from, to] = OLD_ROWS.map(|suffix| keys::key(partition, generation, &suffix));
    let mut last_suffix = Vec::new();
    for_each(rows, &from, &to, |(key, value)| {
        let mut suffix = keys::split(&key).map(|(_, suffix)| suffix.to_vec()).unwrap_or_default();
        let last = suffix.last_chunk().ok_or_else(|| damaged(partition, &key, "key"))?;
        // `Block` uses `Hour` for every window, even for a minute. `OldKey::split` distinguishes hours from minutes.
        let unpacked = Block::decode(Hour(u32::from_be_bytes(*last)), value).and_then(|block| block.unpack());
        for (window, encoded) in unpacked.map_err(|error| damaged(partition, &key, error))?.hours_from(Hour(0)) {
            keys::set_hour(&mut suffix, window);
            // If several blocks contain a window, the first block wins.
            if suffix > last_suffix {
                let stored = encoded.decode().map_err(|error| damaged(partition, &suffix, error))?;
                each(&suffix, OldKey::split(&suffix).ok_or_else(|| damaged(partition, &suffix, "key"))?, &stored)?;
                last_suffix.clone_from(&suffix);
            }
        }
        Ok(())
    })
}

impl PartitionState {
    /// Removes the rows that have been converted, a few at a time so that flushes need not wait long.
    pub(crate) async fn remove_converted_rows(&self) -> Result<(), Error> {
        while self.repack(remove_some).await? {}
        Ok(())
    }
}

/// Removes some old rows. Returns whether more may be left.
fn remove_some(packing: &mut Packing<'_>) -> Result<bool, Error> {
    let [from, to] = OLD_ROWS.map(|suffix| packing.blocks.key(&suffix));
    let mut removed = 0;
    packing.blocks.rows.visit(&from, &to, &mut |key, _| {
        packing.batch.remove(key.to_vec());
        removed += 1;
        if removed < STEP_ROWS { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    })?;
    Ok(removed == STEP_ROWS)
}
