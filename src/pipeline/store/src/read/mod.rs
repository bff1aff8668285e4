//! Reads stored rollups. A row in memory overrides the row in the row store, and all rows of a response are as of one `consumed`.
//!
//! Memory is read under the lock of `recent`, and the row store is read without that lock. The stored rows can be newer than the rows from
//! memory only if a flush, an erasure or a snapshot happened between the two reads. The read is then retried. After a few attempts, the row
//! store is read under the lock too.
//!
//! Reads block. Reading one row from the row store takes microseconds. While a flush applies a batch, reads have to wait, because sled
//! allows no concurrent reads. Reads of ranges and lists belong on a thread for blocking work.

mod app_minutes;
pub mod exemplars;
mod key_ranges;
mod label_series;
pub mod links;
pub mod lossy_apps;
mod memo;
mod page;
pub mod quarantined_hours;
pub mod scan;
mod scattered;
mod slices;
pub mod usage;

use super::error::{Error, damaged};
use super::state::{Condition, Inner, PartitionState, Shared};
use crate::rows::keys::{Generation, RowKind};
use crate::rows::series::{ALL_HOURS, Series};
use crate::rows::{keys, prefix_end};
use crate::state::quarantine;
use crate::state::recent::Recent;
use crate::state::recent_row::RecentRow;
use cluster_base::Offset;
use hourmark_model::domain::{AppId, Hour, Rollup, is_companion};
use hourmark_model::format::{Block, Quarantined, StoredRollup};
use hourmark_scan::{AppHours, FilledHours, StoredApps, StoredAt, StoredHours, StoredSummary};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

/// How many times a read is attempted without holding the lock of `recent` throughout.
const ATTEMPTS_MAX: u32 = 3;

/// Reads of one partition's stored rollups. Cheap to clone.
#[derive(Clone)]
pub struct Reader {
    pub(crate) shared: Arc<Shared>,
}

impl PartitionState {
    /// A reader of the stored rollups.
    pub fn reader(&self) -> Reader {
        Reader { shared: Arc::clone(&self.shared) }
    }
}

impl Reader {
    /// Returns the rollup of an app and hour. The rollup is cached, so that frequently read hours need no access to the row store.
    pub fn get(&self, app: &AppId, hour: Hour) -> Result<(StoredAt, Option<Arc<StoredRollup>>), Error> {
        let app = &Series::of_app(app);
        let (at, epoch, (row, is_in_memory)) = self.consistently_in_epoch(
            |recent| recent.get(app, hour).cloned(),
            |generation, recent| match recent {
                Some(row) => Ok((Some(row), true)),
                None => {
                    let tombstones = self.shared.tombstones();
                    let found = self.shared.blocks(generation).find(app, &[hour])?.pop();
                    let found = found.filter(|(_, stored)| !tombstones.hide(app, hour, stored));
                    Ok((found.map(|(_, stored)| RecentRow::new(&app.suffix(hour), stored)), false))
                }
            },
        )?;
        let stored = row.as_ref().map(|row| Arc::clone(row.stored()));
        if let Some(row) = row.filter(|_| !is_in_memory) {
            let mut recent = self.shared.lock_recent();
            // Cache the row only if no flush can have changed it in the row store since the read.
            if self.shared.lock().epoch == epoch {
                recent.keep_read(app, hour, row);
            }
        }
        Ok((at, stored))
    }

    /// Returns at most `limit` of an app's hours in a range, oldest first.
    pub fn range(&self, app: &AppId, hours: Range<Hour>, limit: usize) -> Result<StoredHours, Error> {
        let add = |rows: &mut Vec<_>, hour, row| rows.push((hour, row));
        let Collected { at, content: rows, has_more, is_known } =
            self.collect_hours(&Series::of_app(app), hours, limit, add)?;
        Ok(StoredHours { at, rows, has_more, is_known })
    }

    /// Returns an app's hours in a range, merged into one rollup. Only the oldest `limit` hours are included.
    pub fn summary(&self, app: &AppId, hours: Range<Hour>, limit: usize) -> Result<StoredSummary, Error> {
        let add = |(hours, rollup): &mut (Vec<Hour>, Rollup), hour, row: Arc<StoredRollup>| {
            hours.push(hour);
            rollup.merge_whole(&row.rollup, &self.shared.sketch);
        };
        let Collected { at, content: (hours, rollup), has_more, is_known } =
            self.collect_hours(&Series::of_app(app), hours, limit, add)?;
        Ok(StoredSummary { at, hours, rollup, has_more, is_known })
    }

