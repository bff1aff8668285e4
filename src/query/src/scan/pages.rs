//! Runs a [`Scan`]: reads its pages from the partitions, and merges them.

use super::accumulator::{Accumulator, Criterion, Reduction};
use super::{EventFilter, Scan};
use crate::error::Error;
use crate::execute::{Query, mismatch};
use crate::read::led_partitions::Summary;
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::read::scan_message::SeriesResponse;
use crate::request::Consistency;
use crate::response::AsOf;
use cluster_base::PartitionId;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, Minute, slot_of};
use hourmark_model::format::{AppFilter, Cursor, ScanSelection, SeriesSelection, Spans};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Apps and hours that are read for one page: some milliseconds of work, and a few MB.
const PAGE_READS: usize = 4096;

/// Pages of one question that are under way at a time.
const PAGES_AT_ONCE: usize = 4;

/// A question that is not answered after this long is given up. It has then read some ten million hours.
const SCAN_TIME_MAX: Duration = Duration::from_secs(30);

/// What was kept of a page, and how far this node's replica was if that was read.
pub type Page = (Accumulator, Option<AsOf>);

impl Query {
    /// What a scan keeps of all its pages. `as_of` has the oldest state of each partition that was read at this node.
    pub async fn run_scan(&self, scan: Scan, consistency: &Consistency) -> Result<(Accumulator, Vec<AsOf>), Error> {
        let (keep, begin) = (scan.keep.clone(), Instant::now());
        let mut pages = self.pages(scan, consistency).await?;
        let (mut all, mut as_of) = (Accumulator::default(), BTreeMap::new());
        let too_long = |_| {
            let seconds = SCAN_TIME_MAX.as_secs();
            Error::Unavailable(format!(
                "the query timed out after {seconds} s: use a shorter time range, or select fewer apps with `prefix`"
            ))
        };
        while let Some((page, at)) = timeout_at(begin + SCAN_TIME_MAX, pages.try_next()).await.map_err(too_long)?? {
            let (keep, sketch) = (keep.clone(), self.settings().sketch.clone());
            let add = move || {
                all.add(page, &keep, &sketch);
                all
            };
            all = self.compute(add).await;
            if let Some(at) = at {
                as_of.entry(at.partition).or_insert(at);
            }
        }
        Ok((all, as_of.into_values().collect()))
    }

