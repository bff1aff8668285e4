//! The runs that a checkpoint adds: checked and counted, but not decoded into rollups. Pure.

use super::file::{Files, page_writer};
use super::list::{Listed, SegmentList};
use crate::state::breakdowns::BreakdownTotals;
use bytes::Bytes;
use hourmark_model::domain::{Expiry, Hour, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{
    Bucket, Checksum, Checksummer, Chunk, Entries, Merger, PageReader, PageWriter, SeriesKey,
};

/// Runs that are about to be added to a partition.
#[derive(Default)]
pub struct NewRuns {
    runs: Vec<(Bucket, Listed)>,
    /// The change to the partition's totals.
    totals: BreakdownTotals,
    /// The exemplars of earlier hours expire.
    pub exemplars_from: Hour,
}

impl NewRuns {
    /// Checks a run completely, and adds it.
    pub fn add(
        &mut self,
        files: &Files,
        bucket: Bucket,
        pages: Vec<Bytes>,
        sketch: &SketchConfig,
    ) -> Result<(), Error> {
        let (mut checksummer, mut checksum) = (Checksummer::new(sketch), Checksum::default());
        let (mut last_key, mut routes_count_in_app) = (Vec::new(), None);
        for_each_entry(&pages, |key, chunk| {
            checksum += checksummer.check(bucket, key, chunk)?;
            // Keys must ascend, and within one app either all routes or no routes count in the app.
            if !last_key.starts_with(key.whole_app().0) {
                routes_count_in_app = None;
            }
            let is_uniform =
                !key.has_route() || *routes_count_in_app.get_or_insert(chunk.counts_in_app()) == chunk.counts_in_app();
            if *key.0 <= *last_key || !is_uniform {
                return Err(Error::Invalid("checkpoint", "run"));
            }
            key.0.clone_into(&mut last_key);
            Ok(())
        })?;
        if !pages.is_empty() {
            self.totals.add(bucket, checksum);
            self.runs.push((bucket, Listed::new(files.run(pages))));
        }
        Ok(())
    }

    /// Returns whether any of the runs is [from an import](Listed::is_imported_run).
    pub fn has_imported(&self, running: Hour) -> bool {
        self.runs.iter().any(|(bucket, run)| run.is_imported_run(*bucket, running))
    }

    /// Adds the runs to a partition.
    pub fn add_to(self, list: &mut SegmentList, totals: &mut BreakdownTotals) {
        totals.apply(&self.totals);
        self.runs.into_iter().for_each(|(bucket, run)| list.add(bucket, run));
        list.expire(Bucket::Exemplars, self.exemplars_from);
    }
}

/// Returns the pages of a run of cells with these entries.
pub fn merged_pages(entries: &mut Entries, sketch: &SketchConfig) -> Result<Vec<Bytes>, Error> {
    merge_into(PageWriter::default(), entries, sketch)
}

fn merge_into(mut pages: PageWriter, entries: &mut Entries, sketch: &SketchConfig) -> Result<Vec<Bytes>, Error> {
    Merger::new(sketch).merge(entries, &mut |key, chunk| pages.push(key, chunk))?;
    Ok(pages.take_all())
}

/// Returns a run without the hours that have expired.
pub fn unexpired(bucket: Bucket, pages: &[Bytes], expiry: &Expiry, sketch: &SketchConfig) -> Result<Vec<Bytes>, Error> {
    let mut entries = Entries::default();
    for_each_entry(pages, |key, chunk| {
        if !key.is_valid() {
            return Err(Error::Invalid("checkpoint", "run"));
        }
        let horizon = expiry.horizon(key.app_name().as_bytes());
        entries.push(key, chunk, bucket.windows_of(|hour| hour < horizon));
        Ok(())
    })?;
    merge_into(page_writer(bucket), &mut entries, sketch)
}

fn for_each_entry(
    pages: &[Bytes],
    mut each: impl FnMut(SeriesKey<'_>, Chunk<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    for page in pages {
        let mut reader = PageReader::new(page.clone())?;
        each(reader.key(), reader.chunk())?;
        while reader.advance()? {
            each(reader.key(), reader.chunk())?;
        }
    }
    Ok(())
}
