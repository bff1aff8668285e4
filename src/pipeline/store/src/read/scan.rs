//! Reads the stored rollups of many series, a page at a time. Like all reads, a page is as of one `consumed`, and reading it blocks.
//!
//! The hours of the apps drive the scan, because an app has rollups by route or minute only in the hours for which it has an hourly rollup.

use super::Reader;
use super::page::{Grouping, PageBuilder};
use crate::error::Error;
use crate::rows::keys::Generation;
use crate::rows::series::Series;
use crate::rows::{keys, prefix_end};
use crate::segments::cursor::Cursors;
use crate::state::recent::Recent;
use hourmark_model::domain::{AppId, Hour, Route};
use hourmark_model::format::StoredRollup;
use hourmark_model::segment::{Bucket, SeriesKey, WindowSet};
use hourmark_scan::{Cursor, DayLabels, LeftOut, SeriesPage, SeriesSelection, Shortlist, StoredSeries};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

type Rows = Vec<(Hour, Arc<StoredRollup>)>;

/// The selected rows in memory.
struct InMemory {
    /// The hours of the apps, ascending by app and hour.
    apps: Vec<(Series, Rows)>,
    /// See [`SeriesPage::through`].
    through: Option<AppId>,
}

impl Reader {
    /// Returns a page of a scan of series.
    pub fn series(&self, selection: &SeriesSelection) -> Result<StoredSeries, Error> {
        Ok(self.page(selection, Grouping::BySeries, None)?.0)
    }

    /// Returns the routes of an app that have rollups on the UTC day that begins with `day`.
    pub fn routes(&self, app: &AppId, day: Hour) -> Result<Vec<Route>, Error> {
        Ok(self.names_in_day(&SeriesKey::routes_prefix(app), day, |key| key.route())?.into_keys().collect())
    }

    /// Returns the labels that an app has on the UTC day that begins with `day`.
    pub fn stored_labels(&self, app: &AppId, day: Hour) -> Result<DayLabels, Error> {
        self.names_in_day(&SeriesKey::encode(app, None), day, |key| Some(key.labels().1.to_vec()))
    }

    /// Returns a page of a scan of groups, for a ranking or for a list.
    ///
    /// A ranking passes a `shortlist`, and the page omits the groups that the shortlist rules out. A list passes `None`, and the rollups of
    /// apps as a whole may then lack hours. Such a page cannot be shortened afterwards, so it ends with the app `last` at the latest.
    pub fn scan_groups(
        &self,
        selection: &SeriesSelection,
        last: Option<&AppId>,
        shortlist: Option<&Shortlist>,
    ) -> Result<(StoredSeries, LeftOut), Error> {
        self.page(selection, shortlist.map_or(Grouping::OnlyGroups, Grouping::Ranked), last)
    }

    /// Returns a page of a scan in which the apps may be merged under the name of the first app. Merging saves a rollup for each app
    /// and period.
    ///
    /// Such a page cannot be shortened afterwards, so it ends with the app `last` at the latest.
    pub fn scan_totals(&self, selection: &SeriesSelection, last: Option<&AppId>) -> Result<StoredSeries, Error> {
        if selection.merges_totals() {
            Ok(self.page(selection, Grouping::Total, last)?.0)
        } else {
            self.series(selection)
        }
    }

