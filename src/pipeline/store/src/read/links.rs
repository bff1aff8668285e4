//! Reads the links of many apps.

use super::Reader;
use super::memo::{Memo, Request};
use crate::error::{Error, damaged};
use crate::segments::cursor::Cursors;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::segment::{Bucket, Merger, SeriesKey};
use hourmark_scan::{LINK_HOURS_MAX, LinkPage, LinkSelection, OpenExemplars};
use std::collections::BTreeSet;

/// A page ends with the app that brings it to this size.
const PAGE_BYTES: usize = 512 << 10;

/// Visiting an app counts as this many bytes, so that a page also ends if its apps are skipped.
const APP_BYTES: usize = 128;

/// No further hour is added to a response of this size. The requesting node holds one such response for each partition.
const HOURS_BYTES: usize = 64 << 10;

impl Reader {
    /// Returns a page of the stored links of an hour, together with all links of that hour in `open`. Blocks.
    ///
    /// While the pages are small, each is followed by the first page of its [earlier](LinkPage::earlier) hour, back to the hour `first`.
    pub fn links(
        &self,
        selection: &LinkSelection,
        first: Hour,
        mut open: OpenExemplars,
    ) -> Result<Vec<LinkPage>, Error> {
        let (_, cursors) = self.consistently(|_| self.segments().0, |_, cursors| Ok(cursors))?;
        let stored = cursors.buckets().filter(|bucket| bucket.has_exemplars()).map(|bucket| bucket.hours().start);
        let hours: BTreeSet<Hour> = stored.chain(open.keys().copied()).collect();
        let mut merger = Merger::new(&self.shared.sketch);
        let mut selection = selection.clone();
        let mut pages = Vec::new();
        let mut all_bytes = 0;
        loop {
            let mut page =
                LinkPage { earlier: hours.range(..selection.hour).next_back().copied(), ..LinkPage::default() };
            let mut bytes = 0;
            merger
                .merge(open.entry(selection.hour).or_default(), &mut |key, chunk| {
                    bytes += page.add(key, chunk).expect("this process has made the chunk")
                })
                .map_err(|error| damaged(self.shared.id, &[], error))?;
            // A fork drops the decompressed pages of each hour.
            add_stored(&mut page, bytes, &selection, &mut cursors.fork())?;
            all_bytes += page.bytes();
            let has_room = page.through.is_none() && all_bytes < HOURS_BYTES && pages.len() + 1 < LINK_HOURS_MAX;
            let next = page.earlier.filter(|earlier| has_room && *earlier >= first);
            pages.push(page);
            let Some(hour) = next else { return Ok(pages) };
            selection = LinkSelection { hour, after: None, ..selection };
        }
    }
}

/// Adds stored links to a page that has cost `bytes` so far.
fn add_stored(
    page: &mut LinkPage,
    mut bytes: usize,
    selection: &LinkSelection,
    cursors: &mut Cursors,
) -> Result<(), Error> {
    let LinkSelection { apps, hour, after } = selection;
    let bucket = Bucket::Exemplars(*hour);
    // Finding nothing takes decompressing a page, and is the usual result of the search for an app's sidecars in all partitions.
    let memo = Memo::of(cursors.of(bucket), &Request::NoLinks(apps)).filter(|_| after.is_none());
    if memo.as_ref().and_then(Memo::get) == Some(()) {
        return Ok(());
    }

    // In a key, a zero byte follows the app's name. The name followed by the byte 1 therefore sorts after all keys of the app.
    let end_of = |app: &AppId| format!("{app}\u{1}");
    let mut from = after.as_ref().map_or_else(|| apps.text.clone(), end_of);
    while page.through.is_none()
        && let Some(app) = first_app(cursors, bucket, &from)?.filter(|app| apps.spans(app.as_str()))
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
    if let Some(memo) = memo.filter(|_| page.series.is_empty() && page.through.is_none()) {
        memo.insert(&());
    }
    Ok(())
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
