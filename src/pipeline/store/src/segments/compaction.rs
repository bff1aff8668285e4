//! Merges the files of a bucket in the background, so that reads have to open few files. Also rewrites files that contain erased data.
//!
//! A compaction only changes the list in memory, and the next flush makes the change durable. After a crash before that flush, the old
//! files are still used.

use super::list::{Buckets, Listed};
use super::merge::MergeToFile;
use crate::error::Error;
use crate::state::{Condition, PartitionState};
use hourmark_model::domain::Hour;
use hourmark_model::segment::Bucket;
use std::cmp::Reverse;
use std::io;
use std::sync::Arc;
use tokio::time::Instant;

/// While a bucket is receiving events, a merge needs at least this many files, and the largest file must be no larger than the others
/// together. With one flush per minute, an event is then rewritten about three times in an hour.
const ACTIVE_FILES_MIN: usize = 4;

/// Once a bucket receives no more events, all its files are merged, except a file that is more than this many times as large as all smaller
/// files together. A few late events therefore do not cause a large file to be rewritten.
const SETTLED_RATIO: u64 = 4;

/// During an import, a bucket in the past is not merged until it has this many files. Otherwise each further run would rewrite the bucket.
const IMPORTING_FILES_MIN: usize = 16;

/// Segments of one bucket that are to be merged.
type Job = (Bucket, Vec<Listed>);

impl PartitionState {
    /// Does all compactions that are due, and removes the files that are no longer needed.
    pub(crate) async fn compact_segments(&self) -> Result<(), Error> {
        self.merge_while(|buckets, running| next_compaction(buckets, running, self.shared.lock().is_importing()))
            .await?;
        let has_removable = {
            let inner = self.shared.lock();
            !inner.segments.retirement.removable().is_empty() || !inner.events.retirement.removable().is_empty()
        };
        if has_removable {
            self.remove_unlisted().await?;
        }
        Ok(())
    }

    /// Removes the data that the tombstone at `offset` hides from all files; durable on return. Returns false if old files are still
    /// being read.
    pub(crate) async fn sweep_segments(&self, offset: u64) -> Result<bool, Error> {
        // Only files need a rewrite. The flush that made the tombstone durable has already applied it to all other segments.
        let is_affected =
            |listed: &&Listed| listed.is_file() && listed.tombstones.iter().any(|tombstone| tombstone.offset == offset);
        let next = |buckets: &Buckets, _| {
            buckets.iter().find_map(|(bucket, all)| Some((*bucket, vec![all.iter().find(is_affected)?.clone()])))
        };
        self.merge_while(next).await?;
        let has_retired = {
            // Wait for a flush in flight, because it may have taken retired files and can still fail.
            let _flushed = self.shared.writing.lock().await;
            let inner = self.shared.lock();
            inner.segments.retirement.has_retired() || inner.events.retirement.has_retired()
        };
        if has_retired {
            self.flush().await?;
        }
        self.remove_unlisted().await
    }

    async fn remove_unlisted(&self) -> Result<bool, Error> {
        let (shared, exclusive) = (Arc::clone(&self.shared), Arc::clone(&self.shared.writing).lock_owned().await);
        let remove = move || {
            let _exclusive = exclusive;
            shared.remove_unlisted()
        };
        Ok(self.shared.environment.tasks.blocking(remove).await?)
    }

    /// Merges segments as long as `next` returns a job. `next` gets the list of segments and the current hour.
    async fn merge_while(&self, next: impl Fn(&Buckets, Hour) -> Option<Job>) -> Result<(), Error> {
        let mut replaced_bytes = 0;
        loop {
            // Replaced files stay until the next flush. Without an early flush, a long series of merges would fill the disk.
            if replaced_bytes > 0 && 2 * replaced_bytes > self.free_bytes().await? {
                self.flush().await?;
                replaced_bytes = 0;
            }
            let _turn = self.shared.compacting.lock().await;
            let (generation, buckets, running) = {
                let inner = self.shared.lock();
                (inner.generation, Arc::clone(inner.segments.buckets()), inner.summary.running_hour())
            };
            let Some(job) = next(&buckets, running) else { return Ok(()) };
            drop(buckets);
            replaced_bytes += job.1.iter().map(|input| input.segment.bytes()).sum::<u64>();
            self.merge(job).await.inspect_err(|error| self.shared.report(generation, error))?;
        }
    }

    async fn free_bytes(&self) -> io::Result<u64> {
        let disk = Arc::clone(&self.shared.environment.disk);
        self.shared.environment.tasks.blocking(move || disk.free_bytes()).await
    }

    async fn merge(&self, (bucket, inputs): Job) -> Result<(), Error> {
        let (shared, tasks) = (&self.shared, &self.shared.environment.tasks);
        let bytes: u64 = inputs.iter().map(|input| input.segment.bytes()).sum();
        // A file whose data is all erased needs no space, and must be freed even on a disk that has no room for a copy of it.
        let may_be_empty = inputs.iter().any(|input| !input.tombstones.is_empty());
        let mut has_room = false;
        let mut merge = MergeToFile::new(&shared.files, bucket, &inputs, &shared.sketch);
        loop {
            if shared.lock().condition != Condition::Sound {
                return Err(Error::Closed);
            }
            if !has_room && (!may_be_empty || merge.has_written()) {
                // Leave the last free space to the log, which needs it more than a merge does.
                has_room = self.free_bytes().await? >= 2 * bytes;
                if !has_room {
                    return Err(Error::Rows(io::ErrorKind::StorageFull.into()));
                }
            }
            let step = move || merge.step().map(|has_read| (merge, has_read));
            let has_read;
            (merge, has_read) = tasks.background(step).await?;
            if !has_read {
                break;
            }
        }
        let merged = tasks.blocking(move || Ok::<_, Error>(merge.complete()?.finish()?)).await?;
        let mut inner = shared.lock();
        inner.segments.replace(bucket, &inputs, merged.map(Arc::new));
        inner.behind_since.get_or_insert_with(Instant::now);
        tracing::debug!(partition = shared.id.0, ?bucket, files = inputs.len(), bytes, "merged segments");
        Ok(())
    }
}

/// Chooses the smallest merge that is due. A large merge must not delay a small merge, because each additional file slows reads down.
fn next_compaction(buckets: &Buckets, running: Hour, is_importing: bool) -> Option<Job> {
    let due = buckets.iter().filter(|(_, all)| all.len() > 1).filter_map(|(bucket, all)| {
        let is_active = bucket.hours().end > running || all.iter().any(Listed::is_run);
        let (ratio, files_min) = match () {
            () if is_importing && bucket.hours().end <= running => (1, IMPORTING_FILES_MIN),
            () if is_active => (1, ACTIVE_FILES_MIN),
            () => (SETTLED_RATIO, 2),
        };

        // Skip the files that are too large compared with all smaller files together, and merge the rest.
        let mut files: Vec<&Listed> =
            all.iter().filter(|listed| listed.is_file() && !listed.segment.is_damaged()).collect();
        files.sort_by_key(|file| Reverse(file.segment.bytes()));
        let bytes = |files: &[&Listed]| files.iter().map(|file| file.segment.bytes()).sum::<u64>();
        let first =
            (0..files.len()).find(|place| files[*place].segment.bytes() <= ratio * bytes(&files[place + 1..]))?;
        let inputs = Some(&files[first..]).filter(|inputs| inputs.len() >= files_min)?;
        Some((bytes(inputs), (*bucket, inputs.iter().copied().cloned().collect())))
    });
    due.min_by_key(|(bytes, _)| *bytes).map(|(_, job)| job)
}
