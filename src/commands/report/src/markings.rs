//! Applies the [`Marking`] of each app to the rollups of a run, before they are merged.

use super::catalog::Catalog;
use super::timeline::{CHARTED_APPS_MAX, Steps, TIMED_SERIES_MAX};
use hourmark_model::domain::{EventTime, Marking, Rollup, SketchConfig};
use std::collections::BTreeMap;

/// `of_series` and each of the `periods` have rollups by the number of the series.
pub fn apply_markings(
    catalog: &Catalog,
    of_series: &mut [Rollup],
    periods: &mut [(EventTime, Vec<Rollup>)],
    steps: &mut Steps,
    sketch: &SketchConfig,
) {
    let mut apps = BTreeMap::<usize, Marking>::new();
    for (series, rollup) in catalog.series().iter().zip(&*of_series) {
        let marking = apps.entry(series.app_number).or_default();
        *marking = Marking::of([rollup]).max(*marking);
    }
    let by_series =
        || catalog.series().iter().filter_map(|series| Some((series.number, *apps.get(&series.app_number)?)));
    by_series().for_each(|(number, marking)| marking.apply(&mut of_series[number], sketch));
    apply_over_time(by_series(), TIMED_SERIES_MAX, periods, sketch);
    apply_over_time(
        apps.iter().map(|(number, marking)| (*number, *marking)),
        CHARTED_APPS_MAX,
        &mut steps.rollups,
        sketch,
    );
}

/// The numbers from `shared` on have one rollup together, which changes only if they agree.
fn apply_over_time(
    markings: impl Iterator<Item = (usize, Marking)>,
    shared: usize,
    steps: &mut [(EventTime, Vec<Rollup>)],
    sketch: &SketchConfig,
) {
    let mut by_number = BTreeMap::new();
    for (number, marking) in markings {
        let known = by_number.entry(number.min(shared)).or_insert(marking);
        if *known != marking {
            *known = Marking::Nothing;
        }
    }
    for (number, marking) in by_number {
        let rollups = steps.iter_mut().filter_map(|(_, rollups)| rollups.get_mut(number));
        rollups.for_each(|rollup| marking.apply(rollup, sketch));
    }
}
