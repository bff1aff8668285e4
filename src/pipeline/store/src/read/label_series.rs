//! Visits the series of a label whose keys do not begin with it: sets, and the routes of a version. All calls block.
//!
//! A version shares the series of each route, so an app with 400 routes and 25 deploys a day has 10,000 such series in a day. The page of
//! an app reads them a dozen times at each refresh. They are therefore added up by version once for each segment.

use super::key_ranges::{self, Scattered};
use super::memo::{Memo, Request};
use crate::error::Error;
use crate::segments::cursor::{Cursor, Visit};
use bytes::Bytes;
use hourmark_model::domain::{AppId, LabelName, SketchConfig, is_companion};
use hourmark_model::segment::{ALL_WINDOWS, Bucket, Chunk, Entries, Merger, SeriesKey, WindowSet};
use hourmark_scan::SeriesSelection;

/// Chunks are added up whenever this many bytes of them have gathered. Tests use a lower value, because they have little data.
const WAITING_BYTES_MAX: usize = if cfg!(test) { 256 } else { 1 << 20 };

/// The key without a route, and the chunk, of each value of a label.
type Sums = Vec<(Bytes, Bytes)>;

/// Calls `each` with chunks that add up to some scattered series of an app. Their keys may lack the route, and other series of the app may
/// be visited too.
pub fn visit(
    cursors: &mut [Cursor],
    (bucket, windows): (Bucket, WindowSet),
    (app, scattered): (&AppId, Scattered<'_>),
    selection: &SeriesSelection,
    sketch: &SketchConfig,
    each: &mut Visit<'_>,
) -> Result<(), Error> {
    if windows == 0 {
        return Ok(());
    }
    let routes = SeriesKey::routes_prefix(app);
    // The ranges without a route, each as its first key and the prefix of all its keys.
    let (is_in_routes, others) = match scattered {
        Scattered::All => (true, vec![(SeriesKey::routes_end(app), SeriesKey::encode(app, None))]),
        Scattered::Of(name) if name.as_str() == LabelName::per_route(app.as_str()) => (true, Vec::new()),
        Scattered::Of(name) => {
            let mut sets = SeriesKey::encode(app, None);
            SeriesKey::push_set(&mut sets);
            let sets = (!is_companion(app.as_str())).then_some(sets);
            let prefixes = sets.into_iter().chain(key_ranges::of_appended(app, name));
            (false, prefixes.map(|prefix| (prefix.clone(), prefix)).collect())
        }
    };
    // Adding up decodes all windows and values, which a scan of a few of them should not pay for.
    let reads_most =
        selection.labels.selected().is_empty() && 2 * windows.count_ones() >= bucket.windows().count_ones();

    for cursor in cursors {
        if is_in_routes {
            // A scan of many apps would evict its own sums before it needs them again.
            let is_cached = !selection.apps.is_prefix;
            let memo = is_cached.then(|| Memo::of(std::slice::from_ref(cursor), &Request::RouteLabels(app))).flatten();
            let mut sums = memo.as_ref().and_then(Memo::get);
            if let Some(memo) = memo.filter(|_| sums.is_none() && reads_most) {
                memo.insert(sums.insert(add_up_routes(cursor, &routes, sketch)?));
            }
            match sums {
                Some(sums) => sums
                    .iter()
                    .try_for_each(|(key, chunk)| each(SeriesKey(key), Chunk(chunk), windows))
                    .map_err(|error| cursor.damaged(error))?,
                None => cursor.visit(windows, &routes, |key, _| key.0.starts_with(&routes), each)?,
            }
        }
        for (from, prefix) in &others {
            cursor.visit(windows, from, |key, _| key.0.starts_with(prefix), each)?;
        }
    }
    Ok(())
}

/// Adds up the series whose keys begin with `routes` by their label.
fn add_up_routes(cursor: &mut Cursor, routes: &[u8], sketch: &SketchConfig) -> Result<Sums, Error> {
    let mut merger = Merger::new(sketch);
    let mut sums = Sums::new();
    let mut add_waiting = |waiting: &mut Entries| {
        sums.drain(..).for_each(|(key, chunk)| waiting.push(SeriesKey(&key), Chunk(&chunk), 0));
        merger.merge(waiting, &mut |key, chunk| {
            sums.push((Bytes::copy_from_slice(key.0), Bytes::copy_from_slice(chunk.0)));
        })
    };
    let mut waiting = Entries::default();
    let mut bytes = Vec::new();
    cursor.visit(ALL_WINDOWS, routes, |key, _| key.0.starts_with(routes), &mut |key, chunk, _| {
        let (_, label) = key.labels();
        if label.is_empty() {
            return Ok(());
        }
        bytes.clear();
        bytes.extend_from_slice(key.whole_app().0);
        bytes.extend_from_slice(label);
        let key_end = bytes.len();
        chunk.copy_apart(&mut bytes);
        waiting.push(SeriesKey(&bytes[..key_end]), Chunk(&bytes[key_end..]), 0);
        if waiting.bytes() >= WAITING_BYTES_MAX { add_waiting(&mut waiting) } else { Ok(()) }
    })?;
    add_waiting(&mut waiting).map_err(|error| cursor.damaged(error))?;
    Ok(sums)
}
