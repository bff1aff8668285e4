//! Derives the deploys of an app from its label `version`. Nothing is stored for them.
//!
//! An app can have a new version every few minutes. So the search uses short scans, newest first:
//!
//! 1. It reads the hours of the range, and stops early if they have too many versions.
//! 2. It reads the history before the range, to tell new versions from old ones.
//! 3. It reads the minutes of the hours in which something changed.

mod response;

pub use response::{Deploy, DeploysResponse};

use crate::error::Error;
use crate::execute::Query;
use crate::lacks::Within;
use crate::request::Consistency;
use crate::request::grid::Grid;
use crate::request::time_range::TimeRange;
use crate::response::AsOf;
use crate::scan::accumulator::Reduction;
use crate::scan::{PERIODS_MAX, SCAN_TIME_MAX, Scan};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use hourmark_analysis::deploys::{self, Found, Traffic};
use hourmark_model::domain::{AppId, Hour, LabelName, LabelValue, MINUTES, Minute, Resolution};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, LabelFilter, Spans, TimeFilter};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

const DAY_HOURS: u32 = 24;
const WEEK_HOURS: u32 = 7 * DAY_HOURS;

/// More than the dashboard's longest range. The description of `truncated` names this number.
const RANGE_HOURS_MAX: u32 = 400 * DAY_HOURS;

/// No further hours of the range are read after this many versions. A chart has no room for more markers.
const VERSIONS_MAX: usize = 400;

/// The same for the counts of all versions and hours, which then take a few MB.
const COUNTS_MAX: usize = 100_000;

/// With up to this many versions, a scan of the hours of a week fits into one page.
const FEW_VERSIONS: usize = 24;

/// The history of a quiet app is extended until it has this many received events.
const HISTORY_SAMPLES_MIN: u64 = 1000;

/// The most hours whose minutes are read. It covers the default retention of minutes.
const REFINED_HOURS_MAX: usize = 200;

/// A search in progress.
struct Search<'a> {
    query: &'a Query,
    app: &'a AppId,
    consistency: &'a Consistency,
    /// Ascending.
    windows: Vec<Traffic>,
    /// The first hour that was read.
    first: Hour,
    as_of: Option<AsOf>,
}

impl Query {
    /// Lists the deploys of an app that began in a time range, which must have both ends.
    pub fn deploys<'a>(
        &'a self,
        app: &'a AppId,
        range: &'a TimeRange,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<DeploysResponse, Error>> {
        Box::pin(async move {
            let grid = Grid::new(Resolution::Hour, self.conditions().minutes_from());
            range.check_fits(grid)?;
            let period = range.period(grid);
            // The clocks of senders may be ahead.
            let end = period.end.next_hour().min(Hour(self.conditions().now().hour().0 + 2));
            let search = Search { query: self, app, consistency, windows: Vec::new(), first: end, as_of: None };
            let too_long = |_| Error::Unavailable("the query timed out: use a shorter time range".to_owned());
            tokio::time::timeout(SCAN_TIME_MAX, search.finish(period)).await.map_err(too_long)?
        })
    }
}

