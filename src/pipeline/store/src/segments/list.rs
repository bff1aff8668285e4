//! Tracks the segments of a partition, and the files that are no longer needed. Pure.

use super::file::{Location, Segment};
use crate::delete::tombstones::Tombstone;
use crate::retirement::{Numbered, Retired, Retirement};
use cluster_base::planted;
use hourmark_model::domain::Hour;
use hourmark_model::segment::{Bucket, SeriesKey, WindowSet};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A run of this size is worth its own file. Tests use a lower value, because they have only a few events.
const LARGE_RUN_BYTES: u64 = if cfg!(test) { 200 } else { 64 << 10 };

/// The segments of each non-empty bucket.
pub type Buckets = BTreeMap<Bucket, Vec<Listed>>;

/// A segment, with the erasures that came after its events.
#[derive(Clone)]
pub struct Listed {
    /// The segment.
    pub segment: Arc<Segment>,
    /// The tombstones whose erased data is still in the segment.
    pub tombstones: Vec<Arc<Tombstone>>,
}

/// The segments as of `consumed`.
#[derive(Default)]
pub struct SegmentList {
    /// Copied on write, so that a reader can keep its version for as long as needed.
    buckets: Arc<Buckets>,
    /// The buckets whose row is outdated.
    changed: BTreeSet<Bucket>,
    /// The size of the runs that no flush has taken yet.
    run_bytes: usize,
    pub retirement: Retirement<Segment>,
}

/// What a flush has to make durable.
#[derive(Default)]
pub struct ListChanges {
    /// The buckets that have changed, with all their segments.
    pub buckets: Buckets,
    retired: Retired<Segment>,
}

impl Numbered for Segment {
    fn file_number(&self) -> Option<u64> {
        self.number()
    }
}

impl Listed {
    /// Returns a listed segment without tombstones.
    pub fn new(segment: Segment) -> Listed {
        Listed { segment: Arc::new(segment), tombstones: Vec::new() }
    }

    /// Returns whether the segment is a run, which no flush has merged yet.
    pub fn is_run(&self) -> bool {
        matches!(self.segment.location(), Location::Run(_))
    }

    /// Returns whether the segment is a large run of hours before `running`. Unlike the runs of live traffic, such a run would hardly
    /// shrink in a merge.
    pub fn is_imported_run(&self, bucket: Bucket, running: Hour) -> bool {
        self.is_run() && self.segment.bytes() >= LARGE_RUN_BYTES && bucket.hours().end <= running
    }

    /// Returns whether the segment has its own file.
    pub fn is_file(&self) -> bool {
        matches!(self.segment.location(), Location::File(_))
    }

    /// Returns the erased windows of a series.
    #[inline]
    pub fn erased(&self, bucket: Bucket, key: SeriesKey<'_>) -> WindowSet {
        self.tombstones.iter().fold(0, |all, tombstone| all | tombstone.hidden_windows(bucket, key))
    }
}

impl SegmentList {
    /// Returns the list as it is stored in the row store. `others` are unlisted files, which can be removed after the next flush.
    pub fn new(buckets: Buckets, others: Vec<Segment>) -> SegmentList {
        let mut list = SegmentList { buckets: Arc::new(buckets), ..SegmentList::default() };
        list.retirement.retire(others.into_iter().map(Arc::new));
        list
    }

    /// Returns the current version.
    pub fn buckets(&self) -> &Arc<Buckets> {
        &self.buckets
    }

    /// Returns the size of a bucket's segments. Only the largest of the runs counts, because a flush merges the runs, and minutes must not
    /// expire because of bytes that never reach the disk.
    pub fn bytes(&self, bucket: Bucket) -> u64 {
        let all = self.buckets.get(&bucket).into_iter().flatten();
        let largest_run = all.clone().filter(|listed| listed.is_run()).map(|run| run.segment.bytes()).max();
        largest_run.unwrap_or(0)
            + all.filter(|listed| !listed.is_run()).map(|listed| listed.segment.bytes()).sum::<u64>()
    }

    /// Returns the size of the runs that wait for a flush.
    pub fn run_bytes(&self) -> usize {
        self.run_bytes
    }

    /// Adds a run.
    pub fn add(&mut self, bucket: Bucket, run: Listed) {
        self.run_bytes += run.segment.bytes() as usize;
        self.change(bucket, |all| all.push(run));
    }

