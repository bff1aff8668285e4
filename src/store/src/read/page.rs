//! Builds a page of a scan from the hours of apps, and from their routes, labels and minutes in segments. All calls block.

use super::key_ranges;
use super::slices::Slices;
use crate::error::Error;
use crate::segments::cursor::Cursors;
use hourmark_model::domain::{AppId, Hour, LabelValue, Minute, Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, Chunk, SeriesKey, WindowSet};
use hourmark_scan::{Collector, Cursor, PageSelection, SeriesPage, group_name};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Decoding this many bytes of chunks takes about as long as reading an hour of an app.
const READ_BYTES: usize = 1024;

/// The minutes of this many events of an app take about [`READ_BYTES`].
const READ_EVENTS: u64 = 400;

/// With more events in an hour, the minutes of an app are sketches and hardly grow.
const HOUR_EVENTS_MAX: u64 = 4000;

/// The most groups that are added up in one pass over the keys of an app. Each has its own accumulators.
const GROUPS_PER_PASS_MAX: usize = 128;

/// Whether a page keeps its apps apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// Each series has its own rollups.
    BySeries,
    /// All apps are merged, under the name of the first one. Only for apps as a whole.
    Total,
}

/// A page that is being read. Apps must come in ascending order.
pub struct PageBuilder<'a> {
    selection: &'a PageSelection,
    sketch: &'a SketchConfig,
    grouping: Grouping,
    minutes_from: Hour,
    collector: Collector<'a>,
    cursors: Cursors,
    /// For each sum that is read at the same time, those of its minutes and of its hours. Many scans need none.
    slices: Vec<[Slices; 2]>,
    /// With [`Grouping::Total`], the first app.
    first_app: Option<AppId>,
    /// What to read of apps as a whole: of the current one, or with [`Grouping::Total`] of all so far.
    app_minutes: Vec<(Hour, AppId, WindowSet)>,
    /// What to read of the current app's routes and labels.
    series_windows: BTreeMap<Bucket, WindowSet>,
    /// Its hours that overlap a period, by day.
    days: BTreeMap<Bucket, WindowSet>,
    /// Its hours that a period cuts, although not all their events have a minute. Those of some series may.
    incomplete: Vec<Hour>,
}

