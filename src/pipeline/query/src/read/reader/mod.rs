//! Reads one partition on this node: its stored rollups, and on the leader also its open windows.
//!
//! With the leader's open windows, a result includes every event that was acknowledged before the read began. A local read adds the
//! replica's preview instead, if the stored rollups are not recent enough.

use super::partitions::Conditions;
use super::replica::{AppsPage, LeaderReads, Progress, ReadError, StoredReads};
use crate::scan::accumulator::Reduction;
use crate::state::{HourRow, Version};
use cluster_base::{Offset, PartitionId};
use hourmark_auth::Workers;
use hourmark_model::domain::{AppId, Hour, Rollup, SketchConfig};
use hourmark_model::format::StoredRollup;
use hourmark_scan::{
    AppFilter, AppHours, AppSelection, EventGap, EventRun, EventSelection, ExemplarList, ExemplarSelection,
    HourSelection, LeftOut, LinkPage, LinkSelection, OpenExemplars, OpenSelection, OpenSeries, OpenWindows, Reach,
    SeriesPage, SeriesSelection, StoredAt, StoredHours,
};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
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
    /// Whether the app has events at all, in the range or not.
    pub is_known: bool,
}

impl Summary {
    /// Adds the events of one more hour.
    pub fn add(&mut self, rollup: &Rollup, sketch: &SketchConfig) {
        self.hours += 1;
        self.rollup.merge_whole(rollup, sketch);
    }
}

/// Reads the partitions of this node. Cheap to clone.
///
/// Each read also returns the state of the stored rollups that it saw.
#[derive(Clone)]
pub struct PartitionReader {
    pub(super) stored: Arc<dyn StoredReads>,
    /// `None` for local reads.
    open: Option<Arc<dyn LeaderReads>>,
    pub(super) sketch: SketchConfig,
    lateness: Duration,
    /// Reduce and encode the pages of scans.
    pub(super) workers: Arc<Workers>,
    /// Say which apps count from histograms. Without them, none does.
    pub(super) conditions: Option<Arc<dyn Conditions>>,
}

/// Pause before both reads are repeated, because a checkpoint was applied between them.
const REREAD_PAUSE: Duration = Duration::from_millis(1);

/// Stored hours of a summary that are read at a time.
const SUMMARY_HOURS_PER_READ: usize = 1000;

impl PartitionReader {
    /// Reads `stored`, and adds `open` if it is given. `lateness`: how long after its end an hour is sealed.
    pub fn new(
        stored: Arc<dyn StoredReads>,
        open: Option<Arc<dyn LeaderReads>>,
        sketch: SketchConfig,
        lateness: Duration,
        workers: Arc<Workers>,
    ) -> PartitionReader {
        PartitionReader { stored, open, sketch, lateness, workers, conditions: None }
    }

    /// Returns a reader that follows the cluster's settings.
    pub fn with_conditions(self, conditions: Arc<dyn Conditions>) -> PartitionReader {
        PartitionReader { conditions: Some(conditions), ..self }
    }

    /// Returns how far this node has aggregated a partition's events.
    pub(crate) fn progress(&self, partition: PartitionId) -> Option<Progress> {
        self.stored.progress(partition)
    }

    /// Returns exemplars. A checkpoint between the two reads does no harm, because an exemplar that is read twice is listed once.
    pub(crate) async fn exemplars(
        &self,
        partition: PartitionId,
        selection: &ExemplarSelection,
        deadline: Instant,
    ) -> Result<(ExemplarList, StoredAt), ReadError> {
        let (open, reach) = self.open_exemplars(partition, AppFilter::named(&selection.app), deadline).await?;
        let (list, mut at) = self.stored.exemplars(partition, selection.clone(), open).await?;
        reach.inspect(|reach| reach.extend(&mut at));
        Ok((list, at))
    }

