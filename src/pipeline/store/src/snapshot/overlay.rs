//! Preserves rollups as of a snapshot's capture, while flushes change them in the row store. Pure.

use crate::blocks::SeriesHour;
use crate::rows::series::Series;
use crate::state::recent::SeriesRows;
use hourmark_model::domain::Hour;
use hourmark_model::format::StoredRollup;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The size of an entry of the map, assuming that the map's nodes are half empty.
const ENTRY_BYTES: usize = 64;

/// The captured values of the rollups that may have changed in the row store since the capture.
#[derive(Debug, Default)]
pub struct Overlay {
    /// `None` for an hour that had no rollup.
    rollups: BTreeMap<SeriesHour, Option<Arc<StoredRollup>>>,
    /// The last rollup that has been taken. The rollups up to this position are no longer needed.
    taken: Option<SeriesHour>,
    /// Whether all rollups have been taken.
    is_over: bool,
    kept_bytes: usize,
    kept_bytes_max: Option<usize>,
    /// Whether the overlay has exceeded `kept_bytes_max`, and has dropped its rollups.
    is_abandoned: bool,
}

impl Overlay {
    /// Creates the overlay of a snapshot that is being captured. `unwritten` has the rows that are missing or outdated in the row store.
    pub fn new(unwritten: &[SeriesRows]) -> Overlay {
        let rollups = unwritten.iter().flat_map(|(series, rows)| {
            rows.iter().map(|(hour, row)| ((series.clone(), *hour), Some(Arc::clone(row.stored()))))
        });
        Overlay { rollups: rollups.collect(), ..Overlay::default() }
    }

    /// Returns whether the stored rollup has to be saved before it is overwritten.
    pub fn needs(&self, series: &Series, hour: Hour) -> bool {
        let place = (series.clone(), hour);
        !self.is_over && !self.is_abandoned && self.taken.as_ref() < Some(&place) && !self.rollups.contains_key(&place)
    }

    /// Saves the stored value of a rollup. `old` is `None` if the row store has no such rollup.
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

    /// Limits the bytes that flushes may add. The flush that exceeds the limit frees the saved rollups, because the reader may be idle.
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

    /// Returns the next rollups as of the capture, by combining the saved rollups with the row store's next `page`. An empty `page` marks
    /// the end.
    ///
    /// The page must be read before this call. A flush saves the old values here before changing the row store, so the overlay already has
    /// the old value of every change that the page may show.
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
