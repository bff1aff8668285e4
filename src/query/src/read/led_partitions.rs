//! Linearizable reads at a partition's leader: stored rows plus open windows.
//!
//! An answer includes every event that was acknowledged before the question was asked.

use super::replica::{AppsPage, LeaderReads, Progress, ReadError, StoredReads};
use crate::scan::accumulator::Reduction;
use crate::state::{HourRow, Version};
use cluster_base::PartitionId;
use hourmark_limits::Workers;
use hourmark_model::domain::{AppId, Hour, Rollup, SketchConfig};
use hourmark_model::format::StoredRollup;
use hourmark_scan::{
    AppHours, AppSelection, HourSelection, OpenSelection, OpenWindows, SeriesPage, SeriesSelection, StoredAt,
};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Hours of an app, oldest first.
#[derive(Debug, Clone, PartialEq)]
pub struct HoursPage {
    /// Hours without events are left out.
    pub rows: Vec<HourRow>,
    /// Whether the range has further hours with events after the last row.
    pub has_more: bool,
    /// Whether the app has events at all, in the range or not.
    pub is_known: bool,
}

/// Hours of an app, merged into one rollup.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Summary {
    /// How many hours have events.
    pub hours: u64,
    /// Their merged rollup.
    pub rollup: Rollup,
    /// Whether a route was selected, and the app had too many routes in the range. Some events of the route may be missing then.
    pub has_overflow: bool,
}

impl Summary {
    /// Merges a rollup. `new_hours`: how many hours of it are not in the summary yet.
    pub fn add(&mut self, new_hours: u64, rollup: &Rollup, sketch: &SketchConfig) {
        self.hours += new_hours;
        self.rollup.merge_whole(rollup, sketch);
    }
}

/// The summary of the first hours of a range.
#[derive(Debug, Clone, PartialEq)]
pub struct SummaryPage {
    /// The summary.
    pub summary: Summary,
    /// Where the rest of the range begins, if further hours have events.
    pub next: Option<Hour>,
    /// Whether the app has events at all, in the range or not.
    pub is_known: bool,
}

/// Reads partitions that this node leads. Cheap to clone.
#[derive(Clone)]
pub struct LedPartitions {
    stored: Arc<dyn StoredReads>,
    open: Arc<dyn LeaderReads>,
    sketch: SketchConfig,
    lateness: Duration,
    /// Reduce and encode the pages of scans.
    pub(super) workers: Arc<Workers>,
}

/// Pause before both reads are repeated, because a checkpoint was applied between them.
const REREAD_PAUSE: Duration = Duration::from_millis(1);

impl LedPartitions {
    /// Adds `open` to `stored`. `lateness`: how long after its end an hour is sealed.
    pub fn new(
        stored: Arc<dyn StoredReads>,
        open: Arc<dyn LeaderReads>,
        sketch: SketchConfig,
        lateness: Duration,
        workers: Arc<Workers>,
    ) -> LedPartitions {
        LedPartitions { stored, open, sketch, lateness, workers }
    }

    /// How sketches divide values.
    pub fn sketch(&self) -> &SketchConfig {
        &self.sketch
    }

    /// How far this node has aggregated a partition's events.
    pub fn progress(&self, partition: PartitionId) -> Option<Progress> {
        self.stored.progress(partition)
    }

    /// The selected hours, oldest first.
    pub async fn hours(
        &self,
        partition: PartitionId,
        selection: &HourSelection,
        deadline: Instant,
    ) -> Result<HoursPage, ReadError> {
        let open_selection = OpenSelection::Hours(selection.app.clone(), selection.hours.clone());
        let read = || self.stored.hours(partition, selection);
        let (stored, open) = self.completed(partition, open_selection, deadline, read, |stored| stored.at).await?;
        assert!(!stored.has_more || !stored.rows.is_empty(), "no stored row of {selection:?}, although there are more");
        let mut rows: BTreeMap<Hour, Arc<StoredRollup>> = stored.rows.into_iter().collect();
        // If the store has further rows, open windows after the last row that was read are left for the next page: without their
        // stored rows they would be taken for complete rollups.
        let end = if stored.has_more {
            rows.keys().next_back().map_or(selection.hours.start, |last| Hour(last.0 + 1))
        } else {
            selection.hours.end
        };
        let deltas = open.tables.iter().flat_map(|table| &table.deltas);
        for (hour, delta) in deltas.filter(|(hour, _)| *hour < end) {
            let empty = || Arc::new(StoredRollup { revision: stored.at.revision_floor, rollup: Rollup::default() });
            Arc::make_mut(rows.entry(*hour).or_insert_with(empty)).rollup.merge(delta, &self.sketch);
        }
        let is_known = stored.is_known || open.tables.iter().any(|table| table.is_known);
        let has_more = stored.has_more || rows.len() > selection.hours_max;
        let rows = rows.into_iter().take(selection.hours_max);
        let rows = rows.map(|(hour, stored)| {
            let version = Version::of(hour, &stored, open.watermark_ms, self.lateness);
            HourRow { hour, version, stored }
        });
        Ok(HoursPage { rows: rows.collect(), has_more, is_known })
    }