    /// Returns retained events. Only a leader knows where they end.
    pub(crate) async fn events(
        &self,
        partition: PartitionId,
        selection: EventSelection,
        deadline: Instant,
    ) -> Result<Result<EventRun, EventGap>, ReadError> {
        let after = self.open.as_ref().ok_or(ReadError::NotLeader)?.confirm_leadership(partition, deadline).await?;
        self.stored.events(partition, selection, after).await
    }

    /// Returns pages of links, as [`StoredReads::links`] does. The first page of an hour includes all its links that are not stored yet.
    pub(crate) async fn links(
        &self,
        partition: PartitionId,
        selection: &LinkSelection,
        first: Hour,
        deadline: Instant,
    ) -> Result<Vec<LinkPage>, ReadError> {
        let open = match selection.after {
            None => self.open_exemplars(partition, selection.apps.clone(), deadline).await?.0,
            Some(_) => OpenExemplars::new(),
        };
        self.stored.links(partition, selection.clone(), first, open).await
    }

    /// Like [`PartitionReader::scan`], but the events have only the outcomes that they were sent with.
    pub(super) async fn scan_as_sent(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        reduction: &Reduction,
        deadline: Instant,
    ) -> Result<(SeriesPage, LeftOut, StoredAt), ReadError> {
        let mut narrowed = Cow::Borrowed(selection);
        loop {
            let selection = &*narrowed;
            let (mut tables, reach) = self.open_series(partition, selection, deadline).await?;
            let last = tables.iter().filter_map(|table| Some(table.page.through.as_ref()?.app.clone())).min();
            let (mut stored, left_out) = match reduction {
                Reduction::Groups => self.stored.groups(partition, selection, last, None).await?,
                Reduction::Totals => (self.stored.totals(partition, selection, last).await?, LeftOut::default()),
                Reduction::TopK(ranking)
                    if let Some(shortlist) = ranking.shortlist(selection, tables.iter().map(|table| &table.page)) =>
                {
                    self.stored.groups(partition, selection, last, Some(shortlist)).await?
                }
                _ => (self.stored.scan(partition, selection).await?, LeftOut::default()),
            };
            if self.align(&mut tables, |table| table.base, &mut stored.at, reach, deadline).await? {
                let has_open =
                    tables.iter().any(|table| !(table.page.series.is_empty() && table.page.apart.is_empty()));
                let mut page = tables.into_iter().fold(stored.page, |all, table| all.merge(table.page, &self.sketch));
                // The store and each table leave out only the hours that they know of, so all are read again with those of the others.
                if has_open && !page.apart.is_empty() && narrowed.to_mut().apart.add_all(&page.apart) {
                    continue;
                }
                page.apart.add_all(&narrowed.apart);
                if *reduction == Reduction::Groups {
                    page.series.retain(|series| series.route.is_some());
                }
                return Ok((page, left_out, stored.at));
            }
        }
    }

    /// Returns the selected apps in the order of their names.
    pub(crate) async fn apps(
        &self,
        partition: PartitionId,
        selection: &AppSelection,
        deadline: Instant,
    ) -> Result<(AppsPage, StoredAt), ReadError> {
        // One more than requested shows whether there are further apps.
        let apps_max = selection.apps_max.saturating_add(1);
        let select = || OpenSelection::Apps(AppSelection { apps_max, ..selection.clone() });
        loop {
            let (mut open, reach) = self.open_windows(partition, select, deadline).await?;
            let mut stored = self.stored.apps(partition, selection).await?;
            if self.align(&mut open.tables, |table| table.base, &mut stored.at, reach, deadline).await? {
                let open_apps = open.tables.into_iter().flat_map(|table| table.apps);
                let page = merge_apps(stored.apps.into_iter().chain(open_apps), selection.apps_max);
                return Ok((AppsPage { has_more: page.has_more || stored.has_more, ..page }, stored.at));
            }
        }
    }

