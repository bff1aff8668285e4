//! Accumulates the cells of a scan. Pure.
//!
//! The starts and ends of the periods, and the borders of the hours that they cut, divide time into *slices*. All windows of a slice count
//! in the same periods. So cells are added to one accumulator for each slice, and only its sum becomes a rollup.

use hourmark_model::domain::{MINUTES, Minute, Rollup, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{Bucket, CellSum, Chunk, Decoder, WindowSet};
use hourmark_scan::Spans;
use std::collections::BTreeMap;

/// The slice of each window of a bucket.
type Places = [u32; MINUTES as usize];

/// Accumulators for the slices of some periods, which are reused from series to series.
pub struct Slices {
    /// The start of each slice, ascending.
    starts: Vec<Minute>,
    places: BTreeMap<Bucket, Places>,
    /// For each slice, the number of its sum, from 1; 0 if it has no events. Few sums are in use at a time, and those stay in the cache.
    numbers: Vec<u32>,
    sums: Vec<CellSum>,
    /// The slices that have a sum.
    filled: Vec<u32>,
    decoder: Decoder,
}

impl Slices {
    /// Returns empty ones.
    pub fn new(periods: &Spans) -> Slices {
        let ends = periods.0.iter().flat_map(|period| [period.start, period.end]);
        let borders = ends.flat_map(|end| [Minute::of(end.hour()), end, Minute::of(end.next_hour())]);
        let mut starts: Vec<Minute> = borders.chain([Minute(0)]).collect();
        starts.sort_unstable();
        starts.dedup();
        let (places, sums, filled, decoder) = Default::default();
        Slices { numbers: vec![0; starts.len()], starts, places, sums, filled, decoder }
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
        self.decoder.decode_for_sums(
            chunk,
            windows,
            #[inline(always)]
            |window, cell| {
                let number = &mut self.numbers[places[window] as usize];
                if *number == 0 {
                    self.filled.push(places[window]);
                    *number = self.filled.len() as u32;
                    self.sums.resize_with(self.sums.len().max(self.filled.len()), CellSum::default);
                }
                self.sums[*number as usize - 1].add(cell, sketch);
            },
        )
    }

    /// Returns the start and the rollup of each slice that has events, ascending, and empties them.
    pub fn drain<'a>(&'a mut self, sketch: &'a SketchConfig) -> impl Iterator<Item = (Minute, Rollup)> + 'a {
        self.filled.sort_unstable();
        self.filled.drain(..).map(|slice| {
            let number = std::mem::take(&mut self.numbers[slice as usize]);
            (self.starts[slice as usize], self.sums[number as usize - 1].take_rollup(sketch))
        })
    }
}

fn places(starts: &[Minute], bucket: Bucket) -> Places {
    let window_minutes = if matches!(bucket, Bucket::Day(_)) { MINUTES } else { 1 };
    std::array::from_fn(|window| {
        let minute = Minute::of(bucket.hours().start).0.saturating_add(window as u32 * window_minutes);
        starts.partition_point(|start| start.0 <= minute) as u32 - 1
    })
}
