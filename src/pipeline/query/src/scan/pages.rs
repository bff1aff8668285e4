//! Runs a [`Scan`]: reads its pages from the partitions, and merges them.

use super::accumulator::{Accumulator, Reduction};
use super::{Scan, SeriesKey, not_stored};
use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::leader::mismatch;
use crate::read::extent::{Extent, Marks};
use crate::read::message::{LeaderRequest, LeaderResponse};
use crate::request::Consistency;
use crate::response::AsOf;
use cluster_base::PartitionId;
use futures::future::{BoxFuture, try_join_all};
use futures::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use hourmark_model::domain::{AppId, Hour, LabelValue, Minute, slot_of};
use hourmark_scan::{ApartHours, AppFilter, Cursor, RouteFilter, SeriesSelection, Spans};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Apps and hours that are read for one page: some milliseconds of work, and a few MB.
const PAGE_READS: usize = 4096;

/// A page of totals is longer by this many reads for each period, because sending and merging a period costs as much as a few reads.
const PERIOD_READS: usize = 16;

/// Pages of one query that are in flight at a time, and that its base amount of memory holds.
const PAGES_AT_ONCE: usize = 4;

/// Pages of rollups that are read in one round.
const ROUND_PAGES: usize = 2;

/// The periods of a scan are divided among cores only if each gets this many. Each share passes a read barrier of its own.
const SHARE_PERIODS_MIN: usize = 256;

/// A query that has not finished after this time is cancelled. By then it has read about ten million hours.
pub const SCAN_TIME_MAX: Duration = Duration::from_secs(30);

/// What was kept of a page, and how far this node's replica was if that was read.
pub type ReducedPage = (Accumulator, Option<AsOf>);

/// What a scan has read in each of its rounds.
pub type Rounds<T> = BoxStream<'static, Result<Vec<T>, Error>>;

/// A page that may lack events.
pub struct PartialPage {
    /// The events that it has.
    pub page: ReducedPage,
    /// See [`SeriesPage::undivided`](hourmark_scan::SeriesPage::undivided).
    pub undivided: Option<Hour>,
}

impl PartialPage {
    fn complete(self) -> Result<ReducedPage, Error> {
        self.undivided.map_or(Ok(self.page), |hour| Err(Error::Undivided(hour)))
    }
}

/// A part of a scan whose pages are read one after the other.
#[derive(Clone)]
pub(super) struct Part {
    pub partition: PartitionId,
    /// Selects its next page.
    pub selection: SeriesSelection,
    /// The place of its first period among those of the scan.
    pub first_place: usize,
}

impl Part {
    fn is_within_app(&self) -> bool {
        self.selection.after.as_ref().is_some_and(|after| after.route.is_some())
    }

    /// Returns what is left after a page that ends at `through`.
    fn rest(&self, through: Option<Cursor>) -> Option<Part> {
        let after = Some(through?);
        let mut rest = self.clone();
        rest.selection.after = after;
        Some(rest)
    }
}

/// Reads up to `pages_max` pages in each round. `read` returns the next page of a part, and where that page ends.
///
/// The series of an app are consecutive: a page that ends within an app comes last in its round, and the next round reads only its
/// continuation. Other such pages of the same round are discarded, and read again later.
pub(super) fn rounds<Page, Read>(
    parts: Vec<Part>,
    pages_max: usize,
    read: impl Fn(Part) -> Read + Send + 'static,
) -> Rounds<Page>
where
    Page: Send + 'static,
    Read: Future<Output = Result<(Page, Option<Cursor>), Error>> + Send + 'static,
{
    let rounds = stream::try_unfold((VecDeque::from(parts), 1, read), move |(mut parts, kept, read)| async move {
        let Some(first) = parts.front() else { return Ok(None) };
        // To discard few pages among large apps, a round reads only one more than the previous round has kept.
        let count = if first.is_within_app() { 1 } else { (kept + 1).min(pages_max).min(parts.len()) };
        let round: Vec<Part> = parts.drain(..count).collect();
        let reads = try_join_all(round.iter().cloned().map(&read));
        let (mut pages, mut unfinished) = (Vec::new(), None);
        for (part, (page, through)) in round.into_iter().zip(reads.await?) {
            match part.rest(through) {
                // Only one app can continue in the next round, so this page is read again later.
                Some(rest) if rest.is_within_app() && unfinished.is_some() => parts.push_back(part),
                Some(rest) if rest.is_within_app() => {
                    unfinished = Some(page);
                    parts.push_front(rest);
                }
                rest => {
                    pages.push(page);
                    parts.extend(rest);
                }
            }
        }
        pages.extend(unfinished);
        let kept = pages.len();
        Ok(Some((pages, (parts, kept, read))))
    });
    rounds.boxed()
}

