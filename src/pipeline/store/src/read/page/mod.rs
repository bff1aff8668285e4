//! Builds a page of a scan from the hours of apps, and from their routes, labels and minutes in segments. All calls block.

mod groups;

use super::key_ranges::{self, Location};
use super::slices::Slices;
use super::{app_minutes, label_series};
use crate::error::Error;
use crate::segments::cursor::{Cursors, Visit};
use hourmark_model::domain::{AppId, Hour, LabelValue, Minute, Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, WindowSet};
use hourmark_scan::{Collector, Cursor, LeftOut, SeriesPage, SeriesSelection, Shortlist};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// Decoding this many bytes of chunks takes about as long as reading an hour of an app.
const READ_BYTES: usize = 1024;

/// The minutes of this many events of an app take about [`READ_BYTES`].
const READ_EVENTS: u64 = 400;

/// With more events in an hour, the minutes of an app are sketches and hardly grow.
const HOUR_EVENTS_MAX: u64 = 4000;

/// How a page groups its series.
#[derive(Debug, Clone, Copy)]
pub enum Grouping<'a> {
    /// Each series has its own rollups.
    BySeries,
    /// Like `BySeries`, but leaves out the groups that cannot be at the top of a ranking.
    Ranked(&'a Shortlist),
    /// Only the groups are needed, so the rollups of apps as a whole may lack hours.
    OnlyGroups,
    /// All apps are merged under the name of the first app. Only valid if the selection [allows it](SeriesSelection::merges_totals).
    Total,
}

/// A page that is being read. Apps must come in ascending order.
pub struct PageBuilder<'a> {
    selection: &'a SeriesSelection,
    sketch: &'a SketchConfig,
    /// Whether all apps are [merged](Grouping::Total).
    is_total: bool,
    /// Whether the page has the rollups of apps' hours, as opposed to only the rollups of their routes or labels.
    has_app_hours: bool,
    shortlist: Option<Shortlist>,
    minutes_from: Hour,
    collector: Collector<'a>,
    cursors: Cursors,
    /// Separate cursors for the minutes of apps. Reading these minutes moves past all routes of the app, so shared cursors would have to
    /// seek back and reread pages for the app's groups.
    app_cursors: Cursors,
    /// The current sum, with one set of slices for minutes and one for hours. Allocated on first use, because many scans need no slices.
    slices: Option<Box<[Slices; 2]>>,
    /// With [`Grouping::Total`], the first app.
    first_app: Option<AppId>,
    /// The minutes to read for apps as a whole: for the current app, or with [`Grouping::Total`] for all apps so far.
    app_minutes: Vec<app_minutes::Wanted>,
    /// The windows to read from the current app's routes and labels, by bucket.
    series_windows: BTreeMap<Bucket, WindowSet>,
    /// The current app's hours that overlap a period, by day.
    days: BTreeMap<Bucket, WindowSet>,
    /// The current app's hours that a period covers in part, and whose minutes are incomplete. Some series may still have all minutes.
    incomplete: Vec<Hour>,
}