    /// Returns the names that `name_of` extracts from the keys with a prefix. Each name comes with the hours of the day in which it
    /// has events.
    fn names_in_day<T: Ord>(
        &self,
        prefix: &[u8],
        day: Hour,
        name_of: fn(SeriesKey<'_>) -> Option<T>,
    ) -> Result<BTreeMap<T, WindowSet>, Error> {
        let bucket = Bucket::Day(day);
        let (_, names) = self.consistently(
            |_| self.segments().0,
            |_, mut cursors| {
                let mut names = BTreeMap::new();
                cursors.visit_prefix((bucket, bucket.windows()), prefix, &mut |key, chunk, windows| {
                    let hours = chunk.windows()? & windows;
                    if let Some(name) = name_of(key).filter(|_| hours != 0) {
                        *names.entry(name).or_default() |= hours;
                    }
                    Ok(())
                })?;
                Ok(names)
            },
        )?;
        Ok(names)
    }

    /// Returns a page that ends with the app `last` at the latest.
    fn page(
        &self,
        selection: &SeriesSelection,
        grouping: Grouping<'_>,
        last: Option<&AppId>,
    ) -> Result<(StoredSeries, LeftOut), Error> {
        let (at, (page, left_out)) = self.consistently(
            |recent| (in_memory(recent, selection), self.segments()),
            |generation, (mut memory, segments)| {
                memory.through = memory.through.into_iter().chain(last.cloned()).min();
                let page = PageBuilder::new(selection, grouping, segments, &self.shared.sketch);
                self.scan_store(generation, selection, memory, page)
            },
        )?;
        Ok((StoredSeries { at, page }, left_out))
    }

    /// Returns cursors in the segments, and the first hour that has minutes. The caller holds the lock of `recent`.
    pub(super) fn segments(&self) -> (Cursors, Hour) {
        let inner = self.shared.lock();
        (Cursors::new(Arc::clone(inner.segments.buckets())), inner.summary.minutes_from())
    }

    /// Iterates over the apps of the row store and of memory together. The lookup after an app's last wanted block finds the first block of
    /// the next app, so most apps need one to three lookups.
    fn scan_store(
        &self,
        generation: Generation,
        selection: &SeriesSelection,
        memory: InMemory,
        mut page: PageBuilder<'_>,
    ) -> Result<(SeriesPage, LeftOut), Error> {
        let apps = &selection.apps;
        let (blocks, tombstones) = (self.shared.blocks(generation), self.shared.tombstones());
        let end = if apps.is_prefix { prefix_end(&keys::app_from(&apps.text)) } else { keys::app_end(&apps.text) };
        let lookup = |from: Vec<u8>| if from < end { blocks.first_in(&from, &end) } else { Ok(None) };
        let mut next = lookup(keys::first_app(selection.first_name()))?;
        let (mut recent, mut through) = (memory.apps.into_iter().peekable(), memory.through);
        while let Some(series) = next.iter().map(|(app, _)| app).chain(recent.peek().map(|(app, _)| app)).min().cloned()
            && let app = series.app()
            && through.as_ref().is_none_or(|through| app <= *through)
        {
            let rows = recent.next_if(|(other, _)| *other == series).map(|(_, rows)| rows).unwrap_or_default();

            // Add the stored hours. Each lookup seeks to the next wanted hour, so blocks between the periods are not unpacked.
            let mut wanted = selection.next_hour(Hour(0)).filter(|_| apps.has(app.as_str()));
            while let Some((_, block)) = next.take_if(|(other, _)| *other == series) {
                wanted = wanted.and_then(|hour| selection.next_hour(hour.max(block.first())));
                if let Some(first) = wanted.filter(|hour| *hour <= block.last()) {
                    for (hour, encoded) in blocks.unpack(&series, &block)?.hours_from(first) {
                        if !selection.has_hour(hour) || rows.binary_search_by_key(&hour, |row| row.0).is_ok() {
                            continue;
                        }
                        if !tombstones.cover(&series, hour) && page.add_bare_hour(hour) {
                            continue;
                        }
                        let stored = blocks.checked(&series, hour, encoded.decode())?;
                        if !tombstones.hide(&series, hour, &stored) {
                            page.add_hour(&app, hour, Cow::Owned(stored.rollup));
                        }
                    }
                    wanted = block.last().0.checked_add(1).and_then(|hour| selection.next_hour(Hour(hour)));
                }
                next = lookup(wanted.map_or_else(|| series.end(), |hour| series.suffix(hour)))?;
            }

            // Add the rows from memory, which override the stored hours that were skipped above.
            for (hour, row) in &rows {
                if !page.add_bare_hour(*hour) {
                    page.add_hour(&app, *hour, Cow::Borrowed(&row.rollup));
                }
            }

            // The page ends within the app if not all groups fit. Otherwise a full page ends after the app.
            if let Some(route) = page.end_app(&app)? {
                return page.finish(Some(Cursor { app, route: Some(route) }));
            }
            if page.is_full() && apps.is_prefix {
                through = Some(app);
            }
        }
        page.finish(through.map(Cursor::after_app))
    }
}

/// Returns the selected rows in memory. This runs under the lock of `recent`, so skipped apps count towards the limit too.
fn in_memory(recent: &Recent, selection: &SeriesSelection) -> InMemory {
    let SeriesSelection { apps: filter, periods, reads_max, .. } = selection;
    let (mut apps, mut reads, span) = (Vec::new(), 0, periods.hours());
    let from = keys::first_app(selection.first_name());
    for series in recent.series(&from, &keys::APPS_END).take_while(|series| filter.spans(series.app_name())) {
        if filter.has(series.app_name()) {
            let rows = recent.range(series, &span).filter(|(hour, _)| selection.has_hour(*hour));
            let rows: Rows = rows.map(|(hour, row)| (hour, Arc::clone(row.stored()))).collect();
            reads += rows.len();
            apps.push((series.clone(), rows));
        }
        reads += 1;
        if reads >= *reads_max && filter.is_prefix {
            return InMemory { apps, through: Some(series.app()) };
        }
    }
    InMemory { apps, through: None }
}
