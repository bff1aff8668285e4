//! Finds the time in which the calls of an app were recorded, so that they are divided only by the requests of that time.
//!
//! Calls often begin later than requests: they were turned on, or an instrumentation was added. Nothing stores when, so an hour without
//! any call of the app counts as not recorded.

use super::resolver::NAMED_APPS_MAX;
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{PERIODS_MAX, Scan};
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, Hour, MINUTES, Minute, Route};
use hourmark_scan::{AppFilter, RouteFilter, Spans};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// With fewer calls in an hour, minutes without a call are chance, and do not show when the recording began or ended.
const DENSE_CALLS_MIN: u64 = MINUTES as u64;

/// Callers whose requests are read at a time.
const CALLERS_AT_ONCE: usize = 8;

/// Consecutive hours in which an app has calls.
struct Run {
    minutes: Range<Minute>,
    /// The calls of its first hour, and of its last.
    edge_calls: [u64; 2],
}

/// The runs of some callers, oldest first.
type Runs = BTreeMap<AppId, Vec<Run>>;

impl Query {
    /// Returns the requests, or those of a route, in the part of `period` that has calls. Callers with calls throughout are left out.
    /// `selected` must include the callers.
    pub(super) async fn requests_with_calls(
        &self,
        callers: BTreeSet<AppId>,
        route: Option<&Route>,
        selected: &[AppFilter],
        period: &Range<Minute>,
        consistency: &Consistency,
    ) -> Result<BTreeMap<AppId, u64>, Error> {
        if callers.is_empty() {
            return Ok(BTreeMap::new());
        }
        // The hour before the period shows whether the calls begin within its first hour.
        let hours = period.start.hour().0.saturating_sub(1)..period.end.next_hour().0;
        let step = (hours.end - hours.start).div_ceil(PERIODS_MAX as u32).max(1);
        let starts = hours.clone().step_by(step as usize);
        let steps: Vec<_> = starts.map(|hour| Minute::of(Hour(hour))..Minute::of(Hour(hour + step))).collect();
        let scanned = Minute::of(Hour(hours.start))..Minute::of(Hour(hours.end));
        let companions = selected.iter().cloned().map(AppFilter::calls).collect();
        let mut pages = self.pages(Scan::new(companions, Spans(steps.clone()), Reduction::Apps), consistency).await?;
        let mut partial = Runs::new();
        while let Some((page, _)) = pages.try_next().await? {
            for series in page.series.iter().filter(|series| callers.contains(&series.app.owner())) {
                let runs = series.rollups.chunk_by(|one, next| one.0 + 1 == next.0).map(|run| {
                    let [first, last] = [&run[0], &run[run.len() - 1]];
                    let minutes = steps[first.0].start..steps[last.0].end;
                    Run { minutes, edge_calls: [first.1.count(), last.1.count()] }
                });
                let runs: Vec<Run> = runs.collect();
                if !matches!(&runs[..], [run] if run.minutes.start == scanned.start && run.minutes.end >= scanned.end) {
                    partial.insert(series.app.owner(), runs);
                }
            }
        }
        let mut sparse: Runs = partial.extract_if(.., |_, runs| dense_edges(runs) == [None, None]).collect();
        let mut requests = BTreeMap::new();
        if route.is_none() && sparse.len() > NAMED_APPS_MAX {
            match self.requests_in_steps(&sparse, selected, &steps, period, consistency).await {
                // The hour may be one that no run needs.
                Err(Error::Undivided(_)) => {}
                found => {
                    requests = found?;
                    sparse.clear();
                }
            }
        }
        let mut reads = Vec::new();
        for (caller, runs) in partial.into_iter().chain(sparse) {
            reads.push(Box::pin(self.requests_in_runs(caller, route, runs, period, consistency)));
        }
        let others: Vec<_> = stream::iter(reads).buffer_unordered(CALLERS_AT_ONCE).try_collect().await?;
        requests.extend(others);
        Ok(requests)
    }

