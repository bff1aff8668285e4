//! The disk space that a store needs in order to free space.
//!
//! A deletion has to write before it frees anything. A flush must make the tombstone durable, files that also contain other data are
//! rewritten, and sled shrinks only by being copied.

use super::{Store, StoreShared};
use crate::state::PartitionState;
use cluster_base::Offset;
use hourmark_model::domain::Selection;
use std::io;
use std::sync::atomic::Ordering;

pub use crate::state::tail::GROWTH_FACTOR_MAX;

/// A backlog is large if it may need more disk space than this. The checkpoints of a smaller one take at most 2 MiB.
const LARGE_BACKLOG_BYTES: u64 = 16 << 20;

/// The bytes that sled may write for one changed row, because sled rewrites whole pages. Rows of new apps with names of 200 bytes take
/// 2.2 KiB.
const ROW_BYTES_MAX: u64 = 4 << 10;

/// How many bytes a store may have to write before it frees any space.
#[derive(Debug, Clone, Copy, Default)]
pub struct Needs {
    /// The space for flushing all accepted data.
    pub flush: u64,
    /// The additional space that the same data may need in the worst case. A checkpoint and a flush reduce this to zero.
    pub uncertain: u64,
    /// The space for rewriting the largest segment.
    pub segment: u64,
    /// The space for a copy of sled.
    pub rows: u64,
    /// The approximate size of the largest replica, and so of its snapshot.
    pub replica: u64,
}

impl Store {
    /// Estimates what the store needs now. Blocks.
    pub fn space_needs(&self) -> io::Result<Needs> {
        let mut needs = Needs { rows: copy_bytes(&self.shared)?, ..Needs::default() };
        let states = self.partitions();
        for state in &states {
            let buckets = {
                let inner = state.shared.lock();
                // Rows are written to the redo file and to sled, and events are stored by minute and by hour.
                needs.flush += 2 * (inner.dirty().bytes as u64 + inner.applied_bytes - inner.consumed_bytes);
                needs.uncertain += GROWTH_FACTOR_MAX * inner.tail.input_bytes()
                    + ROW_BYTES_MAX * (inner.dirty().rows + inner.flushing.rows) as u64
                    + 2 * inner.flushing.bytes as u64;
                inner.segments.buckets().clone()
            };
            let largest = buckets.values().flatten().map(|listed| listed.segment.bytes()).max();
            // A merge starts only if the free space is at least twice the size of its input.
            needs.segment = needs.segment.max(2 * largest.unwrap_or(0));
            let segments: u64 = buckets.values().flatten().map(|listed| listed.segment.bytes()).sum();
            let events = crate::events::usage(state).map_or(0, |usage| usage.bytes);
            needs.replica = needs.replica.max(segments + events + needs.rows / states.len() as u64);
        }
        Ok(needs)
    }
}

impl PartitionState {
    /// Returns whether a checkpoint of this partition would lower [`Needs::uncertain`].
    pub fn waits_for_checkpoint(&self) -> bool {
        self.shared.lock().tail.input_bytes() > 0
    }

    /// Returns whether the checkpoints of this partition's backlog could use up the room that a full log keeps for deletions.
    pub fn has_large_backlog(&self) -> bool {
        GROWTH_FACTOR_MAX * self.shared.lock().tail.input_bytes() > LARGE_BACKLOG_BYTES
    }

    /// Returns the committed commands that will erase whole hours once the events before them are in checkpoints, with their offsets.
    pub fn pending_erasures(&self) -> Vec<(Offset, Selection)> {
        let inner = self.shared.lock();
        inner.tail.erasures(&inner.summary.erasures.expiry)
    }

    /// Returns whether an erasure or an expiry has been executed, but has not freed its space yet.
    pub fn is_deleting(&self) -> bool {
        !self.shared.lock().tombstones.0.is_empty()
    }
}

/// Compacts sled on a full disk. A copy is costly, so it is repeated only if its result could differ.
#[derive(Debug, Default)]
pub struct Reclaimer {
    /// The size of sled after the last attempt.
    rows_bytes: u64,
    /// The free space at the last attempt, if that space was insufficient.
    insufficient_bytes: Option<u64>,
}

impl Reclaimer {
    /// Returns the space of swept and replaced rows to the file system. Fails with `StorageFull` if there is no room for a copy of the
    /// remaining rows.
    pub async fn reclaim(&mut self, store: &Store) -> io::Result<()> {
        let _turn = store.shared.upkeep.lock().await;
        let (rows_bytes, free_bytes) = measure(store).await?;
        if !store.shared.has_swept.swap(false, Ordering::Relaxed) && !self.could_differ(rows_bytes, free_bytes) {
            return Ok(());
        }
        *self = Reclaimer { rows_bytes, insufficient_bytes: Some(free_bytes) };
        if !store.with_rows(move |shared| shared.rows.scrub(free_bytes)).await? {
            return Err(io::ErrorKind::StorageFull.into());
        }
        *self = Reclaimer { rows_bytes: measure(store).await?.0, insufficient_bytes: None };
        Ok(())
    }

    fn could_differ(&self, rows_bytes: u64, free_bytes: u64) -> bool {
        match self.insufficient_bytes {
            Some(insufficient) => free_bytes > insufficient.saturating_add(insufficient / 4),
            None => rows_bytes > self.rows_bytes + self.rows_bytes / 2,
        }
    }
}

/// Returns the size of sled and the free space.
async fn measure(store: &Store) -> io::Result<(u64, u64)> {
    let shared = store.shared.clone();
    let read = move || Ok((copy_bytes(&shared)?, shared.environment.disk.free_bytes()?));
    store.shared.environment.tasks.blocking(read).await
}

fn copy_bytes(shared: &StoreShared) -> io::Result<u64> {
    shared.sled.as_ref().map_or(Ok(0), |sled| sled.rows.copy_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_is_repeated_after_growth_or_with_more_room() {
        let done = Reclaimer { rows_bytes: 100, insufficient_bytes: None };
        assert_eq!([done.could_differ(110, 900), done.could_differ(200, 900)], [false, true]);
        let failed = Reclaimer { rows_bytes: 100, insufficient_bytes: Some(40) };
        assert_eq!([failed.could_differ(200, 41), failed.could_differ(100, 80)], [false, true]);
    }
}
