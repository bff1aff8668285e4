//! Remembers, across restarts, that the node's files may still hold bytes of rows that were removed. All calls block.
//!
//! One row is written with each removal, except for expired hours. Scrubbing exchanges it for another one when it begins, and removes that when it is done. So a
//! removal during a scrub leads to the next one. Both keys lie after those of all partitions.

use crate::rows::{RowBatch, RowStore, flush_since};
use std::io;

const NOTED: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xffremains";
const SCRUBBING: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xffscrubbing";

/// Makes a batch that removes rows say so.
pub fn note(batch: &mut RowBatch) {
    batch.put(NOTED.to_vec(), Vec::new());
}

/// Whether there is anything to scrub. If so, [`end_scrub`] is to follow.
pub fn begin_scrub(rows: &dyn RowStore) -> io::Result<bool> {
    if rows.get(NOTED)?.is_none() {
        return Ok(rows.get(SCRUBBING)?.is_some());
    }
    let mut batch = RowBatch::default();
    batch.remove(NOTED.to_vec());
    batch.put(SCRUBBING.to_vec(), Vec::new());
    write(rows, batch).map(|()| true)
}

/// Notes that nothing is left of what was removed before [`begin_scrub`]. Returns whether nothing was removed since.
pub fn end_scrub(rows: &dyn RowStore) -> io::Result<bool> {
    let mut batch = RowBatch::default();
    batch.remove(SCRUBBING.to_vec());
    write(rows, batch)?;
    Ok(rows.get(NOTED)?.is_none())
}

fn write(rows: &dyn RowStore, batch: RowBatch) -> io::Result<()> {
    let losses = rows.losses();
    rows.apply(batch)?;
    flush_since(rows, losses)
}