    /// Like [`Query::requests_in_runs`] for many callers without dense edges, in one scan. The runs consist of whole `steps`.
    async fn requests_in_steps(
        &self,
        callers: &Runs,
        selected: &[AppFilter],
        steps: &[Range<Minute>],
        period: &Range<Minute>,
        consistency: &Consistency,
    ) -> Result<BTreeMap<AppId, u64>, Error> {
        let parts = parts_within(steps.iter(), period);
        let mut requests: BTreeMap<_, _> = callers.keys().map(|caller| (caller.clone(), 0)).collect();
        let mut pages = self.pages(Scan::new(selected.to_vec(), parts.clone(), Reduction::Apps), consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            for series in page.series {
                let Some(runs) = callers.get(&series.app) else { continue };
                let has_calls = |minute: Minute| {
                    let run = runs.get(runs.partition_point(|run| run.minutes.end <= minute));
                    run.is_some_and(|run| run.minutes.contains(&minute))
                };
                let recorded = series.rollups.iter().filter(|(place, _)| has_calls(parts.0[*place].start));
                requests.insert(series.app, recorded.map(|(_, rollup)| rollup.count()).sum());
            }
        }
        Ok(requests)
    }

    /// Counts from the minute of the first call to that of the last, or in whole hours where minutes are missing.
    async fn requests_in_runs(
        &self,
        caller: AppId,
        route: Option<&Route>,
        runs: Vec<Run>,
        period: &Range<Minute>,
        consistency: &Consistency,
    ) -> Result<(AppId, u64), Error> {
        let scan = |bounds: &Range<Minute>| {
            let periods = parts_within(runs.iter().map(|run| &run.minutes), bounds);
            let routes = route.cloned().map_or(RouteFilter::Merged, RouteFilter::One);
            Scan { routes, ..Scan::new(vec![AppFilter::named(&caller)], periods, Reduction::Totals) }
        };
        let mut bounds = period.clone();
        let [first, last] = dense_edges(&runs);
        if let Some(hour) = first {
            bounds.start = bounds.start.max(self.minutes_with_calls(&caller, hour, consistency).await?.start);
        }
        if let Some(hour) = last {
            bounds.end = bounds.end.min(self.minutes_with_calls(&caller, hour, consistency).await?.end);
        }
        let (found, _) = match self.run_scan(scan(&bounds), consistency).await {
            Err(Error::Undivided(_)) => self.run_scan(scan(period), consistency).await?,
            found => found?,
        };
        Ok((caller, found.totals.iter().map(|(_, rollup)| rollup.count()).sum()))
    }

    /// Returns the minutes from the first call of an hour to its last, or the whole hour if it has no minutes.
    async fn minutes_with_calls(
        &self,
        caller: &AppId,
        hour: Hour,
        consistency: &Consistency,
    ) -> Result<Range<Minute>, Error> {
        let all = Minute::all_of(hour);
        let minute = |place: usize| Minute(all.start.0 + place as u32);
        let minutes = Spans((0..MINUTES as usize).map(|place| minute(place)..minute(place + 1)).collect());
        let scan = Scan::new(vec![AppFilter::named(caller).calls()], minutes, Reduction::Totals);
        let totals = match self.run_scan(scan, consistency).await {
            Ok((found, _)) => found.totals,
            Err(Error::Undivided(_)) => Vec::new(),
            Err(error) => return Err(error),
        };
        let ends = totals.first().zip(totals.last());
        Ok(ends.map_or(all.clone(), |(first, last)| minute(first.0)..minute(last.0 + 1)))
    }
}

/// Returns the first and the last hour of the runs, each only if it has so many calls that its minutes matter.
fn dense_edges(runs: &[Run]) -> [Option<Hour>; 2] {
    let first = runs.first().filter(|run| run.edge_calls[0] >= DENSE_CALLS_MIN);
    let last = runs.last().filter(|run| run.edge_calls[1] >= DENSE_CALLS_MIN);
    [first.map(|run| run.minutes.start.hour()), last.map(|run| Minute(run.minutes.end.0 - 1).hour())]
}

fn parts_within<'a>(ranges: impl Iterator<Item = &'a Range<Minute>>, bounds: &Range<Minute>) -> Spans {
    let parts = ranges.map(|range| range.start.max(bounds.start)..range.end.min(bounds.end));
    Spans(parts.filter(|part| !part.is_empty()).collect())
}