impl<'a> PageBuilder<'a> {
    /// Begins an empty page. The minutes before `minutes_from` have expired.
    pub fn new(
        selection: &'a SeriesSelection,
        grouping: Grouping<'_>,
        (cursors, minutes_from): (Cursors, Hour),
        sketch: &'a SketchConfig,
    ) -> PageBuilder<'a> {
        PageBuilder {
            selection,
            sketch,
            is_total: matches!(grouping, Grouping::Total),
            has_app_hours: !matches!(grouping, Grouping::OnlyGroups) && !selection.is_filtered(),
            shortlist: if let Grouping::Ranked(shortlist) = grouping { Some(shortlist.clone()) } else { None },
            minutes_from,
            collector: Collector::new(selection, sketch),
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

    /// Adds an hour of the current app without its rollup, so that the rollup need not be decoded. If the page needs the rollup, adds
    /// nothing and returns false.
    pub fn add_bare_hour(&mut self, hour: Hour) -> bool {
        // Only the rollup tells whether the hour has the minutes that a period needs.
        if self.has_app_hours || self.selection.cuts(hour) {
            return false;
        }
        self.note_series_windows(hour, false);
        self.collector.count_reads(1);
        true
    }

    /// Adds an app's hour that overlaps a period, and notes which windows of its routes and minutes have to be read.
    pub fn add_hour(&mut self, app: &AppId, hour: Hour, rollup: Cow<'_, Rollup>) {
        if self.selection.needs_breakdowns() {
            self.note_series_windows(hour, rollup.has_minutes() && hour >= self.minutes_from);
        }
        if self.selection.is_filtered() || self.selection.last_route(app).is_some() {
            return;
        }
        let name = if self.is_total { self.first_app.get_or_insert_with(|| app.clone()) } else { app };
        let events = rollup.count();
        // A page of only groups takes the hour too, so that it reports the same hours without minutes as any other page.
        let needed = self.collector.take_hour(name, None, hour, rollup, self.minutes_from);
        if let Some(needed) = needed.filter(|_| self.has_app_hours) {
            self.app_minutes.push((hour, app.clone(), selected_windows(self.selection, hour, &needed)));
            self.collector.count_reads(1 + (events.min(HOUR_EVENTS_MAX) / READ_EVENTS) as usize);
        }
    }

    /// Adds the minutes and groups of the app whose hours were added last. If the page fills up before the app's last group, returns the
    /// last group that was added.
    pub fn end_app(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        self.collector.count_reads(1);
        if !self.is_total {
            self.add_app_minutes(app)?;
        }
        if self.days.is_empty() {
            return Ok(None);
        }

        let selection = self.selection;
        if selection.labels.is_combined() {
            self.leave_out_apart(app)?;
        }
        // Add the total of a filtered scan, unless an earlier page has already started this app. The groups follow the total.
        if selection.is_filtered() && selection.last_route(app).is_none() {
            self.add_selected(app)?;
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

    /// Returns the page, which ends at `through`, and the counts of the groups that were left out.
    pub fn finish(mut self, through: Option<Cursor>) -> Result<(SeriesPage, LeftOut), Error> {
        if let Some(name) = self.first_app.take() {
            self.add_app_minutes(&name)?;
            self.collect(&name, None);
        }
        Ok((self.collector.finish(through), self.shortlist.map(|shortlist| shortlist.left_out()).unwrap_or_default()))
    }

    fn note_series_windows(&mut self, hour: Hour, has_minutes: bool) {
        let (day, all) = (Bucket::Day(hour.day()), Minute::all_of(hour));
        let window = 1 << (hour.0 - hour.day().0);
        *self.days.entry(day).or_default() |= window;

        // A period that covers the whole hour needs the hour's window in the day bucket. Any other period needs single minutes.
        let periods = &self.selection.periods.0;
        let periods = &periods[periods.partition_point(|period| period.end <= all.start)..];
        let (mut needs_hour, mut minutes) = (false, 0);
        for period in periods.iter().take_while(|period| period.start < all.end) {
            match selected_windows(self.selection, hour, period) {
                whole if whole == Bucket::Minutes(hour).windows() => needs_hour = true,
                part => minutes |= part,
            }
        }
        if minutes != 0 && !has_minutes {
            // The app lacks some minutes. Read the hour and all its minutes, because only their counts show whether a series is complete.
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
        let mut wanted = std::mem::take(&mut self.app_minutes);
        wanted.sort_by_key(|(hour, ..)| *hour);
        for of_hour in wanted.chunk_by(|one, next| one.0 == next.0) {
            let bucket = Bucket::Minutes(of_hour[0].0);
            app_minutes::visit(self.app_cursors.of(bucket), of_hour, self.sketch, &mut |_, chunk, windows| {
                slices_of(&mut self.slices, self.selection, bucket).add(bucket, chunk, windows, self.sketch)
            })?;
            self.collect(name, None);
        }
        Ok(())
    }

    /// Notes the hours in which the app has a label of the selected combination apart, and drops their windows.
    fn leave_out_apart(&mut self, app: &AppId) -> Result<(), Error> {
        let mut bytes = 0;
        for prefix in key_ranges::of_apart(app, self.selection) {
            for (&day, &windows) in &self.days {
                self.cursors.visit_prefix((day, windows), &prefix, &mut |key, chunk, windows| {
                    bytes += chunk.0.len();
                    for name in self.selection.apart_in(key.parts()) {
                        self.collector.note_apart(app, day.hours().start, name, chunk.windows()? & windows);
                    }
                    Ok(())
                })?;
            }
        }
        self.collector.count_reads(bytes / READ_BYTES);
        for (bucket, windows) in self.series_windows.iter_mut().chain(&mut self.days) {
            let day = bucket.hours().start.day();
            let apart = self.collector.apart_hours(app, day);
            *windows &= bucket.windows_of(|hour| apart >> (hour.0 - day.0) & 1 == 0);
        }
        Ok(())
    }

    /// Checks whether the app has an overflow series in the scanned hours, unless that was done already.
    ///
    /// It is called between the scattered series and the others, which keeps the cursors moving forward.
    fn find_overflow(&mut self, app: &AppId) -> Result<(), Error> {
        let selection = self.selection;
        let days = std::mem::take(&mut self.days);
        let check: &mut Visit<'_> = &mut |key, chunk, windows| {
            if selection.is_overflow(key.parts()) && chunk.windows()? & windows != 0 {
                self.collector.note_overflow();
            }
            Ok(())
        };
        for Location { prefix, scattered } in key_ranges::of_overflows(app, selection) {
            for (&day, &windows) in &days {
                if let Some(scattered) = scattered {
                    // Without a route, the scan checks the scattered series in the hours that it reads of them anyway.
                    let read = self.series_windows.get(&day).filter(|_| selection.route().is_none());
                    let rest = (day, windows & !read.unwrap_or(&0));
                    label_series::visit(self.cursors.of(day), rest, (app, scattered), selection, self.sketch, check)?;
                }
                if let Some(prefix) = &prefix {
                    self.cursors.visit_prefix((day, windows), prefix, check)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the total of a filtered scan. The totals of merged apps stay in the current sum, so that they share their rollups.
    fn add_selected(&mut self, app: &AppId) -> Result<(), Error> {
        let name = if self.is_total { self.first_app.get_or_insert_with(|| app.clone()) } else { app }.clone();
        // Only the counts of this app show whether its incomplete hours lack minutes.
        let is_apart = !self.is_total || !self.incomplete.is_empty();
        if is_apart && self.is_total {
            let incomplete = std::mem::take(&mut self.incomplete);
            self.collect(&name, None);
            self.incomplete = incomplete;
        }
        self.read_selected(app)?;
        if is_apart {
            self.collect(&name, None);
        }
        Ok(())
    }

    /// Adds the series that a filtered scan selects to the current sum.
    fn read_selected(&mut self, app: &AppId) -> Result<(), Error> {
        let (selection, sketch) = (self.selection, self.sketch);
        let Location { prefix, scattered } = key_ranges::of_total(app, selection);
        if let Some(scattered) = scattered {
            self.read_each_bucket(|cursors, windows, each| {
                label_series::visit(cursors.of(windows.0), windows, (app, scattered), selection, sketch, each)
            })?;
        }
        self.find_overflow(app)?;
        let Some(prefix) = prefix else { return Ok(()) };
        self.read_each_bucket(|cursors, windows, each| cursors.visit_prefix(windows, &prefix, each))
    }

    /// Adds the selected series among those that `visit` finds in each bucket to the current sum.
    fn read_each_bucket(
        &mut self,
        visit: impl Fn(&mut Cursors, (Bucket, WindowSet), &mut Visit<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut bytes = 0;
        for (&bucket, &windows) in &self.series_windows {
            visit(&mut self.cursors, (bucket, windows), &mut |key, chunk, windows| {
                bytes += chunk.0.len();
                let parts = key.parts();
                if self.selection.is_overflow(parts) && chunk.windows()? & windows != 0 {
                    self.collector.note_overflow();
                }
                if !self.selection.selects(parts) {
                    return Ok(());
                }
                slices_of(&mut self.slices, self.selection, bucket).add(bucket, chunk, windows, self.sketch)
            })?;
        }
        self.collector.count_reads(1 + bytes / READ_BYTES);
        Ok(())
    }

    /// Moves the current sum into the page, as a group of an app or as the app's total. Returns the number of added rollups.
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
        // In an incomplete hour, a series has all its minutes only if they add up to the hour's count.
        let mut in_minutes: BTreeMap<Hour, u64> = self.incomplete.iter().map(|hour| (*hour, 0)).collect();
        for (start, rollup) in minutes {
            in_minutes.entry(start.hour()).and_modify(|count| *count += rollup.count());
            self.collector.take_minute(app, group, start, Cow::Owned(rollup));
        }
        for (start, mut rollup) in hours {
            // The first hours of a slice may not be selected.
            let Some(hour) = self.selection.times.next_hour(start.hour()) else { continue };
            rollup.set_has_minutes(in_minutes.get(&hour).is_none_or(|count| *count == rollup.count()));
            self.collector.take_hour(app, group, hour, Cow::Owned(rollup), self.minutes_from);
        }
    }
}

/// Returns the current sum: its slices of minutes, and those of hours.
fn both_slices<'s>(sum: &'s mut Option<Box<[Slices; 2]>>, selection: &SeriesSelection) -> &'s mut [Slices; 2] {
    sum.get_or_insert_with(|| Box::new([(); 2].map(|()| Slices::new(selection))))
}

/// Returns the part of the current sum that the cells of a bucket count in.
fn slices_of<'s>(sum: &'s mut Option<Box<[Slices; 2]>>, selection: &SeriesSelection, bucket: Bucket) -> &'s mut Slices {
    Slices::of_bucket(both_slices(sum, selection), bucket)
}

/// Returns the selected `minutes` that lie in an hour, as a set of the hour's windows.
fn selected_windows(selection: &SeriesSelection, hour: Hour, minutes: &Range<Minute>) -> WindowSet {
    let all = Minute::all_of(hour);
    let before = |minute: Minute| -> WindowSet { (1 << (minute.0 - all.start.0)) - 1 };
    let parts = selection.times.parts_of(minutes.start.max(all.start)..minutes.end.min(all.end));
    parts.fold(0, |windows, part| windows | (before(part.end) & !before(part.start)))
}
