//! A page of a scan, read from the open cells of a table. Pure.

use super::cells::{CellKey, WindowKey};
use super::open_apps::{OpenApp, OpenApps};
use hourmark_model::domain::{Route, SketchConfig};
use hourmark_scan::{Collector, Cursor, RouteFilter, SeriesPage, SeriesSelection};
use std::ops::{Bound, RangeBounds};

/// Returns the selected page. It ends between apps: a table is small enough for all routes of one.
pub fn page(apps: &OpenApps, selection: &SeriesSelection, config: &SketchConfig) -> SeriesPage {
    let filter = &selection.apps;
    let names = (selection.first_name(), Bound::Unbounded);
    let is_on_page = |app: &&OpenApp| RangeBounds::<str>::contains(&names, app.id.as_str());
    let apps = match filter.is_prefix {
        true => apps.first(names.0, &filter.text, selection.reads_max.saturating_add(1)),
        false => apps.find(&filter.text).filter(is_on_page).into_iter().collect(),
    };
    let mut collector = Collector::new(selection, config);
    let needs_minutes = selection.periods.cut_hours();
    let window_of = |key: CellKey| if needs_minutes { key.window() } else { key.window().at_start() };
    for (place, app) in apps.iter().enumerate() {
        // Apps that are not wanted count towards the limit too: aggregation waits for this.
        collector.count_reads(1);
        if filter.has(app.id.as_str()) {
            add_app(&mut collector, app, selection, window_of, config);
        }
        if collector.is_full() && place + 1 < apps.len() {
            return collector.finish(Some(Cursor::after_app(app.id.clone())));
        }
    }
    collector.finish(None)
}

/// `window_of`: the window in which the events of a cell are merged before they are added to periods.
fn add_app(
    collector: &mut Collector<'_>,
    app: &OpenApp,
    selection: &SeriesSelection,
    window_of: impl Fn(CellKey) -> WindowKey,
    config: &SketchConfig,
) {
    let route_of = |key: CellKey| app.routes.get(key.route());
    let is_in_time = |key: CellKey| selection.periods.has_hour(key.window().hour());
    let is_overflow = |key| route_of(key).is_some_and(|route| route.as_str() == Route::OTHER) && is_in_time(key);
    if selection.routes != RouteFilter::Merged && app.keys().any(is_overflow) {
        collector.note_overflow();
    }
    let is_wanted = |key| match &selection.routes {
        RouteFilter::One(route) => route_of(key) == Some(route) && is_in_time(key),
        RouteFilter::Merged | RouteFilter::Each => is_in_time(key),
    };
    let last_route = selection.last_route(&app.id);
    if last_route.is_none() {
        let cells = app.cells(|key| is_wanted(key).then(|| CellKey::new(window_of(key), 0)), config);
        cells.iter().for_each(|(key, rollup)| collector.add_window(&app.id, None, &key.window().minutes(), rollup));
    }
    if selection.routes == RouteFilter::Each {
        let is_on_page = |key| is_wanted(key) && route_of(key) > last_route;
        let mut cells = app.cells(|key| is_on_page(key).then(|| CellKey::new(window_of(key), key.route())), config);
        cells.sort_by_key(|(key, _)| route_of(*key));
        for (key, rollup) in &cells {
            collector.add_window(&app.id, route_of(*key), &key.window().minutes(), rollup);
        }
    }
}
