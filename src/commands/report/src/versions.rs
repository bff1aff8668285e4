//! Treats two versions of an app in a cluster as a run and its baseline, for `hourmark compare`.

use super::activity::Activity;
use super::baseline::Baseline;
use super::condition::Condition;
use super::run::{App, Run};
use super::timeline::Steps;
use super::verdict::{self, Format};
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, SketchConfig};
use hourmark_query::versions::{EncodedRollup, VersionPair, VersionRollups};
use std::collections::BTreeMap;

/// Prints the report of two versions, and checks the conditions. Fails with [`Exit::NotFound`] if a version has no events.
pub fn compare_versions(mut pair: VersionPair, conditions: &[Condition], format: Option<Format>) -> Outcome {
    pair.mark_buckets();
    let sketch =
        SketchConfig::new(pair.relative_accuracy).ok_or_else(|| unreadable("unsupported relative accuracy"))?;
    let concurrent =
        pair.concurrent.map(|rollups| VersionRollups { windows_ms: pair.current.windows_ms.clone(), ..rollups });
    let has_selected_hours = pair.caveats.selected.is_some();
    let run_of = |app_id: &str, rollups: VersionRollups| {
        // The hours that are left out are no pauses, however long the usual time between two events is.
        let windows_ms = rollups.windows_ms.iter().map(|window| window.end - window.start).sum();
        run_of(app_id, rollups).map(|run| if has_selected_hours { Run { active_ms: windows_ms, ..run } } else { run })
    };
    let lost_by_app = pair.caveats.coverage.as_ref().map(|coverage| coverage.lost);
    let run = Run { lost_by_app, ..run_of(&pair.app_id, pair.current)? };
    let mut baseline = Baseline::new(vec![run_of(&pair.app_id, pair.baseline)?], &sketch);
    baseline.concurrent = concurrent.map(|rollups| run_of(&pair.app_id, rollups)).transpose()?;
    verdict::conclude(&verdict::print(&run, Some(&baseline), conditions, None, format, &sketch)?)
}