    /// Attaches a tombstone to all segments of a bucket.
    pub fn erase(&mut self, bucket: Bucket, tombstone: &Arc<Tombstone>) {
        if planted::has("forgets-tombstones") {
            return;
        }
        self.change(bucket, |all| all.iter_mut().for_each(|listed| listed.tombstones.push(Arc::clone(tombstone))));
    }

    /// Drops the minutes and the exemplars of the hours before `first`.
    pub fn expire_minutes(&mut self, first: Hour) {
        self.expire(Bucket::Minutes, first);
        self.expire(Bucket::Exemplars, first);
    }

    /// Drops the buckets of one kind for the hours before `first`.
    pub fn expire(&mut self, kind: fn(Hour) -> Bucket, first: Hour) {
        while let Some((&bucket, _)) = self.buckets.range(kind(Hour(0))..kind(first)).next() {
            self.remove(bucket);
        }
    }

    /// Drops all segments of a bucket.
    pub fn remove(&mut self, bucket: Bucket) {
        let removed = self.change(bucket, std::mem::take);
        self.retirement.retire(files_of(removed));
    }

    /// Replaces some segments with their merged result. The result inherits the tombstones that were attached to the inputs during
    /// the merge.
    pub fn replace(&mut self, bucket: Bucket, inputs: &[Listed], merged: Option<Arc<Segment>>) {
        let input_of = |listed: &Listed| inputs.iter().find(|input| Arc::ptr_eq(&input.segment, &listed.segment));
        let mut replaced: Vec<Listed> =
            self.change(bucket, |all| all.extract_if(.., |listed| input_of(listed).is_some()).collect());
        let Some(first) = replaced.first() else {
            // The inputs have expired, or a snapshot has replaced them.
            return self.retirement.retire(merged.filter(|segment| segment.number().is_some()));
        };
        assert_eq!(replaced.len(), inputs.len(), "the segments of {bucket:?} are merged by one task at a time");
        let applied = input_of(first).map_or(0, |input| input.tombstones.len());
        let tombstones = first.tombstones[applied..].to_vec();
        self.change(bucket, |all| all.extend(merged.map(|segment| Listed { segment, tombstones })));
        if planted::has("keeps-merged-segment") && replaced.len() > 1 && replaced[0].is_file() {
            self.change(bucket, |all| all.extend(replaced.pop()));
        }
        if planted::has("removes-listed-segments") {
            return self.retirement.unlist(files_of(replaced));
        }
        self.retirement.retire(files_of(replaced));
    }

    /// Replaces all segments with the segments of a durable snapshot.
    pub fn install(&mut self, buckets: Buckets) {
        let old = std::mem::replace(self, SegmentList::new(buckets, Vec::new()));
        self.retirement = old.retirement;
        self.retirement.unlist_all(files_of(old.buckets.values().flatten().cloned()));
    }

    /// Takes the changes for a flush. [`SegmentList::written`] or [`SegmentList::not_written`] must follow.
    pub fn take_changes(&mut self) -> ListChanges {
        let changed = std::mem::take(&mut self.changed).into_iter();
        let buckets = changed.map(|bucket| (bucket, self.buckets.get(&bucket).cloned().unwrap_or_default())).collect();
        self.run_bytes = 0;
        ListChanges { buckets, retired: self.retirement.take_retired() }
    }

    /// Notes that the changes are durable.
    pub fn written(&mut self, changes: ListChanges) {
        self.retirement.written(changes.retired);
    }

    /// Notes that the changes may or may not be in the row store.
    pub fn not_written(&mut self, changes: ListChanges) {
        self.changed.extend(changes.buckets.into_keys());
        self.retirement.not_written(changes.retired);
        let runs = self.buckets.values().flatten().filter(|listed| listed.is_run());
        self.run_bytes = runs.map(|run| run.segment.bytes() as usize).sum();
    }

    fn change<T>(&mut self, bucket: Bucket, change: impl FnOnce(&mut Vec<Listed>) -> T) -> T {
        let buckets = Arc::make_mut(&mut self.buckets);
        let all = buckets.entry(bucket).or_default();
        let result = change(all);
        if all.is_empty() {
            buckets.remove(&bucket);
        }
        self.changed.insert(bucket);
        result
    }
}

/// Returns the segments that have a file of their own.
fn files_of(all: impl IntoIterator<Item = Listed>) -> impl Iterator<Item = Arc<Segment>> {
    all.into_iter().filter(Listed::is_file).map(|listed| listed.segment)
}