impl Search<'_> {
    async fn finish(mut self, requested: Range<Minute>) -> Result<DeploysResponse, Error> {
        self.read_range(requested.start.hour()).await?;
        let period = requested.start.max(Minute::of(self.first))..requested.end;
        let truncated = period != requested;
        let times = Times::from(&period);
        if !self.windows.is_empty() {
            self.read_history().await?;
            self.read_minutes(period.start).await?;
        }
        let apps = [AppFilter::named(self.app)];
        // A version whose requests were all lost is in no list.
        let lacks = self.query.lacks_in(&apps, period.clone(), &TimeFilter::default(), self.consistency).await?;
        let (deploys, versions) =
            self.inspect(move |windows| (list(windows, &period), newest_first(windows, &period))).await;
        let mut gaps = Vec::new();
        if deploys.is_empty() {
            gaps.extend(self.query.data_gap(&apps, requested.start, self.consistency).await?);
        }
        let caveats = Caveats { gaps, coverage: lacks.coverage(Within::default(), []), ..Caveats::default() };
        Ok(DeploysResponse { times, deploys, versions, truncated, caveats, as_of: self.as_of })
    }

    async fn read_range(&mut self, start: Hour) -> Result<(), Error> {
        let start = start.max(Hour(self.first.0.saturating_sub(RANGE_HOURS_MAX)));
        let mut versions = BTreeSet::new();
        let mut counts = 0;
        let mut hours = DAY_HOURS;
        while self.first > start && versions.len() < VERSIONS_MAX && counts < COUNTS_MAX {
            let wanted = hours.min(self.first.0 - start.0);
            let added = self.read_earlier(wanted).await?;
            let found = versions_of(added);
            counts += added.iter().map(|window| window.counts.len()).sum::<usize>();
            hours = if found.len() > FEW_VERSIONS { DAY_HOURS } else { WEEK_HOURS };
            versions.extend(found);
        }
        Ok(())
    }

    /// Reads a day. While the range has several versions or seems to have deploys, it reads a week more, and for a quiet app ever longer
    /// spans.
    async fn read_history(&mut self) -> Result<(), Error> {
        let from = Minute::of(self.first);
        let needs_order = versions_of(&self.windows).len() > 1;
        let mut samples = 0;
        let mut hours = DAY_HOURS;
        while self.first > Hour(0) {
            let added = self.read_earlier(hours).await?;
            samples += added.iter().map(|window| window.samples).sum::<u64>();
            let is_enough =
                versions_of(added).len() > FEW_VERSIONS || (hours >= WEEK_HOURS && samples >= HISTORY_SAMPLES_MIN);
            if is_enough || !self.inspect(move |windows| needs_order || has_changes(windows, from)).await {
                break;
            }
            hours = hours.saturating_mul(7);
        }
        Ok(())
    }

    /// Replaces hours with their minutes. The last two hours before `from` decide which version leads at its start.
    async fn read_minutes(&mut self, from: Minute) -> Result<(), Error> {
        let Some(kept_from) = self.query.conditions().minutes_from() else { return Ok(()) };
        let select = move |windows: &[Traffic]| -> Vec<Vec<Hour>> {
            let first = windows.partition_point(|window| window.start < from).saturating_sub(2);
            // Earlier windows may be longer than an hour.
            let oldest = kept_from.max(Hour(from.hour().0.saturating_sub(DAY_HOURS + WEEK_HOURS)));
            let kept = (first..windows.len()).rev().take_while(|index| windows[*index].start.hour() >= oldest);
            let newest_first: Vec<usize> =
                kept.filter(|index| deploys::needs_minutes(windows, *index)).take(REFINED_HOURS_MAX).collect();
            batches(newest_first.iter().rev().map(|index| &windows[*index]))
        };
        let mut batches = self.inspect(select).await;
        let mut refined: BTreeMap<Hour, Vec<Traffic>> = BTreeMap::new();
        while let Some(hours) = batches.pop() {
            let minutes = hours.iter().flat_map(|hour| steps(Minute::all_of(*hour), 1));
            match self.read(minutes.collect()).await {
                // The error names only one of the hours without minutes.
                Err(Error::Undivided(_)) if hours.len() > 1 => batches.extend(hours.into_iter().map(|hour| vec![hour])),
                Err(Error::Undivided(_)) => {}
                result => {
                    refined.extend(hours.into_iter().map(|hour| (hour, Vec::new())));
                    result?.into_iter().for_each(|minute| refined.entry(minute.start.hour()).or_default().push(minute));
                }
            }
        }
        let replace = |window: Traffic| refined.remove(&window.start.hour()).unwrap_or_else(|| vec![window]);
        self.windows = std::mem::take(&mut self.windows).into_iter().flat_map(replace).collect();
        Ok(())
    }

    /// Reads these many hours before those that were read, and returns their windows. More than a week is read in longer windows.
    async fn read_earlier(&mut self, hours: u32) -> Result<&[Traffic], Error> {
        let end = Minute::of(self.first);
        self.first = Hour(self.first.0.saturating_sub(hours));
        let period = Minute::of(self.first)..end;
        let added = self.read(steps(period, hours.div_ceil(WEEK_HOURS) * MINUTES).collect()).await?;
        let count = added.len();
        self.windows.splice(..0, added);
        Ok(&self.windows[..count])
    }

    /// Returns the windows that have events with a version.
    async fn read(&mut self, periods: Vec<Range<Minute>>) -> Result<Vec<Traffic>, Error> {
        let mut windows: Vec<Traffic> = periods.iter().map(Traffic::of).collect();
        let scan = Scan::new(vec![AppFilter::named(self.app)], Spans(periods), Reduction::Groups);
        let scan = Scan { labels: LabelFilter::Each(LabelName::version()), ..scan };
        let mut pages = self.query.pages(scan, self.consistency).await?;
        while let Some((page, as_of)) = pages.try_next().await? {
            self.as_of = self.as_of.take().or(as_of);
            Traffic::add(&mut windows, page.series);
        }
        windows.retain(|window| window.samples > 0);
        Ok(windows)
    }

    /// Runs `work` on the workers for queries.
    async fn inspect<T: Send + 'static>(&mut self, work: impl FnOnce(&[Traffic]) -> T + Send + 'static) -> T {
        let windows = std::mem::take(&mut self.windows);
        let (result, windows) = self.query.compute(move || (work(&windows), windows)).await;
        self.windows = windows;
        result
    }
}

