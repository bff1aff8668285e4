//! Reads the stored rollups of many series, a page at a time. As all reads, it is of one `consumed`, and blocks.
//!
//! The hours of the apps lead the way: an app has rollups by route or minute only for the hours that it has itself.

use super::Reader;
use crate::error::Error;
use crate::rows::keys::Generation;
use crate::rows::series::{ALL_WINDOWS, Bucket, Series, WindowNumber};
use crate::rows::{keys, prefix_end};
use crate::state::recent::Recent;
use hourmark_model::domain::{AppId, Hour, Minute, Rollup, Route};
use hourmark_model::format::{
    Collector, Cursor, RouteFilter, ScanSelection, SeriesPage, SeriesSelection, StoredRollup, StoredScan, StoredSeries,
};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

type Rows = Vec<(WindowNumber, Arc<StoredRollup>)>;

/// The selected rows in memory.
#[derive(Default)]
struct InMemory {
    /// The hours of the apps, ascending by app and hour.
    apps: Vec<(Series, Rows)>,
    /// Their routes and minutes, as far as they may be needed.
    breakdowns: BTreeMap<Series, Rows>,
    /// As [`SeriesPage::through`].
    through: Option<AppId>,
}

/// A page that is being read.
struct Page<'a> {
    reader: &'a Reader,
    generation: Generation,
    selection: &'a SeriesSelection,
    in_memory: BTreeMap<Series, Rows>,
    minutes_from: Hour,
    collector: Collector<'a>,
}

impl Reader {
    /// Returns a page of a scan of whole apps. It is the released form of [`Reader::series`].
    pub fn scan(&self, selection: &ScanSelection) -> Result<StoredScan, Error> {
        let StoredSeries { at, page } = self.series(&selection.into())?;
        Ok(StoredScan { at, scanned: page.into() })
    }

    /// Returns a page of a scan of series.
    pub fn series(&self, selection: &SeriesSelection) -> Result<StoredSeries, Error> {
        let (at, page) = self.consistently(
            |recent| in_memory(recent, selection),
            |generation, memory| self.scan_store(generation, selection, memory),
        )?;
        Ok(StoredSeries { at, page })
    }

    /// Goes through the apps of the store and of memory together. A lookup behind an app's last wanted block finds the next app's first
    /// one, so most apps take one to three.
    fn scan_store(
        &self,
        generation: Generation,
        selection: &SeriesSelection,
        memory: InMemory,
    ) -> Result<SeriesPage, Error> {
        let SeriesSelection { apps, periods, .. } = selection;
        let (blocks, tombstones) = (self.shared.blocks(generation), self.shared.tombstones());
        let end = if apps.is_prefix { prefix_end(&keys::app_from(&apps.text)) } else { keys::app_end(&apps.text) };
        let lookup = |from: Vec<u8>| if from < end { blocks.first_in(&from, &end) } else { Ok(None) };
        let mut next = lookup(keys::first_app(selection.first_name()))?;
        let (minutes_from, collector) =
            (self.shared.lock().summary.minutes_from(), Collector::new(selection, &self.shared.sketch));
        let mut page =
            Page { reader: self, generation, selection, in_memory: memory.breakdowns, minutes_from, collector };
        let (mut recent, mut through) = (memory.apps.into_iter().peekable(), memory.through);
        while let Some(series) = next.iter().map(|(app, _)| app).chain(recent.peek().map(|(app, _)| app)).min().cloned()
            && let app = series.app()
            && through.as_ref().is_none_or(|through| app <= *through)
        {
            let rows = recent.next_if(|(other, _)| *other == series).map(|(_, rows)| rows).unwrap_or_default();
            let mut wanted = periods.next_hour(Hour(0)).filter(|_| apps.has(app.as_str()));
            let mut days = BTreeSet::new();
            while let Some((_, block)) = next.take_if(|(other, _)| *other == series) {
                wanted = wanted.and_then(|hour| periods.next_hour(hour.max(block.first())));
                if let Some(first) = wanted.filter(|hour| *hour <= block.last()) {
                    for (hour, encoded) in blocks.unpack(&series, &block)?.hours_from(first) {
                        if !periods.has_hour(hour) || rows.binary_search_by_key(&hour, |row| row.0).is_ok() {
                            continue;
                        }
                        let stored = blocks.checked(&series, hour, encoded.decode())?;
                        if !tombstones.hide(&series, hour, &stored) {
                            page.add_app_hour(&app, hour, &stored.rollup, &mut days)?;
                        }
                    }
                    wanted = block.last().0.checked_add(1).and_then(|hour| periods.next_hour(Hour(hour)));
                }
                next = lookup(wanted.map_or_else(|| series.end(), |hour| series.suffix(hour)))?;
            }
            rows.iter().try_for_each(|(hour, row)| page.add_app_hour(&app, *hour, &row.rollup, &mut days))?;
            if let Some(route) = page.add_routes(&app, &days)? {
                return Ok(page.collector.finish(Some(Cursor { app, route: Some(route) })));
            }
            page.collector.count_reads(1);
            if page.collector.is_full() && apps.is_prefix {
                through = Some(app);
            }
        }
        Ok(page.collector.finish(through.map(Cursor::after_app)))
    }
}

