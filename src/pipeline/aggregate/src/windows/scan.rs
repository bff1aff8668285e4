//! A page of a scan, read from the open cells of a table. Pure.

use super::breakdown::Breakdown;
use super::cells::{CellKey, WindowKey};
use super::open_apps::{OpenApp, OpenApps};
use hourmark_model::domain::{Hour, SketchConfig};
use hourmark_model::segment::SeriesParts;
use hourmark_scan::{Collector, Cursor, SeriesPage, SeriesSelection, group_name};
use std::collections::BTreeSet;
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
    let apart = if selection.labels.is_combined() { find_apart(collector, app, selection) } else { BTreeSet::new() };
    let is_in_time = |key: CellKey| selection.has_hour(key.window().hour()) && !apart.contains(&key.window().hour());
    let last_group = selection.last_route(&app.id).map(|group| group.as_str().as_bytes());
    // The group, the window and the index in `rollups` of each cell. A cell can be in several groups.
    let mut grouped = Vec::new();
    let mut rollups = Vec::new();
    for (index, breakdown) in app.breakdowns().enumerate() {
        if selection.needs_breakdowns() {
            let is_overflow = by_series(breakdown, |series| selection.is_overflow(series));
            if breakdown.keys().any(|key| is_overflow(key) && is_in_time(key)) {
                collector.note_overflow();
            }
        }
        // The first breakdown alone has all events of the app.
        let is_filtered = selection.is_filtered();
        if last_group.is_none() && (index == 0 || is_filtered) {
            let is_selected = is_filtered.then(|| by_series(breakdown, |series| selection.selects(series)));
            let is_wanted = |key| is_selected.as_ref().is_none_or(|is_selected| is_selected(key)) && is_in_time(key);
            for (key, rollup) in breakdown.cells(|key| is_wanted(key).then(|| CellKey::new(window_of(key), 0)), config)
            {
                collector.add_window(&app.id, None, &key.window().minutes(), &rollup);
            }
        }
        if selection.has_groups() {
            let groups = |series| selection.groups_of(series).filter(|group| Some(*group) > last_group);
            let has_group = by_series(breakdown, |series| groups(series).next().is_some());
            let is_on_page = |key| has_group(key) && is_in_time(key);
            let cells =
                breakdown.cells(|key| is_on_page(key).then(|| CellKey::new(window_of(key), key.series())), config);
            for (key, rollup) in cells {
                let series = breakdown.series.parts(key.series());
                grouped.extend(groups(series).map(|group| (group, key.window(), rollups.len())));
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

/// Notes the hours in which an app has a label of the selected combination apart. Returns all its hours that must be left out.
fn find_apart(collector: &mut Collector<'_>, app: &OpenApp, selection: &SeriesSelection) -> BTreeSet<Hour> {
    if let Some(labels) = &app.by_label {
        let is_apart = by_series(labels, |series| selection.apart_in(series).next().is_some());
        let apart = labels.keys().filter(|key| is_apart(*key)).map(|key| (key.window().hour(), key.series()));
        for (hour, series) in BTreeSet::from_iter(apart).into_iter().filter(|(hour, _)| selection.has_hour(*hour)) {
            for name in selection.apart_in(labels.series.parts(series)) {
                collector.note_apart(&app.id, hour.day(), name, 1 << (hour.0 - hour.day().0));
            }
        }
    }
    let mut hours = BTreeSet::from_iter(app.filled_hours());
    hours.retain(|hour| collector.apart_hours(&app.id, hour.day()) >> (hour.0 - hour.day().0) & 1 == 1);
    hours
}

/// Evaluates a condition once for each series, and returns it as a condition on cells.
fn by_series<'a>(breakdown: &'a Breakdown, holds: impl Fn(SeriesParts<'a>) -> bool) -> impl Fn(CellKey) -> bool {
    let all = Vec::from_iter((0..breakdown.series.count() as u32).map(|number| holds(breakdown.series.parts(number))));
    move |key| all[key.series() as usize]
}
