//! Builds a page of a scan from the hours of apps, and from their routes, labels and minutes in segments. All calls block.

use super::key_ranges;
use super::scattered::ScatteredGroups;
use super::slices::Slices;
use crate::error::Error;
use crate::segments::cursor::{Cursors, damage_among};
use hourmark_model::domain::{AppId, Hour, LabelValue, Minute, Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, Chunk, SeriesKey, WindowSet};
use hourmark_scan::{Collector, Cursor, PageSelection, SeriesPage, group_name};
use std::collections::BTreeMap;
use std::ops::Range;

/// Decoding this many bytes of chunks takes about as long as reading an hour of an app.
const READ_BYTES: usize = 1024;

/// The minutes of this many events of an app take about [`READ_BYTES`].
const READ_EVENTS: u64 = 400;

/// With more events in an hour, the minutes of an app are sketches and hardly grow.
const HOUR_EVENTS_MAX: u64 = 4000;

/// Each page opens all buckets of its app again, so it gets one more budget of reads for this many buckets, up to a limit.
const BUCKETS_PER_BUDGET: usize = 32;
const BUDGETS_MAX: usize = 8;

/// Whether a page keeps its apps apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Grouping {
    /// Each series has its own rollups.
    BySeries,
    /// All apps are merged, under the name of the first one. Only for apps as a whole.
    Total,
}

/// What is read of an app: the app as a whole, or its routes and labels.
enum Part {
    App,
    Series,
}