impl<'a> PageBuilder<'a> {
    /// Begins an empty page. The minutes before `minutes_from` have expired.
    pub fn new(
        selection: &'a PageSelection,
        grouping: Grouping,
        (cursors, minutes_from): (Cursors, Hour),
        sketch: &'a SketchConfig,
    ) -> PageBuilder<'a> {
        PageBuilder {
            selection,
            sketch,
            grouping,
            minutes_from,
            collector: Collector::new(&selection.series, sketch),
            cursors,
            slices: Vec::new(),
            first_app: None,
            app_minutes: Vec::new(),
            series_windows: BTreeMap::new(),
            days: BTreeMap::new(),
            incomplete: Vec::new(),
        }
    }

    /// Adds an hour of an app that overlaps a period, and notes what has to be read of its routes and minutes.
    pub fn add_hour(&mut self, app: &AppId, hour: Hour, rollup: &Rollup) {
        if self.selection.needs_breakdowns() {
            self.note_series_windows(hour, rollup.has_minutes() && hour >= self.minutes_from);
        }
        if self.selection.is_filtered() || self.selection.series.last_route(app).is_some() {
            return;
        }
        let name =
            if self.grouping == Grouping::Total { self.first_app.get_or_insert_with(|| app.clone()) } else { app };
        if let Some(needed) = self.collector.add_hour(name, None, hour, rollup, self.minutes_from) {
            self.app_minutes.push((hour, app.clone(), minute_windows(hour, &needed)));
            self.collector.count_reads(1 + (rollup.count().min(HOUR_EVENTS_MAX) / READ_EVENTS) as usize);
        }
    }

    /// Adds the minutes and groups of the app whose hours were added last. Returns the last group if the page is full before the end.
    pub fn end_app(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        self.collector.count_reads(1);
        if self.grouping == Grouping::BySeries {
            self.add_app_minutes(app)?;
        }
        if self.days.is_empty() {
            return Ok(None);
        }
        self.find_overflow(app)?;
        let selection = self.selection;
        if selection.is_filtered() && selection.series.last_route(app).is_none() {
            self.read_series(&key_ranges::of_total(app, selection), |key| selection.selects(key.parts()).then_some(0))?;
            self.collect(0, app, None);
        }
        let last = if selection.has_groups() { self.add_groups(app) } else { Ok(None) };
        self.series_windows.clear();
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

    fn note_series_windows(&mut self, hour: Hour, has_minutes: bool) {
        let (day, all) = (Bucket::Day(hour.day()), Minute::all_of(hour));
        let window = 1 << (hour.0 - hour.day().0);
        *self.days.entry(day).or_default() |= window;
        let periods = &self.selection.series.periods.0;
        let periods = &periods[periods.partition_point(|period| period.end <= all.start)..];
        let (mut needs_hour, mut minutes) = (false, 0);
        for period in periods.iter().take_while(|period| period.start < all.end) {
            match minute_windows(hour, period) {
                whole if whole == Bucket::Minutes(hour).windows() => needs_hour = true,
                part => minutes |= part,
            }
        }
        if minutes != 0 && !has_minutes {
            // Only counting tells whether a series has all its minutes.
            (needs_hour, minutes) = (true, Bucket::Minutes(hour).windows());
            self.incomplete.push(hour);
        }
        for (bucket, windows) in [(day, if needs_hour { window } else { 0 }), (Bucket::Minutes(hour), minutes)] {
            if windows != 0 && self.cursors.has(bucket) {
                *self.series_windows.entry(bucket).or_default() |= windows;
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
                let counts = |key: SeriesKey<'_>, chunk: Chunk<'_>| {
                    key.0.starts_with(&whole) && (chunk.counts_in_app() || key.0 == whole)
                };
                self.read((Bucket::Minutes(*hour), *windows), &whole, counts, |_| Some(0))?;
            }
            self.collect(0, name, None);
        }
        Ok(())
    }

    fn find_overflow(&mut self, app: &AppId) -> Result<(), Error> {
        for prefix in key_ranges::of_overflows(app, self.selection) {
            for (day, windows) in &self.days {
                self.cursors.visit_prefix((*day, *windows), &prefix, &mut |key, chunk, windows| {
                    if self.selection.is_overflow(key.parts()) && chunk.windows()? & windows != 0 {
                        self.collector.note_overflow();
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// Adds the groups of an app. Returns the last one if the page is full before the end.
    fn add_groups(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        let mut groups = self.next_groups(app, selection.series.last_route(app))?;
        let mut own_reads = 0;
        while let Some(last) = groups.last().cloned() {
            let sum_of = |key: SeriesKey<'_>| {
                let group = selection.group_of(key.parts())?;
                groups.binary_search_by(|other| other.as_str().as_bytes().cmp(group)).ok()
            };
            own_reads += self.read_series(&key_ranges::of_group(app, selection, &last), sum_of)?;
            own_reads += groups.len() * selection.series.periods.0.len();
            groups.iter().enumerate().for_each(|(sum, group)| self.collect(sum, app, Some(group)));
            groups = self.next_groups(app, Some(&last))?;
            // A page ends between apps unless one is large, because an export cannot read other partitions in the middle of an app.
            if self.collector.is_full() && own_reads >= selection.series.reads_max && !groups.is_empty() {
                return Ok(Some(last));
            }
        }
        Ok(None)
    }

    /// Returns the next groups of an app after `after`, ascending. They have the same range of keys, and may have no wanted events.
    fn next_groups(&mut self, app: &AppId, after: Option<&LabelValue>) -> Result<Vec<LabelValue>, Error> {
        let after = after.map(|after| after.as_str().as_bytes());
        match key_ranges::of_ordered_groups(app, self.selection) {
            Some(prefix) => Ok(Vec::from_iter(self.next_ordered_group(&prefix, after)?)),
            None => self.next_scattered_groups(app, after),
        }
    }

    /// Seeks the first group after `after` among keys in which the group follows `prefix`.
    fn next_ordered_group(&mut self, prefix: &[u8], after: Option<&[u8]>) -> Result<Option<LabelValue>, Error> {
        // A zero byte ends the group in a key, so this is after all of its series, and before any longer name.
        let from = [prefix, after.unwrap_or_default(), &[1]].concat();
        let mut first: Option<Vec<u8>> = None;
        for bucket in self.series_windows.keys() {
            for cursor in self.cursors.of(*bucket) {
                cursor.seek(&from)?;
                let rest = cursor.entry().and_then(|(key, _)| key.0.strip_prefix(prefix));
                if let Some(rest) = rest.filter(|rest| first.as_deref().is_none_or(|first| *rest < first)) {
                    rest.clone_into(first.get_or_insert_default());
                }
            }
        }
        Ok(first.and_then(|rest| rest.split(|byte| *byte == 0).next().map(group_name)))
    }

    /// Goes through all keys of the app in its days, and keeps as many of the groups after `after` as a page has room for.
    fn next_scattered_groups(&mut self, app: &AppId, after: Option<&[u8]>) -> Result<Vec<LabelValue>, Error> {
        let series = &self.selection.series;
        let groups_max = (series.reads_max / series.periods.0.len().max(1)).clamp(1, GROUPS_PER_PASS_MAX);
        let prefix = SeriesKey::encode(app, None);
        let mut groups: BTreeSet<Vec<u8>> = BTreeSet::new();
        for (day, windows) in &self.days {
            self.cursors.visit_prefix((*day, *windows), &prefix, &mut |key, chunk, windows| {
                if let Some(group) = self.selection.group_of(key.parts())
                    && Some(group) > after
                    && !groups.contains(group)
                    && chunk.windows()? & windows != 0
                {
                    groups.insert(group.to_vec());
                    if groups.len() > groups_max {
                        groups.pop_last();
                    }
                }
                Ok(())
            })?;
        }
        Ok(groups.iter().map(|group| group_name(group)).collect())
    }

    /// Adds the series with a prefix to the sums that `sum_of` chooses. Returns how many reads that took.
    fn read_series(&mut self, prefix: &[u8], sum_of: impl Fn(SeriesKey<'_>) -> Option<usize>) -> Result<usize, Error> {
        let wanted = std::mem::take(&mut self.series_windows);
        let mut bytes = 0;
        for (bucket, windows) in &wanted {
            bytes += self.read((*bucket, *windows), prefix, |key, _| key.0.starts_with(prefix), &sum_of)?;
        }
        self.series_windows = wanted;
        let reads = 1 + bytes / READ_BYTES;
        self.collector.count_reads(reads);
        Ok(reads)
    }

    /// Adds entries to the sums that `sum_of` chooses, from the key `from` on and as long as they are near. Returns their size.
    fn read(
        &mut self,
        (bucket, windows): (Bucket, WindowSet),
        from: &[u8],
        is_near: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        sum_of: impl Fn(SeriesKey<'_>) -> Option<usize>,
    ) -> Result<usize, Error> {
        let mut bytes = 0;
        self.cursors.visit((bucket, windows), from, is_near, &mut |key, chunk, windows| {
            bytes += chunk.0.len();
            let Some(sum) = sum_of(key) else { return Ok(()) };
            while self.slices.len() <= sum {
                self.slices.push([(); 2].map(|()| Slices::new(&self.selection.series.periods)));
            }
            self.slices[sum][usize::from(matches!(bucket, Bucket::Day(_)))].add(bucket, chunk, windows, self.sketch)
        })?;
        Ok(bytes)
    }

    /// Moves a sum into the page, as a group of an app or as its total.
    fn collect(&mut self, sum: usize, app: &AppId, group: Option<&LabelValue>) {
        let Some([minutes, hours]) = self.slices.get_mut(sum) else { return };
        let mut in_minutes: BTreeMap<Hour, u64> = self.incomplete.iter().map(|hour| (*hour, 0)).collect();
        for (start, rollup) in minutes.drain(self.sketch) {
            in_minutes.entry(start.hour()).and_modify(|count| *count += rollup.count());
            self.collector.add_minute(app, group, start, &rollup);
        }
        for (start, mut rollup) in hours.drain(self.sketch) {
            rollup.set_has_minutes(in_minutes.get(&start.hour()).is_none_or(|count| *count == rollup.count()));
            self.collector.add_hour(app, group, start.hour(), &rollup, self.minutes_from);
        }
    }
}

/// Returns those of `minutes` that lie in an hour, as its windows.
fn minute_windows(hour: Hour, minutes: &Range<Minute>) -> WindowSet {
    let all = Minute::all_of(hour);
    let [start, end] = [minutes.start, minutes.end].map(|minute| minute.clamp(all.start, all.end).0 - all.start.0);
    ((1 << end) - 1) & !((1 << start) - 1)
}
