//! Merges the chunks of a bucket into one for each series.
//!
//! Decoding and encoding cells is the expensive part of a merge, so it copies a whole chunk if it can, and otherwise decides for each cell:
//!
//! 1. **Copy the chunk.** The series has one chunk, and nothing in it is erased. At most a flag changes.
//! 2. **Copy a cell.** The series has several chunks or an erased window, but the cell is a summary, and no other chunk has its window.
//!    This is the usual case for busy series under live traffic, where consecutive flushes share few windows.
//! 3. **Add the cells.** All other cells are decoded, added up by window, and encoded again.
//!
//! A merge also decides whether an app needs its own series, or whether its routes [count in it](Chunk::counts_in_app).

use super::cell::{CellSum, CellView};
use super::chunk::{ALL_WINDOWS, Chunk, Decoder, Encoder, WINDOWS_MAX, WindowSet};
use super::key::SeriesKey;
use crate::domain::{EXACT_VALUES_MAX, Rollup, SketchConfig};
use crate::format::Error;
use std::ops::Range;

/// Entries of one bucket in any order, with any number of chunks for a series.
#[derive(Debug, Default)]
pub struct Entries {
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

/// Merges and converts chunks, in memory that it reuses. After an error it must be dropped.
#[derive(Debug)]
pub struct Merger {
    decoder: Decoder,
    sums: WindowSums,
    chunk: Vec<u8>,
}

/// A sum for each window of a bucket.
#[derive(Debug)]
struct WindowSums {
    config: SketchConfig,
    sums: [CellSum; WINDOWS_MAX],
    filled: WindowSet,
    /// The summaries that are copied as they are, instead of a sum.
    copies: [Vec<u8>; WINDOWS_MAX],
    copied: WindowSet,
    encoder: Encoder,
}

#[derive(Debug)]
struct Entry {
    key: Range<usize>,
    chunk: Range<usize>,
    /// The windows that count.
    windows: WindowSet,
}

/// Receives entries, ascending by key.
pub(super) type Output<'a> = dyn FnMut(SeriesKey<'_>, Chunk<'_>) + 'a;

impl Entries {
    /// Adds a copy of an entry with a valid key, without the windows in `erased`.
    pub fn push(&mut self, key: SeriesKey<'_>, chunk: Chunk<'_>, erased: WindowSet) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(key.0);
        self.bytes.extend_from_slice(chunk.0);
        let (key, chunk) = (start..start + key.0.len(), start + key.0.len()..self.bytes.len());
        self.entries.push(Entry { key, chunk, windows: ALL_WINDOWS & !erased });
    }

    /// Returns the size of its keys and chunks.
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the key that was added last.
    pub fn last_key(&self) -> Option<SeriesKey<'_>> {
        self.entries.last().map(|entry| self.key(entry))
    }

    /// Removes all entries, and calls `out` for each in the order in which they were added.
    pub(super) fn drain(&mut self, out: &mut Output<'_>) {
        self.entries.iter().for_each(|entry| out(self.key(entry), self.chunk(entry)));
        self.entries.clear();
        self.bytes.clear();
    }

    fn key(&self, entry: &Entry) -> SeriesKey<'_> {
        SeriesKey(&self.bytes[entry.key.clone()])
    }

    fn chunk(&self, entry: &Entry) -> Chunk<'_> {
        Chunk(&self.bytes[entry.chunk.clone()])
    }
}

impl Merger {
    /// Returns a merger for sketches of this configuration.
    pub fn new(config: &SketchConfig) -> Merger {
        Merger { decoder: Decoder::default(), sums: WindowSums::new(config), chunk: Vec::new() }
    }

    /// Removes all entries, and calls `out` once for each series that has cells. The only chunk of a series is copied without decoding.
    pub fn merge(&mut self, entries: &mut Entries, out: &mut Output<'_>) -> Result<(), Error> {
        let mut sorted = std::mem::take(&mut entries.entries);
        // The entries of each source are ascending, which a stable sort makes use of.
        sorted.sort_by(|one, other| entries.key(one).cmp(&entries.key(other)));
        let mut rest = &sorted[..];
        while let Some(first) = rest.first() {
            let app = entries.key(first).whole_app();
            let count = rest.partition_point(|entry| entries.key(entry).0.starts_with(app.0));
            self.merge_app(entries, rest.split_off(..count).expect("they are among the rest"), out)?;
        }
        sorted.clear();
        entries.entries = sorted;
        entries.bytes.clear();
        Ok(())
    }

