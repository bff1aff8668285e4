//! The JSON response that compares two groups. Pure.

use super::rollups::{GroupPair, GroupRollups};
use crate::judge::Judge;
use crate::noise::Noise;
use crate::request::measures::Measures;
use crate::response::AsOf;
use crate::response::body::{Csv, FIXED_COLUMNS, Tabular};
use crate::route_mix::RouteMix;
use crate::scan::accumulator::Criterion;
use crate::significance::Threshold;
use hourmark_model::domain::{Quantile, SketchConfig, Statistic};
use hourmark_result_rows::{
    Caveats, Cell, Comparison, Judgement, Measured, Row, Times, UndecidedReason, Value, Verdict, unflatten,
};
use serde::{Deserialize, Deserializer, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use utoipa::ToSchema;

/// Two groups of an app's events. The descriptions of its fields call each group a version, which is the usual case.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct CompareResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The app.
    pub app_id: String,
    /// The new version, or the new value of `group_by`. With `at`, it is `since` and a time.
    pub version: String,
    /// What it is compared with. With `at`, it is `before` and a time.
    pub baseline: String,
    /// The label whose values are compared. Present without `at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub group_by: Option<String>,
    /// Present with `at`: that moment, in UTC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime)]
    pub at: Option<String>,
    /// Present and true if a label other than `version` selects the events. Routes are not stored with it, so `routes` is empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_routes: bool,
    /// Whether the versions ran at the same time. `verdicts` and `significant` then compare them minute by minute, and ignore the
    /// baseline's other events.
    pub side_by_side: bool,
    /// The verdict on the new version: `worse` or else `better` if that is the verdict on the total or on any route, and otherwise the
    /// verdict on the total. Null unless both versions have events.
    pub verdict: Option<Verdict>,
    /// Present if missing requests or unknown outcomes could overturn the verdict on the total, or make a route worse. `verdict` is then
    /// `undecided_few_requests`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
    /// All events of the two versions, including those without a route. For `verdicts` and `significant`, the baseline is weighted to
    /// the new version's mix of routes. The other fields are not weighted.
    pub total: ComparedVersions,
    /// The routes of either version. Those with the most events in the new version come first.
    pub routes: Vec<ComparedRoute>,
    /// Whether some events of the app count in `(other)` instead of their route or version.
    pub overflowed: bool,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// One route in two versions.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct ComparedRoute {
    /// The route.
    pub route: String,
    /// Its statistics.
    #[serde(flatten)]
    pub versions: ComparedVersions,
}

/// The statistics of two versions, and their differences.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ComparedVersions {
    /// The new version, or null if it has no events.
    pub current: Option<Measured>,
    /// The baseline, or null if it has no events.
    pub baseline: Option<Measured>,
    /// The changes from the baseline, each tested by itself. Null unless both versions have events.
    pub change: Option<Comparison>,
    /// How the new version compares. The more routes are compared, the more evidence each route needs. Null unless both versions have
    /// events.
    pub verdicts: Option<Verdicts>,
    /// Those of the `verdicts` on the error rate and the percentiles that are `worse` or `better`.
    pub significant: Differences,
}

/// The verdicts on the statistics of a new version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = VersionVerdicts)]
pub struct Verdicts {
    /// All statistics together: the first of their verdicts in the order of the type's values. One with an `undecided_reason`
    /// comes right after `worse`.
    pub overall: Verdict,
    /// The error rate. Null unless both versions have events with an outcome.
    pub errors: Option<Verdict>,
    /// The average.
    pub average: Verdict,
    /// The median.
    pub median: Verdict,
    /// The 95th percentile.
    pub p95: Verdict,
    /// The 99th percentile.
    pub p99: Verdict,
    /// Present if missing requests or unknown outcomes leave any of these verdicts `undecided_few_requests`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
}

/// How the new version differs. A statistic is null if it is the same, is undecided, or cannot be compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = Verdicts)]
pub struct Differences {
    /// The error rate.
    pub errors: Option<Difference>,
    /// The median.
    pub median: Option<Difference>,
    /// The 95th percentile.
    pub p95: Option<Difference>,
    /// The 99th percentile.
    pub p99: Option<Difference>,
}

/// Whether a statistic is higher (`worse`) or lower (`better`) in the new version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = Verdict)]
pub enum Difference {
    /// It is higher.
    Worse,
    /// It is lower.
    Better,
}

/// A row of the CSV, which has the total and the routes of the new version.
#[derive(Serialize)]
struct Line<'a> {
    route: Option<&'a str>,
    current: &'a Measured,
    baseline: Option<&'a Measured>,
    verdicts: Option<Verdicts>,
}

