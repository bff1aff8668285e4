//! Builds a page of a scan from the hours of apps, and from their routes and minutes in segments. All calls block.

use super::slices::Slices;
use crate::error::Error;
use crate::segments::cursor::Cursors;
use hourmark_model::domain::{AppId, Hour, Minute, Rollup, Route, SketchConfig};
use hourmark_model::segment::{Bucket, Chunk, SeriesKey, WindowSet};
use hourmark_scan::{Collector, Cursor, RouteFilter, SeriesPage, SeriesSelection};
use std::collections::BTreeMap;
use std::ops::Range;

/// Decoding this many bytes of chunks takes about as long as reading an hour of an app.
const READ_BYTES: usize = 1024;

/// The minutes of this many events of an app take about [`READ_BYTES`].
const READ_EVENTS: u64 = 400;

/// With more events in an hour, the minutes of an app are sketches and hardly grow.
const HOUR_EVENTS_MAX: u64 = 4000;

/// Whether a page keeps its apps apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// Each series has its own rollups.
    BySeries,
    /// All apps are merged, under the name of the first one. Only for [`RouteFilter::Merged`].
    Total,
}

/// A page that is being read. Apps must come in ascending order.
pub struct Page<'a> {
    selection: &'a SeriesSelection,
    sketch: &'a SketchConfig,
    grouping: Grouping,
    minutes_from: Hour,
    collector: Collector<'a>,
    cursors: Cursors,
    /// For minutes and for hours. Many scans need neither.
    slices: Option<[Slices; 2]>,
    /// With [`Grouping::Total`], the first app.
    first_app: Option<AppId>,
    /// What to read of apps as a whole: of the current one, or with [`Grouping::Total`] of all so far.
    app_minutes: Vec<(Hour, AppId, WindowSet)>,
    /// What to read of the current app's routes.
    route_windows: BTreeMap<Bucket, WindowSet>,
    /// Its hours that overlap a period, by day.
    days: BTreeMap<Bucket, WindowSet>,
    /// Its hours that a period cuts, although not all their events have a minute. Those of some routes may.
    incomplete: Vec<Hour>,
}