    /// Returns a chunk with these rollups, by window; `None` if there are none, or one is empty or contradicts itself.
    pub fn chunk_of<'r>(&mut self, rollups: impl IntoIterator<Item = (usize, &'r Rollup)>) -> Option<Chunk<'_>> {
        let mut rollups = rollups.into_iter();
        let added = rollups.try_for_each(|(window, rollup)| self.sums.add_rollup(window, rollup));
        let has_cells = self.sums.finish(false, &mut self.chunk);
        added.filter(|()| has_cells).map(|()| Chunk(&self.chunk))
    }

    /// Adds some windows of a chunk to the sum that [`Merger::take_sum`] returns.
    pub fn add_to_sum(&mut self, chunk: Chunk<'_>, windows: WindowSet) -> Result<(), Error> {
        self.decoder.decode_for_sums(
            chunk,
            windows,
            #[inline(always)]
            |window, cell| self.sums.add(window, cell),
        )
    }

    /// Returns the sum as one chunk, unless it has no cell, and begins the next sum.
    pub fn take_sum(&mut self) -> Option<Chunk<'_>> {
        self.sums.finish(false, &mut self.chunk).then_some(Chunk(&self.chunk))
    }

    /// Divides a chunk into pieces that each have at most `bytes_max` bytes or a single cell, and calls `out` for each.
    pub fn split(&mut self, chunk: Chunk<'_>, bytes_max: usize, out: &mut dyn FnMut(Chunk<'_>)) -> Result<(), Error> {
        let windows = if chunk.0.len() > bytes_max && !chunk.has_exemplars() { chunk.windows()? } else { 0 };
        if windows.count_ones() <= 1 {
            out(chunk);
            return Ok(());
        }
        // Each step clears the lowest bit, which leaves the later half of the windows.
        let later = (0..windows.count_ones() / 2).fold(windows, |later, _| later & (later - 1));
        for half in [windows ^ later, later] {
            self.add(chunk, half, half)?;
            let mut piece = Vec::new();
            self.sums.finish(chunk.counts_in_app(), &mut piece);
            self.split(Chunk(&piece), bytes_max, out)?;
        }
        Ok(())
    }

    /// Merges all series of one app. Its own series sorts before those of its routes and labels.
    fn merge_app(&mut self, all: &Entries, entries: &[Entry], out: &mut Output<'_>) -> Result<(), Error> {
        if all.chunk(&entries[0]).has_exemplars() {
            return self.merge_exemplars(all, entries, out);
        }
        let app = all.key(&entries[0]).whole_app();
        let (whole, labelled) = entries.split_at(entries.partition_point(|entry| all.key(entry) == app));
        let counting = || labelled.iter().filter(|entry| all.chunk(entry).counts_in_app());
        let count_in_app = routes_may_count_in_app(all, labelled)?;
        if count_in_app || counting().next().is_none() {
            // The routes keep counting in the app, or never did, so the app's own series needs nothing from them.
            self.merge_series(all, whole, false, out)?;
        } else {
            // The app has become busy, or its routes count in it in only some of the inputs. The flagged cells are also added to the app's
            // own series (path 3), and the loop below clears the flags, so that each event still counts once.
            whole.iter().chain(counting()).try_for_each(|entry| self.add(all.chunk(entry), entry.windows, 0))?;
            self.finish(app, false, out);
        }
        for series in labelled.chunk_by(|one, next| all.key(one) == all.key(next)) {
            self.merge_series(all, series, count_in_app && all.chunk(&series[0]).counts_in_app(), out)?;
        }
        Ok(())
    }

    fn merge_exemplars(&mut self, all: &Entries, entries: &[Entry], out: &mut Output<'_>) -> Result<(), Error> {
        let unerased: Vec<&Entry> = entries.iter().filter(|entry| entry.windows == ALL_WINDOWS).collect();
        let (mut events, mut links) = (Vec::new(), Vec::new());
        for route in unerased.chunk_by(|one, next| all.key(one) == all.key(next)) {
            if route.len() == 1 || cluster_base::planted::has("merge-keeps-first") {
                out(all.key(route[0]), all.chunk(route[0]));
            } else {
                route.iter().try_for_each(|entry| all.chunk(entry).exemplars(|exemplar| events.push(exemplar)))?;
                route.iter().try_for_each(|entry| all.chunk(entry).links(|link| links.push(link)))?;
                out(all.key(route[0]), Chunk::select_exemplars(&mut events, &mut links, &mut self.chunk));
            }
        }
        Ok(())
    }

    /// Merges the chunks of one series into a chunk with the flag `counts_in_app`.
    fn merge_series(
        &mut self,
        all: &Entries,
        entries: &[Entry],
        counts_in_app: bool,
        out: &mut Output<'_>,
    ) -> Result<(), Error> {
        match entries {
            [] => {}
            // Path 1: the chunk is already the result.
            [only] if only.windows == ALL_WINDOWS && all.chunk(only).counts_in_app() == counts_in_app => {
                out(all.key(only), all.chunk(only));
            }
            // Path 1, for a route that stops counting in its app. A merge never sets the flag.
            [only] if only.windows == ALL_WINDOWS => {
                self.chunk.clear();
                all.chunk(only).copy_apart(&mut self.chunk);
                out(all.key(only), Chunk(&self.chunk));
            }
            // Paths 2 and 3. Only summaries can be copied, so without any there is no need to find the shared windows.
            [first, ..] => {
                let (mut seen, mut shared) = (0, 0);
                if entries.iter().any(|entry| all.chunk(entry).has_summaries()) {
                    for entry in entries {
                        let windows = all.chunk(entry).windows()?;
                        shared |= seen & windows;
                        seen |= windows;
                    }
                }
                entries.iter().try_for_each(|entry| self.add(all.chunk(entry), entry.windows, seen & !shared))?;
                self.finish(all.key(first), counts_in_app, out);
            }
        }
        Ok(())
    }

    /// Adds some windows of a chunk. Its summaries in the windows `alone`, which no other chunk has, are copied without decoding.
    fn add(&mut self, chunk: Chunk<'_>, mut windows: WindowSet, alone: WindowSet) -> Result<(), Error> {
        if windows & alone != 0 && chunk.has_summaries() {
            chunk.summaries(|window, encoded| {
                if (windows & alone) >> window & 1 == 1 {
                    windows ^= 1 << window;
                    self.sums.copied |= 1 << window;
                    encoded.clone_into(&mut self.sums.copies[window]);
                }
            })?;
        }
        self.decoder.decode(chunk, windows, |window, cell| self.sums.add(window, cell))
    }

    fn finish(&mut self, key: SeriesKey<'_>, counts_in_app: bool, out: &mut Output<'_>) {
        if self.sums.finish(counts_in_app, &mut self.chunk) {
            out(key, Chunk(&self.chunk));
        }
    }
}