impl CompareResponse {
    /// Compares two groups.
    pub fn new(pair: GroupPair, measures: &Measures, sketch: &SketchConfig) -> CompareResponse {
        let stretch_periods = pair.stretch_periods();
        let GroupPair { app_id, group_by, at, lacks_routes, times, caveats, current, baseline, concurrent, .. } = pair;
        // The times before and after a moment can differ in length, which is no change of the traffic.
        let span_ratio =
            if at.is_some() { current.active_ms() as f64 / baseline.active_ms().max(1) as f64 } else { 1.0 };
        let tested = concurrent.as_ref().unwrap_or(&baseline);
        // Also returns what a route adds to the verdict on the whole version.
        let compare = |route: &str, threshold: Threshold, mix: Option<&RouteMix<'_>>| {
            let before = baseline.row(route);
            let now = current.row(route);
            let change = before.zip(now).map(|(before, now)| {
                let noise = Noise { stretch_periods, ..Noise::between(before, now, Threshold::SINGLE, sketch) };
                measures.compare(Judge::new(before.0, &noise, [baseline.missing, current.missing]), span_ratio)
            });
            let paired = concurrent.as_ref().and_then(|concurrent| concurrent.row(route));
            let missing = [paired.map_or(baseline.missing, |_| tested.missing), current.missing];
            let judged = paired.or(before).zip(now).and_then(|(before, now)| {
                let noise = Noise {
                    is_paired: paired.is_some(),
                    stretch_periods,
                    ..Noise::between(before, now, threshold, sketch)
                };
                let judge = Judge { mix, ..Judge::new(before.0, &noise, missing) };
                Verdicts::new(judge).map(|verdicts| (verdicts, verdicts.for_version(judge)))
            });
            let (verdicts, for_version) = judged.unzip();
            let versions = ComparedVersions {
                current: now.map(|now| measures.of(now.0)),
                baseline: before.map(|before| measures.of(before.0)),
                change,
                verdicts,
                significant: verdicts.map(Differences::of).unwrap_or_default(),
            };
            (versions, for_version.flatten())
        };
        let names: BTreeSet<&String> = current.routes.keys().chain(baseline.routes.keys()).collect();
        let threshold = Threshold::among(current.routes.len() + baseline.routes.len() - names.len());
        let mut routes = Vec::new();
        let mut of_routes = Vec::new();
        for route in names {
            let (versions, for_version) = compare(route, threshold, None);
            routes.push(ComparedRoute { route: route.clone(), versions });
            of_routes.extend(for_version);
        }
        routes.sort_by_key(|route| Reverse(route.versions.current.as_ref().map(|current| current.numbers.count)));
        let (total, _) = compare("", Threshold::SINGLE, route_mix(tested, &current, sketch).as_ref());
        let overall = Judgement::of_all(total.verdicts.map(Verdicts::judgement).into_iter().chain(of_routes));
        CompareResponse {
            verdict: overall.map(|overall| overall.verdict),
            undecided_reason: overall.and_then(|overall| overall.undecided_reason),
            times,
            app_id,
            version: current.version,
            baseline: baseline.version,
            group_by,
            at,
            lacks_routes,
            side_by_side: concurrent.is_some(),
            total,
            routes,
            overflowed: current.has_overflow || baseline.has_overflow,
            caveats,
            as_of: None,
        }
    }
}

impl<'de> Deserialize<'de> for ComparedRoute {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ComparedRoute, D::Error> {
        #[derive(Deserialize)]
        struct Name {
            route: String,
        }
        let (Name { route }, versions) = unflatten(deserializer)?;
        Ok(ComparedRoute { route, versions })
    }
}

impl Verdicts {
    /// Returns the verdict on all statistics together, with its reason.
    pub fn judgement(self) -> Judgement {
        let undecided_reason = self.undecided_reason.filter(|_| self.overall != Verdict::Worse);
        Judgement { verdict: self.overall, undecided_reason }
    }

    fn new(judge: Judge<'_>) -> Option<Verdicts> {
        let errors = judge.judgement(Criterion::ErrorRate);
        let average = judge.judgement(Criterion::Latency(Statistic::Average))?;
        let [median, p95, p99] = percentiles().map(|percentile| judge.judgement(percentile));
        let [median, p95, p99] = [median?, p95?, p99?];
        let all = errors.into_iter().chain([average, median, p95, p99]);
        let overall = judge.overall(all.clone())?;
        Some(Verdicts {
            overall: overall.verdict,
            errors: errors.map(|errors| errors.verdict),
            average: average.verdict,
            median: median.verdict,
            p95: p95.verdict,
            p99: p99.verdict,
            undecided_reason: all.chain([overall]).find_map(|one| one.undecided_reason),
        })
    }

    /// Returns what these verdicts on a route add to that on the whole version: a difference, or that the route may be worse.
    ///
    /// All losses of the app count against each route, so a few of them leave the averages of most routes undecided.
    fn for_version(self, judge: Judge<'_>) -> Option<Judgement> {
        if self.overall.is_difference() {
            return Some(self.judgement());
        }
        let mut bounded = std::iter::once(Criterion::ErrorRate).chain(percentiles());
        let reason = bounded.find_map(|criterion| judge.worsened_by(criterion))?;
        Some(Judgement::new(self.overall, Some(reason)))
    }
}