impl Page<'_> {
    /// Adds an hour of an app if the page has the app as a whole, and notes its day if it has routes.
    fn add_app_hour(
        &mut self,
        app: &AppId,
        hour: Hour,
        rollup: &Rollup,
        days: &mut BTreeSet<Hour>,
    ) -> Result<(), Error> {
        if self.selection.routes != RouteFilter::Merged {
            days.insert(hour.day());
        }
        if matches!(self.selection.routes, RouteFilter::One(_)) || self.selection.last_route(app).is_some() {
            return Ok(());
        }
        self.add_hour(app, None, hour, rollup)
    }

    /// Adds the selected routes of an app on these days. Returns the last one if the page is full before the end.
    fn add_routes(&mut self, app: &AppId, days: &BTreeSet<Hour>) -> Result<Option<Route>, Error> {
        if let RouteFilter::One(route) = &self.selection.routes {
            for day in days {
                self.add_day(app, route, *day)?;
                if !self.hours_of(app, &Route::other(), *day)?.is_empty() {
                    self.collector.note_overflow();
                }
            }
            return Ok(None);
        }
        // The next route of each day. Merging them takes one lookup for each route and day, on whichever page it is.
        let mut heads = BTreeSet::new();
        for day in days {
            heads.extend(self.next_route(app, *day, self.selection.last_route(app))?.map(|route| (route, *day)));
        }
        while let Some((route, day)) = heads.pop_first() {
            self.add_day(app, &route, day)?;
            heads.extend(self.next_route(app, day, Some(&route))?.map(|next| (next, day)));
            if self.collector.is_full() && heads.first().is_some_and(|(next, _)| *next != route) {
                return Ok(Some(route));
            }
        }
        Ok(None)
    }

    fn add_day(&mut self, app: &AppId, route: &Route, day: Hour) -> Result<(), Error> {
        for (hour, stored) in self.hours_of(app, route, day)? {
            if route.as_str() == Route::OTHER {
                self.collector.note_overflow();
            }
            self.add_hour(app, Some(route), hour, &stored.rollup)?;
        }
        Ok(())
    }

    /// Adds an hour of an app or a route, and those of its minutes that periods need.
    fn add_hour(&mut self, app: &AppId, route: Option<&Route>, hour: Hour, rollup: &Rollup) -> Result<(), Error> {
        let name = route.filter(|_| self.selection.routes == RouteFilter::Each);
        let Some(needed) = self.collector.add_hour(app, name, hour, rollup, self.minutes_from) else { return Ok(()) };
        let first = Minute::of(hour).0;
        let windows = Hour(needed.start.0 - first)..Hour(needed.end.0 - first);
        for (minute, stored) in self.rows(&Bucket::Minutes(hour).series(app, route), windows)? {
            self.collector.add_minute(app, name, Minute(first + minute.0), &stored.rollup);
        }
        Ok(())
    }

    /// Returns the hours of a route on one day that overlap a period.
    fn hours_of(&mut self, app: &AppId, route: &Route, day: Hour) -> Result<Rows, Error> {
        let periods = &self.selection.periods;
        let mut rows = self.rows(&Bucket::Day(day).series(app, Some(route)), periods.hours())?;
        rows.retain(|(hour, _)| periods.has_hour(*hour));
        Ok(rows)
    }

    fn rows(&mut self, series: &Series, windows: Range<WindowNumber>) -> Result<Rows, Error> {
        self.collector.count_reads(1);
        let recent = self.in_memory.get(series).into_iter().flatten().filter(|(window, _)| windows.contains(window));
        let mut rows = Vec::new();
        self.reader.merged(self.generation, series, windows.clone(), recent.cloned().collect(), |window, row| {
            rows.push((window, row));
            ControlFlow::Continue(())
        })?;
        Ok(rows)
    }

    /// Returns the first route of an app on one day after `after`. All its rollups may be erased.
    fn next_route(&self, app: &AppId, day: Hour, after: Option<&Route>) -> Result<Option<Route>, Error> {
        let prefix = Bucket::Day(day).routes_prefix(app);
        let end = prefix_end(&prefix);
        let from = after.map_or(prefix, |after| Bucket::Day(day).series(app, Some(after)).end());
        let bounds = (Bound::Included(&from[..]), Bound::Excluded(&end[..]));
        let recent = self.in_memory.range::<[u8], _>(bounds).next().map(|(series, _)| series);
        let stored = self.reader.shared.blocks(self.generation).first_in(&from, &end)?.map(|(series, _)| series);
        Ok(recent.into_iter().chain(&stored).min().and_then(Series::route))
    }
}

