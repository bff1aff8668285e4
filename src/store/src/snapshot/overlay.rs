//! The rollups that a snapshot needs as they were when it was captured, although flushes change them in the row store. Pure.

use crate::blocks::SeriesHour;
use crate::rows::series::Series;
use crate::state::recent::SeriesRows;
use hourmark_model::domain::Hour;
use hourmark_model::format::StoredRollup;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Bytes of an entry of the map, whose nodes are half empty.
const ENTRY_BYTES: usize = 64;

/// The values that rollups had when a snapshot was captured, for those that may have changed in the store since.
#[derive(Debug, Default)]
pub struct Overlay {
    /// `None` for an hour that had no rollup.
    rollups: BTreeMap<SeriesHour, Option<Arc<StoredRollup>>>,
    /// Rollups up to this one have been taken, and are not needed any more.
    taken: Option<SeriesHour>,
    /// Whether all have been taken.
    is_over: bool,
    kept_bytes: usize,
    kept_bytes_max: Option<usize>,
    /// Whether it has exceeded that limit, and has dropped its rollups.
    is_abandoned: bool,
}

impl Overlay {
    /// The overlay of a snapshot that is being captured. `unwritten`: rows that are not in the store yet, or older there.
    pub fn new(unwritten: &[SeriesRows]) -> Overlay {
        let rollups = unwritten.iter().flat_map(|(series, rows)| {
            rows.iter().map(|(hour, row)| ((series.clone(), *hour), Some(Arc::clone(row.stored()))))
        });
        Overlay { rollups: rollups.collect(), ..Overlay::default() }
    }

    /// Whether the rollup in the store has to be kept before it is overwritten.
    pub fn needs(&self, series: &Series, hour: Hour) -> bool {
        let place = (series.clone(), hour);
        !self.is_over && !self.is_abandoned && self.taken.as_ref() < Some(&place) && !self.rollups.contains_key(&place)
    }

    /// Keeps the rollup that the store has, `None` if it has none.
    pub fn keep(&mut self, series: &Series, hour: Hour, old: Option<StoredRollup>) {
        if self.needs(series, hour) {
            self.kept_bytes += bytes(old.as_ref());
            self.rollups.insert((series.clone(), hour), old.map(Arc::new));
            if self.kept_bytes_max.is_some_and(|max| self.kept_bytes > max) {
                self.is_abandoned = true;
                self.rollups.clear();
            }
        }
    }

    /// Limits the bytes that flushes may add. The flush that exceeds the limit frees them, because the reader may be idle.
    pub fn limit(&mut self, kept_bytes_max: usize) {
        self.kept_bytes_max = Some(kept_bytes_max);
    }

    /// Returns whether the limit was exceeded, so that no further page can be taken.
    pub fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    /// The last rollup of the last page that was taken.
    pub fn taken(&self) -> Option<SeriesHour> {
        self.taken.clone()
    }

    /// Whether the last page was taken.
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// The next rollups as of the capture, made of the store's next ones (`page`, empty at the end) and those kept here.
    ///
    /// The page must be read before this call. A flush keeps the old values here before it changes the store, so the values
    /// of all changes that the page may show are here by now.
    pub fn take_page(&mut self, mut page: Vec<(SeriesHour, StoredRollup)>) -> Vec<(SeriesHour, StoredRollup)> {
        self.taken = page.last().map(|(place, _)| place.clone());
        self.is_over = page.is_empty();
        let mut kept = BTreeMap::new();
        while let Some(first) = self.rollups.first_entry()
            && self.taken.as_ref().is_none_or(|end| first.key() <= end)
        {
            self.kept_bytes = self.kept_bytes.saturating_sub(bytes(first.get().as_deref()));
            kept.extend([first.remove_entry()]);
        }
        if !kept.is_empty() {
            page.retain(|(place, _)| !kept.contains_key(place));
            page.extend(kept.into_iter().filter_map(|(place, old)| Some((place, Arc::unwrap_or_clone(old?)))));
            page.sort_by(|one, other| one.0.cmp(&other.0));
        }
        page
    }
}

fn bytes(old: Option<&StoredRollup>) -> usize {
    ENTRY_BYTES + old.map_or(0, |old| old.rollup.memory_bytes())
}
