//! Accumulates the cells of a scan. Pure.
//!
//! Time is divided into *slices* at the start and end of each period, and at the borders of the hours that contain these points. All
//! windows of a slice count in the same periods. Cells are therefore added to one accumulator for each slice, and only the sum of a slice
//! becomes a rollup.
//!
//! The selected times divide only the hours that they cut. A slice can thus include hours that are not selected, and are never read.

use hourmark_model::domain::{MINUTES, Minute, Rollup, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{Bucket, CellSum, Chunk, Decoder, Outline, WindowSet};
use hourmark_scan::SeriesSelection;
use std::collections::BTreeMap;

/// The slice of each window of a bucket.
type Places = [u32; MINUTES as usize];

/// Accumulators for the slices of some periods, which are reused from series to series.
pub struct Slices {
    /// The start of each slice, ascending.
    starts: Vec<Minute>,
    places: BTreeMap<Bucket, Places>,
    sums: Sums,
    decoder: Decoder,
}

/// The accumulators. Few are in use at a time, so they stay in the CPU cache.
struct Sums {
    /// For each slice, the position of its sum in `all`, counted from 1; 0 if the slice has no events.
    numbers: Vec<u32>,
    all: Vec<CellSum>,
    /// The slices that have a sum.
    filled: Vec<u32>,
}

impl Slices {
    /// Returns empty accumulators for the slices of a selection.
    pub fn new(selection: &SeriesSelection) -> Slices {
        let ends = selection.periods.0.iter().flat_map(|period| [period.start, period.end]);
        let ends = ends.chain(selection.times.inner_borders());
        let borders = ends.flat_map(|end| [Minute::of(end.hour()), end, Minute::of(end.next_hour())]);
        let mut starts: Vec<Minute> = borders.chain([Minute(0)]).collect();
        starts.sort_unstable();
        starts.dedup();
        let sums = Sums { numbers: vec![0; starts.len()], all: Vec::new(), filled: Vec::new() };
        Slices { starts, places: BTreeMap::new(), sums, decoder: Decoder::default() }
    }

    /// Returns those of the slices of minutes and of hours that the cells of a bucket count in.
    pub fn of_bucket(both: &mut [Slices; 2], bucket: Bucket) -> &mut Slices {
        &mut both[usize::from(matches!(bucket, Bucket::Day(_)))]
    }

    /// Adds some windows of a chunk. An hour counts in the slice of its first minute.
    #[inline]
    pub fn add(
        &mut self,
        bucket: Bucket,
        chunk: Chunk<'_>,
        windows: WindowSet,
        sketch: &SketchConfig,
    ) -> Result<(), Error> {
        let places = self.places.entry(bucket).or_insert_with(|| places(&self.starts, bucket));
        // Fast path: if all windows fall into one slice, the decoder need not tell them apart.
        let [first, last] =
            [windows.trailing_zeros(), windows.checked_ilog2().unwrap_or(0)].map(|end| places.get(end as usize));
        if let Some(&slice) = first.filter(|_| first == last) {
            return self.decoder.decode_for_one_sum(chunk, windows, |cell| self.sums.of(slice).add(cell, sketch));
        }
        self.decoder.decode_for_sums(
            chunk,
            windows,
            #[inline(always)]
            |window, cell| self.sums.of(places[window]).add(cell, sketch),
        )
    }

    /// Returns `outline` with the sums of some slices added. `is_wanted` selects the slices by their start.
    pub fn add_to(&self, outline: Outline, is_wanted: impl Fn(Minute) -> bool) -> Outline {
        let sums = self.sums.filled.iter().zip(&self.sums.all);
        sums.filter(|(slice, _)| is_wanted(self.starts[**slice as usize]))
            .fold(outline, |outline, (_, sum)| sum.add_to(outline))
    }

    /// Empties all slices.
    pub fn clear(&mut self) {
        let Sums { numbers, all, filled } = &mut self.sums;
        for (slice, sum) in filled.drain(..).zip(all) {
            numbers[slice as usize] = 0;
            sum.clear();
        }
    }

    /// Returns the start and the rollup of each slice that has events, in ascending order, and empties the slices.
    pub fn drain<'a>(&'a mut self, sketch: &'a SketchConfig) -> impl Iterator<Item = (Minute, Rollup)> + 'a {
        let Sums { numbers, all, filled } = &mut self.sums;
        filled.sort_unstable();
        filled.drain(..).map(|slice| {
            let number = std::mem::take(&mut numbers[slice as usize]);
            (self.starts[slice as usize], all[number as usize - 1].take_rollup(sketch))
        })
    }
}

impl Sums {
    #[inline(always)]
    fn of(&mut self, slice: u32) -> &mut CellSum {
        let number = &mut self.numbers[slice as usize];
        if *number == 0 {
            self.filled.push(slice);
            *number = self.filled.len() as u32;
            self.all.resize_with(self.all.len().max(self.filled.len()), CellSum::default);
        }
        &mut self.all[*number as usize - 1]
    }
}

fn places(starts: &[Minute], bucket: Bucket) -> Places {
    let window_minutes = if matches!(bucket, Bucket::Day(_)) { MINUTES } else { 1 };
    std::array::from_fn(|window| {
        let minute = Minute::of(bucket.hours().start).0.saturating_add(window as u32 * window_minutes);
        starts.partition_point(|start| start.0 <= minute) as u32 - 1
    })
}