fn percentiles() -> [Criterion; 3] {
    [0.5, 0.95, 0.99].map(|q| Criterion::Latency(Statistic::Quantile(Quantile::new(q).expect("it is from 0 to 1"))))
}

impl Differences {
    fn of(Verdicts { errors, median, p95, p99, .. }: Verdicts) -> Differences {
        let difference = |verdict: Verdict| match verdict {
            Verdict::Worse => Some(Difference::Worse),
            Verdict::Better => Some(Difference::Better),
            _ => None,
        };
        let [median, p95, p99] = [median, p95, p99].map(difference);
        Differences { errors: errors.and_then(difference), median, p95, p99 }
    }
}

fn route_mix<'a>(before: &'a GroupRollups, now: &'a GroupRollups, sketch: &'a SketchConfig) -> Option<RouteMix<'a>> {
    let strata = |version: &'a GroupRollups| {
        Some((&version.total.as_ref()?.0, version.routes.iter().map(|(name, rollup)| (name, &rollup.0)).collect()))
    };
    RouteMix::new(strata(before)?, strata(now)?, sketch)
}

impl Tabular for CompareResponse {
    fn to_csv(&self) -> Csv {
        let routes = self.routes.iter().map(|route| (Some(route.route.as_str()), &route.versions));
        let lines = std::iter::once((None, &self.total)).chain(routes).filter_map(|(route, versions)| {
            Some(Line {
                route,
                current: versions.current.as_ref()?,
                baseline: versions.baseline.as_ref(),
                verdicts: versions.verdicts,
            })
        });
        let rows = Csv::of(&lines.collect::<Vec<_>>(), &["route", FIXED_COLUMNS]);
        Csv { overflowed: Some(self.overflowed), ..rows }.with_coverage(&self.caveats)
    }
}

impl Row for Line<'_> {
    fn cells(&self) -> Vec<Cell<'_>> {
        let mut cells =
            self.current.compared_cells(vec![Cell::nullable("route", self.route, Value::text)], self.baseline);
        cells.push(Cell::nullable("verdict", self.verdicts.map(|verdicts| verdicts.overall.name()), Value::text));
        cells
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pair::EncodedRollup;
    use crate::request::measures::MeasureParameters;
    use hourmark_model::domain::{Minute, NS_PER_MS, Outcome, ResponseTime, Rollup};
    use hourmark_result_rows::Missing;

    /// The total and each route have 1,000 events.
    fn version(routes: usize, errors: usize, ms: u64) -> GroupRollups {
        let mut rollup = Rollup::default();
        for (status, count) in [(200, 1000 - errors), (500, errors)] {
            let values = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), count);
            rollup.record_with(Outcome::new(Some(status), None), values, 0, &SketchConfig::default());
        }
        let routes = (0..routes).map(|route| (format!("/{route}"), EncodedRollup(rollup.clone()))).collect();
        GroupRollups { routes, total: Some(EncodedRollup(rollup)), ..GroupRollups::default() }
    }

    fn compare(baseline: GroupRollups, current: GroupRollups) -> CompareResponse {
        let sketch = SketchConfig::default();
        let times = Times::from(&(Minute(0)..Minute(1)));
        let pair = GroupPair::new("shop", times, [baseline, current], 0.01);
        CompareResponse::new(pair, &Measures::parse(None, &MeasureParameters::default(), &sketch).unwrap(), &sketch)
    }

    #[test]
    fn a_route_needs_more_evidence_among_many() {
        let worse = Some(Difference::Worse);
        for (routes, errors, expected) in [(1, 30, worse), (50, 30, None), (50, 60, worse)] {
            let response = compare(version(routes, 10, 100), version(routes, errors, 50));
            let verdicts = response.routes[0].versions.significant;
            assert_eq!((verdicts.errors, verdicts.median), (expected, Some(Difference::Better)), "{routes} {errors}");
            assert_eq!(response.total.significant.errors, worse);
        }
    }

    #[test]
    fn a_version_is_undecided_if_its_losses_could_make_one_route_worse() {
        let with_lost = |lost| {
            let mut large = version(1, 100, 100);
            let route = large.routes["/0"].0.clone();
            let total = &mut large.total.as_mut().unwrap().0;
            (0..999).for_each(|_| total.merge(&route, &SketchConfig::default()));
            GroupRollups { missing: Missing { lost, ..Missing::default() }, ..large }
        };
        for (lost, reason) in [(1, None), (100, Some(UndecidedReason::LostRequests))] {
            let response = compare(with_lost(0), with_lost(lost));
            assert_eq!((response.total.verdicts.unwrap().overall, response.undecided_reason), (Verdict::Same, reason));
        }
    }

    #[test]
    fn a_route_of_only_one_version_is_listed_without_a_verdict() {
        let removed = compare(version(2, 10, 100), version(1, 500, 900)).routes.remove(1).versions;
        assert!(removed.baseline.is_some());
        assert_eq!((removed.current, removed.change, removed.verdicts), (None, None, None));
        assert_eq!(removed.significant, Differences::default());
    }
}
