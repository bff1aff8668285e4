//! Compares the series of a ranking or a summary with an earlier time range, beyond the noise within both ranges.
//!
//! That noise can only remove a mark, so periods are read only for the series that would have one if requests were independent.

use crate::error::Error;
use crate::execute::Query;
use crate::judge::Judge;
use crate::lacks::{Lacks, Within};
use crate::noise::Noise;
use crate::periods::{Periods, divide};
use crate::request::Consistency;
use crate::request::measures::Measures;
use crate::scan::accumulator::{Accumulator, Reduction};
use crate::scan::{Scan, SeriesKey, named};
use crate::significance::Threshold;
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, Rollup};
use hourmark_result_rows::{Comparison, Verdict};
use hourmark_scan::SeriesRollups;
use std::sync::Arc;

/// The periods of each range. More would estimate the noise better, but a ranking holds them for up to 1,000 series.
const PERIODS: u32 = 12;

/// The periods of a total are read for at most this many apps. They cost up to 60 times as much as the ranking itself.
const TOTAL_APPS_MAX: u64 = 200;

/// The changes of the result of a scan. A change is `None` unless both ranges have events.
#[derive(Debug, Default)]
pub struct Changes {
    /// That of [`Accumulator::totals`].
    pub total: Option<Comparison>,
    /// One for each of [`Accumulator::series`].
    pub series: Vec<Option<Comparison>>,
}

impl Query {
    /// Compares the two periods of a scan, whose result is `found`, and which has `lacks`. The second covers `span_ratio` times as much
    /// time as the first.
    pub fn changes<'a>(
        &'a self,
        mut scan: Scan,
        found: &'a Arc<Accumulator>,
        lacks: &'a Lacks,
        measures: &'a Measures,
        span_ratio: f64,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Changes, Error>> {
        Box::pin(async move {
            let independent = self.changes_beyond(Default::default(), found, lacks, measures, span_ratio).await;
            let marked = found
                .series
                .iter()
                .zip(&independent.series)
                .filter(|(_, change)| change.as_ref().is_some_and(is_marked));
            let wanted: Vec<SeriesKey> = marked.map(|(series, _)| key_of(series)).collect();
            // The number of routes says nothing about the number of apps, some of which may have none.
            let counts_all = !scan.labels.has_groups_with(&scan.routes)
                && !matches!(&scan.reduction, Reduction::TopK(ranking) if ranking.small_series.count_min() > 1);
            let has_few_apps =
                scan.apps.iter().all(|apps| !apps.is_prefix) || (counts_all && found.series_count <= TOTAL_APPS_MAX);
            let needs_total = has_few_apps && independent.total.as_ref().is_some_and(is_marked);
            if !needs_total {
                scan.apps = named(wanted.iter().map(|(app, _)| app));
            }
            if scan.apps.is_empty() {
                return Ok(independent);
            }
            let read = |place: usize| {
                let periods = divide(&scan.periods.0[place], PERIODS);
                Box::pin(self.periods(Scan { periods, ..scan.clone() }, wanted.clone(), consistency))
            };
            let periods = [read(0).await?, read(1).await?];
            let measured = self.changes_beyond(periods, found, lacks, measures, span_ratio).await;
            Ok(if needs_total { measured } else { Changes { total: independent.total, ..measured } })
        })
    }

    async fn changes_beyond(
        &self,
        periods: [Periods; 2],
        found: &Arc<Accumulator>,
        lacks: &Lacks,
        measures: &Measures,
        span_ratio: f64,
    ) -> Changes {
        let found = found.clone();
        let lacks = lacks.clone();
        let measures = measures.clone();
        let sketch = self.settings().sketch.clone();
        let compare_all = move || {
            let compare =
                |app: Option<&AppId>, [before, now]: [Option<&Rollup>; 2], periods: [&[Rollup]; 2], threshold| {
                    let sides = [before?, now?];
                    let noise = Noise::between((sides[0], periods[0]), (sides[1], periods[1]), threshold, &sketch);
                    let missing =
                        [0, 1].map(|place| lacks.missing(Within { app, place: Some(place) }, sides[place].count()));
                    let mut comparison = measures.compare(Judge::new(sides[0], &noise, missing), span_ratio);
                    if let Some(slo) = measures.slo_without_staging(sides[0], &lacks, Within { app, place: Some(0) }) {
                        comparison.before.slo = Some(slo);
                    }
                    Some(comparison)
                };
            let of_series = |series: &SeriesRollups| {
                let key = key_of(series);
                let own = periods.each_ref().map(|all| all.series.get(&key).map(Vec::as_slice).unwrap_or_default());
                // A ranking shows the extremes of all its series, however few it lists.
                let threshold = Threshold::among(found.series_count as usize);
                compare(Some(&series.app), [series.of(0), series.of(1)], own, threshold)
            };
            Changes {
                total: compare(
                    None,
                    [found.total(0), found.total(1)],
                    [&periods[0].total, &periods[1].total],
                    Threshold::SINGLE,
                ),
                series: found.series.iter().map(of_series).collect(),
            }
        };
        self.compute(compare_all).await
    }
}

fn key_of(series: &SeriesRollups) -> SeriesKey {
    (series.app.clone(), series.route.clone())
}

/// Returns whether it has a difference that noise could explain.
fn is_marked(comparison: &Comparison) -> bool {
    comparison.judged().any(|change| change.verdict.is_some_and(Verdict::is_difference))
}
