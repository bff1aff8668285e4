//! Reads the exemplars of an app.

use super::Reader;
use crate::error::{Error, damaged};
use hourmark_model::domain::Hour;
use hourmark_model::segment::{Bucket, Merger, SeriesKey};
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
        let prefix = SeriesKey::encode(&selection.app, selection.route.as_ref());
        let mut merger = Merger::new(&self.shared.sketch);
        let mut list = ExemplarList::default();
        for hour in hours.into_iter().rev() {
            let bucket = Bucket::Exemplars(hour);
            let mut entries = open.remove(&hour).unwrap_or_default();
            cursors.visit_prefix((bucket, bucket.windows()), &prefix, &mut |key, chunk, _| {
                entries.push(key, chunk, 0);
                Ok(())
            })?;
            list.add_hour(selection, entries, &mut merger).map_err(|error| damaged(self.shared.id, &[], error))?;
        }
        Ok((list, at))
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