    /// Returns the selected hours with their versions, oldest first.
    pub async fn hours(
        &self,
        partition: PartitionId,
        selection: &HourSelection,
        deadline: Instant,
    ) -> Result<(HoursPage, StoredAt), ReadError> {
        let StoredHours { at, rows, has_more, is_known } = self.merged_hours(partition, selection, deadline).await?;
        let has_more = has_more || rows.len() > selection.hours_max;
        let rows = rows.into_iter().take(selection.hours_max).map(|(hour, stored)| HourRow {
            hour,
            version: Version::of(hour, &stored, at.watermark_ms, self.lateness),
            stored,
        });
        Ok((HoursPage { rows: rows.collect(), has_more, is_known }, at))
    }

    /// Merges the hours of a range into one rollup. Stops early once more than `hours_max` have events.
    pub(crate) async fn summary(
        &self,
        partition: PartitionId,
        app: AppId,
        hours: Range<Hour>,
        hours_max: u64,
        deadline: Instant,
    ) -> Result<(Summary, StoredAt), ReadError> {
        let mut selection = HourSelection { app, hours, hours_max: SUMMARY_HOURS_PER_READ };
        let mut summary = Summary::default();
        let mut oldest_state = None;
        loop {
            let select = || OpenSelection::Hours(selection.app.clone(), selection.hours.clone());
            let (mut open, reach) = self.open_windows(partition, select, deadline).await?;
            let mut page = self.stored.summary(partition, &selection).await?;
            if !self.align(&mut open.tables, |table| table.base, &mut page.at, reach, deadline).await? {
                continue;
            }
            // The first page has the oldest state, so the whole summary is at least as new.
            let at = *oldest_state.get_or_insert(page.at);
            // Open windows from `end` on are left for the next page, so that no hour is counted twice.
            let end = page.hours.last().filter(|_| page.has_more).map_or(selection.hours.end, |last| Hour(last.0 + 1));
            let mut filled = BTreeSet::from_iter(page.hours);
            summary.rollup.merge_whole(&page.rollup, &self.sketch);
            for (hour, delta) in open.tables.iter().flat_map(|table| &table.deltas).filter(|(hour, _)| *hour < end) {
                filled.insert(*hour);
                summary.rollup.merge_whole(delta, &self.sketch);
            }
            summary.hours += filled.len() as u64;
            summary.is_known = page.is_known || open.tables.iter().any(|table| table.is_known);
            if !page.has_more || summary.hours > hours_max {
                return Ok((summary, at));
            }
            selection.hours.start = end;
        }
    }

    /// Adds the open windows to a page of stored hours. `hours_max` limits only those that are stored.
    async fn merged_hours(
        &self,
        partition: PartitionId,
        selection: &HourSelection,
        deadline: Instant,
    ) -> Result<StoredHours, ReadError> {
        let select = || OpenSelection::Hours(selection.app.clone(), selection.hours.clone());
        let (mut page, open) = loop {
            let (mut open, reach) = self.open_windows(partition, select, deadline).await?;
            let mut stored = self.stored.hours(partition, selection).await?;
            if self.align(&mut open.tables, |table| table.base, &mut stored.at, reach, deadline).await? {
                break (stored, open);
            }
        };
        assert!(!page.has_more || !page.rows.is_empty(), "no stored row of {selection:?}, although there are more");
        // If the store has further rows, later open windows are left for the next page. Without their stored rows, they would be
        // mistaken for complete rollups.
        let last = page.rows.last().filter(|_| page.has_more).map(|(hour, _)| *hour);
        page.at.watermark_ms = page.at.watermark_ms.max(open.watermark_ms);
        for table in open.tables {
            page.is_known |= table.is_known;
            let deltas = table.deltas.iter().filter(|(hour, _)| last.is_none_or(|last| *hour <= last));
            self.merge_deltas(&mut page, deltas);
        }
        Ok(page)
    }

