//! Runs a [`Scan`]: reads its pages from the partitions, and merges them.

use super::Scan;
use super::accumulator::{Accumulator, Reduction};
use crate::error::Error;
use crate::execute::{Query, mismatch};
use crate::read::led_partitions::Summary;
use crate::read::message::{LeaderRequest, LeaderResponse, ScanResponse};
use crate::request::Consistency;
use crate::response::AsOf;
use cluster_base::PartitionId;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, QuarterHour, Window, slot_of};
use hourmark_model::format::{AppFilter, Periods, ScanSelection};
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
        Scan { apps, periods, keep }: Scan,
        consistency: &Consistency,
        at_once: usize,
    ) -> Result<BoxStream<'static, Result<Page, Error>>, Error> {
        let is_local = matches!(consistency, Consistency::Local(_));
        if !is_local && !self.conditions().can_scan() {
            return Err(Error::Unavailable(
                "some nodes are too old for this query: run `hourmark status` to find them, and upgrade them"
                    .to_owned(),
            ));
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
            let first = ScanSelection { apps, after: None, periods: periods.clone(), reads_max: PAGE_READS };
            let pages =
                stream::try_unfold((query.clone(), keep.clone(), Some(first)), move |(query, keep, next)| async move {
                    let Some(selection) = next else { return Ok(None) };
                    let (page, through) = query.read_page(partition, &selection, &keep, is_local).await?;
                    let next = through.map(|through| ScanSelection { after: Some(through), ..selection });
                    Ok(Some((page, (query, keep, next))))
                });
            pages.boxed()
        });
        Ok(of_parts.flatten_unordered(at_once).boxed())
    }

    /// Merges an app's events in a period that may begin and end within an hour. Also returns whether the app has any events.
    ///
    /// Whole hours do not use a scan. A scan reports neither how many hours have events nor whether the app exists, and it needs
    /// feature level 3.
    pub async fn summary(
        &self,
        app: &AppId,
        period: Range<QuarterHour>,
        consistency: &Consistency,
    ) -> Result<(Summary, bool, Option<AsOf>), Error> {
        let first = period.start.next_hour();
        let hours = first..period.end.hour().max(first);
        let head = period.start..QuarterHour::of(hours.start).min(period.end);
        let ends = [head, QuarterHour::of(hours.end)..period.end].into_iter().filter(|end| !end.is_empty());
        let periods = Periods(ends.collect());
        let (mut summary, is_known, as_of) = self.summary_of_hours(app, hours, consistency).await?;
        if !periods.0.is_empty() {
            let scan = Scan { apps: vec![AppFilter::named(app)], periods, keep: Reduction::Totals };
            let (ends, _) = Box::pin(self.run_scan(scan, consistency)).await?;
            ends.totals.iter().for_each(|(_, rollup)| summary.add(1, rollup, &self.settings().sketch));
        }
        Ok((summary, is_known, as_of))
    }

    /// Asks in the cluster's window, and once more in whole hours if the range begins or ends in an hour that has no quarters.
    pub async fn in_windows<T, F: Future<Output = Result<T, Error>>>(
        &self,
        ask: impl Fn(Window) -> F,
    ) -> Result<T, Error> {
        match ask(self.conditions().window()).await {
            Err(Error::Undivided) => ask(Window::Hour).await,
            answer => answer,
        }
    }

    /// A page, and the name after which the next one begins.
    async fn read_page(
        &self,
        partition: PartitionId,
        selection: &ScanSelection,
        keep: &Reduction,
        is_local: bool,
    ) -> Result<(Page, Option<AppId>), Error> {
        let (page, through, is_undivided) = if is_local {
            let stored = self.stored().scan(partition, selection).await?;
            let (through, is_undivided) = (stored.scanned.through.clone(), stored.scanned.is_undivided);
            let (keep, sketch) = (keep.clone(), self.settings().sketch.clone());
            let gathered = self.compute(move || Accumulator::of(stored.scanned, &keep, &sketch)).await;
            ((gathered, Some(AsOf::new(partition, &stored.at))), through, is_undivided)
        } else {
            let question = LeaderRequest::Scan(selection.clone(), keep.clone());
            let answer = self.call_leader(partition, question, Instant::now() + self.settings().read_timeout).await?;
            let LeaderResponse::Scan(ScanResponse { kept, through, is_undivided }) = answer else {
                return Err(mismatch(&answer));
            };
            let decoded = self.compute(move || kept.decode()).await;
            ((decoded.map_err(|error| Error::Failed(error.to_string()))?, None), through, is_undivided)
        };
        if is_undivided { Err(Error::Undivided) } else { Ok((page, through)) }
    }
}
