//! The JSON response that compares two versions. Pure.

use super::mix::{Expected, RouteMix};
use super::rollups::{VersionPair, VersionRollups};
use crate::noise::Noise;
use crate::request::measures::Measures;
use crate::response::AsOf;
use crate::response::body::{Csv, FIXED_COLUMNS, Tabular};
use crate::scan::accumulator::Criterion;
use crate::significance::Threshold;
use hourmark_model::domain::{Quantile, SketchConfig, Statistic};
use hourmark_table::{Cell, Comparison, Cut, Measured, Row, Times, Value};
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use utoipa::ToSchema;

/// Two versions of an app in the same time range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct CompareResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The app.
    pub app_id: String,
    /// The new version.
    pub version: String,
    /// The version that it is compared with.
    pub baseline: String,
    /// Whether the versions ran at the same time. `significant` then compares them minute by minute, and ignores the baseline's other
    /// events.
    pub side_by_side: bool,
    /// All events of the two versions, including those without a route. For `significant`, the baseline is weighted to the new
    /// version's mix of routes. The other fields are not weighted.
    pub total: ComparedVersions,
    /// The routes of either version. Those with the most events in the new version come first.
    pub routes: Vec<ComparedRoute>,
    /// Whether some events of the app count in `(other)` instead of their route or version.
    pub overflowed: bool,
    /// Present if the time range was rounded to whole windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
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
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct ComparedVersions {
    /// The new version, or null if it has no events.
    pub current: Option<Measured>,
    /// The baseline, or null if it has no events.
    pub baseline: Option<Measured>,
    /// The changes from the baseline, each tested by itself. Null unless both versions have events.
    pub change: Option<Comparison>,
    /// The differences that are beyond chance. The more routes are compared, the more evidence each route needs.
    pub significant: Verdicts,
}

/// How the new version differs. A statistic is null if chance can explain its difference, or if it cannot be compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, ToSchema)]
pub struct Verdicts {
    /// The error rate.
    pub errors: Option<Verdict>,
    /// The median.
    pub median: Option<Verdict>,
    /// The 95th percentile.
    pub p95: Option<Verdict>,
    /// The 99th percentile.
    pub p99: Option<Verdict>,
}

/// Whether a statistic is higher (`worse`) or lower (`better`) in the new version.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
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
}

impl CompareResponse {
    /// Compares two versions.
    pub fn new(pair: VersionPair, measures: &Measures, sketch: &SketchConfig) -> CompareResponse {
        let VersionPair { app_id, times, cut, current, baseline, concurrent, .. } = pair;
        let tested = concurrent.as_ref().unwrap_or(&baseline);
        let compare = |route: &str, threshold: Threshold, mix: Option<&RouteMix<'_>>| {
            let before = baseline.row(route);
            let now = current.row(route);
            let change = before.zip(now).map(|(before, now)| {
                measures.compare_beyond(&Noise::between(before, now, Threshold::SINGLE, sketch), before.0, 1.0)
            });
            let paired = concurrent.as_ref().and_then(|concurrent| concurrent.row(route));
            let verdicts = paired.or(before).zip(now).map(|(before, now)| {
                Verdicts::new(
                    &Noise { is_paired: paired.is_some(), ..Noise::between(before, now, threshold, sketch) },
                    mix,
                )
            });
            ComparedVersions {
                current: now.map(|now| measures.of(now.0)),
                baseline: before.map(|before| measures.of(before.0)),
                change,
                significant: verdicts.unwrap_or_default(),
            }
        };
        let names: BTreeSet<&String> = current.routes.keys().chain(baseline.routes.keys()).collect();
        let threshold = Threshold::among(current.routes.len() + baseline.routes.len() - names.len());
        let mut routes = Vec::new();
        for route in names {
            let versions = compare(route, threshold, None);
            routes.push(ComparedRoute { route: route.clone(), versions });
        }
        routes.sort_by_key(|route| Reverse(route.versions.current.as_ref().map(|current| current.numbers.count)));
        let total = compare("", Threshold::SINGLE, route_mix(tested, &current, sketch).as_ref());
        CompareResponse {
            times,
            app_id,
            version: current.version,
            baseline: baseline.version,
            side_by_side: concurrent.is_some(),
            total,
            routes,
            overflowed: current.has_overflow || baseline.has_overflow,
            cut,
            as_of: None,
        }
    }
}

