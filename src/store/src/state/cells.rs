//! Derives the deltas of all series from the delta of an hour and its cells. Pure.

use crate::rows::series::{Bucket, Series, WindowNumber};
use hourmark_model::domain::{AppId, Hour, Rollup, SketchConfig};
use hourmark_model::format::Cell;
use std::collections::BTreeMap;

/// The deltas of one series, ascending by window.
pub type SeriesDeltas = (Series, Vec<(WindowNumber, Rollup)>);

/// Returns the deltas of an app's hours (ascending), followed by those of its routes, and of the minutes of both from the hour
/// `minutes_from` on.
pub fn split(
    app: &AppId,
    deltas: impl Iterator<Item = (Hour, Rollup, Vec<Cell>)>,
    minutes_from: Hour,
    sketch: &SketchConfig,
) -> Vec<SeriesDeltas> {
    let (mut minutes, mut hours) = (Vec::new(), Vec::new());
    let mut route_hours: BTreeMap<Series, Vec<_>> = BTreeMap::new();
    for (hour, mut delta, mut cells) in deltas {
        let in_minutes = cells.iter().filter(|cell| cell.minute.is_some()).map(|cell| cell.rollup.count());
        delta.set_has_minutes(in_minutes.sum::<u64>() == delta.count());
        hours.push((hour, delta));
        cells.sort_by(|one, other| (&one.route, one.minute).cmp(&(&other.route, other.minute)));
        let mut app_minutes = Vec::new();
        for of_route in cells.chunk_by_mut(|one, next| one.route == next.route) {
            let route = of_route[0].route.clone();
            if route.is_some() {
                let mut sum = Rollup::default();
                of_route.iter().for_each(|cell| sum.merge_whole(&cell.rollup, sketch));
                sum.set_has_minutes(of_route.iter().all(|cell| cell.minute.is_some()));
                route_hours.entry(Bucket::Day(hour.day()).series(app, route.as_ref())).or_default().push((hour, sum));
            }
            let mut route_minutes = Vec::new();
            for cell in of_route.iter_mut().filter(|_| hour >= minutes_from) {
                let Some(minute) = cell.minute.map(|minute| Hour(minute.into())) else { continue };
                if route.is_some() {
                    window(&mut app_minutes, minute).merge_whole(&cell.rollup, sketch);
                }
                // The last use of the cell, which saves a copy.
                match window(if route.is_some() { &mut route_minutes } else { &mut app_minutes }, minute) {
                    empty if empty.count() == 0 => *empty = std::mem::take(&mut cell.rollup),
                    sum => sum.merge_whole(&cell.rollup, sketch),
                }
            }
            if !route_minutes.is_empty() {
                minutes.push((Bucket::Minutes(hour).series(app, route.as_ref()), route_minutes));
            }
        }
        if !app_minutes.is_empty() {
            minutes.push((Bucket::Minutes(hour).series(app, None), app_minutes));
        }
    }
    let hours = (!hours.is_empty()).then(|| (Series::of_app(app), hours));
    hours.into_iter().chain(route_hours).chain(minutes).collect()
}

/// Returns the delta of a window, which is added if it is missing.
fn window(deltas: &mut Vec<(WindowNumber, Rollup)>, number: WindowNumber) -> &mut Rollup {
    let place = deltas.binary_search_by_key(&number, |(number, _)| *number).unwrap_or_else(|place| {
        deltas.insert(place, (number, Rollup::default()));
        place
    });
    &mut deltas[place].1
}