    /// Calls `add` for the windows of a series in a range, oldest first, at most `limit`.
    fn collect_hours<T: Default>(
        &self,
        series: &Series,
        hours: Range<Hour>,
        limit: usize,
        add: impl Fn(&mut T, Hour, Arc<StoredRollup>),
    ) -> Result<Collected<T>, Error> {
        let (at, (content, has_more, is_known)) = self.consistently(
            |recent| {
                let rows = recent.range(series, &hours).take(limit.saturating_add(1));
                let rows: Vec<_> = rows.map(|(hour, row)| (hour, Arc::clone(row.stored()))).collect();
                (rows, recent.knows(series))
            },
            |generation, (recent, is_recent)| {
                let (mut content, mut rows) = (T::default(), 0);
                let has_more = self.merged(generation, series, hours.clone(), recent, |hour, row| {
                    if rows == limit {
                        return ControlFlow::Break(());
                    }
                    rows += 1;
                    add(&mut content, hour, row);
                    ControlFlow::Continue(())
                })?;
                let is_known = is_recent || rows > 0 || self.first_stored(generation, series)?.is_some();
                Ok((content, has_more, is_known))
            },
        )?;
        Ok(Collected { at, content, has_more, is_known })
    }

    /// Returns at most `limit` apps whose names begin with `prefix` and sort after `after`.
    pub fn apps(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<StoredApps, Error> {
        self.apps_where(prefix, after, limit, |name| !is_companion(name))
    }

    /// Like [`Reader::apps`], but `is_listed` chooses among all apps and companions.
    pub(crate) fn apps_where(
        &self,
        prefix: &str,
        after: Option<&str>,
        limit: usize,
        is_listed: fn(&str) -> bool,
    ) -> Result<StoredApps, Error> {
        let (from, first_name) = match after {
            Some(after) if after >= prefix => (keys::app_end(after), Bound::Excluded(after)),
            _ => (keys::app_from(prefix), Bound::Included(prefix)),
        };
        let to = prefix_end(&keys::app_from(prefix));
        let wanted = limit.saturating_add(1);
        let (at, mut apps) = self.consistently(
            |recent| {
                recent
                    .apps(first_name)
                    .take_while(|found| found.app.as_str().starts_with(prefix))
                    .filter(|found| is_listed(found.app.as_str()))
                    .take(wanted)
                    .collect()
            },
            |generation, recent| self.merged_apps(generation, &from, &to, wanted, is_listed, recent),
        )?;
        let has_more = apps.len() > limit;
        apps.truncate(limit);
        Ok(StoredApps { at, apps, has_more })
    }

    /// Returns which hours of the app have a rollup, within a span around `hour`. The span is chosen so that only one block is unpacked.
    pub fn hours_near(&self, app: &AppId, hour: Hour) -> Result<FilledHours, Error> {
        let app = &Series::of_app(app);
        let (_, near) = self.consistently(
            |recent| recent.range(app, &ALL_HOURS).map(|(hour, _)| hour).collect(),
            |generation, mut hours: Vec<Hour>| {
                let (blocks, tombstones) = (self.shared.blocks(generation), self.shared.tombstones());
                let after = |block: &Block| Hour(block.last().0.saturating_add(1));
                let start = blocks.before(app, Some(hour))?.as_ref().map_or(Hour(0), after);
                let Some(block) = blocks.at(app, hour)? else {
                    return Ok(FilledHours { span: start..ALL_HOURS.end, hours });
                };
                for (hour, encoded) in blocks.unpack(app, &block)?.hours_from(start) {
                    let is_erased = tombstones.cover(app, hour)
                        && tombstones.hide(app, hour, &blocks.checked(app, hour, encoded.decode())?);
                    hours.extend((!is_erased).then_some(hour));
                }
                Ok(FilledHours { span: start..after(&block), hours })
            },
        )?;
        Ok(near)
    }

    /// Returns at most `limit` quarantined entries from the offset `from` on, oldest first.
    pub fn quarantined(&self, from: Offset, limit: usize) -> Result<Vec<Quarantined>, Error> {
        let (_, entries) = self.consistently(
            |recent| recent.quarantined(from.0),
            |generation, mut entries| {
                let known: BTreeSet<u64> = entries.keys().copied().collect();
                // Released entries that the row store still has must not use up the limit.
                let stored = self.stored_quarantined(generation, from, limit.saturating_add(known.len()), &known)?;
                entries.extend(stored.into_iter().map(|entry| (entry.offset, Some(entry))));
                Ok(entries.into_values().flatten().take(limit).collect())
            },
        )?;
        Ok(entries)
    }

    /// Returns the quarantined entry with this offset.
    pub fn quarantined_at(&self, offset: Offset) -> Result<Option<Quarantined>, Error> {
        Ok(self.quarantined(offset, 1)?.pop().filter(|entry| entry.offset == offset.0))
    }

    /// Whether a read may block for milliseconds, because a checkpoint is being merged or a flush is being captured.
    pub fn may_wait(&self) -> bool {
        self.shared.may_wait()
    }

    /// Reads memory (`memory`) and then the store (`rows`), so that both are as of one `consumed`.
    pub(crate) fn consistently<M, T>(
        &self,
        memory: impl Fn(&Recent) -> M,
        rows: impl Fn(Generation, M) -> Result<T, Error>,
    ) -> Result<(StoredAt, T), Error> {
        self.consistently_in_epoch(memory, rows).map(|(at, _, read)| (at, read))
    }

    /// Like [`Reader::consistently`]. Also returns the epoch of the read.
    fn consistently_in_epoch<M, T>(
        &self,
        memory: impl Fn(&Recent) -> M,
        rows: impl Fn(Generation, M) -> Result<T, Error>,
    ) -> Result<(StoredAt, u64, T), Error> {
        for _ in 0..ATTEMPTS_MAX {
            let (at, generation, epoch, recent) = {
                let recent = self.shared.lock_recent();
                let memory = memory(&recent);
                let inner = self.shared.lock();
                (at(&inner), inner.generation, inner.epoch, memory)
            };
            let read = rows(generation, recent);
            if self.is_still(epoch)? {
                return Ok((at, epoch, self.checked(generation, read)?));
            }
        }
        // Every attempt overlapped with a change. Hold the lock of `recent` throughout, so that no flush can be captured.
        let _long_hold = self.shared.begin_long_hold();
        let recent = self.shared.lock_recent();
        let (at, generation, epoch) = {
            let inner = self.shared.lock();
            (at(&inner), inner.generation, inner.epoch)
        };
        let read = rows(generation, memory(&recent));
        self.is_still(epoch)?;
        Ok((at, epoch, self.checked(generation, read)?))
    }

    /// Reports damage that a read has found. Use this only for reads that are known to be consistent, because other reads may miss rows
    /// that were removed concurrently.
    fn checked<T>(&self, generation: Generation, read: Result<T, Error>) -> Result<T, Error> {
        read.inspect_err(|error| self.shared.report(generation, error))
    }

    /// Returns whether the epoch is the same as before the read. Fails with `Closed` if the rows may have been removed in the meantime.
    fn is_still(&self, epoch: u64) -> Result<bool, Error> {
        let inner = self.shared.lock();
        if inner.condition == Condition::Closed { Err(Error::Closed) } else { Ok(inner.epoch == epoch) }
    }

    /// Calls `each` for the rows of a range in order. A row in memory overrides the stored row. Returns whether `each` stopped the
    /// iteration early.
    fn merged(
        &self,
        generation: Generation,
        series: &Series,
        hours: Range<Hour>,
        recent: Vec<(Hour, Arc<StoredRollup>)>,
        mut each: impl FnMut(Hour, Arc<StoredRollup>) -> ControlFlow<()>,
    ) -> Result<bool, Error> {
        let (mut recent, tombstones) = (recent.into_iter().peekable(), self.shared.tombstones());
        let visited = self.shared.blocks(generation).visit(series, hours, |hour, stored| {
            if tombstones.hide(series, hour, &stored) {
                return ControlFlow::Continue(());
            }
            while let Some((before, row)) = recent.next_if(|(recent, _)| *recent < hour) {
                each(before, row)?;
            }
            each(hour, recent.next_if(|(recent, _)| *recent == hour).map_or_else(|| Arc::new(stored), |(_, row)| row))
        })?;
        Ok(visited.is_break() || recent.try_for_each(|(hour, row)| each(hour, row)).is_break())
    }

    /// The first window of a series in the store that is not erased.
    fn first_stored(&self, generation: Generation, series: &Series) -> Result<Option<Hour>, Error> {
        let tombstones = self.shared.tombstones();
        let mut first = self.shared.blocks(generation).at(series, Hour(0))?.map(|block| block.first());
        if first.take_if(|first| tombstones.cover(series, *first)).is_some() {
            self.merged(generation, series, ALL_HOURS, Vec::new(), |hour, _| {
                first = Some(hour);
                ControlFlow::Break(())
            })?;
        }
        Ok(first)
    }

    /// Returns the first `wanted` apps of a range. Seeks from one app to the next instead of reading all of their rows.
    fn merged_apps(
        &self,
        generation: Generation,
        from: &[u8],
        to: &[u8],
        wanted: usize,
        is_listed: fn(&str) -> bool,
        recent: Vec<AppHours>,
    ) -> Result<Vec<AppHours>, Error> {
        let mut apps: BTreeMap<AppId, AppHours> = recent.into_iter().map(|hours| (hours.app.clone(), hours)).collect();
        let (blocks, mut from) = (self.shared.blocks(generation), from.to_vec());
        let (tombstones, mut found) = (self.shared.tombstones(), 0);
        while found < wanted
            && let Some((app, block)) = blocks.first_in(&from, to)?
        {
            from = app.end();
            if !is_listed(app.app_name()) {
                continue;
            }

            // The blocks give the first and last hour without decoding. Only if a tombstone covers such an hour are rollups read.
            let (mut first, mut last) = (block.first(), blocks.before(&app, None)?.unwrap_or(block).last());
            if tombstones.cover(&app, first) {
                let Some(kept) = self.first_stored(generation, &app)? else { continue };
                first = kept;
            }
            if tombstones.cover(&app, last) {
                self.merged(generation, &app, ALL_HOURS, Vec::new(), |hour, _| {
                    last = hour;
                    ControlFlow::Continue(())
                })?;
            }
            found += 1;
            let app = app.app();
            let hours = apps.entry(app.clone()).or_insert(AppHours { app, first, last });
            (hours.first, hours.last) = (hours.first.min(first), hours.last.max(last));
        }
        Ok(apps.into_values().take(wanted).collect())
    }

    /// Returns the first `limit` quarantined entries in the row store. Entries that are `known` from memory are left out, because a full
    /// disk may have lost some of their pieces.
    fn stored_quarantined(
        &self,
        generation: Generation,
        from: Offset,
        limit: usize,
        known: &BTreeSet<u64>,
    ) -> Result<Vec<Quarantined>, Error> {
        let (mut entries, mut found) = (Vec::new(), 0);
        let mut pieces: Vec<Vec<u8>> = Vec::new();
        let mut open: Option<u64> = None;
        let (mut from, to) = (
            self.shared.key(generation, &keys::quarantined(from.0, 0)),
            self.shared.key(generation, &[RowKind::Quarantined as u8 + 1]),
        );
        while found < limit {
            let row = self.shared.rows.scan(&from, &to, 1)?.pop();
            let next = match &row {
                Some((key, _)) => {
                    let suffix = self.suffix_of(key)?;
                    let (offset, _) =
                        keys::split_quarantined(suffix).ok_or_else(|| damaged(self.shared.id, suffix, "key"))?;
                    Some(offset)
                }
                None => None,
            };
            // The pieces of an entry are complete when the next entry begins.
            if let Some(offset) = open
                && next != Some(offset)
            {
                found += 1;
                let pieces = std::mem::take(&mut pieces);
                if !known.contains(&offset) {
                    let suffix = keys::quarantined(offset, 0);
                    let entry = quarantine::entry(offset, &pieces);
                    entries.push(entry.map_err(|error| damaged(self.shared.id, &suffix, error))?);
                }
            }
            let Some((key, value)) = row else { break };
            open = next;
            pieces.push(value);
            from = [key, vec![0]].concat();
        }
        Ok(entries)
    }

    fn suffix_of<'a>(&self, key: &'a [u8]) -> Result<&'a [u8], Error> {
        keys::split(key).map(|(_, suffix)| suffix).ok_or_else(|| damaged(self.shared.id, key, "key"))
    }
}

/// What [`Reader::collect_hours`] returns.
struct Collected<T> {
    at: StoredAt,
    content: T,
    has_more: bool,
    is_known: bool,
}

fn at(inner: &Inner) -> StoredAt {
    StoredAt {
        consumed: inner.summary.offset(),
        watermark_ms: inner.summary.watermark_ms,
        age: inner.freshness.age(inner.summary.offset()),
        revision_floor: inner.summary.erasures.revision_floor,
    }
}
