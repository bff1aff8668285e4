//! Executes a command. This is the first phase of applying the checkpoint that covers the command's log entry.
//!
//! Within the log entries that a checkpoint covers, a command always precedes all events. The rollups at the checkpoint's base therefore
//! contain exactly the events from before the command, and the checkpoint's deltas contain only later events.
//!
//! The selected rollups are read once, to count them and to remove their hashes from the digest. The state does not change until the
//! checkpoint's last step.

use super::command::ScopedCommand;
use super::moved::MovedCells;
use super::tombstones::Tombstone;
use super::walk::Walk;
use super::write_off::WriteOff;
use crate::error::{Error, damaged};
use crate::read::Reader;
use crate::rows::series::Series;
use crate::segments::cursor::Cursors;
use crate::segments::runs::{NewRuns, merged_pages};
use crate::state::breakdowns::BreakdownTotals;
use crate::state::recent::Recent;
use crate::state::recent_row::rollup_hash;
use crate::state::{Inner, quarantine};
use cluster_base::Offset;
use cluster_base::environment::has_too_many_files;
use hourmark_model::domain::{AppId, AppKind, Erased, ErasedDetails, ErasedSeries, Expiry, Hour, Selection};
use hourmark_model::format::{Command, Quarantined};
use hourmark_model::segment::{Bucket, Checksum, Checksummer, Entries, SeriesKey};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The work limit of one step, measured in rollups read.
const STEP_ROLLUPS: usize = 1024;
/// Looking up an app takes as long as reading this many rollups.
const APP_ROLLUPS: usize = 16;
/// Reading this many bytes of a chunk takes as long as reading one rollup.
const ROLLUP_BYTES: usize = 256;

/// A command that is being executed.
pub struct Erasing {
    offset: u64,
    scoped: Arc<ScopedCommand>,
    /// False for a command that removes nothing: a count, or an outdated expiry.
    erases: bool,
    /// The position in the selection; `None` if no app is left to read.
    walk: Option<Walk>,
    /// The last app that was counted in `reported`.
    last_app: Option<AppId>,
    bucket_app: Option<AppId>,
    /// The buckets in which `bucket_app` has breakdowns left to read.
    buckets: BTreeSet<Bucket>,
    /// The hours that are erased in `buckets`.
    bucket_hours: Range<Hour>,
    /// The segments at the checkpoint's base.
    cursors: Cursors,
    /// The checksum of the erased cells in each bucket that has any.
    erased: BTreeMap<Bucket, Checksum>,
    /// The damaged buckets that are dropped as a whole; `None` unless the command is an expiry.
    write_off: Option<WriteOff>,
    /// The cells of erased series, under their new keys.
    copies: BTreeMap<Bucket, Entries>,
    /// The `copies` after the walk has finished, merged into one run for each bucket.
    moved: NewRuns,
    /// The totals of everything that was found, including calls and losses. The number of apps is not counted here.
    found: Erased,
    /// The outcome of the command. An app without selected requests would seem to have nothing to erase, so it has the hours of its losses
    /// here, or else its calls if it is named.
    reported: Erased,
    /// The calls that are not in `reported`.
    unreported_calls: u64,
    /// A revision that is higher than the revisions of all rollups that were found.
    revision_floor: u64,
    /// The value to XOR into the digest.
    digest: u64,
    /// The quarantined entries that the command changes, in their form after the erasure.
    quarantined: Vec<Quarantined>,
    quarantined_events: u64,
}

impl Erasing {
    /// Begins to execute the command at `offset`.
    pub fn new(offset: Offset, scoped: Arc<ScopedCommand>, inner: &Inner) -> Erasing {
        let command = &scoped.command;
        let last = &inner.summary.erasures.expiry;
        let is_outdated =
            matches!(scoped.series, Some(ErasedSeries::ExpiredInstances { revision }) if revision < last.revision);
        let erases = command.erases(last).is_some() && !is_outdated;
        let walk = (erases || matches!(*command, Command::Count(_))).then(Walk::default);
        let write_off = match command.selection() {
            Selection::Expired(expiry) if erases && scoped.series.is_none() => Some(WriteOff::new(expiry, inner)),
            _ => None,
        };
        let (last_app, found, revision_floor, digest, quarantined) = Default::default();
        Erasing {
            offset: offset.0,
            scoped,
            bucket_app: None,
            copies: BTreeMap::new(),
            moved: NewRuns::default(),
            erases,
            walk,
            last_app,
            buckets: BTreeSet::new(),
            bucket_hours: Range::default(),
            cursors: Cursors::new(Arc::clone(inner.segments.buckets())),
            erased: BTreeMap::new(),
            write_off,
            found,
            reported: Erased::default(),
            unreported_calls: 0,
            revision_floor,
            digest,
            quarantined,
            quarantined_events: 0,
        }
    }

