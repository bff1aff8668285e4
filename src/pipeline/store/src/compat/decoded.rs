//! Decodes chunks into the records that backups had for routes and minutes before feature level 8.
//!
//! Only released programs need these records: an older `hourmark backup`, and callers of
//! [`PartitionState::export`](crate::PartitionState::export).

use crate::error::Error;
use crate::read::Reader;
use hourmark_model::domain::{AppId, Route, SketchConfig};
use hourmark_model::format::{self, Record, StoredRollup};
use hourmark_model::segment::{self, ALL_WINDOWS, Bucket, CellSum, Chunk, Decoder, SeriesKey, WindowSet};
use std::collections::{BTreeMap, VecDeque};

/// The sum of each window of a series.
type Windows = BTreeMap<usize, CellSum>;

/// The cells of some whole apps.
#[derive(Default)]
pub struct Decoded {
    decoder: Decoder,
    apps: BTreeMap<(Bucket, AppId), BTreeMap<Option<Route>, Windows>>,
}

impl Decoded {
    /// Adds an entry with a valid key. These records have no place for labels, so the versions of a route are merged.
    pub fn add(
        &mut self,
        bucket: Bucket,
        key: SeriesKey<'_>,
        chunk: Chunk<'_>,
        sketch: &SketchConfig,
    ) -> Result<(), format::Error> {
        if matches!(key.labels(), (None, [_, ..])) {
            return Ok(());
        }
        let app = AppId::stored(key.app_name()).expect("a valid key has a valid app");
        let series = self.apps.entry((bucket, app)).or_default();
        for route in [key.route()].into_iter().chain(chunk.counts_in_app().then_some(None)) {
            let windows = series.entry(route).or_default();
            self.decoder
                .decode(chunk, ALL_WINDOWS, |window, cell| windows.entry(window).or_default().add(cell, sketch))?;
        }
        Ok(())
    }

    /// Adds the records to `out`, and returns the number of their rollups. Blocks.
    pub fn write(self, reader: &Reader, out: &mut VecDeque<Record>) -> Result<u64, Error> {
        let mut count = 0;
        for ((bucket, app), series) in self.apps {
            let with_minutes = match bucket {
                Bucket::Day(_) => hours_with_minutes(reader, &app, bucket)?,
                Bucket::Minutes(_) | Bucket::Exemplars(_) => 0,
            };
            for (route, windows) in series {
                count += windows.len() as u64;
                let rollups = windows.into_iter().map(|(window, mut sum)| {
                    let mut rollup = sum.take_rollup(&reader.shared.sketch);
                    rollup.set_has_minutes(with_minutes & (1 << window) != 0);
                    (window, StoredRollup { revision: 1, rollup })
                });
                let records = segment::rollup_records(bucket, &app, route.as_ref(), rollups);
                out.extend(records.into_iter().map(Record::Rollups));
            }
        }
        Ok(count)
    }
}

/// Returns the hours of a day in which all events of an app have a minute. Segments do not store this information for each route.
fn hours_with_minutes(reader: &Reader, app: &AppId, day: Bucket) -> Result<WindowSet, Error> {
    let rows = reader.range(app, day.hours(), 24)?.rows;
    Ok(day.windows_of(|wanted| rows.iter().any(|(hour, stored)| *hour == wanted && stored.rollup.has_minutes())))
}