/// Returns whether all routes [count in the app](Chunk::counts_in_app), and the app is so quiet that its own minutes would list every event.
fn routes_may_count_in_app(all: &Entries, labelled: &[Entry]) -> Result<bool, Error> {
    let (mut windows, mut events) = (0, 0);
    for entry in labelled {
        if all.chunk(entry).counts_in_app() {
            let (own_windows, own_events) = all.chunk(entry).size()?;
            windows |= own_windows;
            events += own_events;
        } else if all.key(entry).has_route() {
            return Ok(false);
        }
    }
    Ok(is_quiet(windows, events))
}

/// Returns whether an app's own minutes would list every event, given the union and the sum of its routes' [sizes](Chunk::size).
pub(super) fn is_quiet(windows: WindowSet, events: usize) -> bool {
    events <= EXACT_VALUES_MAX * windows.count_ones() as usize
}

impl WindowSums {
    pub fn new(config: &SketchConfig) -> WindowSums {
        let (sums, copies) = (std::array::from_fn(|_| CellSum::default()), std::array::from_fn(|_| Vec::new()));
        WindowSums { config: config.clone(), sums, filled: 0, copies, copied: 0, encoder: Encoder::default() }
    }

    #[inline(always)]
    pub fn add(&mut self, window: usize, cell: CellView<'_>) {
        self.filled |= 1 << window;
        self.sums[window].add(cell, &self.config);
    }

    pub fn add_rollup(&mut self, window: usize, rollup: &Rollup) -> Option<()> {
        self.sums.get_mut(window)?.add_rollup(rollup, &self.config)?;
        self.filled |= 1 << window;
        Some(())
    }

    /// Replaces the content of `out` by a chunk of the sums, and clears them. Returns false, and leaves `out`, if all are empty.
    pub fn finish(&mut self, counts_in_app: bool, out: &mut Vec<u8>) -> bool {
        let copied = std::mem::take(&mut self.copied);
        let mut windows = std::mem::take(&mut self.filled) | copied;
        while windows != 0 {
            let window = windows.trailing_zeros() as usize;
            windows &= windows - 1;
            if copied >> window & 1 == 1 {
                self.encoder.push_summary(window, &self.copies[window]);
            } else {
                self.encoder.push(window, self.sums[window].view(&self.config));
                self.sums[window].clear();
            }
        }
        let has_cells = !self.encoder.is_empty();
        if has_cells {
            self.encoder.finish(counts_in_app, out);
        }
        has_cells
    }
}
