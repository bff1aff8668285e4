//! Reads the exemplars of an app.

use super::Reader;
use super::memo::{Memo, Request};
use crate::error::{Error, damaged};
use crate::segments::cursor::Cursors;
use hourmark_model::domain::{Hour, Minute};
use hourmark_model::segment::{Bucket, Entries, Merger, SeriesKey};
use hourmark_scan::{ExemplarList, ExemplarSelection, OpenExemplars, StoredAt};
use std::collections::BTreeSet;

impl Reader {
    /// Returns the selected exemplars from the segments and from `open`, which may repeat stored exemplars. Holds one hour in memory at a
    /// time. Blocks.
    pub fn exemplars(
        &self,
        selection: &ExemplarSelection,
        mut open: OpenExemplars,
    ) -> Result<(ExemplarList, StoredAt), Error> {
        // Segments are immutable, so a retry only has to get their list again.
        let (at, mut cursors) = self.consistently(|_| self.segments().0, |_, cursors| Ok(cursors))?;
        let stored = cursors.buckets().filter(|bucket| bucket.has_exemplars()).map(|bucket| bucket.hours().start);
        let hours: BTreeSet<Hour> =
            stored.chain(open.keys().copied()).filter(|hour| selection.hours().contains(hour)).collect();
        let mut merger = Merger::new(&self.shared.sketch);
        let mut list = ExemplarList::default();
        for hour in hours.into_iter().rev() {
            let open = open.remove(&hour).unwrap_or_default();
            list.add_hour(selection, self.exemplars_of_hour(selection, hour, open, &mut cursors, &mut merger)?);
        }
        Ok((list, at))
    }

    /// An hour has thousands of compressed exemplars, of which a list shows a few, so the list of a whole hour is cached.
    fn exemplars_of_hour(
        &self,
        selection: &ExemplarSelection,
        hour: Hour,
        mut entries: Entries,
        cursors: &mut Cursors,
        merger: &mut Merger,
    ) -> Result<ExemplarList, Error> {
        let bucket = Bucket::Exemplars(hour);
        let whole = ExemplarSelection { period: Minute::all_of(hour), ..selection.clone() };
        let is_whole = selection.period.start <= whole.period.start && whole.period.end <= selection.period.end;
        let memo =
            Memo::of(cursors.of(bucket), &Request::Exemplars(&whole)).filter(|_| is_whole && entries.bytes() == 0);
        if let Some(list) = memo.as_ref().and_then(Memo::get) {
            return Ok(list);
        }
        let prefix = SeriesKey::encode(&selection.app, selection.route.as_ref());
        cursors.visit_prefix((bucket, bucket.windows()), &prefix, &mut |key, chunk, _| {
            entries.push(key, chunk, 0);
            Ok(())
        })?;
        let list =
            ExemplarList::of_hour(selection, entries, merger).map_err(|error| damaged(self.shared.id, &[], error))?;
        memo.inspect(|memo| memo.insert(&list));
        Ok(list)
    }

    /// Returns the newest hour whose exemplars must expire, together with all earlier hours, so that the rest fits into `bytes_max`.
    pub fn exemplars_beyond(&self, bytes_max: u64) -> Option<Hour> {
        let segments = &self.shared.lock().segments;
        // Unless exemplars are turned off, the newest hour stays, because it has the current incidents.
        let kept_min = usize::from(bytes_max > 0);
        let mut bytes = 0;
        segments.buckets().range(Bucket::Exemplars(Hour(0))..).rev().enumerate().find_map(|(newer, (bucket, _))| {
            bytes += segments.bytes(*bucket);
            (bytes > bytes_max && newer >= kept_min).then_some(bucket.hours().start)
        })
    }
}
