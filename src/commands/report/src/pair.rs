//! Treats two groups of an app's events in a cluster as a run and its baseline, for `hourmark compare`.

use super::activity::Activity;
use super::baseline::Baseline;
use super::condition::{Condition, Measure, Scope};
use super::run::{App, Run};
use super::timeline::Steps;
use super::verdict::{self, Format};
use hourmark_console::failure::{Exit, Failure, Outcome, unreadable};
use hourmark_model::domain::{EventTime, LabelName, MS_PER_MINUTE, SketchConfig, Statistic};
use hourmark_query::judge::{SHARE_REQUESTS_MIN, TAIL_REQUESTS_MIN};
use hourmark_query::pair::{EncodedRollup, GroupPair, GroupRollups};
use std::collections::BTreeMap;

/// Prints the report of two groups, and checks the conditions. Fails with [`Exit::NotFound`] if a group has no events.
pub fn compare_groups(mut pair: GroupPair, conditions: &[Condition], format: Option<Format>) -> Outcome {
    pair.mark_buckets();
    let sketch =
        SketchConfig::new(pair.relative_accuracy).ok_or_else(|| unreadable("unsupported relative accuracy"))?;
    let label = label_of(&pair).map(str::to_owned);
    let stretch_periods = pair.stretch_periods();
    let concurrent =
        pair.concurrent.map(|rollups| GroupRollups { windows_ms: pair.current.windows_ms.clone(), ..rollups });
    let has_selected_hours = pair.caveats.selected.is_some();
    let run_of = |rollups: GroupRollups| {
        // The hours that are left out are no pauses, however long the usual time between two events is.
        let active_ms = rollups.active_ms();
        let run = run_of(&pair.app_id, label.as_deref(), rollups);
        run.map(|run| if has_selected_hours { Run { active_ms, ..run } } else { run })
    };
    let lost_by_app = pair.caveats.coverage.as_ref().map(|coverage| coverage.lost);
    let run = Run { lost_by_app, ..run_of(pair.current)? };
    let mut baseline = Baseline::new(vec![run_of(pair.baseline)?], &sketch);
    baseline.stretch_periods = stretch_periods;
    baseline.concurrent = concurrent.map(run_of).transpose()?;
    verdict::conclude(&verdict::print(&run, Some(&baseline), conditions, None, format, &sketch)?)
}

/// Returns the label whose values a pair compares; `None` if it compares two times.
pub fn label_of(pair: &GroupPair) -> Option<&str> {
    pair.at.is_none().then(|| pair.group_by.as_deref().unwrap_or(LabelName::VERSION))
}

/// Says what a comparison still has to wait for; `None` if it has enough requests for its conditions.
///
/// It looks only at the numbers of requests. Checking the conditions again and again would give chance many tries to fail one.
pub fn awaited(pair: &GroupPair, conditions: &[Condition]) -> Option<String> {
    // The time before a moment gets no more requests.
    let groups = std::iter::once((&pair.current, false)).chain(pair.at.is_none().then_some((&pair.baseline, true)));
    for (group, is_baseline) in groups {
        let total = group.total.as_ref().map(|total| &total.0);
        let (requests, events) = total.map_or((0, 0), |total| (total.count(), total.events()));
        let own = conditions.iter().filter(|condition| condition.is_relative || !is_baseline);
        // Chance depends on the events that were received, whatever their weights.
        let needs =
            own.map(|one| (if one.measure == Measure::Count { requests } else { events }, one.requests_needed()));
        let least = (events, if conditions.is_empty() { SHARE_REQUESTS_MIN as u64 } else { 1 });
        let unmet = needs.chain([least]).filter(|(count, needed)| count < needed);
        if let Some((count, needed)) = unmet.max_by_key(|(_, needed)| *needed) {
            return Some(format!("{count} of {needed} requests {} have arrived", describe(label_of(pair), group)));
        }
    }
    (pair.current.missing.unread > 0).then(|| "a source has not read the latest requests".to_owned())
}

impl Condition {
    /// Returns whether it is about routes.
    pub fn has_routes(&self) -> bool {
        matches!(self.scope, Scope::Routes(_))
    }

    /// Returns the requests without which a verdict on its statistic is undecided, or without which it is true as a minimum of the count.
    fn requests_needed(&self) -> u64 {
        let needed = match self.measure {
            Measure::Time(Statistic::Quantile(quantile)) => {
                let tail = quantile.value().min(1.0 - quantile.value());
                if tail > 0.0 { (TAIL_REQUESTS_MIN / tail).round() } else { 1.0 }
            }
            Measure::Time(_) | Measure::ErrorRate | Measure::ErrorCount => SHARE_REQUESTS_MIN,
            Measure::Count if !self.is_relative && self.direction() < 0.0 => {
                self.limit + f64::from((self.is_true)(&self.limit, &self.limit))
            }
            Measure::Count | Measure::Rate => 1.0,
        };
        needed as u64
    }
}

/// Returns words that follow "events" and name a group.
fn describe(label: Option<&str>, group: &GroupRollups) -> String {
    label.map_or_else(|| group.version.clone(), |label| format!("for {label} {:?}", group.version))
}

