//! Reads the per-minute totals of apps in one hour. All calls block.

use crate::error::Error;
use crate::segments::cursor::{Cursor, Visit};
use bytes::Bytes;
use hourmark_model::domain::{AppId, Hour, SketchConfig};
use hourmark_model::segment::{ALL_WINDOWS, Chunk, Merger, SeriesKey, WindowSet};
use xxhash_rust::xxh3::Xxh3;

/// Caching the sum of fewer apps, or of a smaller segment, would not be worth the memory. Tests use lower values, because they have
/// little data.
const CACHED_APPS_MIN: usize = if cfg!(test) { 2 } else { 8 };
const CACHED_SEGMENT_BYTES_MIN: u64 = if cfg!(test) { 1 } else { 16 << 10 };

/// An hour of an app, and which of its minutes are needed.
pub type Wanted = (Hour, AppId, WindowSet);

/// Calls `each` with chunks that add up to the wanted minutes. `apps` must be sorted and have the same hour, and `cursors` must belong to
/// that hour.
pub fn visit(
    cursors: &mut [Cursor],
    apps: &[Wanted],
    sketch: &SketchConfig,
    each: &mut Visit<'_>,
) -> Result<(), Error> {
    let is_whole = apps.len() >= CACHED_APPS_MIN && apps.iter().all(|(.., windows)| *windows == ALL_WINDOWS);
    let names = is_whole.then(|| hash_names(apps));
    for cursor in cursors {
        let listed = cursor.listed();
        let is_cached = listed.tombstones.is_empty() && listed.segment.bytes() >= CACHED_SEGMENT_BYTES_MIN;
        let Some(names) = names.filter(|_| is_cached) else {
            visit_each_app(cursor, apps, each)?;
            continue;
        };
        let sum = cached_sum(cursor, apps, names, sketch)?;
        if !sum.is_empty() {
            each(SeriesKey(&[]), Chunk(&sum), ALL_WINDOWS).map_err(|error| cursor.damaged(error))?;
        }
    }
    Ok(())
}

fn cached_sum(cursor: &mut Cursor, apps: &[Wanted], names: u128, sketch: &SketchConfig) -> Result<Bytes, Error> {
    let segment = cursor.listed().segment.clone();
    let (caches, id) = segment.caches();
    if let Some(sum) = caches.totals.get((id, names)) {
        return Ok(sum);
    }
    let mut merger = Merger::new(sketch);
    visit_each_app(cursor, apps, &mut |_, chunk, windows| merger.add_to_sum(chunk, windows))?;
    let sum = merger.take_sum().map_or_else(Bytes::new, |sum| Bytes::copy_from_slice(sum.0));
    caches.totals.insert((id, names), sum.clone());
    Ok(sum)
}

fn visit_each_app(cursor: &mut Cursor, apps: &[Wanted], each: &mut Visit<'_>) -> Result<(), Error> {
    let mut whole = Vec::new();
    for (_, app, windows) in apps {
        SeriesKey::write(app, None, &mut whole);
        let counts = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
            key.0.starts_with(&whole) && (chunk.counts_in_app() || key.0 == whole)
        };
        cursor.visit(*windows, &whole, counts, each)?;
    }
    Ok(())
}

fn hash_names(apps: &[Wanted]) -> u128 {
    let mut hasher = Xxh3::new();
    for (_, app, _) in apps {
        hasher.update(app.as_str().as_bytes());
        hasher.update(&[0]);
    }
    hasher.digest128()
}
