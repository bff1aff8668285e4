//! A page of a scan, read from the open cells of a table. Pure.

use super::cells::{CellKey, WindowKey};
use super::open_apps::{OpenApp, OpenApps};
use hourmark_model::domain::SketchConfig;
use hourmark_scan::{Collector, Cursor, SeriesPage, SeriesSelection, group_name};
use std::ops::{Bound, RangeBounds};

/// Returns the selected page. It ends between apps: a table is small enough for all groups of one.
pub fn page(apps: &OpenApps, selection: &SeriesSelection, config: &SketchConfig) -> SeriesPage {
    let filter = &selection.apps;
    let names = (selection.first_name(), Bound::Unbounded);
    let is_on_page = |app: &&OpenApp| RangeBounds::<str>::contains(&names, app.id.as_str());
    let apps = match filter.is_prefix {
        true => apps.first(names.0, &filter.text, selection.reads_max.saturating_add(1)),
        false => apps.find(&filter.text).filter(is_on_page).into_iter().collect(),
    };
    let mut collector = Collector::new(selection, config);
    let needs_minutes = selection.cuts_hours();
    let window_of = |key: CellKey| if needs_minutes { key.window() } else { key.window().at_start() };
    for (place, app) in apps.iter().enumerate() {
        // Apps that are not wanted count towards the limit too: aggregation waits for this.
        collector.count_reads(1);
        let is_in_time = |(first, last)| selection.next_hour(first).is_some_and(|hour| hour <= last);
        if filter.has(app.id.as_str()) && app.span().is_some_and(is_in_time) {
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
    let is_in_time = |key: CellKey| selection.has_hour(key.window().hour());
    let last_group = selection.last_route(&app.id).map(|group| group.as_str().as_bytes());
    // The group, the window and the index in `rollups` of each cell. A cell can be in two groups.
    let mut grouped = Vec::new();
    let mut rollups = Vec::new();
    for (index, breakdown) in app.breakdowns().enumerate() {
        let parts = |key: CellKey| breakdown.series.parts(key.series());
        if selection.needs_breakdowns()
            && breakdown.keys().any(|key| selection.is_overflow(parts(key)) && is_in_time(key))
        {
            collector.note_overflow();
        }
        // The first breakdown alone has all events of the app.
        let is_filtered = selection.is_filtered();
        if last_group.is_none() && (index == 0 || is_filtered) {
            let is_wanted = |key| (!is_filtered || selection.selects(parts(key))) && is_in_time(key);
            for (key, rollup) in breakdown.cells(|key| is_wanted(key).then(|| CellKey::new(window_of(key), 0)), config)
            {
                collector.add_window(&app.id, None, &key.window().minutes(), &rollup);
            }
        }
        if selection.has_groups() {
            let groups = |key| selection.groups_of(parts(key)).filter(|group| Some(*group) > last_group);
            let is_on_page = |key| groups(key).next().is_some() && is_in_time(key);
            let cells =
                breakdown.cells(|key| is_on_page(key).then(|| CellKey::new(window_of(key), key.series())), config);
            for (key, rollup) in cells {
                grouped.extend(groups(key).map(|group| (group, key.window(), rollups.len())));
                rollups.push(rollup);
            }
        }
    }
    grouped.sort_by_key(|(group, ..)| *group);
    for cells in grouped.chunk_by(|one, next| one.0 == next.0) {
        let group = group_name(cells[0].0);
        for (_, window, index) in cells {
            collector.add_window(&app.id, Some(&group), &window.minutes(), &rollups[*index]);
        }
    }
}