/// Fails with [`Exit::NotFound`] if the group has no events.
pub fn run_of(app_id: &str, label: Option<&str>, rollups: GroupRollups) -> Result<Run, Failure> {
    let known = if rollups.missing.has_labels_apart { "known " } else { "" };
    let no_events = format!("no {known}events {} of app {app_id:?}", describe(label, &rollups));
    let GroupRollups { version: name, total, routes, windows_ms, periods, missing, .. } = rollups;
    let mut activity = Activity::default();
    for window in windows_ms {
        // The times within a window are unknown, so no part of it counts as a pause.
        activity.add(EventTime(window.end));
        window.step_by(MS_PER_MINUTE as usize).for_each(|ms| activity.add(EventTime(ms)));
    }
    let Some((EncodedRollup(total), (first, end))) = total.zip(activity.ends()) else {
        return Err(Failure::new(Exit::NotFound, no_events));
    };
    let routes = routes.into_iter().map(|(route, rollup)| (route, rollup.0)).collect();
    let periods: BTreeMap<_, _> = periods.into_iter().map(|(route, periods)| (route, periods.0)).collect();
    Ok(Run {
        files: vec![match label {
            Some(label) => format!("{label}:{name}"),
            None => format!("events {name}"),
        }],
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
        mismatch_advice: "Check that both use the same route names, or use a longer time range.",
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::measures;
    use hourmark_model::domain::{self, Minute, NS_PER_MS, ResponseTime, Rollup};
    use hourmark_query::pair::{CompareResponse, Difference};
    use hourmark_result_rows::{Missing, Times};

    /// Each stratum is given as `(slow errors, requests)`. The first one has no route.
    fn version(strata: &[(usize, usize)]) -> GroupRollups {
        let sketch = SketchConfig::default();
        let mut version = GroupRollups::default();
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
        GroupRollups { total: Some(EncodedRollup(total)), ..version }
    }

    #[test]
    fn losses_count_against_a_mix_of_routes() {
        let sketch = SketchConfig::default();
        let run = |lost| {
            let missing = Missing { lost, ..Missing::default() };
            run_of("shop", None, GroupRollups { missing, ..version(&[(0, 5), (0, 5000), (0, 5000)]) }).unwrap()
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
            let run = run_of("shop", None, GroupRollups { missing, ..version(&[(0, requests)]) }).unwrap();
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
    fn a_comparison_waits_for_the_requests_that_its_conditions_need() {
        let awaited = |counts: [usize; 2], at: Option<&str>, conditions: &[&str]| {
            let times = Times::from(&(Minute(0)..Minute(1)));
            let pair = GroupPair::new("shop", times, counts.map(|count| version(&[(0, count)])), 0.01);
            let conditions = Vec::from_iter(conditions.iter().map(|text| text.parse().unwrap()));
            let text = awaited(&GroupPair { at: at.map(str::to_owned), ..pair }, &conditions)?;
            text.split(" requests").next().map(str::to_owned)
        };
        for (counts, at, conditions, expected) in [
            ([500, 99], None, &["p95>+20%"][..], Some("99 of 100")),
            ([500, 100], None, &["p95>+20%"], None),
            ([500, 100], None, &["p95>+20%", "errors>+1%"], Some("100 of 300")),
            ([500, 1000], None, &["p99>1s", "count<=1000"], Some("1000 of 1001")),
            ([5, 1000], None, &["count<1000"], None),
            ([5, 1000], None, &["p95>+20%"], Some("5 of 100")),
            ([5, 1000], Some("noon"), &["p95>+20%"], None),
            ([500, 299], None, &[], Some("299 of 300")),
        ] {
            assert_eq!(awaited(counts, at, conditions).as_deref(), expected, "{counts:?} {conditions:?}");
        }
    }

    #[test]
    fn a_comparison_waits_for_samples_and_not_for_their_weights() {
        let (sketch, weight) = (SketchConfig::default(), domain::Weight(100.try_into().unwrap()));
        let sample = Rollup::weighted(ResponseTime(NS_PER_MS), weight, domain::Outcome::UNKNOWN, false, &sketch);
        let mut total = Rollup::default();
        (0..10).for_each(|_| total.merge(&sample, &sketch));
        let sampled = GroupRollups { total: Some(EncodedRollup(total)), ..version(&[]) };
        let pair = GroupPair::new("shop", Times::from(&(Minute(0)..Minute(1))), [version(&[(0, 500)]), sampled], 0.01);
        let awaited = |condition: &str| awaited(&pair, &[condition.parse().unwrap()]);
        assert!(awaited("p95>+20%").unwrap().starts_with("10 of 100") && awaited("count<1000").is_none());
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
            let [baseline, run] = [&before, &now].map(|strata| run_of("shop", None, version(strata)).unwrap());
            let baseline = Baseline::new(vec![baseline], &sketch);
            for text in ["errors>+1%", "app:errors>+1%", "average>+10%", "p97>+10%"] {
                let evaluation = text.parse::<Condition>().unwrap().check(&run, Some(&baseline), &sketch);
                assert_eq!(evaluation.failed, is_worse, "{case}: {evaluation:?}");
            }
            let times = Times::from(&(Minute(0)..Minute(1)));
            let pair = GroupPair::new("shop", times, [version(&before), version(&now)], sketch.relative_accuracy());
            let verdicts = CompareResponse::new(pair, &measures(None, None, &sketch), &sketch).total.significant;
            assert_eq!(verdicts.errors, is_worse.then_some(Difference::Worse), "{case}");
            assert!(is_worse || verdicts.p95.is_none(), "{case}");
        }
    }
}
