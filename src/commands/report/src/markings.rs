//! Applies the [`Marking`] of each app to a run and its baselines, which decide together.

use super::run::{Run, merged};
use super::timeline::CHARTED_APPS_MAX;
use hourmark_model::domain::{Marking, SketchConfig};
use std::collections::BTreeMap;

/// The apps of the runs must have been [aligned](super::matching::align).
pub fn apply_markings(run: &mut Run, baselines: &mut [Run], sketch: &SketchConfig) {
    let runs = Vec::from_iter(std::iter::once(run).chain(baselines));
    let markings = Vec::from_iter(runs.iter().map(|run| markings_of(run, &runs)));
    for (run, markings) in runs.into_iter().zip(markings) {
        if markings.contains(&Marking::OnlyFailures) {
            apply_to_apps(run, &markings, sketch);
            apply_to_totals(run, &markings, sketch);
            apply_to_steps(run, &markings, sketch);
        }
    }
}

/// Returns the markings in the order of the run's apps. The successes of another run do not undo what a run shows by itself.
fn markings_of(run: &Run, all: &[&mut Run]) -> Vec<Marking> {
    let together = |name: &str| Marking::of(all.iter().filter_map(|run| Some(&run.apps.get(name)?.rollup)));
    run.apps.iter().map(|(name, app)| Marking::of([&app.rollup]).max(together(name))).collect()
}

fn apply_to_apps(run: &mut Run, markings: &[Marking], sketch: &SketchConfig) {
    for (app, marking) in run.apps.values_mut().zip(markings) {
        let parts = app.routes.values_mut().chain(app.periods.values_mut().flatten());
        parts.chain([&mut app.rollup]).for_each(|rollup| marking.apply(rollup, sketch));
    }
}

fn apply_to_totals(run: &mut Run, markings: &[Marking], sketch: &SketchConfig) {
    run.total = merged(run.apps.values().map(|app| &app.rollup), sketch);
    let shared = markings.iter().copied().min().unwrap_or_default();
    for (place, total) in run.periods.iter_mut().enumerate() {
        let of_apps = merged(run.apps.values().filter_map(|app| app.periods.get("")?.get(place)), sketch);
        // In a run with very many series, some have no periods of their own.
        if of_apps.count() == total.count() {
            *total = of_apps;
        } else {
            shared.apply(total, sketch);
        }
    }
}

/// The apps from [`CHARTED_APPS_MAX`] on share one rollup in each step.
fn apply_to_steps(run: &mut Run, markings: &[Marking], sketch: &SketchConfig) {
    let mut by_number = BTreeMap::new();
    for (app, &marking) in run.apps.values().zip(markings) {
        for &number in &app.numbers {
            let known = by_number.entry(number.min(CHARTED_APPS_MAX)).or_insert(marking);
            *known = marking.min(*known);
        }
    }
    for (number, marking) in by_number {
        let rollups = run.steps.rollups.iter_mut().filter_map(|(_, rollups)| rollups.get_mut(number));
        rollups.for_each(|rollup| marking.apply(rollup, sketch));
    }
}
