//! Reads a replica's files to find damage before a query or a compaction does.
//!
//! A damaged segment file does not stop the node. Checksums keep the damaged data out of every result, and the replica may be the best copy
//! of all other data. The damage is only recorded, and the node decides when to replace the replica.

use crate::error::{Error, damaged};
use crate::segments::list::Listed;
use crate::segments::summation::Summation;
use crate::snapshot::install::Checker;
use crate::state::{Condition, PartitionState};
use cluster_base::environment::lock;
use hourmark_model::segment::Bucket;
use tokio::time::Instant;

/// An error names at most this many files. The node's log output names all damaged files.
const NAMED_FILES_MAX: usize = 5;

impl PartitionState {
    /// Checks every segment file, and then [verifies](PartitionState::verify) the whole state. Damage to the files of events is only noted.
    pub(crate) async fn check_stored(&self) -> Result<(), Error> {
        let begun = Instant::now();
        let outcome = self.check_files_and_rows().await;
        *lock(&self.shared.last_check) = Some(begun..Instant::now());
        outcome
    }

    async fn check_files_and_rows(&self) -> Result<(), Error> {
        self.check_events().await?;
        let buckets: Vec<Bucket> = self.shared.lock().segments.buckets().keys().copied().collect();
        let mut found = Vec::new();
        for bucket in buckets {
            // Check one bucket at a time, because a file cannot be removed while the check holds a reference to it.
            let all = self.shared.lock().segments.buckets().get(&bucket).cloned().unwrap_or_default();
            for listed in &all {
                found.extend(self.damage_of(bucket, listed).await?);
            }
        }
        if found.is_empty() {
            return self.verify_with(Checker::skip_summed_buckets).await.map(drop);
        }
        if found.len() > NAMED_FILES_MAX {
            let more = found.split_off(NAMED_FILES_MAX).len();
            found.push(format!("and {more} more"));
        }
        Err(damaged(self.id(), &[], found.join("; ")))
    }

    async fn damage_of(&self, bucket: Bucket, listed: &Listed) -> Result<Option<String>, Error> {
        let Some(number) = listed.segment.number() else { return Ok(None) };
        match self.read_file(bucket, number, listed).await {
            // The files of a closed replica may have been removed.
            _ if self.shared.lock().condition == Condition::Closed => Err(Error::Closed),
            Err(Error::Damaged { what, .. }) => Ok(Some(what)),
            checked => checked.map(|()| None),
        }
    }

    /// Reads from the disk, because the page cache could hide damage.
    async fn read_file(&self, bucket: Bucket, number: u64, listed: &Listed) -> Result<(), Error> {
        let tasks = &self.shared.environment.tasks;
        let files = self.shared.files.clone();
        tasks.background(move || files.bypass_cache(number).and_then(|()| files.load(bucket, number))).await?;
        let mut unfinished = Some(Summation::new(bucket, listed.segment.clone(), &self.shared.sketch));
        while let Some(mut summation) = unfinished {
            unfinished =
                tasks.background(move || summation.step().map(|has_more| has_more.then_some(summation))).await?;
        }
        self.shared.files.note_intact(number);
        Ok(())
    }

    /// Returns how many damaged files the checks and other reads of a replica have found.
    pub fn damaged_files(&self) -> usize {
        self.shared.files.damage().len()
    }

    /// Returns whether a replica could not apply a checkpoint. A stuck replica serves no reads and applies no further checkpoint until it
    /// is reopened.
    pub fn is_stuck(&self) -> bool {
        self.shared.lock().condition == Condition::Broken
    }
}