    /// Reads some of the selected rollups. Returns false if no work was left. Blocks.
    pub fn step(&mut self, reader: &Reader) -> Result<bool, Error> {
        let mut read = 0;
        while read < STEP_ROLLUPS {
            // Finish the buckets of the current page of hours first, because the next page replaces `bucket_app` and `bucket_hours`.
            if let Some(&bucket) = self.buckets.first() {
                match self.read_or_write_off(reader, bucket) {
                    // Running out of file descriptors is temporary, so the next step retries. Returning the error would stop the node.
                    Err(Error::Rows(error)) if has_too_many_files(&error) => break,
                    rollups => read += rollups?,
                }
                self.buckets.pop_first();
                continue;
            }

            // Find the next selected hours. The quarantined entries belong to no single app, so they are read once, after the last app.
            let Some(walk) = &mut self.walk else { return self.step_after_walk(reader) };
            let next = walk.next(self.scoped.command.selection(), |prefix, after| {
                Ok(reader.apps_where(prefix, after, 1, |_| true)?.apps.pop().map(|found| found.app))
            });
            let Some((app, hours)) = next? else {
                self.walk = None;
                return self.read_quarantined(reader).map(|()| true);
            };

            // Read one page of these hours, so that a long history does not exceed the work limit of a step.
            let series = Series::of_app(&app);
            let page = reader.range(&app, hours.clone(), STEP_ROLLUPS)?;
            let end = page.rows.last().filter(|_| page.has_more).map_or(hours.end, |(last, _)| Hour(last.0 + 1));
            walk.reach(end);
            self.bucket_hours = hours.start..end;

            // Queue the buckets of the page. A command that only counts whole hours needs no buckets, because the hours have the totals.
            let buckets = page
                .rows
                .iter()
                .flat_map(|(hour, _)| [Bucket::Day(hour.day()), Bucket::Minutes(*hour), Bucket::Exemplars(*hour)]);
            let keeps_hours = self.scoped.series.is_some();
            self.buckets.extend(buckets.filter(|bucket| (self.erases || keeps_hours) && self.cursors.has(*bucket)));

            // Account for the hours themselves. Erasing a series keeps them, because the events of the series move to `(other)`.
            for (hour, stored) in page.rows.iter().filter(|_| !keeps_hours) {
                self.count(&app, Erased { apps: 0, hours: 1, events: stored.rollup.events() });
                self.digest ^= rollup_hash(&series.suffix(*hour), stored);
                self.revision_floor = self.revision_floor.max(stored.revision + 1);
            }
            self.bucket_app = Some(app);
            read += APP_ROLLUPS + page.rows.len();
        }
        Ok(true)
    }

    fn count(&mut self, app: &AppId, found: Erased) {
        self.found += found;
        let selection = self.scoped.command.selection();
        let is_named = matches!(selection, Selection::Named(_)) && self.scoped.series.is_none();
        // The companions directly follow their owner in a walk. See `reported`.
        let is_first = || self.last_app.as_ref().is_none_or(|last| last == app || last.owner() != app.owner());
        match AppKind::of(app.as_str()) {
            AppKind::Requests => self.reported += found,
            AppKind::Losses if is_first() && !matches!(selection, Selection::Expired(_)) => {
                self.reported.hours += found.hours;
            }
            AppKind::Losses => return,
            AppKind::Calls if is_named && is_first() => self.reported += found,
            AppKind::Calls => {
                self.unreported_calls += found.events;
                return;
            }
        }
        if found.hours > 0 && self.last_app.as_ref() != Some(app) {
            self.reported.apps += 1;
            self.last_app = Some(app.clone());
        }
    }