    /// The selected hours, merged. `hours_max` limits those that are stored; there may be more that are only open.
    pub async fn summary(
        &self,
        partition: PartitionId,
        selection: &HourSelection,
        deadline: Instant,
    ) -> Result<SummaryPage, ReadError> {
        let open_selection = OpenSelection::Hours(selection.app.clone(), selection.hours.clone());
        let read = || self.stored.summary(partition, selection);
        let (stored, open) = self.completed(partition, open_selection, deadline, read, |stored| stored.at).await?;
        let last = stored.hours.last().filter(|_| stored.has_more);
        let next = last.map(|last| Hour(last.0 + 1));
        let mut summary = Summary { hours: stored.hours.len() as u64, rollup: stored.rollup, has_overflow: false };
        let mut only_open = BTreeSet::new();
        let deltas = open.tables.iter().flat_map(|table| &table.deltas);
        // As in `hours`, open windows after the last row that was read are left for the next page.
        for (hour, delta) in deltas.filter(|(hour, _)| next.is_none_or(|next| *hour < next)) {
            let is_new = stored.hours.binary_search(hour).is_err() && only_open.insert(*hour);
            summary.add(u64::from(is_new), delta, &self.sketch);
        }
        let is_known = stored.is_known || open.tables.iter().any(|table| table.is_known);
        Ok(SummaryPage { summary, next, is_known })
    }

    /// The selected apps in the order of their names.
    pub async fn apps(
        &self,
        partition: PartitionId,
        selection: &AppSelection,
        deadline: Instant,
    ) -> Result<AppsPage, ReadError> {
        // One more than asked for shows whether there are further ones.
        let open_apps_max = selection.apps_max.saturating_add(1);
        let open_selection = OpenSelection::Apps(AppSelection { apps_max: open_apps_max, ..selection.clone() });
        let read = || self.stored.apps(partition, selection);
        let (stored, open) = self.completed(partition, open_selection, deadline, read, |stored| stored.at).await?;
        let open_apps = open.tables.into_iter().flat_map(|table| table.apps);
        let page = merge_apps(stored.apps.into_iter().chain(open_apps), selection.apps_max);
        Ok(AppsPage { has_more: page.has_more || stored.has_more, ..page })
    }

    /// A page of a scan, with at least what `keep` needs of it.
    pub async fn scan(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        keep: &Reduction,
        deadline: Instant,
    ) -> Result<SeriesPage, ReadError> {
        loop {
            let open = self.open.open_series(partition, selection.clone(), deadline).await?;
            let last = open.iter().filter_map(|table| Some(table.page.through.as_ref()?.app.clone())).min();
            let stored = match keep {
                Reduction::Totals => self.stored.totals(partition, selection, last).await?,
                _ => self.stored.scan(partition, selection).await?,
            };
            if let Some(first) = open.iter().position(|table| table.base == stored.at.consumed) {
                return Ok(open
                    .into_iter()
                    .skip(first)
                    .fold(stored.page, |all, table| all.merge(table.page, &self.sketch)));
            }
            pause_before_rereading(deadline).await?;
        }
    }

    /// Reads open windows and then stored rows, again and again until no checkpoint was applied in between. Returns only the open
    /// windows that are not in the stored rows. `at`: the state that the stored rows are of.
    async fn completed<T, F: Future<Output = Result<T, ReadError>>>(
        &self,
        partition: PartitionId,
        selection: OpenSelection,
        deadline: Instant,
        read: impl Fn() -> F,
        at: impl Fn(&T) -> StoredAt,
    ) -> Result<(T, OpenWindows), ReadError> {
        loop {
            let mut open = self.open.open_windows(partition, selection.clone(), deadline).await?;
            let stored = read().await?;
            let StoredAt { consumed, watermark_ms, .. } = at(&stored);
            if let Some(first) = open.tables.iter().position(|table| table.base == consumed) {
                open.tables.drain(..first);
                // The aggregator may not have heard of the newest watermark yet. Local answers use it already.
                open.watermark_ms = open.watermark_ms.max(watermark_ms);
                return Ok((stored, open));
            }
            pause_before_rereading(deadline).await?;
        }
    }
}

async fn pause_before_rereading(deadline: Instant) -> Result<(), ReadError> {
    if Instant::now() + REREAD_PAUSE >= deadline {
        return Err(ReadError::Unavailable("checkpoints kept interrupting the read until the deadline".to_owned()));
    }
    tokio::time::sleep(REREAD_PAUSE).await;
    Ok(())
}

/// Merges lists of apps, in which an app may occur several times. Returns the first `apps_max` by name.
pub fn merge_apps(apps: impl Iterator<Item = AppHours>, apps_max: usize) -> AppsPage {
    let mut merged: BTreeMap<AppId, (Hour, Hour)> = BTreeMap::new();
    for AppHours { app, first, last } in apps {
        let known = merged.entry(app).or_insert((first, last));
        *known = (known.0.min(first), known.1.max(last));
    }
    let has_more = merged.len() > apps_max;
    let apps = merged.into_iter().take(apps_max).map(|(app, (first, last))| AppHours { app, first, last }).collect();
    AppsPage { apps, has_more }
}

#[cfg(test)]
mod tests;