impl Verdicts {
    fn new(noise: &Noise<'_>, mix: Option<&RouteMix<'_>>) -> Verdicts {
        let Noise { threshold, sketch, .. } = *noise;
        let before = noise.baselines[0].whole;
        let now = noise.now.whole;
        let verdict = |criterion: Criterion, for_mix: Option<Expected>, differs: bool| {
            let expected = for_mix.unwrap_or(Expected { value: criterion.of(before, sketch)?, differs });
            let value = criterion.of(now, sketch)?;
            (expected.differs && !noise.explains(criterion, expected.value, value))
                .then_some(if value > expected.value { Verdict::Worse } else { Verdict::Better })
        };
        let [median, p95, p99] = [0.5, 0.95, 0.99].map(|q| {
            let quantile = Quantile::new(q).expect("the constants are quantiles");
            let differs = threshold.quantiles_differ(before, now, quantile, sketch);
            verdict(Criterion::Latency(Statistic::Quantile(quantile)), mix.map(|mix| mix.quantile(quantile)), differs)
        });
        let errors = verdict(
            Criterion::ErrorRate,
            mix.and_then(RouteMix::error_rate),
            threshold.error_rates_differ(before, now),
        );
        Verdicts { errors, median, p95, p99 }
    }
}

fn route_mix<'a>(
    before: &'a VersionRollups,
    now: &'a VersionRollups,
    sketch: &'a SketchConfig,
) -> Option<RouteMix<'a>> {
    let strata = |version: &'a VersionRollups| {
        Some((&version.total.as_ref()?.0, version.routes.iter().map(|(name, rollup)| (name, &rollup.0)).collect()))
    };
    RouteMix::new(strata(before)?, strata(now)?, sketch)
}

impl Tabular for CompareResponse {
    fn to_csv(&self) -> Csv {
        let routes = self.routes.iter().map(|route| (Some(route.route.as_str()), &route.versions));
        let lines = std::iter::once((None, &self.total)).chain(routes).filter_map(|(route, versions)| {
            Some(Line { route, current: versions.current.as_ref()?, baseline: versions.baseline.as_ref() })
        });
        Csv { overflowed: Some(self.overflowed), ..Csv::of(&lines.collect::<Vec<_>>(), &["route", FIXED_COLUMNS]) }
    }
}

impl Row for Line<'_> {
    fn cells(&self) -> Vec<Cell<'_>> {
        self.current.compared_cells(vec![Cell::nullable("route", self.route, Value::text)], self.baseline)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::measures::MeasureParameters;
    use crate::versions::EncodedRollup;
    use hourmark_model::domain::{Minute, NS_PER_MS, Outcome, ResponseTime, Rollup};

    /// The total and each route have 1,000 events.
    fn version(routes: usize, errors: usize, ms: u64) -> VersionRollups {
        let mut rollup = Rollup::default();
        for (status, count) in [(200, 1000 - errors), (500, errors)] {
            let values = std::iter::repeat_n(ResponseTime(ms * NS_PER_MS), count);
            rollup.record_with(Outcome::new(Some(status), None), values, 0, &SketchConfig::default());
        }
        let routes = (0..routes).map(|route| (format!("/{route}"), EncodedRollup(rollup.clone()))).collect();
        VersionRollups { routes, total: Some(EncodedRollup(rollup)), ..VersionRollups::default() }
    }

    fn compare(baseline: VersionRollups, current: VersionRollups) -> CompareResponse {
        let sketch = SketchConfig::default();
        let times = Times::from(&(Minute(0)..Minute(1)));
        let pair = VersionPair {
            buckets: None,
            app_id: "shop".into(),
            times,
            cut: None,
            relative_accuracy: 0.01,
            current,
            baseline,
            concurrent: None,
        };
        CompareResponse::new(pair, &Measures::parse(None, &MeasureParameters::default(), &sketch).unwrap(), &sketch)
    }

    #[test]
    fn a_route_needs_more_evidence_among_many() {
        let worse = Some(Verdict::Worse);
        for (routes, errors, expected) in [(1, 30, worse), (50, 30, None), (50, 60, worse)] {
            let response = compare(version(routes, 10, 100), version(routes, errors, 50));
            let verdicts = response.routes[0].versions.significant;
            assert_eq!((verdicts.errors, verdicts.median), (expected, Some(Verdict::Better)), "{routes} {errors}");
            assert_eq!(response.total.significant.errors, worse);
        }
    }

    #[test]
    fn a_route_of_only_one_version_is_listed_without_a_verdict() {
        let removed = compare(version(2, 10, 100), version(1, 500, 900)).routes.remove(1).versions;
        assert!(removed.baseline.is_some());
        assert_eq!((removed.current, removed.change, removed.significant), (None, None, Verdicts::default()));
    }
}