/// Runs under the lock of `recent`, so apps that are not wanted count towards the limit too.
///
/// A rollup by route or minute is in memory only together with the hour of its app: they change, and are flushed, at the same time.
fn in_memory(recent: &Recent, selection: &SeriesSelection) -> InMemory {
    let SeriesSelection { apps: filter, periods, reads_max, .. } = selection;
    let (mut memory, mut reads, span) = (InMemory::default(), 0, periods.hours());
    let copy = |series: &Series, windows: &Range<WindowNumber>| -> Rows {
        recent.range(series, windows).map(|(window, row)| (window, Arc::clone(row.stored()))).collect()
    };
    let from = keys::first_app(selection.first_name());
    for series in recent.series(&from, &keys::APPS_END).take_while(|series| filter.spans(series.app_name())) {
        if filter.has(series.app_name()) {
            let mut rows = copy(series, &span);
            rows.retain(|(hour, _)| periods.has_hour(*hour));
            for prefix in breakdown_prefixes(series, &rows, selection) {
                for breakdown in recent.series(&prefix, &prefix_end(&prefix)) {
                    let rows =
                        memory.breakdowns.entry(breakdown.clone()).or_insert_with(|| copy(breakdown, &ALL_WINDOWS));
                    reads += rows.len();
                }
            }
            reads += rows.len();
            memory.apps.push((series.clone(), rows));
        }
        reads += 1;
        if reads >= *reads_max && filter.is_prefix {
            return InMemory { through: Some(series.app()), ..memory };
        }
    }
    memory
}

/// Returns what the keys of the breakdowns begin with that a scan of these hours of an app may read.
fn breakdown_prefixes(app: &Series, hours: &Rows, selection: &SeriesSelection) -> Vec<Vec<u8>> {
    let hours = hours.iter().map(|(hour, _)| *hour);
    let minutes = hours.clone().filter(|hour| selection.periods.cut(*hour)).map(Bucket::Minutes);
    let days = hours.filter(|_| selection.routes != RouteFilter::Merged).map(|hour| Bucket::Day(hour.day()));
    let buckets: BTreeSet<Bucket> = minutes.chain(days).collect();
    let of_bucket = |bucket: Bucket| {
        let app = app.app();
        let key = |route: Option<&Route>| bucket.series(&app, route).key().to_vec();
        match &selection.routes {
            RouteFilter::Merged => vec![key(None)],
            RouteFilter::One(route) => vec![key(Some(route)), key(Some(&Route::other()))],
            RouteFilter::Each => vec![bucket.app_prefix(&app)],
        }
    };
    buckets.into_iter().flat_map(of_bucket).collect()
}
