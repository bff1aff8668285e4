//! Treats two versions of an app in a cluster as a run and its baseline, for `hourmark compare`.

use super::activity::Activity;
use super::condition::Condition;
use super::run::{App, Run};
use super::timeline::Steps;
use super::verdict::{self, Format};
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, SketchConfig};
use hourmark_query::versions::{EncodedRollup, VersionPair, VersionRollups};
use std::collections::BTreeMap;

/// Prints the report of two versions, and checks the conditions. Fails with [`Exit::NotFound`] if a version has no events.
pub fn compare_versions(pair: VersionPair, conditions: &[Condition], format: Option<Format>) -> Outcome {
    let sketch =
        SketchConfig::new(pair.relative_accuracy).ok_or_else(|| unreadable("unsupported relative accuracy"))?;
    let run = run_of(&pair.app_id, pair.current)?;
    let baseline = run_of(&pair.app_id, pair.baseline)?;
    verdict::conclude(&verdict::print(&run, Some(&baseline), conditions, format, &sketch)?)
}

fn run_of(app_id: &str, rollups: VersionRollups) -> Result<Run, Failure> {
    let VersionRollups { version, total, routes, windows_ms, .. } = rollups;
    let mut activity = Activity::default();
    for window in windows_ms {
        // The times within a window are unknown, so no part of it counts as a pause.
        activity.add(EventTime(window.end));
        window.step_by(MS_PER_MINUTE as usize).for_each(|ms| activity.add(EventTime(ms)));
    }
    let Some((EncodedRollup(total), (first, end))) = total.zip(activity.ends()) else {
        return Err(Failure::new(Exit::NotFound, format!("no events for version {version:?} of app {app_id:?}")));
    };
    let routes = routes.into_iter().map(|(route, rollup)| (route, rollup.0)).collect();
    Ok(Run {
        files: vec![format!("version:{version}")],
        first,
        last: EventTime(end.0.saturating_sub(1)),
        active_ms: activity.active_ms(total.events()),
        apps: BTreeMap::from([(app_id.to_owned(), App { rollup: total.clone(), routes, ..App::default() })]),
        total,
        steps: Steps::default(),
        omits_failures: false,
        mismatch_advice: "Check that both versions use the same route names, or use a longer time range.",
    })
}