    /// Merges the deltas of one table into the rows of their hours, and adds the rows that are missing. The rows stay sorted by hour.
    fn merge_deltas<'a>(&self, page: &mut StoredHours, deltas: impl Iterator<Item = &'a (Hour, Rollup)>) {
        // New rows are appended, so only the first rows are sorted. A table has one delta per hour, so no new row is searched for.
        let sorted = page.rows.len();
        for (hour, delta) in deltas {
            let index = page.rows[..sorted].binary_search_by_key(hour, |row| row.0).unwrap_or_else(|_| {
                let empty = StoredRollup { revision: page.at.revision_floor, rollup: Rollup::default() };
                page.rows.push((*hour, Arc::new(empty)));
                page.rows.len() - 1
            });
            Arc::make_mut(&mut page.rows[index].1).rollup.merge(delta, &self.sketch);
        }
        page.rows.sort_by_key(|row| row.0);
    }

    async fn open_windows(
        &self,
        partition: PartitionId,
        select: impl FnOnce() -> OpenSelection,
        deadline: Instant,
    ) -> Result<(OpenWindows, Option<Reach>), ReadError> {
        if let Some(open) = &self.open {
            return Ok((open.open_windows(partition, select(), deadline).await?, None));
        }
        Ok(match self.stored.preview(partition).await? {
            Some(preview) => (preview.windows(&select()), Some(preview.reach())),
            None => (OpenWindows { tables: Vec::new(), watermark_ms: 0 }, None),
        })
    }

    async fn open_series(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        deadline: Instant,
    ) -> Result<(Vec<OpenSeries>, Option<Reach>), ReadError> {
        if let Some(open) = &self.open {
            return Ok((open.open_series(partition, selection.clone(), deadline).await?, None));
        }
        let preview = self.stored.preview(partition).await?;
        Ok(preview.map(|preview| (vec![preview.series(selection)], Some(preview.reach()))).unwrap_or_default())
    }

    async fn open_exemplars(
        &self,
        partition: PartitionId,
        apps: AppFilter,
        deadline: Instant,
    ) -> Result<(OpenExemplars, Option<Reach>), ReadError> {
        if let Some(open) = &self.open {
            return Ok((open.open_exemplars(partition, apps, deadline).await?, None));
        }
        let preview = self.stored.preview(partition).await?;
        Ok(preview.map(|preview| (preview.exemplars(&apps), Some(preview.reach()))).unwrap_or_default())
    }

    /// Drops the tables of open windows that the stored rollups contain, so that the sum of both counts each event once.
    ///
    /// The tables must have been read first. If the stored rollups are past all of them, this pauses and returns `false`, and the
    /// caller reads both again. `reach` is that of the preview from which the tables are, and extends `stored`.
    async fn align<T>(
        &self,
        tables: &mut Vec<T>,
        base: fn(&T) -> Option<Offset>,
        stored: &mut StoredAt,
        reach: Option<Reach>,
        deadline: Instant,
    ) -> Result<bool, ReadError> {
        if self.open.is_none() && reach.is_none() {
            return Ok(true);
        }
        if let Some(first) = tables.iter().position(|table| base(table) == stored.consumed) {
            tables.drain(..first);
            reach.inspect(|reach| reach.extend(stored));
            return Ok(true);
        }
        if Instant::now() + REREAD_PAUSE >= deadline {
            return Err(ReadError::Unavailable("checkpoints kept interrupting the read until the deadline".to_owned()));
        }
        tokio::time::sleep(REREAD_PAUSE).await;
        Ok(false)
    }
}

/// Merges lists of apps, in which an app may occur several times. Returns the first `apps_max` by name.
pub fn merge_apps(apps: impl Iterator<Item = AppHours>, apps_max: usize) -> AppsPage {
    let mut apps: Vec<AppHours> = apps.collect();
    apps.sort_by(|one, other| one.app.cmp(&other.app));
    apps.dedup_by(|later, earlier| {
        let is_same = later.app == earlier.app;
        if is_same {
            earlier.first = earlier.first.min(later.first);
            earlier.last = earlier.last.max(later.last);
        }
        is_same
    });
    let has_more = apps.len() > apps_max;
    apps.truncate(apps_max);
    AppsPage { apps, has_more }
}

#[cfg(test)]
mod tests;
