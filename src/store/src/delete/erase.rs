//! Carries out a command, as the first part of the checkpoint that passes it.
//!
//! No events stand before a command in a checkpoint's stretch. So the rollups at the checkpoint's base are exactly what came before the
//! command, and its deltas what came after it. The selected rollups are read once, to count them and take them out of the digest; the state
//! changes with the checkpoint's last step.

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
use hourmark_model::domain::{AppId, Erased, ErasedDetails, ErasedSeries, Expiry, Hour, Selection, is_companion};
use hourmark_model::format::{Command, Quarantined};
use hourmark_model::segment::{Bucket, Checksum, Checksummer, Entries, SeriesKey};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// Rollups that one step reads.
const STEP_ROLLUPS: usize = 1024;
/// Looking an app up takes as long as reading so many.
const APP_ROLLUPS: usize = 16;
/// So many bytes of a chunk take as long to read as one rollup.
const ROLLUP_BYTES: usize = 256;

/// Commands whose outcome is remembered, for those who ask again. The description of `repeated` in the HTTP API states the number.
const OUTCOMES_MAX: usize = 256;

/// A command that is being carried out.
pub struct Erasing {
    offset: u64,
    scoped: Arc<ScopedCommand>,
    /// False if it only counts.
    erases: bool,
    /// `None` once all is read.
    walk: Option<Walk>,
    /// The last app that was counted in `reported`.
    last_app: Option<AppId>,
    bucket_app: Option<AppId>,
    /// The buckets in which `bucket_app` has breakdowns left to read.
    buckets: BTreeSet<Bucket>,
    /// The hours that are erased in them.
    bucket_hours: Range<Hour>,
    /// The segments at the checkpoint's base.
    cursors: Cursors,
    /// The checksum of the erased cells in each bucket that has any.
    erased: BTreeMap<Bucket, Checksum>,
    /// The damaged buckets that go as a whole; `None` unless the command is an expiry.
    write_off: Option<WriteOff>,
    /// The cells of erased series, under their new keys.
    copies: BTreeMap<Bucket, Entries>,
    /// The same once all is read, as one run for each bucket.
    moved: NewRuns,
    /// All that was found, without the number of apps.
    found: Erased,
    /// The outcome. It has calls only for a named app without selected requests, which would otherwise seem to have nothing to erase.
    reported: Erased,
    /// Above the revisions of all that was found.
    revision_floor: u64,
    /// The change of the digest, to XOR with it.
    digest: u64,
    /// Quarantined entries that had selected events, without these.
    quarantined: Vec<Quarantined>,
    quarantined_events: u64,
}

