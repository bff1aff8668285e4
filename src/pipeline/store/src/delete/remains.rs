//! Remembers, across restarts, that the node's files may still hold bytes of rows that were removed. All calls block.
//!
//! The sweep of an explicit erasure, and the removal of an old generation or a replica, also write the marker row `NOTED`. An expiry does
//! not. A scrub replaces that row with `SCRUBBING` at the start, and removes `SCRUBBING` at the end. A removal during a scrub therefore
//! triggers another scrub. The keys of these rows sort after the keys of all partitions.

use crate::rows::{RowBatch, RowStore, flush_since};
use std::io;

const NOTED: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xffremains";
const SCRUBBING: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xffscrubbing";
const SCRUBBED_ERASURES: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xffscrubbed-erasures";

/// Adds the marker row to a batch that removes rows.
pub fn note(batch: &mut RowBatch) {
    batch.put(NOTED.to_vec(), Vec::new());
}

/// Returns whether there is anything to scrub. If so, the caller must call [`end_scrub`] after the scrub.
pub fn begin_scrub(rows: &dyn RowStore) -> io::Result<bool> {
    if rows.get(NOTED)?.is_none() {
        return Ok(rows.get(SCRUBBING)?.is_some());
    }
    let mut batch = RowBatch::default();
    batch.remove(NOTED.to_vec());
    batch.put(SCRUBBING.to_vec(), Vec::new());
    write(rows, batch).map(|()| true)
}

/// Records that the rows removed before [`begin_scrub`] have been scrubbed. Returns true if no rows have been removed since then.
pub fn end_scrub(rows: &dyn RowStore) -> io::Result<bool> {
    let mut batch = RowBatch::default();
    batch.remove(SCRUBBING.to_vec());
    write(rows, batch)?;
    Ok(rows.get(NOTED)?.is_none())
}

/// Returns the number that [`set_scrubbed_erasures`] has stored, or 0.
pub fn scrubbed_erasures(rows: &dyn RowStore) -> io::Result<u64> {
    let stored = rows.get(SCRUBBED_ERASURES)?.and_then(|bytes| bytes.try_into().ok());
    Ok(stored.map_or(0, u64::from_be_bytes))
}

/// Stores how many of the cluster's erasures have been scrubbed from the log, as 8 bytes in big-endian order.
pub fn set_scrubbed_erasures(rows: &dyn RowStore, count: u64) -> io::Result<()> {
    let mut batch = RowBatch::default();
    batch.put(SCRUBBED_ERASURES.to_vec(), count.to_be_bytes().into());
    write(rows, batch)
}

fn write(rows: &dyn RowStore, batch: RowBatch) -> io::Result<()> {
    let losses = rows.losses();
    rows.apply(batch)?;
    flush_since(rows, losses)
}
