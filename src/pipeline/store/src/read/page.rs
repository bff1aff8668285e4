//! Builds a page of a scan from the hours of apps, and from their routes, labels and minutes in segments. All calls block.

use super::scattered::ScatteredGroups;
use super::slices::Slices;
use super::{app_minutes, key_ranges, label_series};
use crate::error::Error;
use crate::segments::cursor::{Cursor as SegmentCursor, Cursors, Visit, damage_among};
use hourmark_model::domain::{AppId, Hour, LabelValue, Minute, Rollup, SketchConfig};
use hourmark_model::segment::{Bucket, Outline, WindowSet};
use hourmark_scan::{Collector, Cursor, LeftOut, SeriesPage, SeriesSelection, Shortlist, group_name};
use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

/// Decoding this many bytes of chunks takes about as long as reading an hour of an app.
const READ_BYTES: usize = 1024;

/// The minutes of this many events of an app take about [`READ_BYTES`].
const READ_EVENTS: u64 = 400;

/// With more events in an hour, the minutes of an app are sketches and hardly grow.
const HOUR_EVENTS_MAX: u64 = 4000;

/// Each page has to reopen all buckets of its app. To amortize that cost, a page gets one budget of reads for every this many buckets, up
/// to `BUDGETS_MAX`.
const BUCKETS_PER_BUDGET: usize = 32;
const BUDGETS_MAX: usize = 8;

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

        // Check whether the app has an overflow series in the scanned hours.
        let selection = self.selection;
        let ordered = key_ranges::of_ordered_groups(app, selection);
        if ordered.is_none() {
            // Skip the hours that the pass over scattered groups reads anyway, because that pass also detects overflows.
            for (day, windows) in &mut self.days {
                *windows &= !self.series_windows.get(day).unwrap_or(&0);
            }
        }
        self.find_overflow(app)?;

        // Add the total of a filtered scan, unless an earlier page has already started this app. The groups follow the total.
        if selection.is_filtered() && selection.last_route(app).is_none() {
            self.add_selected(app)?;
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

    fn find_overflow(&mut self, app: &AppId) -> Result<(), Error> {
        let series = AppSeries { app, selection: self.selection, sketch: self.sketch };
        for prefix in key_ranges::of_overflows(app, self.selection) {
            for (day, windows) in &self.days {
                series.visit(&mut self.cursors, (*day, *windows), prefix.as_deref(), &mut |key, chunk, windows| {
                    if self.selection.is_overflow(key.parts()) && chunk.windows()? & windows != 0 {
                        self.collector.note_overflow();
                    }
                    Ok(())
                })?;
            }
        }
        Ok(())
    }

    /// Adds the groups whose names follow `prefix` in the keys of an app. If the page fills up before the app's last group, returns the
    /// last group that was added.
    fn add_ordered_groups(&mut self, app: &AppId, prefix: &[u8]) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        // Merge the buckets through a heap that holds the next group of each bucket, so that a short-lived instance costs work only on its
        // own days. A group is identified by the prefix of its keys. The prefix ends with a zero byte, and so sorts before any longer name.
        let mut waiting = BinaryHeap::new();
        let after = selection.last_route(app).map_or("", LabelValue::as_str);
        let from = [prefix, after.as_bytes(), &[1]].concat();
        for (&bucket, &windows) in &self.series_windows {
            let cursors = self.cursors.of(bucket);
            cursors.iter_mut().try_for_each(|cursor| cursor.seek(&from))?;
            let mut start = from.clone();
            if next_group(cursors, selection, prefix, &mut start)? {
                waiting.push(Reverse((start, bucket, windows)));
            }
        }

        // Read the groups in order. Each group is summed over all buckets that have it, and then moved into the page.
        let budgets = (self.series_windows.len() / BUCKETS_PER_BUDGET).clamp(1, BUDGETS_MAX);
        let (mut reads, mut rollups, mut current) = (0, 0, Vec::new());
        while let Some(Reverse((start, ..))) = waiting.peek() {
            current.clone_from(start);
            let name = &current[prefix.len()..current.len() - 1];
            let mut bytes = 0;
            while let Some(mut first) = waiting.peek_mut().filter(|first| first.0.0 == current) {
                let Reverse((start, bucket, windows)) = &mut *first;
                bytes += self.read_group(*bucket, *windows, &current, name)?;
                if !next_group(self.cursors.of(*bucket), selection, prefix, start)? {
                    PeekMut::pop(first);
                }
            }
            self.collector.count_reads(1 + bytes / READ_BYTES);
            reads += 1 + bytes / READ_BYTES;
            rollups += self.collect_group(app, name);
            // Only a large app is split across pages, because an export cannot read other partitions in the middle of an app.
            if self.collector.is_full() && reads / budgets + rollups >= selection.reads_max && !waiting.is_empty() {
                return Ok(Some(group_name(name)));
            }
        }
        Ok(None)
    }

    /// Adds a group to the current sum. The bucket's cursors must be at the keys that begin with `start`. Returns the bytes visited.
    fn read_group(&mut self, bucket: Bucket, windows: WindowSet, start: &[u8], name: &[u8]) -> Result<usize, Error> {
        let (selection, mut bytes) = (self.selection, 0);
        for cursor in self.cursors.of(bucket) {
            cursor.visit_from_here(windows, |key, _| key.0.starts_with(start), &mut |key, chunk, windows| {
                bytes += chunk.0.len();
                // A shorter key is the app's own key. It carries the events that an erased series has left to the app.
                let is_own = key.0.len() >= start.len()
                    && (!selection.is_filtered() || selection.groups_of(key.parts()).any(|group| group == name));
                if is_own {
                    slices_of(&mut self.slices, selection, bucket).add(bucket, chunk, windows, self.sketch)
                } else {
                    Ok(())
                }
            })?;
        }
        Ok(bytes)
    }

    /// Like [`PageBuilder::collect`] for a group, unless the shortlist rules the group out.
    fn collect_group(&mut self, app: &AppId, name: &[u8]) -> usize {
        // With incomplete hours, no group is ruled out early, because only its rollups show whether the group lacks minutes.
        if let (Some(shortlist), Some(slices), true) =
            (&mut self.shortlist, &mut self.slices, self.incomplete.is_empty())
        {
            let period = &self.selection.periods.0[shortlist.period()];
            let has_hour = |start: Minute| {
                let all = Minute::all_of(start.hour());
                period.start <= all.start && all.end <= period.end && !self.selection.times.cuts(start.hour())
            };
            let [minutes, hours] = &mut **slices;
            let outline = minutes.add_to(Outline::EMPTY, |start| period.contains(&start) && !has_hour(start));
            if shortlist.rules_out(app, name, hours.add_to(outline, has_hour)) {
                minutes.clear();
                hours.clear();
                return 0;
            }
        }
        let group = group_name(name);
        let rollups = self.collect(app, Some(&group));
        if let Some((shortlist, added)) = self.shortlist.as_mut().zip(self.collector.last())
            && added.name() == (app, Some(&group))
        {
            shortlist.add(added, self.sketch);
        }
        rollups
    }

    /// Adds the groups of an app in one pass over its labels. If the page has no room for all groups, returns the last group that
    /// was added.
    fn add_scattered_groups(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        let after = selection.last_route(app).map(|after| after.as_str().as_bytes());
        let series = AppSeries { app, selection, sketch: self.sketch };
        // Periods may overlap, and one slice then becomes many rollups. Reduce the limit for slices accordingly.
        let periods = &selection.periods;
        let overlap = periods.0.iter().take_while(|period| period.start < periods.0[0].end).count().max(1);
        let mut groups = ScatteredGroups::new(selection, selection.reads_max / overlap, self.sketch);
        let mut bytes = 0;
        for (&bucket, &windows) in &self.series_windows {
            series.visit(&mut self.cursors, (bucket, windows), None, &mut |key, chunk, windows| {
                bytes += chunk.0.len();
                let parts = key.parts();
                if selection.is_overflow(parts) && chunk.windows()? & windows != 0 {
                    self.collector.note_overflow();
                }
                let mut on_page = selection.groups_of(parts).filter(|group| Some(*group) > after);
                on_page.try_for_each(|group| groups.add(bucket, group, chunk, windows))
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
        let series = AppSeries { app, selection: self.selection, sketch: self.sketch };
        let prefix = key_ranges::of_total(app, self.selection);
        let mut bytes = 0;
        for (&bucket, &windows) in &self.series_windows {
            series.visit(&mut self.cursors, (bucket, windows), prefix.as_deref(), &mut |key, chunk, windows| {
                bytes += chunk.0.len();
                if !self.selection.selects(key.parts()) {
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

/// The series of one app, as a scan needs them.
struct AppSeries<'a> {
    app: &'a AppId,
    selection: &'a SeriesSelection,
    sketch: &'a SketchConfig,
}

impl AppSeries<'_> {
    /// Visits the series with a prefix, or without one the scattered series of the selected labels.
    fn visit(
        &self,
        cursors: &mut Cursors,
        windows: (Bucket, WindowSet),
        prefix: Option<&[u8]>,
        each: &mut Visit<'_>,
    ) -> Result<(), Error> {
        match prefix {
            Some(prefix) => cursors.visit_prefix(windows, prefix, each),
            None => label_series::visit(cursors.of(windows.0), windows, self.app, self.selection, self.sketch, each),
        }
    }
}

/// Replaces `start` with the key prefix of the next group, and moves the cursors to that group. Returns false if no group is left.
///
/// The cursors must have passed the group in `start`. The next group may have no wanted events.
fn next_group(
    cursors: &mut [SegmentCursor],
    selection: &SeriesSelection,
    prefix: &[u8],
    start: &mut Vec<u8>,
) -> Result<bool, Error> {
    let name = if selection.groups.is_empty() {
        let rests = cursors.iter().filter_map(|cursor| cursor.entry()?.0.0.strip_prefix(prefix));
        rests.min().and_then(|rest| rest.split(|byte| *byte == 0).next())
    } else {
        let last = &start[prefix.len()..start.len() - 1];
        let later = selection.groups.partition_point(|group| group.as_str().as_bytes() <= last);
        selection.groups.get(later).map(|group| group.as_str().as_bytes())
    };
    let Some(name) = name else { return Ok(false) };
    start.truncate(prefix.len());
    start.extend_from_slice(name);
    start.push(0);
    if !selection.groups.is_empty() {
        cursors.iter_mut().try_for_each(|cursor| cursor.seek(start))?;
    }
    Ok(true)
}

/// Returns the part of the current sum that the cells of a bucket count in.
fn slices_of<'s>(sum: &'s mut Option<Box<[Slices; 2]>>, selection: &SeriesSelection, bucket: Bucket) -> &'s mut Slices {
    let both = sum.get_or_insert_with(|| Box::new([(); 2].map(|()| Slices::new(selection))));
    &mut both[usize::from(matches!(bucket, Bucket::Day(_)))]
}

/// Returns the selected `minutes` that lie in an hour, as a set of the hour's windows.
fn selected_windows(selection: &SeriesSelection, hour: Hour, minutes: &Range<Minute>) -> WindowSet {
    let all = Minute::all_of(hour);
    let before = |minute: Minute| -> WindowSet { (1 << (minute.0 - all.start.0)) - 1 };
    let parts = selection.times.parts_of(minutes.start.max(all.start)..minutes.end.min(all.end));
    parts.fold(0, |windows, part| windows | (before(part.end) & !before(part.start)))
}
