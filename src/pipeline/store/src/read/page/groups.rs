//! Adds the groups of an app to a page, in the order of their names. All calls block.
//!
//! A group can have series of two kinds. Keys that begin with its name are read from all buckets side by side, so a page reads only its own
//! groups. [Scattered](crate::read::scattered) series are gathered before that.

use super::{PageBuilder, READ_BYTES, both_slices, slices_of};
use crate::error::Error;
use crate::read::key_ranges::{self, Location, Scattered};
use crate::read::label_series;
use crate::read::scattered::{Damage, ScatteredGroups, Sums};
use crate::segments::cursor::{Cursor, damage_among};
use hourmark_model::domain::{AppId, LabelValue, Minute};
use hourmark_model::segment::{Bucket, Outline, WindowSet};
use hourmark_scan::{SeriesSelection, group_name};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;

/// Each page has to reopen all buckets of its app. To amortize that cost, a page gets one budget of reads for every this many buckets, up
/// to `BUDGETS_MAX`.
const BUCKETS_PER_BUDGET: usize = 32;
const BUDGETS_MAX: usize = 8;

/// The next group of each bucket, with the bucket's wanted windows. A short-lived instance thus costs work only on its own days.
///
/// A group is identified by the prefix of its keys. That ends with a zero byte, and so sorts before any longer name.
type NextGroups = BinaryHeap<Reverse<(Vec<u8>, Bucket, WindowSet)>>;

impl<'a> PageBuilder<'a> {
    /// Adds the groups of an app. If the page fills up before the app's last group, returns the last group that was added.
    pub(super) fn add_groups(&mut self, app: &AppId) -> Result<Option<LabelValue>, Error> {
        let selection = self.selection;
        let Location { prefix, scattered } = key_ranges::of_groups(app, selection);
        let mut scattered = self.gather(app, scattered)?;
        self.find_overflow(app)?;
        let mut waiting = prefix.as_ref().map(|prefix| self.first_groups(app, prefix)).transpose()?.unwrap_or_default();
        let prefix = prefix.unwrap_or_default();

        let budgets = (self.series_windows.len() / BUCKETS_PER_BUDGET).clamp(1, BUDGETS_MAX);
        let (mut reads, mut rollups, mut name) = (0, 0, Vec::new());
        loop {
            // Only a large app is split across pages, because an export cannot read other partitions in the middle of an app.
            let is_full =
                !name.is_empty() && self.collector.is_full() && reads / budgets + rollups >= selection.reads_max;
            let ordered = waiting.peek().map(|Reverse((start, ..))| name_in(start, &prefix));
            let next = ordered.into_iter().chain(scattered.first()).min();
            let Some(next) = next.filter(|next| !is_full && scattered.is_on_page(next)) else {
                return Ok((scattered.has_more() || !waiting.is_empty()).then(|| group_name(&name)));
            };
            name.clear();
            name.extend_from_slice(next);

            let taken = scattered.take(&name, both_slices(&mut self.slices, selection));
            let sums = taken.map_err(|damage| self.blame(damage))?;
            let mut bytes = 0;
            while let Some(mut first) = waiting.peek_mut().filter(|first| name_in(&first.0.0, &prefix) == name) {
                let Reverse((start, bucket, windows)) = &mut *first;
                bytes += self.read_group(*bucket, *windows, start, &name)?;
                if !next_group(self.cursors.of(*bucket), selection, &prefix, start)? {
                    PeekMut::pop(first);
                }
            }
            // The next page would gather the scattered groups again, so only their rollups end a page.
            let group_reads = usize::from(bytes > 0) + bytes / READ_BYTES;
            self.collector.count_reads(group_reads.max(1));
            reads += group_reads;
            rollups +=
                if sums.count() == 0 { self.collect_group(app, &name) } else { self.collect_with(app, &name, sums) };
        }
    }