/// Fails with [`Exit::NotFound`] if the version has no events.
pub fn run_of(app_id: &str, rollups: VersionRollups) -> Result<Run, Failure> {
    let VersionRollups { version, total, routes, windows_ms, periods, missing, .. } = rollups;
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
    let periods: BTreeMap<_, _> = periods.into_iter().map(|(route, periods)| (route, periods.0)).collect();
    Ok(Run {
        files: vec![format!("version:{version}")],
        first,
        last: EventTime(end.0.saturating_sub(1)),
        zone: None,
        active_ms: activity.active_ms(total.events()),
        periods: periods.get("").cloned().unwrap_or_default(),
        apps: BTreeMap::from([(app_id.to_owned(), App { rollup: total.clone(), routes, periods, ..App::default() })]),
        total,
        steps: Steps::default(),
        omits_failures: false,
        missing,
        lost_by_app: None,
        examples: None,
        is_version: true,
        mismatch_advice: "Check that both versions use the same route names, or use a longer time range.",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::measures;
    use hourmark_model::domain::{self, Minute, NS_PER_MS, ResponseTime, Rollup};
    use hourmark_query::versions::{CompareResponse, Difference};
    use hourmark_result_rows::{Caveats, Missing, Times};

    /// Each stratum is given as `(slow errors, requests)`. The first one has no route.
    fn version(strata: &[(usize, usize)]) -> VersionRollups {
        let sketch = SketchConfig::default();
        let mut version = VersionRollups::default();
        let mut total = Rollup::default();
        for (route, &(errors, requests)) in strata.iter().enumerate() {
            let mut rollup = Rollup::default();
            for (status, ms, count) in [(200, 10, requests - errors), (500, 900, errors)] {
                let values = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), count);
                rollup.record_with(domain::Outcome::new(Some(status), None), values, 0, &sketch);
            }
            total.merge(&rollup, &sketch);
            if route > 0 {
                version.routes.insert(format!("/{route}"), EncodedRollup(rollup));
            }
        }
        version.windows_ms.push(0..MS_PER_MINUTE);
        VersionRollups { total: Some(EncodedRollup(total)), ..version }
    }

    #[test]
    fn losses_count_against_a_mix_of_routes() {
        let sketch = SketchConfig::default();
        let run = |lost| {
            let missing = Missing { lost, ..Missing::default() };
            run_of("shop", VersionRollups { missing, ..version(&[(0, 5), (0, 5000), (0, 5000)]) }).unwrap()
        };
        let baseline = Baseline::new(vec![run(1)], &sketch);
        for text in ["errors>+1%", "average>+20%", "p95>+20%"] {
            let check = |lost| text.parse::<Condition>().unwrap().check(&run(lost), Some(&baseline), &sketch);
            assert!(!check(1).failed, "{:?}", check(1));
            assert_eq!(check(1000).reasons, ["cannot be checked, because 1001 lost requests could make it true"]);
        }
    }

    /// Returns why a condition fails for two equal versions, if the losses of their app count against both.
    fn reasons(condition: &str, requests: usize, lost: u64) -> Vec<String> {
        let sketch = SketchConfig::default();
        let run = || {
            let missing = Missing { lost, ..Missing::default() };
            let run = run_of("shop", VersionRollups { missing, ..version(&[(0, requests)]) }).unwrap();
            Run { lost_by_app: Some(lost), ..run }
        };
        condition
            .parse::<Condition>()
            .unwrap()
            .check(&run(), Some(&Baseline::new(vec![run()], &sketch)), &sketch)
            .reasons
    }

    #[test]
    fn chance_does_not_excuse_what_losses_could_do_and_each_loss_is_named_once() {
        assert_eq!(reasons("p95>+10%", 940, 60), ["cannot be checked, because 60 lost requests could make it true"]);
        assert!(reasons("p95>+10%", 990, 10).is_empty());
    }

    #[test]
    fn rare_losses_leave_the_average_decided() {
        assert!(reasons("average>+10%", 20_000, 2).is_empty());
        assert!(!reasons("average>+10%", 20_000, 10).is_empty());
    }

    #[test]
    fn the_mix_of_routes_neither_hides_nor_causes_a_regression() {
        let sketch = SketchConfig::default();
        for (case, before, now, is_worse) in [
            ("hidden", vec![(0, 0), (0, 1000), (100, 1000)], vec![(0, 0), (38, 950), (5, 50)], true),
            ("only the mix", vec![(0, 0), (0, 1800), (20, 200)], vec![(0, 0), (0, 200), (80, 800)], false),
            ("new route", vec![(0, 0), (0, 1000)], vec![(0, 0), (0, 500), (100, 100)], true),
            ("no route", vec![(0, 1000), (100, 1000)], vec![(38, 950), (5, 50)], true),
            ("rare in the baseline", vec![(0, 10_000), (0, 5)], vec![(0, 500), (50, 500)], false),
            ("small rise everywhere", vec![(2, 100); 100], vec![(4, 100); 100], true),
            ("noise", [(1, 100), (4, 100)].repeat(50), [(4, 95), (1, 95)].repeat(50), false),
        ] {
            let [baseline, run] = [&before, &now].map(|strata| run_of("shop", version(strata)).unwrap());
            let baseline = Baseline::new(vec![baseline], &sketch);
            for text in ["errors>+1%", "app:errors>+1%", "average>+10%", "p97>+10%"] {
                let evaluation = text.parse::<Condition>().unwrap().check(&run, Some(&baseline), &sketch);
                assert_eq!(evaluation.failed, is_worse, "{case}: {evaluation:?}");
            }
            let pair = VersionPair {
                buckets: None,
                app_id: "shop".into(),
                times: Times::from(&(Minute(0)..Minute(1))),
                caveats: Caveats::default(),
                relative_accuracy: sketch.relative_accuracy(),
                current: version(&now),
                baseline: version(&before),
                concurrent: None,
            };
            let verdicts = CompareResponse::new(pair, &measures(None, None, &sketch), &sketch).total.significant;
            assert_eq!(verdicts.errors, is_worse.then_some(Difference::Worse), "{case}");
            assert!(is_worse || verdicts.p95.is_none(), "{case}");
        }
    }
}