    /// The pages of a scan, in no order. They are read as they are taken.
    pub async fn pages(
        &self,
        scan: Scan,
        consistency: &Consistency,
    ) -> Result<BoxStream<'static, Result<Page, Error>>, Error> {
        self.pages_at_once(scan, consistency, PAGES_AT_ONCE).await
    }

    /// Like [`Query::pages`], with so many under way at a time.
    pub async fn pages_at_once(
        &self,
        Scan { apps, routes, outcome, periods, keep }: Scan,
        consistency: &Consistency,
        at_once: usize,
    ) -> Result<BoxStream<'static, Result<Page, Error>>, Error> {
        let is_local = matches!(consistency, Consistency::Local(_));
        if !is_local && !self.conditions().can_scan() {
            return Err(old_nodes());
        }
        let parts = apps.into_iter().flat_map(|apps| {
            let partitions =
                if apps.is_prefix { self.all_partitions() } else { vec![self.partition_of(slot_of(&apps.text))] };
            partitions.into_iter().map(move |partition| (partition, apps.clone()))
        });
        let parts: Vec<_> = parts.collect();
        if let Consistency::Local(token) = consistency {
            try_join_all(parts.iter().map(|(id, _)| self.wait_consumed(*id, token.offset(*id)))).await?;
        }
        self.admit(consistency, Instant::now() + self.settings().read_timeout).await?;
        let query = self.clone();
        let of_parts = stream::iter(parts).map(move |(partition, apps)| {
            let (routes, periods) = (routes.clone(), periods.clone());
            let first = SeriesSelection { apps, routes, outcome, after: None, periods, reads_max: PAGE_READS };
            let pages =
                stream::try_unfold((query.clone(), keep.clone(), Some(first)), move |(query, keep, next)| async move {
                    let Some(selection) = next else { return Ok(None) };
                    let (page, through) = query.read_page(partition, &selection, &keep, is_local).await?;
                    let next = through.map(|through| SeriesSelection { after: Some(through), ..selection });
                    Ok(Some((page, (query, keep, next))))
                });
            pages.boxed()
        });
        Ok(of_parts.flatten_unordered(at_once).boxed())
    }

    /// Merges an app's events in a period that may begin and end within an hour. Also returns whether the app has any events.
    ///
    /// The summary counts the hours in which the app has events, whether they pass the filter or not. It has no hours if none do.
    pub async fn summary(
        &self,
        app: &AppId,
        period: Range<Minute>,
        filter: &EventFilter,
        consistency: &Consistency,
    ) -> Result<(Summary, bool, Option<AsOf>), Error> {
        let (mut summary, is_known, as_of) = self.summary_of_app(app, period.clone(), consistency).await?;
        if filter.route.is_some() && summary.hours > 0 {
            let scan = Scan::new(vec![AppFilter::named(app)], Spans(vec![period]), Reduction::Totals).filtered(filter);
            let (mut found, _) = Box::pin(self.run_scan(scan, consistency)).await?;
            summary.rollup = found.totals.pop().map(|(_, rollup)| rollup).unwrap_or_default();
            summary.has_overflow = found.has_overflow;
        } else if let Some(kind) = filter.outcome {
            summary.rollup = summary.rollup.only(kind).unwrap_or_default();
        }
        if summary.rollup.count() == 0 {
            summary.hours = 0;
        }
        Ok((summary, is_known, as_of))
    }

    /// Whole hours do not use a scan. A scan reports neither how many hours have events nor whether the app exists, and it needs
    /// feature level 3.
    async fn summary_of_app(
        &self,
        app: &AppId,
        period: Range<Minute>,
        consistency: &Consistency,
    ) -> Result<(Summary, bool, Option<AsOf>), Error> {
        let first = period.start.next_hour();
        let hours = first..period.end.hour().max(first);
        let head = period.start..Minute::of(hours.start).min(period.end);
        let ends = [head, Minute::of(hours.end)..period.end].into_iter().filter(|end| !end.is_empty());
        let periods = Spans(ends.collect());
        let (mut summary, is_known, as_of) = self.summary_of_hours(app, hours, consistency).await?;
        if !periods.0.is_empty() {
            let scan = Scan::new(vec![AppFilter::named(app)], periods, Reduction::Totals);
            let (ends, _) = Box::pin(self.run_scan(scan, consistency)).await?;
            ends.totals.iter().for_each(|(_, rollup)| summary.add(1, rollup, &self.settings().sketch));
        }
        Ok((summary, is_known, as_of))
    }

    /// Returns a page, and where the next one begins.
    async fn read_page(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        keep: &Reduction,
        is_local: bool,
    ) -> Result<(Page, Option<Cursor>), Error> {
        if is_local {
            let stored = self.stored().scan(partition, selection).await?;
            stored.page.undivided.map_or(Ok(()), |hour| Err(Error::Undivided(hour)))?;
            let through = stored.page.through.clone();
            let (routes, keep, sketch) = (selection.routes.clone(), keep.clone(), self.settings().sketch.clone());
            let kept = self.compute(move || Accumulator::of(stored.page, &routes, &keep, &sketch)).await;
            return Ok(((kept, Some(AsOf::new(partition, &stored.at))), through));
        }
        let request = self.scan_request(selection, keep).ok_or_else(old_nodes)?;
        let page = match self.call_leader(partition, request, Instant::now() + self.settings().read_timeout).await? {
            LeaderResponse::Series(page) => page,
            LeaderResponse::Scan(page) => SeriesResponse::from(page),
            other => return Err(mismatch(&other)),
        };
        page.undivided.map_or(Ok(()), |hour| Err(Error::Undivided(hour)))?;
        let through = page.through.clone();
        let kept = self.compute(move || page.decode()).await.map_err(|error| Error::Failed(error.to_string()))?;
        Ok(((kept, None), through))
    }

    /// Returns the request that all nodes understand; `None` if there is none.
    fn scan_request(&self, selection: &SeriesSelection, keep: &Reduction) -> Option<LeaderRequest> {
        if self.conditions().has_breakdowns() {
            return Some(LeaderRequest::Series(selection.clone(), keep.clone()));
        }
        let keep = keep.clone().map(|by| if let Criterion::Latency(statistic) = by { Some(statistic) } else { None });
        Some(LeaderRequest::Scan(ScanSelection::of(selection)?, keep?))
    }
}

fn old_nodes() -> Error {
    let advice = "run `hourmark status` to find them, and upgrade them";
    Error::Unavailable(format!("some nodes are too old for this query: {advice}"))
}
