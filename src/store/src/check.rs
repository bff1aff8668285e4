//! Reads a replica's files to find damage before a query or a compaction does.
//!
//! A damaged segment file does not stop the node. Its checksums keep it out of every result, and the replica may be the best copy of
//! everything else. The damage is only noted, and the node decides when to replace the replica.

use crate::error::{Error, damaged};
use crate::segments::list::Listed;
use crate::state::{Condition, PartitionState};
use hourmark_model::segment::Bucket;

/// An error names at most this many files. The log has all of them.
const NAMED_FILES_MAX: usize = 5;

/// Returns how many damaged files the checks and other reads of a replica have found.
pub fn damaged_files(state: &PartitionState) -> usize {
    state.shared.files.damage().len()
}

/// Returns whether a replica could not apply a checkpoint. It then serves no reads and applies no further one, until it is opened again.
pub fn is_stuck(state: &PartitionState) -> bool {
    state.shared.lock().condition == Condition::Broken
}

impl PartitionState {
    /// Checks every segment file, and then [verifies](PartitionState::verify) the whole state. Damage to the files of events is only noted.
    pub(crate) async fn check_stored(&self) -> Result<(), Error> {
        self.check_events().await?;
        let buckets: Vec<Bucket> = self.shared.lock().segments.buckets().keys().copied().collect();
        let mut found = Vec::new();
        for bucket in buckets {
            // One bucket at a time, because a file cannot be removed while this refers to it.
            let all = self.shared.lock().segments.buckets().get(&bucket).cloned().unwrap_or_default();
            for listed in &all {
                found.extend(self.damage_of(bucket, listed).await?);
            }
        }
        if found.is_empty() {
            return self.verify().await.map(drop);
        }
        if found.len() > NAMED_FILES_MAX {
            let more = found.split_off(NAMED_FILES_MAX).len();
            found.push(format!("and {more} more"));
        }
        Err(damaged(self.id(), &[], found.join("; ")))
    }

    async fn damage_of(&self, bucket: Bucket, listed: &Listed) -> Result<Option<String>, Error> {
        let Some(number) = listed.segment.number() else { return Ok(None) };
        let files = self.shared.files.clone();
        match self.shared.environment.tasks.background(move || files.check(bucket, number)).await {
            // The files of a closed replica may have been removed.
            _ if self.shared.lock().condition == Condition::Closed => Err(Error::Closed),
            Err(Error::Damaged { what, .. }) => Ok(Some(what)),
            checked => checked.map(|_| None),
        }
    }
}
