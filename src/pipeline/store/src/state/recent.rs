//! The rollups in memory, which take precedence over the rollups in the row store. Memory holds the rows that changed since they were
//! written, the rows of the last flush, and recently read rows. Pure.

use super::recent_row::RecentRow;
use crate::rows::keys;
use crate::rows::series::Series;
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::Quarantined;
use hourmark_scan::AppHours;
use std::collections::BTreeMap;
use std::ops::{Bound, Range};

/// Rows in each of the two halves of the read cache. Both halves together take about 2 MB for each partition, with sketches of 300 bins.
const READ_ROWS_MAX: usize = 1024;

/// More rows than this per series indicate imported history. Such rows seldom change again, so keeping them in memory
/// saves no writes.
const HISTORY_ROWS: usize = 8;
/// The bytes of imported history count this many times, so that it is flushed and evicted sooner.
const HISTORY_WEIGHT: usize = 3;

/// Rows of one series, ascending by hour.
pub type SeriesRows = (Series, Vec<(Hour, RecentRow)>);

/// An amount of rows in memory.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Amount {
    /// The number of rows.
    pub rows: usize,
    /// The approximate size of the rows.
    pub bytes: usize,
}

impl Amount {
    /// Returns whether the rows or the bytes have reached `limit`.
    pub fn reaches(self, limit: Amount) -> bool {
        self.rows >= limit.rows || self.bytes >= limit.bytes
    }

    fn add(&mut self, row: &RecentRow) {
        self.rows += 1;
        self.bytes += row.memory_bytes();
    }

    fn subtract(&mut self, row: &RecentRow) {
        self.rows -= 1;
        self.bytes -= row.memory_bytes();
    }
}

/// The rollups in memory.
#[derive(Debug, Default)]
pub struct Recent {
    /// Each series has at least one row. The rows of a series are sorted by hour.
    series: BTreeMap<Series, Vec<CachedRow>>,
    /// The rows that changed since the last [`Recent::take`].
    dirty: Amount,
    /// The rows that are being flushed.
    writing: Amount,
    quarantined: QuarantineChanges,
    read: ReadRows,
}

/// A row in memory. Both flags are set if the row changes again while it is written.
#[derive(Debug)]
struct CachedRow {
    hour: Hour,
    row: RecentRow,
    /// Changed since the last [`Recent::take`].
    is_dirty: bool,
    /// Being flushed.
    is_writing: bool,
}

/// A cache of rows that were read from the store since the last flush. When the younger half is full, it replaces the older half, whose
/// rows are evicted.
#[derive(Debug, Default)]
struct ReadRows {
    younger: BTreeMap<(Series, Hour), RecentRow>,
    older: BTreeMap<(Series, Hour), RecentRow>,
}

/// Changed rows, which are to be flushed.
#[derive(Debug, Default, Clone)]
pub struct Changes {
    /// Rollups by series.
    pub series: Vec<SeriesRows>,
    /// Quarantined entries.
    pub quarantined: QuarantineChanges,
}

/// Changed quarantined entries by offset. `None` stands for an entry that has left the quarantine.
pub type QuarantineChanges = BTreeMap<u64, Option<Quarantined>>;

impl Changes {
    /// Returns the number of changed rollups.
    pub fn rows(&self) -> usize {
        self.series.iter().map(|(_, rows)| rows.len()).sum()
    }
}

impl Recent {
    /// A row, if it is in memory.
    pub fn get(&self, series: &Series, hour: Hour) -> Option<&RecentRow> {
        self.of_series(series)(hour).or_else(|| {
            let place = (series.clone(), hour);
            self.read.younger.get(&place).or_else(|| self.read.older.get(&place))
        })
    }