    /// Like [`Erasing::read_bucket`], but a damaged bucket is not an error if the whole bucket expires.
    fn read_or_write_off(&mut self, reader: &Reader, bucket: Bucket) -> Result<usize, Error> {
        if self.write_off.as_ref().is_some_and(|write_off| write_off.buckets().contains_key(&bucket)) {
            return Ok(0);
        }
        self.read_bucket(reader, bucket).or_else(|error| {
            let write_off = self.write_off.as_mut().filter(|_| reader.shared.is_file_damage(&error));
            if write_off.is_some_and(|write_off| write_off.add(bucket)) { Ok(0) } else { Err(error) }
        })
    }

    /// Does one step of the work that can only start after all selected cells have been read. Returns false if no work was left.
    fn step_after_walk(&mut self, reader: &Reader) -> Result<bool, Error> {
        match self.write_off.as_mut().map(|write_off| write_off.step(&reader.shared)) {
            None => self.make_run(reader),
            Some(Err(Error::Rows(error))) if has_too_many_files(&error) => Ok(true),
            Some(stepped) => stepped,
        }
    }

    /// Reads the erased cells of `bucket_app` in a bucket. Returns the cost of the read, in rollups. An error changes nothing.
    fn read_bucket(&mut self, reader: &Reader, bucket: Bucket) -> Result<usize, Error> {
        let app = self.bucket_app.clone().expect("buckets are those of an app's hours");
        let scoped = Arc::clone(&self.scoped);
        // Erasing a series removes all exemplars of its app, so the series does not narrow the read of exemplars.
        let series = scoped.series.as_ref().filter(|_| !bucket.has_exemplars());
        let prefix =
            series.map_or_else(|| SeriesKey::encode(&app, None), |series| SeriesKey::erased_prefix(&app, series));
        let windows = bucket.windows_of(|hour| self.bucket_hours.contains(&hour));

        // Read into local variables, so that the bucket can be read again after an error.
        let mut checksummer = Checksummer::new(&reader.shared.sketch);
        let mut moved = series.map(|series| MovedCells::new(bucket, series, &reader.shared.sketch));
        let mut erased = Checksum::default();
        let mut bytes = 0;
        self.cursors.visit_prefix((bucket, windows), &prefix, &mut |key, chunk, windows| {
            bytes += chunk.0.len();
            erased += match &mut moved {
                Some(moved) => moved.add(key, chunk, windows, &mut checksummer)?,
                None => checksummer.of(bucket, key, chunk, windows)?,
            };
            Ok(())
        })?;

        // Record the result. Exemplars have no checksum, so their size shows whether the bucket needs the tombstone.
        if erased != Checksum::default() || (bucket.has_exemplars() && bytes > 0) {
            if let Some(mut moved) = moved {
                if self.erases {
                    let copies = self.copies.entry(bucket).or_default();
                    moved.write(copies).map_err(|error| damaged(reader.shared.id, &[], error))?;
                }
                self.count(&app, moved.finish());
            }
            *self.erased.entry(bucket).or_default() += erased;
        }
        Ok(APP_ROLLUPS + bytes / ROLLUP_BYTES)
    }

    /// Merges the copies of one bucket into a run. Returns false if no copies were left.
    fn make_run(&mut self, reader: &Reader) -> Result<bool, Error> {
        let Some((bucket, mut copies)) = self.copies.pop_first() else { return Ok(false) };
        let shared = &reader.shared;
        merged_pages(&mut copies, &shared.sketch)
            .and_then(|pages| self.moved.add(&shared.files, bucket, pages, &shared.sketch))
            .map_err(|error| damaged(shared.id, &[], error))?;
        Ok(true)
    }