    /// Reads the scattered series of the groups that earlier pages do not have.
    fn gather(&mut self, app: &AppId, scattered: Option<Scattered<'_>>) -> Result<ScatteredGroups<'a>, Error> {
        let selection = self.selection;
        // Periods may overlap, and one slice then becomes many rollups. Reduce the limit for slices accordingly.
        let periods = &selection.periods;
        let overlap = periods.0.iter().take_while(|period| period.start < periods.0[0].end).count().max(1);
        let mut groups = ScatteredGroups::new(selection.reads_max / overlap, self.sketch);
        let Some(scattered) = scattered else { return Ok(groups) };

        let after = selection.last_route(app).map(|after| after.as_str().as_bytes());
        let slices = both_slices(&mut self.slices, selection);
        let (mut bytes, mut added) = (0, Ok(()));
        for (&bucket, &windows) in &self.series_windows {
            let cursors = self.cursors.of(bucket);
            let series = (app, scattered);
            label_series::visit(
                cursors,
                (bucket, windows),
                series,
                selection,
                self.sketch,
                &mut |key, chunk, windows| {
                    bytes += chunk.0.len();
                    if chunk.windows()? & windows == 0 || added.is_err() {
                        return Ok(());
                    }
                    let parts = key.parts();
                    if selection.is_overflow(parts) {
                        self.collector.note_overflow();
                    }
                    let mut on_page = selection.groups_of(parts).filter(|group| Some(*group) > after);
                    // A damaged chunk may be of an earlier bucket, so the cursor must not get the blame.
                    added = on_page.try_for_each(|group| groups.add(group, (bucket, chunk, windows), slices));
                    Ok(())
                },
            )?;
        }
        added.map_err(|damage| self.blame(damage))?;
        self.collector.count_reads(1 + bytes / READ_BYTES);
        Ok(groups)
    }

    /// Moves the cursors of each bucket to the first group after `prefix` that earlier pages do not have.
    fn first_groups(&mut self, app: &AppId, prefix: &[u8]) -> Result<NextGroups, Error> {
        let mut waiting = NextGroups::new();
        let after = self.selection.last_route(app).map_or("", LabelValue::as_str);
        let from = [prefix, after.as_bytes(), &[1]].concat();
        for (&bucket, &windows) in &self.series_windows {
            let cursors = self.cursors.of(bucket);
            cursors.iter_mut().try_for_each(|cursor| cursor.seek(&from))?;
            let mut start = from.clone();
            if next_group(cursors, self.selection, prefix, &mut start)? {
                waiting.push(Reverse((start, bucket, windows)));
            }
        }
        Ok(waiting)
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

    /// Like [`PageBuilder::collect`] for a group of which some chunks were added up early.
    fn collect_with(&mut self, app: &AppId, name: &[u8], mut sums: Sums) -> usize {
        sums.drain(both_slices(&mut self.slices, self.selection), self.sketch);
        let [minutes, hours] = sums.0;
        let before = self.collector.reads();
        self.add_sums(app, Some(&group_name(name)), minutes, hours);
        self.collector.reads() - before
    }

    fn blame(&mut self, (bucket, error): Damage) -> Error {
        damage_among(self.cursors.of(bucket), &error)
    }
}

/// Returns the name of the group whose keys begin with `start`.
fn name_in<'k>(start: &'k [u8], prefix: &[u8]) -> &'k [u8] {
    &start[prefix.len()..start.len() - 1]
}

/// Replaces `start` with the key prefix of the next group, and moves the cursors to that group. Returns false if no group is left.
///
/// The cursors must have passed the group in `start`. The next group may have no wanted events.
fn next_group(
    cursors: &mut [Cursor],
    selection: &SeriesSelection,
    prefix: &[u8],
    start: &mut Vec<u8>,
) -> Result<bool, Error> {
    let rests = cursors.iter().filter_map(|cursor| cursor.entry()?.0.0.strip_prefix(prefix));
    let Some(rest) = rests.min() else { return Ok(false) };
    let name = if selection.groups.is_empty() {
        rest.split(|byte| *byte == 0).next()
    } else {
        let last = name_in(start, prefix);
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
