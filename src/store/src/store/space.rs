//! The disk space that a store needs in order to free space.
//!
//! Deleting writes first: a flush must make the tombstone durable, files with other data are rewritten, and sled shrinks only by a copy.

use super::Store;
use std::io;
use std::sync::atomic::Ordering;

/// What a store may write before it has freed anything, in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Needs {
    /// For flushing all that was accepted.
    pub flush: u64,
    /// For rewriting the largest segment.
    pub segment: u64,
    /// For a copy of sled.
    pub rows: u64,
}

/// Estimates what the store needs now. Blocks.
pub fn needs(store: &Store) -> io::Result<Needs> {
    let rows = store.shared.sled.as_ref().map_or(Ok(0), |sled| sled.rows.copy_bytes())?;
    let mut needs = Needs { rows, ..Needs::default() };
    for state in store.partitions() {
        let buckets = {
            let inner = state.shared.lock();
            // Rows are written to the redo file and to sled, and events are stored by minute and by hour.
            needs.flush += 2 * (inner.dirty().bytes as u64 + inner.applied_bytes - inner.consumed_bytes);
            inner.segments.buckets().clone()
        };
        let largest = buckets.values().flatten().map(|listed| listed.segment.bytes()).max();
        // A merge begins only with twice the size of its input free.
        needs.segment = needs.segment.max(2 * largest.unwrap_or(0));
    }
    Ok(needs)
}

/// Returns the space of swept rows to the file system, however little it is. Does nothing if none were swept since the last call.
/// `StorageFull`: the remaining rows are too large for a copy.
pub async fn reclaim(store: &Store) -> io::Result<()> {
    if store.shared.has_swept.swap(false, Ordering::Relaxed) {
        let _turn = store.shared.upkeep.lock().await;
        if !store.with_rows(|shared| shared.rows.scrub(shared.environment.disk.free_bytes()?)).await? {
            return Err(io::ErrorKind::StorageFull.into());
        }
    }
    Ok(())
}