/// Divides a period into steps. The last one may be shorter.
fn steps(period: Range<Minute>, step_minutes: u32) -> impl Iterator<Item = Range<Minute>> {
    let starts = (period.start.0..period.end.0).step_by(step_minutes as usize);
    starts.map(move |start| Minute(start)..Minute(start + step_minutes).min(period.end))
}

/// Divides ascending hours among scans of their minutes. Each scan should fit into a page, because each page reads all its hours.
fn batches<'a>(hours: impl Iterator<Item = &'a Traffic>) -> Vec<Vec<Hour>> {
    let mut batches: Vec<Vec<Hour>> = Vec::new();
    let mut counts = 0;
    for window in hours {
        let own_counts = window.counts.len() * MINUTES as usize;
        counts += own_counts;
        match batches.last_mut().filter(|_| counts <= PERIODS_MAX) {
            Some(batch) => batch.push(window.start.hour()),
            None => {
                batches.push(vec![window.start.hour()]);
                counts = own_counts;
            }
        }
    }
    batches
}

fn versions_of(windows: &[Traffic]) -> BTreeSet<LabelValue> {
    windows.iter().flat_map(|window| window.counts.keys()).cloned().collect()
}

/// Returns whether a version appears or takes the lead at `from` or later.
fn has_changes(windows: &[Traffic], from: Minute) -> bool {
    deploys::find(windows, from).iter().any(|found| windows[found.took_over.unwrap_or(found.first_seen)].start >= from)
}

/// Returns the versions that have events in a period, in the order of [`DeploysResponse::versions`].
fn newest_first(windows: &[Traffic], period: &Range<Minute>) -> Vec<String> {
    let mut beginnings = BTreeMap::new();
    let mut present = BTreeSet::new();
    for window in windows {
        let minutes = if window.resolution == Resolution::Hour { MINUTES } else { 1 };
        let overlaps = window.start < period.end && period.start.0 < window.start.0 + minutes;
        for (version, count) in window.counts.iter().filter(|(version, _)| version.as_str() != LabelValue::OTHER) {
            beginnings.entry(version).or_insert((Reverse(window.start), *count));
            present.extend(overlaps.then_some(version));
        }
    }
    let mut versions = Vec::from_iter(present.into_iter().rev());
    versions.sort_by_key(|version| beginnings[version]);
    versions.into_iter().map(ToString::to_string).collect()
}

fn list(windows: &[Traffic], period: &Range<Minute>) -> Vec<Deploy> {
    let within = |index: usize| windows.get(index).filter(|window| period.contains(&window.start));
    let describe = |found: Found<'_>| {
        let first = within(found.first_seen)?;
        let lead = found.took_over.and_then(within);
        Some(Deploy {
            version: found.version.to_string(),
            first_seen: first.start.to_string(),
            took_over: lead.map(|window| window.start.to_string()),
            previous: found.previous.map(ToString::to_string),
            rollback: found.is_rollback,
            resolution: first.resolution.max(lead.unwrap_or(first).resolution),
        })
    };
    deploys::find(windows, period.start).into_iter().filter_map(describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_has_fewer_hours_the_more_versions_they_have() {
        let hour = |(number, versions): (u32, usize)| {
            let counts = (0..versions).map(|version| (LabelValue::new(&version.to_string()).unwrap(), 1)).collect();
            Traffic { counts, ..Traffic::of(&Minute::all_of(Hour(number))) }
        };
        let versions = [[1; 42].as_slice(), &[100], &[20; 3]].concat();
        let hours: Vec<Traffic> = (0..).zip(versions).map(hour).collect();
        let batches = batches(hours.iter());
        assert_eq!(Vec::from_iter(batches.iter().map(Vec::len)), [41, 1, 1, 2, 1]);
        assert_eq!(batches.concat(), Vec::from_iter((0..46).map(Hour)));
    }
}