impl Query {
    /// What a scan keeps of all its pages. `as_of` has the oldest state of each partition that was read at this node.
    pub fn run_scan<'a>(
        &'a self,
        scan: Scan,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(Accumulator, Vec<AsOf>), Error>> {
        Box::pin(async move {
            let (reduction, begin) = (scan.reduction.clone(), Instant::now());
            let mut pages = self.pages(scan, consistency).await?;
            let (mut all, mut as_of) = (Accumulator::default(), BTreeMap::new());
            let too_long = |_| {
                let seconds = SCAN_TIME_MAX.as_secs();
                Error::Unavailable(format!(
                    "the query timed out after {seconds} s: use a shorter time range, or select fewer apps with `prefix`"
                ))
            };
            while let Some((page, at)) =
                timeout_at(begin + SCAN_TIME_MAX, pages.try_next()).await.map_err(too_long)??
            {
                let (reduction, sketch) = (reduction.clone(), self.settings().sketch.clone());
                let add = move || {
                    all.add(page, &reduction, &sketch);
                    all
                };
                all = self.compute(add).await;
                if let Some(at) = at {
                    as_of.entry(at.partition).or_insert(at);
                }
            }
            Ok((all, as_of.into_values().collect()))
        })
    }

    /// The pages of a scan, in no order. They are read as they are taken.
    pub fn pages<'a>(
        &'a self,
        scan: Scan,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<BoxStream<'static, Result<ReducedPage, Error>>, Error>> {
        Box::pin(async move {
            // An app that is counted from histograms marks the response, even if it has no groups.
            let needs_apps = scan.reduction == Reduction::Groups && self.may_have_buckets(&scan);
            let reduction = if needs_apps { Reduction::Apps } else { scan.reduction.clone() };
            let pages = self.read_parts(self.parts(scan, consistency).await?, reduction, consistency);
            Ok(pages.map(|page| page?.complete()).boxed())
        })
    }

    /// Like [`Query::pages`], but reads only the wanted groups of each app. The pages may still have others.
    ///
    /// Looking up all their names in each app would take time in the square of their number.
    pub fn pages_of<'a>(
        &'a self,
        scan: Scan,
        wanted: &'a [SeriesKey],
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<BoxStream<'static, Result<ReducedPage, Error>>, Error>> {
        Box::pin(async move {
            let mut groups: BTreeMap<&str, BTreeSet<_>> = BTreeMap::new();
            for (app, group) in wanted {
                groups.entry(app.as_str()).or_default().extend(group.clone());
            }
            let reduction = scan.reduction.clone();
            let mut parts = self.parts(scan, consistency).await?;
            for Part { selection, .. } in parts.iter_mut().filter(|part| !part.selection.apps.is_prefix) {
                selection.groups = groups.get(selection.apps.text.as_str()).into_iter().flatten().cloned().collect();
            }
            Ok(self.read_parts(parts, reduction, consistency).map(|page| page?.complete()).boxed())
        })
    }

    /// Like [`Query::pages`], but reads only the apps of one partition that come after `after`, and continues after a page that lacks
    /// minutes.
    pub fn partial_pages<'a>(
        &'a self,
        partition: PartitionId,
        scan: Scan,
        after: Option<AppId>,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<BoxStream<'static, Result<PartialPage, Error>>, Error>> {
        Box::pin(async move {
            let reduction = scan.reduction.clone();
            let mut parts = self.parts(scan, consistency).await?;
            parts.retain(|part| part.partition == partition);
            parts.iter_mut().for_each(|part| part.selection.after = after.clone().map(Cursor::after_app));
            Ok(self.read_parts(parts, reduction, consistency))
        })
    }

    /// Finds out whether these apps [lack quarantined events](Query::lacks_quarantined) in some hours, without reading their rollups.
    pub fn check_quarantine<'a>(
        &'a self,
        apps: Vec<AppFilter>,
        hours: Range<Hour>,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let period = Some(Minute::of(hours.start)..Minute::of(hours.end)).filter(|period| !period.is_empty());
            let mut parts =
                self.parts(Scan::new(apps, Spans(Vec::from_iter(period)), Reduction::Totals), consistency).await?;
            // Every page of a scan is checked as a whole, and the page after the last app is empty.
            let last = AppId::new(&char::MAX.to_string()).expect("it is no control character");
            parts.iter_mut().for_each(|part| part.selection.after = Some(Cursor::after_app(last.clone())));
            self.read_parts(parts, Reduction::Totals, consistency).try_for_each(|_| std::future::ready(Ok(()))).await
        })
    }

    fn read_parts(
        &self,
        parts: Vec<Part>,
        reduction: Reduction,
        consistency: &Consistency,
    ) -> BoxStream<'static, Result<PartialPage, Error>> {
        let query = self.clone();
        let is_local = matches!(consistency, Consistency::Local(_));
        let at_once = self.pages_at_once(&reduction);
        let of_parts = stream::iter(parts).map(move |part| {
            let pages = stream::try_unfold(
                (query.clone(), reduction.clone(), Some(part)),
                move |(query, reduction, part)| async move {
                    let Some(part) = part else { return Ok(None) };
                    let (page, through) = query.read_part(&part, &reduction, is_local).await?;
                    Ok(Some((page, (query, reduction, part.rest(through)))))
                },
            );
            pages.boxed()
        });
        of_parts.flatten_unordered(at_once).boxed()
    }

    /// Like [`Query::pages`], but the series of an app are consecutive, and no page is in flight between two rounds. Such a page would
    /// run into its deadline while a slow client takes the earlier ones.
    pub fn rounds_of_pages<'a>(
        &'a self,
        scan: Scan,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Rounds<ReducedPage>, Error>> {
        Box::pin(async move {
            let (query, reduction, is_local) =
                (self.clone(), scan.reduction.clone(), matches!(consistency, Consistency::Local(_)));
            let read = move |part: Part| {
                let (query, reduction) = (query.clone(), reduction.clone());
                async move {
                    let (page, through) = query.read_part(&part, &reduction, is_local).await?;
                    Ok((page.complete()?, through))
                }
            };
            Ok(rounds(self.parts(scan, consistency).await?, ROUND_PAGES, read))
        })
    }

    /// Reads a scan only to find the hours that its combination of labels leaves out, for [`Query::lacks`].
    pub async fn find_apart(&self, scan: &Scan, consistency: &Consistency) -> Result<(), Error> {
        let hours = scan.periods.hours();
        if !scan.labels.is_combined() || hours.is_empty() {
            return Ok(());
        }
        let periods = Spans(vec![Minute::of(hours.start)..Minute::of(hours.end)]);
        let groups = BTreeSet::from([LabelValue::other()]);
        let whole = Scan { periods, groups, reduction: Reduction::Totals, ..scan.clone() };
        self.pages(whole, consistency).await?.try_for_each(|_| std::future::ready(Ok(()))).await
    }

    /// Rejects a query with several labels while a node cannot read it.
    pub(crate) fn check_can_combine(&self, label_count: usize) -> Result<(), InvalidParameter> {
        let why = "labels can be combined once all nodes are upgraded; `hourmark status` shows their versions";
        if label_count < 2 || self.conditions().is_upgraded() {
            Ok(())
        } else {
            Err(InvalidParameter::new("label", why))
        }
    }

    /// Returns the partitions that can have these apps.
    pub(crate) fn partitions_with(&self, apps: &AppFilter) -> Vec<PartitionId> {
        if apps.is_prefix { self.all_partitions() } else { vec![self.partition_of(slot_of(&apps.text))] }
    }

    /// Totals use every core, because dividing them by time makes their pages smaller.
    fn pages_at_once(&self, reduction: &Reduction) -> usize {
        if *reduction == Reduction::Totals { PAGES_AT_ONCE.max(self.cores()) } else { PAGES_AT_ONCE }
    }

    /// Admits a scan, and divides it by partition. Totals of few partitions are also divided by time, so that they use several cores.
    pub(super) async fn parts(&self, scan: Scan, consistency: &Consistency) -> Result<Vec<Part>, Error> {
        if !scan.labels.is_stored_with(&scan.routes) {
            return Err(not_stored("label").into());
        }
        self.check_can_combine(scan.labels.names().count())?;
        let routes = self.resolve_routes(&scan, consistency).await?;
        let Scan { apps, labels, groups, outcome, periods, times, reduction, .. } = scan;
        let parts = apps
            .into_iter()
            .flat_map(|apps| self.partitions_with(&apps).into_iter().map(move |partition| (partition, apps.clone())));
        let parts: Vec<_> = parts.collect();
        if let Consistency::Local(token) = consistency {
            try_join_all(parts.iter().map(|(id, _)| self.wait_consumed(*id, token.offset(*id)))).await?;
        }
        self.admit(consistency, Instant::now() + self.settings().read_timeout).await?;
        let is_totals = reduction == Reduction::Totals;
        // Each share decides by itself how its apps mark failures, and the sum of all routes must agree with the single routes.
        let shares = if is_totals && routes != RouteFilter::Any {
            (self.pages_at_once(&reduction) / parts.len().max(1)).min(periods.0.len() / SHARE_PERIODS_MIN)
        } else {
            1
        };
        let share_periods = periods.0.len().div_ceil(shares.max(1)).max(1);
        let reads_max = PAGE_READS + if is_totals { PERIOD_READS * share_periods } else { 0 };
        let mut divided = Vec::new();
        for (partition, apps) in parts {
            for first_place in (0..periods.0.len().max(1)).step_by(share_periods) {
                let periods = Spans(periods.0.iter().skip(first_place).take(share_periods).cloned().collect());
                let selection = SeriesSelection {
                    apps: apps.clone(),
                    routes: routes.clone(),
                    outcome,
                    after: None,
                    periods,
                    reads_max,
                    labels: labels.clone(),
                    groups: groups.iter().cloned().collect(),
                    times: times.clone(),
                    apart: ApartHours::default(),
                };
                divided.push(Part { partition, selection, first_place });
            }
        }
        Ok(divided)
    }

    /// Replaces the IDs in a selected route, unless a route of exactly that name has events.
    fn resolve_routes<'a>(
        &'a self,
        scan: &'a Scan,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<RouteFilter, Error>> {
        Box::pin(async move {
            let (RouteFilter::One(route), true) = (&scan.routes, scan.may_be_path) else {
                return Ok(scan.routes.clone());
            };
            let Some(replaced) = route.without_ids() else {
                return Ok(scan.routes.clone());
            };
            let hours = scan.periods.hours();
            let whole = Some(Minute::of(hours.start)..Minute::of(hours.end)).filter(|whole| !whole.is_empty());
            let exact = Scan {
                routes: scan.routes.clone(),
                ..Scan::new(scan.apps.clone(), Spans(Vec::from_iter(whole)), Reduction::Totals)
            };
            let (found, _) = self.run_scan(exact, consistency).await?;
            Ok(if found.totals.is_empty() { RouteFilter::One(replaced) } else { scan.routes.clone() })
        })
    }

    /// Returns the next page of a part, and where it ends.
    async fn read_part(
        &self,
        part: &Part,
        reduction: &Reduction,
        is_local: bool,
    ) -> Result<(PartialPage, Option<Cursor>), Error> {
        let (mut read, through) = self.read_page(part.partition, &part.selection, reduction, is_local).await?;
        self.mark_page(&mut read.page.0, &part.selection);
        read.page.0.totals.iter_mut().for_each(|(place, _)| *place += part.first_place);
        Ok((read, through))
    }

    /// Returns a page, and where the next one begins.
    async fn read_page(
        &self,
        partition: PartitionId,
        selection: &SeriesSelection,
        reduction: &Reduction,
        is_local: bool,
    ) -> Result<(PartialPage, Option<Cursor>), Error> {
        let deadline = Instant::now() + self.settings().read_timeout;
        if is_local {
            let read = Box::pin(self.inner.local.scan(partition, selection, reduction, deadline));
            let (mut page, left_out, at) =
                self.read_local(partition, Extent::of_scan(selection), read, |_| true).await?;
            self.note(Marks { apart: std::mem::take(&mut page.apart), ..Marks::default() });
            let undivided = page.undivided;
            let through = page.through.clone();
            let (selection, reduction, sketch) = (selection.clone(), reduction.clone(), self.settings().sketch.clone());
            let kept = self
                .compute(move || Accumulator::of(page, &selection, &reduction, &sketch))
                .await
                .with_left_out(left_out);
            return Ok((PartialPage { page: (kept, Some(AsOf::new(partition, &at))), undivided }, through));
        }
        let request = LeaderRequest::scan(selection.clone(), reduction.clone(), None);
        let page = match self.call_leader(partition, request, deadline).await? {
            LeaderResponse::Series(page) => page,
            other => return Err(mismatch(&other)),
        };
        let undivided = page.undivided;
        let through = page.through.clone();
        let kept = self.compute(move || page.decode()).await.map_err(|error| Error::Failed(error.to_string()))?;
        Ok((PartialPage { page: (kept, None), undivided }, through))
    }
}
