//! Adds up groups whose series are scattered among the keys of an app, such as its versions, in one pass over the segments. Pure.
//!
//! An old app has thousands of versions, each with events on a few days. Each group therefore has only the rollups that it needs, and all
//! groups share one set of accumulators. If the rollups exceed a page, the last groups are left to the next page.

use super::slices::Slices;
use hourmark_model::domain::{Minute, Rollup, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{Bucket, Chunk, WindowSet};
use hourmark_scan::SeriesSelection;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

/// Chunks are buffered until their bucket ends or the buffer has this size, so that the chunks of one group are added up together.
const WAITING_BYTES_MAX: usize = if cfg!(test) { 256 } else { 1 << 20 };

/// The rollups from a group's minutes and the rollups from its hours, each by the start of their slice.
type Sums = [BTreeMap<Minute, Rollup>; 2];

/// The first groups of an app.
pub struct ScatteredGroups<'a> {
    /// The rollups so far, by group.
    pub sums: BTreeMap<Vec<u8>, Sums>,
    /// The first group that is left to the next page.
    pub end: Option<Vec<u8>>,
    rollup_count: usize,
    rollups_max: usize,
    /// For each group, where its chunks are in `waiting_bytes`.
    waiting: BTreeMap<Vec<u8>, Vec<(Range<usize>, WindowSet)>>,
    waiting_bytes: Vec<u8>,
    slices: Slices,
    sketch: &'a SketchConfig,
}

impl<'a> ScatteredGroups<'a> {
    /// Begins without groups. At least one group is always kept, even if it has more than `rollups_max` rollups.
    pub fn new(selection: &SeriesSelection, rollups_max: usize, sketch: &'a SketchConfig) -> ScatteredGroups<'a> {
        ScatteredGroups {
            sums: BTreeMap::new(),
            end: None,
            rollup_count: 0,
            rollups_max,
            waiting: BTreeMap::new(),
            waiting_bytes: Vec::new(),
            slices: Slices::new(selection),
            sketch,
        }
    }

    /// Adds some windows of a chunk. [`ScatteredGroups::flush`] must follow the last chunk of each bucket.
    pub fn add(&mut self, bucket: Bucket, group: &[u8], chunk: Chunk<'_>, windows: WindowSet) -> Result<(), Error> {
        if !self.is_on_page(group) || chunk.windows()? & windows == 0 {
            return Ok(());
        }
        let start = self.waiting_bytes.len();
        self.waiting_bytes.extend_from_slice(chunk.0);
        let chunk = (start..self.waiting_bytes.len(), windows);
        match self.waiting.get_mut(group) {
            Some(chunks) => chunks.push(chunk),
            None => drop(self.waiting.insert(group.to_vec(), vec![chunk])),
        }
        if self.waiting_bytes.len() >= WAITING_BYTES_MAX { self.flush(bucket) } else { Ok(()) }
    }

    /// Adds up the buffered chunks, which must all belong to this bucket.
    pub fn flush(&mut self, bucket: Bucket) -> Result<(), Error> {
        for (group, chunks) in std::mem::take(&mut self.waiting) {
            if !self.is_on_page(&group) {
                break;
            }
            for (range, windows) in chunks {
                self.slices.add(bucket, Chunk(&self.waiting_bytes[range]), windows, self.sketch)?;
            }
            let sums = &mut self.sums.entry(group).or_default()[usize::from(matches!(bucket, Bucket::Day(_)))];
            for (start, rollup) in self.slices.drain(self.sketch) {
                match sums.entry(start) {
                    Entry::Occupied(mut sum) => sum.get_mut().merge_whole(&rollup, self.sketch),
                    Entry::Vacant(place) => {
                        place.insert(rollup);
                        self.rollup_count += 1;
                    }
                }
            }
            self.shrink_to_page();
        }
        self.waiting_bytes.clear();
        Ok(())
    }

    fn is_on_page(&self, group: &[u8]) -> bool {
        self.end.as_deref().is_none_or(|end| group < end)
    }

    fn shrink_to_page(&mut self) {
        while self.rollup_count > self.rollups_max && self.sums.len() > 1 {
            let (group, [minutes, hours]) = self.sums.pop_last().expect("there are several groups");
            self.rollup_count -= minutes.len() + hours.len();
            self.end = Some(group);
        }
    }
}