impl<'a> Page<'a> {
    /// Begins an empty page. The minutes before `minutes_from` have expired.
    pub fn new(
        selection: &'a SeriesSelection,
        grouping: Grouping,
        (cursors, minutes_from): (Cursors, Hour),
        sketch: &'a SketchConfig,
    ) -> Page<'a> {
        Page {
            selection,
            sketch,
            grouping,
            minutes_from,
            collector: Collector::new(selection, sketch),
            cursors,
            slices: None,
            first_app: None,
            app_minutes: Vec::new(),
            route_windows: BTreeMap::new(),
            days: BTreeMap::new(),
            incomplete: Vec::new(),
        }
    }

    /// Adds an hour of an app that overlaps a period, and notes what has to be read of its routes and minutes.
    pub fn add_hour(&mut self, app: &AppId, hour: Hour, rollup: &Rollup) {
        if self.selection.routes != RouteFilter::Merged {
            self.note_route_windows(hour, rollup.has_minutes() && hour >= self.minutes_from);
        }
        if matches!(self.selection.routes, RouteFilter::One(_)) || self.selection.last_route(app).is_some() {
            return;
        }
        let name =
            if self.grouping == Grouping::Total { self.first_app.get_or_insert_with(|| app.clone()) } else { app };
        if let Some(needed) = self.collector.add_hour(name, None, hour, rollup, self.minutes_from) {
            self.app_minutes.push((hour, app.clone(), minute_windows(hour, &needed)));
            self.collector.count_reads(1 + (rollup.count().min(HOUR_EVENTS_MAX) / READ_EVENTS) as usize);
        }
    }

    /// Adds the minutes and routes of the app whose hours were added last. Returns the last route if the page is full before the end.
    pub fn end_app(&mut self, app: &AppId) -> Result<Option<Route>, Error> {
        self.collector.count_reads(1);
        if self.grouping == Grouping::BySeries {
            self.add_app_minutes(app)?;
        }
        if self.days.is_empty() {
            return Ok(None);
        }
        self.find_overflow(app)?;
        let last = match &self.selection.routes {
            RouteFilter::One(route) => self.add_route(app, route).map(|_| None),
            _ => self.add_routes(app),
        };
        self.route_windows.clear();
        self.days.clear();
        self.incomplete.clear();
        last
    }

    /// Returns whether the page should end after the current app.
    pub fn is_full(&self) -> bool {
        self.collector.is_full()
    }

    /// Returns the page, which ends at `through`.
    pub fn finish(mut self, through: Option<Cursor>) -> Result<SeriesPage, Error> {
        if let Some(name) = self.first_app.take() {
            self.add_app_minutes(&name)?;
        }
        Ok(self.collector.finish(through))
    }

    fn note_route_windows(&mut self, hour: Hour, has_minutes: bool) {
        let (day, all) = (Bucket::Day(hour.day()), Minute::all_of(hour));
        let window = 1 << (hour.0 - hour.day().0);
        *self.days.entry(day).or_default() |= window;
        let periods = &self.selection.periods.0;
        let periods = &periods[periods.partition_point(|period| period.end <= all.start)..];
        let (mut needs_hour, mut minutes) = (false, 0);
        for period in periods.iter().take_while(|period| period.start < all.end) {
            match minute_windows(hour, period) {
                whole if whole == Bucket::Minutes(hour).windows() => needs_hour = true,
                part => minutes |= part,
            }
        }
        if minutes != 0 && !has_minutes {
            // Only counting tells whether a route has all its minutes.
            (needs_hour, minutes) = (true, Bucket::Minutes(hour).windows());
            self.incomplete.push(hour);
        }
        for (bucket, windows) in [(day, if needs_hour { window } else { 0 }), (Bucket::Minutes(hour), minutes)] {
            if windows != 0 && self.cursors.has(bucket) {
                *self.route_windows.entry(bucket).or_default() |= windows;
            }
        }
    }

    /// Adds the noted minutes of apps under one name. They are read hour by hour, so that only 60 sums are in use at a time.
    fn add_app_minutes(&mut self, name: &AppId) -> Result<(), Error> {
        let (mut wanted, mut whole) = (std::mem::take(&mut self.app_minutes), Vec::new());
        wanted.sort_by_key(|(hour, ..)| *hour);
        for of_hour in wanted.chunk_by(|one, next| one.0 == next.0) {
            for (hour, app, windows) in of_hour {
                SeriesKey::write(app, None, &mut whole);
                let counts = |key: SeriesKey<'_>, chunk: Chunk<'_>| chunk.counts_in_app() || key.0 == whole;
                // Series with a route and further labels lie between the routes, and never count in the app.
                let is_near = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
                    key.0.starts_with(&whole) && (counts(key, chunk) || matches!(key.labels(), (Some(_), [_, ..])))
                };
                self.read((Bucket::Minutes(*hour), *windows), &whole, is_near, counts)?;
            }
            self.collect(name, None);
        }
        Ok(())
    }

    fn find_overflow(&mut self, app: &AppId) -> Result<(), Error> {
        let other = SeriesKey::encode(app, Some(&Route::other()));
        for (day, windows) in &self.days {
            self.cursors.visit((*day, *windows), &other, |key, _| key.0 == other, &mut |_, chunk, windows| {
                if chunk.windows()? & windows != 0 {
                    self.collector.note_overflow();
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    /// Adds the routes of an app. Returns the last one if the page is full before the end.
    fn add_routes(&mut self, app: &AppId) -> Result<Option<Route>, Error> {
        let mut next = self.next_route(app, self.selection.last_route(app))?;
        let mut own_reads = 0;
        while let Some(route) = next {
            own_reads += self.add_route(app, &route)? + self.selection.periods.0.len();
            next = self.next_route(app, Some(&route))?;
            // A page ends between apps unless one is large, because an export cannot read other partitions in the middle of an app.
            if self.collector.is_full() && own_reads >= self.selection.reads_max && next.is_some() {
                return Ok(Some(route));
            }
        }
        Ok(None)
    }

    /// Returns the first route of an app after `after` in the buckets that are read. It may have no events in their wanted windows.
    fn next_route(&mut self, app: &AppId, after: Option<&Route>) -> Result<Option<Route>, Error> {
        let prefix = SeriesKey::routes_prefix(app);
        // No label begins with this byte, so it is after all series that have the route.
        let from =
            after.map_or_else(|| prefix.clone(), |after| [SeriesKey::encode(app, Some(after)), vec![u8::MAX]].concat());
        let mut first: Option<Vec<u8>> = None;
        for bucket in self.route_windows.keys() {
            for cursor in self.cursors.of(*bucket) {
                cursor.seek(&from)?;
                let key = cursor.entry().map(|(key, _)| key.0).filter(|key| key.starts_with(&prefix));
                if let Some(key) = key.filter(|key| first.as_deref().is_none_or(|first| *key < first)) {
                    key.clone_into(first.get_or_insert_default());
                }
            }
        }
        Ok(first.and_then(|key| SeriesKey(&key).route()))
    }

    /// Returns how many reads it took to decode the route.
    fn add_route(&mut self, app: &AppId, route: &Route) -> Result<usize, Error> {
        let own = SeriesKey::encode(app, Some(route));
        let wanted = std::mem::take(&mut self.route_windows);
        let mut bytes = 0;
        for (bucket, windows) in &wanted {
            bytes += self.read((*bucket, *windows), &own, |key, _| key.0 == own, |_, _| true)?;
        }
        self.route_windows = wanted;
        let reads = 1 + bytes / READ_BYTES;
        self.collector.count_reads(reads);
        self.collect(app, Some(route).filter(|_| self.selection.routes == RouteFilter::Each));
        Ok(reads)
    }

    /// Adds the entries that `counts` selects to the slices, from the key `from` on and as long as they are near. Returns their size.
    fn read(
        &mut self,
        (bucket, windows): (Bucket, WindowSet),
        from: &[u8],
        is_near: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        counts: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
    ) -> Result<usize, Error> {
        let mut bytes = 0;
        let slices = self.slices.get_or_insert_with(|| [(); 2].map(|()| Slices::new(&self.selection.periods)));
        let slices = &mut slices[usize::from(matches!(bucket, Bucket::Day(_)))];
        self.cursors.visit((bucket, windows), from, is_near, &mut |key, chunk, windows| {
            bytes += chunk.0.len();
            if counts(key, chunk) { slices.add(bucket, chunk, windows, self.sketch) } else { Ok(()) }
        })?;
        Ok(bytes)
    }

    /// Moves the sums of the slices into the page, as those of one series.
    fn collect(&mut self, app: &AppId, route: Option<&Route>) {
        let Some([minutes, hours]) = &mut self.slices else { return };
        let mut in_minutes: BTreeMap<Hour, u64> = self.incomplete.iter().map(|hour| (*hour, 0)).collect();
        for (start, rollup) in minutes.drain(self.sketch) {
            in_minutes.entry(start.hour()).and_modify(|count| *count += rollup.count());
            self.collector.add_minute(app, route, start, &rollup);
        }
        for (start, mut rollup) in hours.drain(self.sketch) {
            rollup.set_has_minutes(in_minutes.get(&start.hour()).is_none_or(|count| *count == rollup.count()));
            self.collector.add_hour(app, route, start.hour(), &rollup, self.minutes_from);
        }
    }
}

/// Returns those of `minutes` that lie in an hour, as its windows.
fn minute_windows(hour: Hour, minutes: &Range<Minute>) -> WindowSet {
    let all = Minute::all_of(hour);
    let [start, end] = [minutes.start, minutes.end].map(|minute| minute.clamp(all.start, all.end).0 - all.start.0);
    ((1 << end) - 1) & !((1 << start) - 1)
}
