//! Reads the links of many apps.

use super::Reader;
use crate::error::{Error, damaged};
use crate::segments::cursor::Cursors;
use hourmark_model::domain::AppId;
use hourmark_model::segment::{Bucket, Merger, SeriesKey};
use hourmark_scan::{LinkPage, LinkSelection, OpenExemplars};

/// A page ends with the app that brings it to this size.
const PAGE_BYTES: usize = 512 << 10;

/// Visiting an app counts as this many bytes, so that a page also ends if its apps are skipped.
const APP_BYTES: usize = 128;

impl Reader {
    /// Returns a page of the stored links of an hour, together with all links of that hour in `open`. Blocks.
    pub fn links(&self, selection: &LinkSelection, mut open: OpenExemplars) -> Result<LinkPage, Error> {
        let LinkSelection { apps, hour, after } = selection;
        let (_, mut cursors) = self.consistently(|_| self.segments().0, |_, cursors| Ok(cursors))?;
        let stored = cursors.buckets().filter(|bucket| bucket.has_exemplars()).map(|bucket| bucket.hours().start);
        let earlier = stored.chain(open.keys().copied()).filter(|other| other < hour).max();
        let mut page = LinkPage { earlier, ..LinkPage::default() };
        let mut bytes = 0;
        Merger::new(&self.shared.sketch)
            .merge(open.entry(*hour).or_default(), &mut |key, chunk| {
                bytes += page.add(key, chunk).expect("this process has made the chunk")
            })
            .map_err(|error| damaged(self.shared.id, &[], error))?;

        let bucket = Bucket::Exemplars(*hour);
        // In a key, a zero byte follows the app's name. The name followed by the byte 1 therefore sorts after all keys of the app.
        let end_of = |app: &AppId| format!("{app}\u{1}");
        let mut from = after.as_ref().map_or_else(|| apps.text.clone(), end_of);
        while page.through.is_none()
            && let Some(app) = first_app(&mut cursors, bucket, &from)?.filter(|app| apps.spans(app.as_str()))
        {
            if apps.has(app.as_str()) {
                cursors.visit_prefix(
                    (bucket, bucket.windows()),
                    &SeriesKey::encode(&app, None),
                    &mut |key, chunk, _| page.add(key, chunk).map(|added| bytes += added),
                )?;
            }
            from = end_of(&app);
            bytes += APP_BYTES;
            page.through = (bytes >= PAGE_BYTES).then_some(app);
        }
        Ok(page)
    }
}

fn first_app(cursors: &mut Cursors, bucket: Bucket, from: &str) -> Result<Option<AppId>, Error> {
    let mut first = None;
    for cursor in cursors.of(bucket) {
        cursor.seek(from.as_bytes())?;
        let app = cursor.entry().and_then(|(key, _)| AppId::stored(key.app_name()).ok());
        first = first.into_iter().chain(app).min();
    }
    Ok(first)
}
