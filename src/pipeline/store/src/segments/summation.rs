//! Computes the checksum of a segment's cells. A segment never changes, so the result is cached for later checks and backups.

use super::file::Segment;
use super::list::Listed;
use crate::error::Error;
use hourmark_model::domain::SketchConfig;
use hourmark_model::segment::{Bucket, Checksum, Checksummer};
use std::sync::Arc;

/// The number of pages in one step, which takes a few milliseconds.
const STEP_PAGES: usize = 16;

/// Reads and checks all pages of a segment, step by step. A summation must not be used after an error.
pub struct Summation {
    bucket: Bucket,
    segment: Arc<Segment>,
    checksummer: Checksummer,
    next_page: usize,
    sum: Checksum,
}

impl Summation {
    /// Begins at the first page.
    pub fn new(bucket: Bucket, segment: Arc<Segment>, sketch: &SketchConfig) -> Summation {
        Summation { bucket, segment, checksummer: Checksummer::new(sketch), next_page: 0, sum: Checksum::default() }
    }

    /// Reads the next pages. Returns false once the segment has its checksum. Blocks.
    pub fn step(&mut self) -> Result<bool, Error> {
        let segment = &self.segment;
        let end = segment.pages().min(self.next_page + STEP_PAGES);
        for page in self.next_page..end {
            let mut reader = segment.read(page)?;
            loop {
                let checked = self.checksummer.check(self.bucket, reader.key(), reader.chunk());
                self.sum += checked.map_err(|error| segment.damaged(error))?;
                if !reader.advance().map_err(|error| segment.damaged(error))? {
                    break;
                }
            }
        }
        self.next_page = end;
        if end == segment.pages() && *segment.checksum.get_or_init(|| self.sum) != self.sum {
            return Err(segment.damaged("its content has changed"));
        }
        Ok(end < segment.pages())
    }
}

/// Returns the checksum of a bucket, if the checksum of each segment is known and no segment has a tombstone.
pub fn known_checksum(segments: &[Listed]) -> Option<Checksum> {
    segments.iter().try_fold(Checksum::default(), |mut sum, listed| {
        sum += *listed.segment.checksum.get().filter(|_| listed.tombstones.is_empty())?;
        Some(sum)
    })
}