impl Erasing {
    /// Begins the command at `offset`.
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
            revision_floor,
            digest,
            quarantined,
            quarantined_events: 0,
        }
    }

    /// Reads some of the selected rollups. Returns whether there was anything left to do. Blocks.
    pub fn step(&mut self, reader: &Reader) -> Result<bool, Error> {
        let mut read = 0;
        while read < STEP_ROLLUPS {
            if let Some(&bucket) = self.buckets.first() {
                match self.read_or_write_off(reader, bucket) {
                    // That passes, whereas an error would stop the node.
                    Err(Error::Rows(error)) if has_too_many_files(&error) => break,
                    rollups => read += rollups?,
                }
                self.buckets.pop_first();
                continue;
            }
            let Some(walk) = &mut self.walk else { return self.step_after_walk(reader) };
            let next = walk.next(self.scoped.command.selection(), |prefix, after| {
                Ok(reader.apps_where(prefix, after, 1, |_| true)?.apps.pop().map(|found| found.app))
            });
            let Some((app, hours)) = next? else {
                self.walk = None;
                return self.read_quarantined(reader).map(|()| true);
            };
            let series = Series::of_app(&app);
            let page = reader.range(&app, hours.clone(), STEP_ROLLUPS)?;
            let end = page.rows.last().filter(|_| page.has_more).map_or(hours.end, |(last, _)| Hour(last.0 + 1));
            walk.reach(end);
            self.bucket_hours = hours.start..end;
            let buckets = page
                .rows
                .iter()
                .flat_map(|(hour, _)| [Bucket::Day(hour.day()), Bucket::Minutes(*hour), Bucket::Exemplars(*hour)]);
            let keeps_hours = self.scoped.series.is_some();
            self.buckets.extend(buckets.filter(|bucket| (self.erases || keeps_hours) && self.cursors.has(*bucket)));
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
        let is_named = matches!(self.scoped.command.selection(), Selection::Named(_)) && self.scoped.series.is_none();
        if is_companion(app.as_str()) && (!is_named || self.last_app == Some(app.owner())) {
            return;
        }
        self.reported += found;
        if found.hours > 0 && self.last_app.as_ref() != Some(app) {
            self.reported.apps += 1;
            self.last_app = Some(app.clone());
        }
    }

    /// Like [`Erasing::read_bucket`], but a damaged bucket is no error if it expires as a whole.
    fn read_or_write_off(&mut self, reader: &Reader, bucket: Bucket) -> Result<usize, Error> {
        if self.write_off.as_ref().is_some_and(|write_off| write_off.buckets().contains_key(&bucket)) {
            return Ok(0);
        }
        self.read_bucket(reader, bucket).or_else(|error| {
            let write_off = self.write_off.as_mut().filter(|_| reader.shared.is_file_damage(&error));
            if write_off.is_some_and(|write_off| write_off.add(bucket)) { Ok(0) } else { Err(error) }
        })
    }

    /// Does some of the work that needs all selected cells to be read. Returns whether there was any left.
    fn step_after_walk(&mut self, reader: &Reader) -> Result<bool, Error> {
        match self.write_off.as_mut().map(|write_off| write_off.step(&reader.shared)) {
            None => self.make_run(reader),
            Some(Err(Error::Rows(error))) if has_too_many_files(&error) => Ok(true),
            Some(stepped) => stepped,
        }
    }

    /// Reads the erased cells of `bucket_app` in a bucket. Returns how much work that was, in rollups. An error changes nothing.
    fn read_bucket(&mut self, reader: &Reader, bucket: Bucket) -> Result<usize, Error> {
        let app = self.bucket_app.clone().expect("buckets are those of an app's hours");
        let scoped = Arc::clone(&self.scoped);
        let series = scoped.series.as_ref().filter(|_| !bucket.has_exemplars());
        let prefix =
            series.map_or_else(|| SeriesKey::encode(&app, None), |series| SeriesKey::erased_prefix(&app, series));
        let windows = bucket.windows_of(|hour| self.bucket_hours.contains(&hour));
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

    /// Turns the copies of one bucket into a run. Returns whether there were any left.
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
                // A batch can only be renamed as a whole, and may also have recent events.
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

    /// Returns what was found but is not in the outcome, once all is read.
    pub fn unreported(&self) -> ErasedDetails {
        ErasedDetails {
            calls: self.found.events - self.reported.events,
            quarantined_entries: self.quarantined.len() as u64,
            ..ErasedDetails::default()
        }
    }

    /// The expiry that holds from this command on, if it brings one.
    pub fn expiry(&self) -> Option<&Expiry> {
        match self.scoped.command.selection() {
            Selection::Expired(expiry) if self.erases => Some(expiry),
            _ => None,
        }
    }

    /// What hides the erased rollups, once all are read; `None` if nothing is erased.
    pub fn tombstone(&self) -> Option<Tombstone> {
        let tombstone = self.erases.then(|| Tombstone {
            offset: self.offset,
            selection: self.scoped.command.selection().clone(),
            revision_floor: self.revision_floor,
            series: self.scoped.series.clone(),
            keeps_app_minutes: self.scoped.series.is_some(),
        });
        // An erasure that finds nothing leads to a scrub all the same: the log may have repeats of what was erased before.
        tombstone.filter(|tombstone| self.found.hours > 0 || !self.quarantined.is_empty() || tombstone.is_explicit())
    }

    /// Takes what is erased out of memory.
    pub fn remove_from(&self, recent: &mut Recent) {
        if self.erases {
            if self.scoped.series.is_none() {
                recent.erase(self.scoped.command.selection());
            }
            self.quarantined.iter().for_each(|entry| recent.quarantine(entry.clone()));
        }
    }

    /// Changes the rest of the state, under the same lock of `recent`.
    pub fn finish(self, inner: &mut Inner) {
        let erasures = &mut inner.summary.erasures;
        if erasures.outcomes.len() == OUTCOMES_MAX {
            erasures.outcomes.pop_first();
        }
        erasures
            .outcomes
            .insert(self.offset, Erased { events: self.reported.events + self.quarantined_events, ..self.reported });
        if let Some(expiry) = self.expiry() {
            erasures.expiry = expiry.clone();
        }
        let Some(tombstone) = self.tombstone() else { return };
        erasures.revision_floor = erasures.revision_floor.max(self.revision_floor);
        if self.scoped.series.is_none() {
            erasures.events += self.found.events;
            inner.summary.rollups -= self.found.hours;
        }
        inner.summary.rows_digest ^= self.digest;
        let tombstone = Arc::new(tombstone);
        self.erased.keys().for_each(|bucket| inner.segments.erase(*bucket, &tombstone));
        let mut removed = self.erased;
        for (bucket, checksum) in self.write_off.iter().flat_map(WriteOff::buckets) {
            // This replaces what was read before the damage was found.
            removed.insert(*bucket, *checksum);
            inner.segments.remove(*bucket);
        }
        if let Some(totals) = &mut inner.summary.breakdowns {
            let mut change = BreakdownTotals::default();
            removed.into_iter().for_each(|(bucket, checksum)| change.remove(bucket, checksum));
            totals.apply(&change);
            self.moved.add_to(&mut inner.segments, totals);
        }
        inner.tombstones.0.push(tombstone);
        inner.epoch += 1;
        inner.quarantine_changes += self.quarantined.len();
    }
}