/// A page that is being read. Apps must come in ascending order.
pub struct PageBuilder<'a> {
    selection: &'a PageSelection,
    sketch: &'a SketchConfig,
    grouping: Grouping,
    minutes_from: Hour,
    collector: Collector<'a>,
    cursors: Cursors,
    /// Reading an app's minutes passes all its routes. With the same cursors, its groups would seek back and read their pages again.
    app_cursors: Cursors,
    /// The current sum: the slices of its minutes, and those of its hours. Allocated on first use, because many scans need none.
    slices: Option<Box<[Slices; 2]>>,
    /// With [`Grouping::Total`], the first app.
    first_app: Option<AppId>,
    /// The minutes to read for apps as a whole: for the current app, or with [`Grouping::Total`] for all apps so far.
    app_minutes: Vec<(Hour, AppId, WindowSet)>,
    /// What to read of the current app's routes and labels.
    series_windows: BTreeMap<Bucket, WindowSet>,
    /// The current app's hours that overlap a period, by day.
    days: BTreeMap<Bucket, WindowSet>,
    /// The current app's hours that a period covers in part, and whose minutes are incomplete. Some series may still have all minutes.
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
            app_cursors: cursors.fork(),
            cursors,
            slices: None,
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
        let selection = self.selection;
        let ordered = key_ranges::of_ordered_groups(app, selection);
        if ordered.is_none() {
            // The pass over scattered groups sees these hours anyway.
            for (day, windows) in &mut self.days {
                *windows &= !self.series_windows.get(day).unwrap_or(&0);
            }
        }
        self.find_overflow(app)?;
        if selection.is_filtered() && selection.series.last_route(app).is_none() {
            let buckets = Vec::from_iter(self.series_windows.keys().copied());
            self.read_series(&buckets, &key_ranges::of_total(app, selection), |key| selection.selects(key.parts()))?;
            self.collect(app, None);
        }
        let last = match ordered {
            Some(prefix) if selection.has_groups() => self.add_ordered_groups(app, &prefix),
            Some(_) => Ok(None),
            None => self.add_scattered_groups(app),
        };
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
                self.read(Part::App, (Bucket::Minutes(*hour), *windows), &whole, counts, |_| true)?;
            }
            self.collect(name, None);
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

    /// Adds the groups that follow `prefix` in the keys of an app. Returns the last one if the page is full before the end.
    fn add_ordered_groups(&mut self, app: &AppId, prefix: &[u8]) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        // Each bucket waits at its next group, so a short-lived instance costs only the days that have it.
        let mut waiting = BTreeMap::new();
        let all = Vec::from_iter(self.series_windows.keys().copied());
        let budgets = (all.len() / BUCKETS_PER_BUDGET).clamp(1, BUDGETS_MAX);
        self.seek_groups(&all, prefix, selection.series.last_route(app), &mut waiting)?;
        let mut reads = 0;
        let mut rollups = 0;
        while let Some((name, buckets)) = waiting.pop_first() {
            let group = group_name(&name);
            let is_own = |key: SeriesKey<'_>| selection.group_of(key.parts()) == Some(name.as_slice());
            reads += self.read_series(&buckets, &key_ranges::of_group(app, selection, &group), is_own)?;
            rollups += self.collect(app, Some(&group));
            self.seek_groups(&buckets, prefix, Some(&group), &mut waiting)?;
            // A page ends between apps unless one is large, because an export cannot read other partitions in the middle of an app.
            if self.collector.is_full()
                && reads / budgets + rollups >= selection.series.reads_max
                && !waiting.is_empty()
            {
                return Ok(Some(group));
            }
        }
        Ok(None)
    }

    /// Lists each bucket in `waiting` under its first group after `after`. It may have no wanted events of that group.
    fn seek_groups(
        &mut self,
        buckets: &[Bucket],
        prefix: &[u8],
        after: Option<&LabelValue>,
        waiting: &mut BTreeMap<Vec<u8>, Vec<Bucket>>,
    ) -> Result<(), Error> {
        if !self.selection.groups.is_empty() {
            let next = self.selection.groups.iter().find(|group| Some(*group) > after);
            waiting.extend(next.map(|group| (group.as_str().as_bytes().to_vec(), buckets.to_vec())));
            return Ok(());
        }
        // A zero byte ends the group in a key, so this is after all of its series, and before any longer name.
        let from = [prefix, after.map_or("", LabelValue::as_str).as_bytes(), &[1]].concat();
        for bucket in buckets {
            let cursors = self.cursors.of(*bucket);
            cursors.iter_mut().try_for_each(|cursor| cursor.seek(&from))?;
            let rests = cursors.iter().filter_map(|cursor| cursor.entry()?.0.0.strip_prefix(prefix));
            let Some(group) = rests.min().and_then(|rest| rest.split(|byte| *byte == 0).next()) else { continue };
            match waiting.get_mut(group) {
                Some(others) => others.push(*bucket),
                None => _ = waiting.insert(group.to_vec(), vec![*bucket]),
            }
        }
        Ok(())
    }

    /// Adds the groups of an app in one pass over all of its keys. Returns the last one if the page has no room for all.
    fn add_scattered_groups(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        let after = selection.series.last_route(app).map(|after| after.as_str().as_bytes());
        let prefix = SeriesKey::encode(app, None);
        // Periods may overlap, so that one slice becomes many rollups.
        let periods = &selection.series.periods;
        let overlap = periods.0.iter().take_while(|period| period.start < periods.0[0].end).count().max(1);
        let mut groups = ScatteredGroups::new(periods, selection.series.reads_max / overlap, self.sketch);
        let mut bytes = 0;
        for (&bucket, &windows) in &self.series_windows {
            self.cursors.visit_prefix((bucket, windows), &prefix, &mut |key, chunk, windows| {
                bytes += chunk.0.len();
                let parts = key.parts();
                if selection.is_overflow(parts) && chunk.windows()? & windows != 0 {
                    self.collector.note_overflow();
                }
                let group = selection.group_of(parts).filter(|group| Some(*group) > after);
                group.map_or(Ok(()), |group| groups.add(bucket, group, chunk, windows))
            })?;
            groups.flush(bucket).map_err(|error| damage_among(self.cursors.of(bucket), &error))?;
        }
        self.collector.count_reads(1 + bytes / READ_BYTES);
        let mut last = None;
        for (name, [minutes, hours]) in groups.sums {
            last = Some(group_name(&name));
            self.add_sums(app, last.as_ref(), minutes, hours);
        }
        Ok(groups.end.and(last))
    }

    /// Adds the wanted series with a prefix to the current sum. Returns how many reads that took.
    fn read_series(
        &mut self,
        buckets: &[Bucket],
        prefix: &[u8],
        is_wanted: impl Fn(SeriesKey<'_>) -> bool,
    ) -> Result<usize, Error> {
        let mut bytes = 0;
        for bucket in buckets {
            bytes += self.read(
                Part::Series,
                (*bucket, self.series_windows[bucket]),
                prefix,
                |key, _| key.0.starts_with(prefix),
                &is_wanted,
            )?;
        }
        let reads = 1 + bytes / READ_BYTES;
        self.collector.count_reads(reads);
        Ok(reads)
    }

    /// Visits entries from the key `from` on while `is_near` holds, and adds the wanted ones to the current sum. Returns the bytes visited.
    fn read(
        &mut self,
        part: Part,
        (bucket, windows): (Bucket, WindowSet),
        from: &[u8],
        is_near: impl Fn(SeriesKey<'_>, Chunk<'_>) -> bool,
        is_wanted: impl Fn(SeriesKey<'_>) -> bool,
    ) -> Result<usize, Error> {
        let mut bytes = 0;
        let cursors = match part {
            Part::App => &mut self.app_cursors,
            Part::Series => &mut self.cursors,
        };
        cursors.visit((bucket, windows), from, is_near, &mut |key, chunk, windows| {
            bytes += chunk.0.len();
            if !is_wanted(key) {
                return Ok(());
            }
            let slices = self
                .slices
                .get_or_insert_with(|| Box::new([(); 2].map(|()| Slices::new(&self.selection.series.periods))));
            slices[usize::from(matches!(bucket, Bucket::Day(_)))].add(bucket, chunk, windows, self.sketch)
        })?;
        Ok(bytes)
    }

    /// Moves the current sum into the page, as a group of an app or as its total. Returns the number of its rollups.
    fn collect(&mut self, app: &AppId, group: Option<&LabelValue>) -> usize {
        let Some(mut slices) = self.slices.take() else { return 0 };
        let [minutes, hours] = &mut *slices;
        let before = self.collector.reads();
        self.add_sums(app, group, minutes.drain(self.sketch), hours.drain(self.sketch));
        self.slices = Some(slices);
        self.collector.reads() - before
    }

    fn add_sums(
        &mut self,
        app: &AppId,
        group: Option<&LabelValue>,
        minutes: impl IntoIterator<Item = (Minute, Rollup)>,
        hours: impl IntoIterator<Item = (Minute, Rollup)>,
    ) {
        let mut in_minutes: BTreeMap<Hour, u64> = self.incomplete.iter().map(|hour| (*hour, 0)).collect();
        for (start, rollup) in minutes {
            in_minutes.entry(start.hour()).and_modify(|count| *count += rollup.count());
            self.collector.add_minute(app, group, start, &rollup);
        }
        for (start, mut rollup) in hours {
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
