//! Merges the events of one app in a time range: looks up its whole hours, and scans whatever is finer.

use crate::error::Error;
use crate::execute::Query;
use crate::hours::ReadTarget;
use crate::leader::mismatch;
use crate::read::extent::Extent;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::read::reader::Summary;
use crate::request::Consistency;
use crate::request::grid::Grid;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::{Accumulator, Reduction};
use crate::scan::{EventFilter, Scan};
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, Hour, MINUTES, Marking, Minute, OutcomeKind, Rollup};
use hourmark_model::format::StoredRollup;
use hourmark_scan::{AppFilter, Spans, TimeFilter};
use std::ops::Range;

impl Query {
    /// Merges an app's events in a range that may begin and end within an hour.
    ///
    /// The summary counts the hours in which the app has events, whether they pass the filter or not. It has no hours if none do.
    /// If the range selects hours or days, it counts the selected hours instead.
    pub fn summary<'a>(
        &'a self,
        app: &'a AppId,
        range: &'a TimeRange,
        grid: Grid,
        filter: &'a EventFilter,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(Summary, Option<AsOf>), Error>> {
        Box::pin(async move {
            let period = range.period(grid);
            let times = range.times_in(&period, grid);
            if !times.is_all() {
                return Box::pin(self.summary_of_times(app, period, times, filter, consistency)).await;
            }
            let (mut summary, as_of) = self.summary_of_app(app, period.clone(), consistency).await?;
            if filter.has_series() && summary.hours > 0 {
                let scan = Scan::new(vec![AppFilter::named(app)], Spans(vec![period]), Reduction::Totals);
                let (mut found, _) = self.scan_filtered(scan, filter, consistency).await?;
                summary.rollup = found.totals.pop().map(|(_, rollup)| rollup).unwrap_or_default();
                summary.has_overflow = found.has_overflow;
            } else if let Some(kind) = filter.outcome {
                summary.rollup = summary.rollup.only(kind).unwrap_or_default();
            }
            if summary.rollup.count() == 0 {
                summary.hours = 0;
            }
            Ok((summary, as_of))
        })
    }

    /// Uses only a scan, because a lookup would read all the other hours too.
    async fn summary_of_times(
        &self,
        app: &AppId,
        period: Range<Minute>,
        times: TimeFilter,
        filter: &EventFilter,
        consistency: &Consistency,
    ) -> Result<(Summary, Option<AsOf>), Error> {
        let minutes: u32 = times.parts_of(period.clone()).map(|part| part.end.0 - part.start.0).sum();
        let periods = Spans(Vec::from_iter(Some(period).filter(|period| !period.is_empty())));
        let scan = Scan { times, ..Scan::new(vec![AppFilter::named(app)], periods, Reduction::Totals) };
        let (mut found, mut as_of) = self.scan_filtered(scan, filter, consistency).await?;
        let summary = match found.totals.pop() {
            Some((_, rollup)) => {
                Summary { hours: minutes.div_ceil(MINUTES).into(), rollup, has_overflow: false, is_known: true }
            }
            // This lookup of no hours finds out whether the app exists.
            None => self.read_summary(app, Range::default(), consistency).await?.0,
        };
        Ok((Summary { has_overflow: found.has_overflow, ..summary }, as_of.pop()))
    }

    /// Scans the events that pass a filter, and notes the hours in which they may count in `(other)`.
    async fn scan_filtered(
        &self,
        scan: Scan,
        filter: &EventFilter,
        consistency: &Consistency,
    ) -> Result<(Accumulator, Vec<AsOf>), Error> {
        let (found, as_of) = self.run_scan(scan.clone().filtered(filter), consistency).await?;
        if found.has_overflow {
            self.find_overflowed(&scan.apps, &filter.labels, scan.periods.hours(), consistency).await?;
        }
        Ok((found, as_of))
    }

    /// Whole hours do not use a scan. A scan reports neither how many hours have events nor whether the app exists.
    async fn summary_of_app(
        &self,
        app: &AppId,
        period: Range<Minute>,
        consistency: &Consistency,
    ) -> Result<(Summary, Option<AsOf>), Error> {
        let first = period.start.next_hour();
        let hours = first..period.end.hour().max(first);
        let head = period.start..Minute::of(hours.start).min(period.end);
        let ends = [head, Minute::of(hours.end)..period.end].into_iter().filter(|end| !end.is_empty());
        let periods = Spans(ends.collect());
        let (mut summary, as_of) = self.summary_of_hours(app, hours, consistency).await?;
        if !periods.0.is_empty() {
            let scan = Scan::new(vec![AppFilter::named(app)], periods, Reduction::Totals);
            let (ends, _) = self.run_scan(scan, consistency).await?;
            ends.totals.iter().for_each(|(_, rollup)| summary.add(rollup, &self.settings().sketch));
            // The ends have their own marking, but the whole period must decide. Marked ends have failures and no unknown outcomes.
            let ends = || ends.totals.iter().map(|(_, rollup)| rollup);
            let may_be_marked =
                ends().any(|end| end.count_of(OutcomeKind::Error) > 0) && !ends().any(Rollup::has_unknown_outcomes);
            if may_be_marked && summary.rollup.has_unknown_outcomes() {
                let scan = Scan::new(vec![AppFilter::named(app)], Spans(vec![period.clone()]), Reduction::Totals);
                let (mut whole, _) = self.run_scan(scan, consistency).await?;
                summary.rollup = whole.totals.pop().map(|(_, rollup)| rollup).unwrap_or_default();
            }
        }
        if self.inner.local.may_mark(app, &[period]) {
            Marking::of([&summary.rollup]).apply(&mut summary.rollup, &self.settings().sketch);
        }
        Ok((summary, as_of))
    }

    /// Merges all events of an app in a range of whole hours.
    pub(crate) async fn summary_of_hours(
        &self,
        app: &AppId,
        range: Range<Hour>,
        consistency: &Consistency,
    ) -> Result<(Summary, Option<AsOf>), Error> {
        let minutes = Minute::of(range.start)..Minute::of(range.end);
        let (mut summary, as_of) = self.read_summary(app, range, consistency).await?;
        self.mark_summary(&mut summary.rollup, app, &minutes);
        Ok((summary, as_of))
    }

    async fn read_summary(
        &self,
        app: &AppId,
        range: Range<Hour>,
        consistency: &Consistency,
    ) -> Result<(Summary, Option<AsOf>), Error> {
        let ReadTarget { partition, is_local, deadline } = self.source(app, consistency).await?;
        self.admit(consistency, deadline).await?;
        let hours_max = self.settings().summary_hours_max;
        if is_local {
            let extent = Extent::of_app(app, range.clone());
            let read = Box::pin(self.inner.local.summary(partition, app.clone(), range, hours_max, deadline));
            let (summary, at) = self.read_local(partition, extent, read, |(summary, _)| summary.is_known).await?;
            if summary.hours > hours_max {
                return Err(Error::TooManyHours(hours_max));
            }
            return Ok((summary, Some(AsOf::new(partition, &at))));
        }
        let request = LeaderRequest::Summary { app: app.clone(), from: range.start, to: range.end, hours_max };
        match self.call_leader(partition, request, deadline).await? {
            LeaderResponse::Summary { is_known, hours, row } => {
                let rollup = StoredRollup::decode(&row).map_err(|error| Error::Failed(error.to_string()))?.rollup;
                Ok((Summary { hours, rollup, has_overflow: false, is_known }, None))
            }
            LeaderResponse::TooManyHours => Err(Error::TooManyHours(hours_max)),
            other => Err(mismatch(&other)),
        }
    }
}