    fn read_quarantined(&mut self, reader: &Reader) -> Result<(), Error> {
        let mut from = Offset(0);
        while let Some(entry) = reader.quarantined(from, 1)?.pop() {
            from = Offset(entry.offset).next();
            let changed = match &self.scoped.series {
                // Instances can only be renamed in a whole batch, and the batch may also contain recent events.
                Some(ErasedSeries::ExpiredInstances { .. }) => break,
                Some(series) => {
                    quarantine::without_series(&entry, self.scoped.command.selection(), series).zip(Some(0))
                }
                None => quarantine::without(&entry, self.scoped.command.selection()),
            };
            if let Some((rest, events)) = changed {
                self.digest ^= quarantine::hash(&entry) ^ quarantine::hash(&rest);
                self.quarantined.push(rest);
                self.quarantined_events += events;
            }
        }
        Ok(())
    }

    /// Returns the counts that were found but are not part of the outcome. Valid after the last step.
    pub fn unreported(&self) -> ErasedDetails {
        ErasedDetails {
            calls: self.unreported_calls,
            quarantined_entries: self.quarantined.len() as u64,
            ..ErasedDetails::default()
        }
    }

    /// Returns the expiry that takes effect with this command, if there is one.
    pub fn expiry(&self) -> Option<&Expiry> {
        match self.scoped.command.selection() {
            Selection::Expired(expiry) if self.erases => Some(expiry),
            _ => None,
        }
    }

    /// Returns the tombstone that hides the erased rollups; `None` if no tombstone is needed. Valid after the last step.
    pub fn tombstone(&self) -> Option<Tombstone> {
        let tombstone = self.erases.then(|| Tombstone {
            offset: self.offset,
            selection: self.scoped.command.selection().clone(),
            revision_floor: self.revision_floor,
            series: self.scoped.series.clone(),
            keeps_app_minutes: self.scoped.series.is_some(),
        });
        // An explicit erasure triggers a scrub even if it finds nothing, because the log may contain duplicates of events that were
        // erased earlier.
        tombstone.filter(|tombstone| self.found.hours > 0 || !self.quarantined.is_empty() || tombstone.is_explicit())
    }

    /// Removes the erased data from memory.
    pub fn remove_from(&self, recent: &mut Recent) {
        if self.erases {
            if self.scoped.series.is_none() {
                recent.erase(self.scoped.command.selection());
            }
            self.quarantined.iter().for_each(|entry| recent.quarantine(entry.clone()));
        }
    }

    /// Updates the rest of the state. The caller must have held the lock of `recent` since `remove_from`.
    pub fn finish(self, inner: &mut Inner) {
        // Record the outcome and the expiry first, because they also apply to a command that leaves no tombstone.
        let erasures = &mut inner.summary.erasures;
        erasures
            .record(self.offset, Erased { events: self.reported.events + self.quarantined_events, ..self.reported });
        if let Some(expiry) = self.expiry() {
            erasures.expiry = expiry.clone();
        }

        // Update the counters and the digest. Erasing a series removes no hours or events from its app.
        let Some(tombstone) = self.tombstone() else { return };
        erasures.revision_floor = erasures.revision_floor.max(self.revision_floor);
        if self.scoped.series.is_none() {
            erasures.events += self.found.events;
            inner.summary.rollups -= self.found.hours;
        }
        inner.summary.rows_digest ^= self.digest;

        // Hide the erased cells until the sweep. Damaged buckets cannot be rewritten, so they are dropped immediately.
        let tombstone = Arc::new(tombstone);
        self.erased.keys().for_each(|bucket| inner.segments.erase(*bucket, &tombstone));
        let mut removed = self.erased;
        for (bucket, checksum) in self.write_off.iter().flat_map(WriteOff::buckets) {
            // The checksum of the whole bucket replaces the partial checksum that was read before the damage was found.
            removed.insert(*bucket, *checksum);
            inner.segments.remove(*bucket);
        }
        if let Some(totals) = &mut inner.summary.breakdowns {
            let mut change = BreakdownTotals::default();
            removed.into_iter().for_each(|(bucket, checksum)| change.remove(bucket, checksum));
            totals.apply(&change);
            self.moved.add_to(&mut inner.segments, totals);
        }

        // Publish the tombstone. The changed counters make concurrent reads and snapshots notice that their data is outdated.
        inner.tombstones.0.push(tombstone);
        inner.epoch += 1;
        inner.quarantine_changes += self.quarantined.len();
    }
}
