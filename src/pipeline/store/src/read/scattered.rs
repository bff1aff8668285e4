//! Gathers the groups whose series are scattered among the keys of an app, such as its versions, in one pass over the segments. Pure.
//!
//! It keeps their chunks, so that a page decodes only the groups that it has room for. If the chunks take too much memory, they are added
//! up early. An old app has thousands of versions, each with events on a few days, so each group has only the rollups that it needs. If
//! the rollups exceed a page, the last groups are left to the next page.

use super::slices::Slices;
use hourmark_model::domain::{Minute, Rollup, SketchConfig};
use hourmark_model::format::Error;
use hourmark_model::segment::{Bucket, Chunk, WindowSet};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

/// The bytes of chunks that a page decodes before it is full. Tests use a lower value, because they have little data.
const WAITING_BYTES_MAX: usize = if cfg!(test) { 256 } else { 4 << 20 };

/// The rollups from a group's minutes and the rollups from its hours, each by the start of their slice.
#[derive(Default)]
pub struct Sums(pub [BTreeMap<Minute, Rollup>; 2]);

/// A chunk of this bucket cannot be decoded.
pub type Damage = (Bucket, Error);

/// The first groups of an app.
pub struct ScatteredGroups<'a> {
    groups: BTreeMap<Vec<u8>, Group>,
    /// The first group that is left to the next page.
    end: Option<Vec<u8>>,
    rollup_count: usize,
    rollups_max: usize,
    waiting_bytes: Vec<u8>,
    sketch: &'a SketchConfig,
}

#[derive(Default)]
struct Group {
    /// Where its chunks are in `waiting_bytes`.
    waiting: Vec<(Bucket, Range<usize>, WindowSet)>,
    sums: Sums,
}

impl Sums {
    /// Returns the number of its rollups.
    pub fn count(&self) -> usize {
        self.0.iter().map(BTreeMap::len).sum()
    }

    /// Adds the slices of minutes and of hours, and empties them.
    pub fn drain(&mut self, slices: &mut [Slices; 2], sketch: &SketchConfig) {
        for (sums, slices) in self.0.iter_mut().zip(slices) {
            for (start, rollup) in slices.drain(sketch) {
                match sums.entry(start) {
                    Entry::Occupied(mut sum) => sum.get_mut().merge_whole(&rollup, sketch),
                    Entry::Vacant(place) => drop(place.insert(rollup)),
                }
            }
        }
    }
}

impl<'a> ScatteredGroups<'a> {
    /// Begins without groups. At least one group is always kept, even if it has more than `rollups_max` rollups.
    pub fn new(rollups_max: usize, sketch: &'a SketchConfig) -> ScatteredGroups<'a> {
        let groups = BTreeMap::new();
        ScatteredGroups { groups, end: None, rollup_count: 0, rollups_max, waiting_bytes: Vec::new(), sketch }
    }

    /// Keeps some windows of a chunk. `slices` must be empty, and are left so.
    pub fn add(
        &mut self,
        group: &[u8],
        (bucket, chunk, windows): (Bucket, Chunk<'_>, WindowSet),
        slices: &mut [Slices; 2],
    ) -> Result<(), Damage> {
        if !self.is_on_page(group) {
            return Ok(());
        }
        let start = self.waiting_bytes.len();
        self.waiting_bytes.extend_from_slice(chunk.0);
        let chunk = (bucket, start..self.waiting_bytes.len(), windows);
        match self.groups.get_mut(group) {
            Some(known) => known.waiting.push(chunk),
            None => drop(self.groups.insert(group.to_vec(), Group { waiting: vec![chunk], ..Group::default() })),
        }
        if self.waiting_bytes.len() >= WAITING_BYTES_MAX { self.add_up(slices) } else { Ok(()) }
    }

    /// Returns the first group that has not been taken.
    pub fn first(&self) -> Option<&[u8]> {
        self.groups.first_key_value().map(|(name, _)| name.as_slice())
    }

    /// Returns whether it has all chunks of this group.
    pub fn is_on_page(&self, group: &[u8]) -> bool {
        self.end.as_deref().is_none_or(|end| group < end)
    }

    /// Returns whether any group has not been taken, on this page or on a later one.
    pub fn has_more(&self) -> bool {
        !self.groups.is_empty() || self.end.is_some()
    }

    /// Removes a group. Adds its waiting chunks to `slices`, and returns the sums of its other chunks.
    pub fn take(&mut self, name: &[u8], slices: &mut [Slices; 2]) -> Result<Sums, Damage> {
        let mut group = self.groups.remove(name).unwrap_or_default();
        group.decode(&self.waiting_bytes, slices, self.sketch)?;
        Ok(group.sums)
    }

    fn add_up(&mut self, slices: &mut [Slices; 2]) -> Result<(), Damage> {
        let mut later = std::mem::take(&mut self.groups);
        while let Some((name, mut group)) = later.pop_first() {
            self.rollup_count -= group.sums.count();
            group.decode(&self.waiting_bytes, slices, self.sketch)?;
            group.sums.drain(slices, self.sketch);
            self.rollup_count += group.sums.count();
            self.groups.insert(name, group);
            while self.rollup_count > self.rollups_max && self.groups.len() + later.len() > 1 {
                let (name, group) =
                    later.pop_last().or_else(|| self.groups.pop_last()).expect("there are several groups");
                self.rollup_count -= group.sums.count();
                self.end = Some(name);
            }
        }
        self.waiting_bytes.clear();
        Ok(())
    }
}

impl Group {
    /// Moves its waiting chunks into `slices`.
    fn decode(&mut self, bytes: &[u8], slices: &mut [Slices; 2], sketch: &SketchConfig) -> Result<(), Damage> {
        self.waiting.drain(..).try_for_each(|(bucket, range, windows)| {
            let slices = Slices::of_bucket(slices, bucket);
            slices.add(bucket, Chunk(&bytes[range]), windows, sketch).map_err(|error| (bucket, error))
        })
    }
}