    /// Returns a function that looks up an hour among the changed and recently written rows of a series.
    pub fn of_series<'a>(&'a self, series: &Series) -> impl Fn(Hour) -> Option<&'a RecentRow> + use<'a> {
        let rows = self.rows(series);
        move |hour| rows.binary_search_by_key(&hour, |kept| kept.hour).ok().map(|place| &rows[place].row)
    }

    fn rows(&self, series: &Series) -> &[CachedRow] {
        self.series.get(series).map_or(&[], Vec::as_slice)
    }

    /// Caches a row that was read from the row store since the last flush began.
    pub fn keep_read(&mut self, series: &Series, hour: Hour, row: RecentRow) {
        if self.read.younger.len() >= READ_ROWS_MAX {
            self.read.older = std::mem::take(&mut self.read.younger);
        }
        self.read.younger.insert((series.clone(), hour), row);
    }

    /// An app's rows in a range, in order.
    pub fn range(&self, series: &Series, hours: &Range<Hour>) -> impl Iterator<Item = (Hour, &RecentRow)> {
        let rows = self.rows(series);
        let rows = &rows[rows.partition_point(|kept| kept.hour < hours.start)..];
        rows[..rows.partition_point(|kept| kept.hour < hours.end)].iter().map(|kept| (kept.hour, &kept.row))
    }

    /// Returns whether memory has changed or recently written rows of the series.
    pub fn knows(&self, series: &Series) -> bool {
        self.series.contains_key(series)
    }

    /// The series with `from <= key < to`, in order.
    pub fn series<'a>(&'a self, from: &[u8], to: &[u8]) -> impl Iterator<Item = &'a Series> + use<'a> {
        self.series.range::<[u8], _>((Bound::Included(from), Bound::Excluded(to))).map(|(series, _)| series)
    }

    /// Returns the apps from the name `from` on, in order, each with its first and last hour in memory.
    pub fn apps(&self, from: Bound<&str>) -> impl Iterator<Item = AppHours> {
        self.series(&keys::first_app(from), &keys::APPS_END).map(|series| {
            let rows = self.rows(series);
            AppHours { app: series.app(), first: rows[0].hour, last: rows[rows.len() - 1].hour }
        })
    }

    /// Inserts changed rows. There must be at least one row (asserted).
    pub fn put(&mut self, (series, changed): SeriesRows) {
        assert!(!changed.is_empty(), "no row of {series:?} has changed");
        let rows = self.series.entry(series).or_insert_with(|| Vec::with_capacity(changed.len()));
        let known = rows.len();
        for (hour, row) in changed {
            self.dirty.add(&row);
            match rows[..known].binary_search_by_key(&hour, |kept| kept.hour) {
                Ok(place) => {
                    let kept = &mut rows[place];
                    if kept.is_dirty {
                        self.dirty.subtract(&kept.row);
                    }
                    (kept.row, kept.is_dirty) = (row, true);
                }
                Err(_) => rows.push(CachedRow { hour, row, is_dirty: true, is_writing: false }),
            }
        }
        if rows.len() > known {
            // The known rows and the new rows are each sorted, so the sort merges them in one pass.
            rows.sort_by_key(|kept| kept.hour);
        }
    }

    /// Removes the selected rows from memory. Rows that are being flushed still reach the row store, where a tombstone hides them.
    pub fn erase(&mut self, selection: &Selection) {
        self.series.retain(|series, rows| {
            let erased = rows.extract_if(.., |kept| selection.contains(series.app_name(), kept.hour));
            erased.filter(|kept| kept.is_dirty).for_each(|kept| self.dirty.subtract(&kept.row));
            !rows.is_empty()
        });
        self.read = ReadRows::default();
    }

    /// Adds a quarantined entry, or replaces it.
    pub fn quarantine(&mut self, entry: Quarantined) {
        self.quarantined.insert(entry.offset, Some(entry));
    }

    /// Removes a quarantined entry.
    pub fn release(&mut self, offset: u64) {
        self.quarantined.insert(offset, None);
    }

    /// Returns the changes of the quarantine that are not written yet, from an offset on.
    pub fn quarantined(&self, from: u64) -> QuarantineChanges {
        self.quarantined.range(from..).map(|(offset, entry)| (*offset, entry.clone())).collect()
    }

    /// The rows that changed since the last [`Recent::take`].
    pub fn dirty(&self) -> Amount {
        Amount { rows: self.dirty.rows + self.quarantined.len(), ..self.weighted(self.dirty) }
    }

    fn weighted(&self, amount: Amount) -> Amount {
        let is_history = amount.rows > HISTORY_ROWS * self.series.len();
        Amount { bytes: amount.bytes * if is_history { HISTORY_WEIGHT } else { 1 }, ..amount }
    }

    /// All rows whose newest value may not be in the row store yet.
    pub fn unwritten(&self) -> Changes {
        let series = self.series.iter().filter_map(|(series, rows)| {
            let rows = rows.iter().filter(|kept| kept.is_dirty || kept.is_writing);
            let rows: Vec<_> = rows.map(|kept| (kept.hour, kept.row.clone())).collect();
            (!rows.is_empty()).then(|| (series.clone(), rows))
        });
        Changes { series: series.collect(), quarantined: self.quarantined.clone() }
    }

    /// Takes the changed rows for a flush. [`Recent::written`] or [`Recent::not_written`] must follow before the next
    /// call (asserted).
    pub fn take(&mut self) -> Changes {
        assert_eq!(self.writing.rows, 0, "one write-out at a time");
        for kept in self.series.values_mut().flatten() {
            kept.is_writing = std::mem::take(&mut kept.is_dirty);
        }
        self.writing = std::mem::take(&mut self.dirty);
        self.unwritten()
    }

    /// Notes that the taken rows are in the row store, and evicts the rows that have not changed since they were taken. The rows of this
    /// flush stay in memory if they need less than `share`, because they are likely to change again soon.
    pub fn written(&mut self, taken: &Changes, share: Option<Amount>) {
        let written = std::mem::take(&mut self.writing);
        let keeps_written = share.is_none_or(|share| !self.weighted(written).reaches(share));
        self.series.retain(|_, rows| {
            rows.retain_mut(|kept| {
                let was_written = std::mem::take(&mut kept.is_writing);
                kept.is_dirty || (keeps_written && was_written)
            });
            rows.shrink_to(4 * rows.len());
            !rows.is_empty()
        });
        // The read cache may have outdated rows, which were hidden by the newer rows that have just been evicted.
        self.read = ReadRows::default();
        self.quarantined.retain(|offset, entry| taken.quarantined.get(offset) != Some(entry));
    }

    /// Notes that the taken rows could not be written. The next [`Recent::take`] returns them again.
    pub fn not_written(&mut self) {
        self.writing = Amount::default();
        for kept in self.series.values_mut().flatten().filter(|kept| kept.is_writing) {
            if !kept.is_dirty {
                self.dirty.add(&kept.row);
            }
            (kept.is_dirty, kept.is_writing) = (true, false);
        }
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        *self = Recent::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::AppId;
    use hourmark_model::format::StoredRollup;

    fn row(revision: u64) -> RecentRow {
        RecentRow::new(&[], StoredRollup { revision, ..StoredRollup::default() })
    }

    fn app() -> Series {
        Series::of_app(&AppId::new("a").unwrap())
    }

    fn put(recent: &mut Recent, hour: u32, revision: u64) {
        recent.put((app(), vec![(Hour(hour), row(revision))]));
    }

    fn revision(recent: &Recent, hour: u32) -> Option<u64> {
        recent.get(&app(), Hour(hour)).map(|row| row.stored().revision)
    }

    fn hours(taken: &Changes) -> Vec<u32> {
        taken.series.iter().flat_map(|(_, rows)| rows).map(|(hour, _)| hour.0).collect()
    }

    #[test]
    fn rows_that_change_while_they_are_written_are_written_again() {
        let mut recent = Recent::default();
        put(&mut recent, 1, 1);
        put(&mut recent, 2, 1);
        let taken = recent.take();
        assert_eq!(hours(&taken), [1, 2]);
        put(&mut recent, 2, 2);
        assert_eq!(hours(&recent.unwritten()), [1, 2], "a snapshot needs both");
        recent.written(&taken, None);
        assert_eq!(hours(&recent.take()), [2]);
    }

    #[test]
    fn rows_of_earlier_flushes_are_forgotten() {
        let mut recent = Recent::default();
        put(&mut recent, 1, 1);
        let taken = recent.take();
        recent.written(&taken, None);
        assert!(revision(&recent, 1).is_some(), "likely to change again");
        put(&mut recent, 2, 1);
        let taken = recent.take();
        recent.written(&taken, None);
        assert!(revision(&recent, 1).is_none() && revision(&recent, 2).is_some());
        put(&mut recent, 1, 1);
        put(&mut recent, 2, 1);
        let taken = recent.take();
        recent.written(&taken, Some(Amount { rows: 2, bytes: usize::MAX }));
        assert!(revision(&recent, 1).is_none() && revision(&recent, 2).is_none(), "too many to be kept");
    }

    #[test]
    fn rows_that_could_not_be_written_stay_dirty() {
        let mut recent = Recent::default();
        put(&mut recent, 1, 1);
        recent.take();
        recent.not_written();
        assert_eq!((recent.dirty().rows, hours(&recent.take())), (1, vec![1]));
        put(&mut recent, 1, 2);
        put(&mut recent, 2, 2);
        recent.not_written();
        assert_eq!((recent.dirty().rows, hours(&recent.take())), (2, vec![1, 2]));
    }

    #[test]
    fn a_row_that_was_read_is_kept_until_it_changes() {
        let mut recent = Recent::default();
        recent.keep_read(&app(), Hour(1), row(1));
        assert_eq!((revision(&recent, 1), recent.dirty().rows), (Some(1), 0));
        put(&mut recent, 1, 2);
        recent.keep_read(&app(), Hour(1), row(1));
        let taken = recent.take();
        recent.written(&taken, None);
        recent.take();
        recent.written(&Changes::default(), None);
        assert_eq!(revision(&recent, 1), None, "what was read before the change is not shown after it");
    }

    #[test]
    fn rows_that_were_read_long_ago_are_forgotten() {
        let mut recent = Recent::default();
        let end = 3 * READ_ROWS_MAX as u32;
        (0..end).for_each(|hour| recent.keep_read(&app(), Hour(hour), row(1)));
        let kept = (0..end).filter_map(|hour| revision(&recent, hour)).count();
        assert!((READ_ROWS_MAX..=2 * READ_ROWS_MAX).contains(&kept), "{kept}");
        assert!(revision(&recent, 0).is_none() && revision(&recent, end - 1).is_some());
    }
}
