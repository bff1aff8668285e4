//! Copies the cells of an erased route to [`Route::OTHER`], so that an app's routes and minutes still add up to its totals.

use crate::error::{Error, damaged};
use crate::segments::runs::{NewRuns, merged_pages};
use crate::state::Shared;
use hourmark_model::domain::{AppId, Erased, Route, SketchConfig};
use hourmark_model::format;
use hourmark_model::segment::{Bucket, CellSum, Chunk, Decoder, Entries, SeriesKey, WindowSet};

/// The erased cells of one app's route in one bucket.
pub struct MovedRoute {
    bucket: Bucket,
    key: Vec<u8>,
    entries: Entries,
    /// The hours that have events, and their sum. Minutes repeat these events, so only days count.
    hours: WindowSet,
    sum: CellSum,
}

impl MovedRoute {
    pub fn new(app: &AppId, bucket: Bucket) -> MovedRoute {
        MovedRoute {
            bucket,
            key: SeriesKey::encode(app, Some(&Route::other())),
            entries: Entries::default(),
            hours: 0,
            sum: CellSum::default(),
        }
    }

    /// Adds some windows of one of the route's chunks.
    pub fn add(&mut self, chunk: Chunk<'_>, windows: WindowSet, sketch: &SketchConfig) -> Result<(), format::Error> {
        self.entries.push(SeriesKey(&self.key), chunk, !windows);
        let Bucket::Day(_) = self.bucket else { return Ok(()) };
        self.hours |= chunk.windows()? & windows;
        Decoder::default().decode(chunk, windows, |_, cell| self.sum.add(cell, sketch))
    }

    /// Adds the copy to `runs`, and returns the number of its hours and events.
    pub fn finish(mut self, shared: &Shared, runs: &mut NewRuns) -> Result<Erased, Error> {
        merged_pages(&mut self.entries, &shared.sketch)
            .and_then(|pages| runs.add(&shared.files, self.bucket, pages, &shared.sketch))
            .map_err(|error| damaged(shared.id, &[], error))?;
        Ok(Erased {
            apps: 0,
            hours: self.hours.count_ones().into(),
            events: self.sum.take_rollup(&shared.sketch).events(),
        })
    }
}
