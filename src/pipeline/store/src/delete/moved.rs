//! Copies the cells of erased series to `(other)`, so that an app's routes and labels still add up to its totals. Pure.
//!
//! A copy never [counts in the app](Chunk::counts_in_app). The original cell continues to count there, because a concurrent merge may
//! already have added the original to the app's own minutes.

use hourmark_model::domain::{CallSite, Erased, ErasedSeries, LabelName, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{
    Bucket, CellSum, Checksum, Checksummer, Chunk, Decoder, Entries, Merger, SeriesKey, WindowSet,
};

/// The cells of one app's erased series in one bucket.
pub struct MovedCells<'a> {
    bucket: Bucket,
    erased: &'a ErasedSeries,
    sketch: &'a SketchConfig,
    entries: Entries,
    /// The hours that have events, and the sum of these events. Minute buckets repeat the same events, so only day buckets are counted.
    hours: WindowSet,
    sum: CellSum,
}

impl<'a> MovedCells<'a> {
    pub fn new(bucket: Bucket, erased: &'a ErasedSeries, sketch: &'a SketchConfig) -> MovedCells<'a> {
        MovedCells { bucket, erased, sketch, entries: Entries::default(), hours: 0, sum: CellSum::default() }
    }

    /// Copies the given windows of a chunk if its series is erased. Returns the checksum of the cells that the series loses.
    pub fn add(
        &mut self,
        key: SeriesKey<'_>,
        chunk: Chunk<'_>,
        windows: WindowSet,
        checksummer: &mut Checksummer,
    ) -> Result<Checksum, Error> {
        let Some(new_key) = key.after_erasing(self.erased) else { return Ok(Checksum::default()) };
        let mut copy = Vec::new();
        chunk.copy_apart(&mut copy);
        self.entries.push(SeriesKey(&new_key), Chunk(&copy), !windows);
        if matches!(self.bucket, Bucket::Day(_)) && !self.is_counted_elsewhere(key) {
            self.hours |= chunk.windows()? & windows;
            Decoder::default().decode(chunk, windows, |_, cell| self.sum.add(cell, self.sketch))?;
        }
        checksummer.of(self.bucket, key, Chunk(&copy), windows)
    }

    /// Returns whether the events of a series are also erased in another: those of a call site in the series of their target, and the
    /// version of a set in the series of that version.
    fn is_counted_elsewhere(&self, key: SeriesKey<'_>) -> bool {
        let parts = key.parts();
        let site = parts.labels().find_map(|(name, value)| CallSite::of_label(name, value));
        site.is_some_and(|site| CallSite { route: site.route, ..site.after_erasing(self.erased) } != site)
            || (parts.is_set && self.erased.label_name() == Some(LabelName::VERSION))
    }

    /// Adds the merged copies to `out`.
    pub fn write(&mut self, out: &mut Entries) -> Result<(), Error> {
        Merger::new(self.sketch).merge(&mut self.entries, &mut |key, chunk| out.push(key, chunk, 0))
    }

    /// Returns how many hours and events were copied.
    pub fn finish(mut self) -> Erased {
        Erased { apps: 0, hours: self.hours.count_ones().into(), events: self.sum.take_rollup(self.sketch).events() }
    }
}
