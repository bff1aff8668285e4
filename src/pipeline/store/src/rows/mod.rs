//! The interface to a storage engine: an ordered map of rows on disk.
//!
//! There are two engines: [`crate::rows::sled`] in production, and [`crate::rows::journal`] for the simulator. Both pass the same
//! tests (`conformance.rs`). All calls block.
//!
//! What an engine promises:
//! - After a crash, a batch is in the map completely or not at all. While a batch is being applied, readers may see a prefix of its
//!   changes, unless the batch is [indivisible](RowBatch::make_indivisible).
//! - The first or last row of a range is found as of one moment. Further rows of the range may reflect later changes.
//! - Batches survive a crash in the order in which they were applied: if a batch survives, so do all earlier batches.
//! - What was applied before a successful [`RowStore::flush`] survives a power cut.

pub(crate) mod damage;
pub(crate) mod guarded;
pub mod journal;
pub(crate) mod keys;
pub(crate) mod paging;
pub(crate) mod series;
pub mod sled;

use super::error::Error;
use std::io;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// How many of the stores that were moved aside are kept for inspection. The newest stores are kept.
pub const ASIDE_MAX: usize = 2;

/// A key and its value.
pub type Row = (Vec<u8>, Vec<u8>);

/// A key and its new value; `None` removes the key.
pub type Change = (Vec<u8>, Option<Vec<u8>>);

/// An iterator that builds the parts of one batch. It may read the store.
pub type Parts<'a> = dyn Iterator<Item = Result<RowBatch, Error>> + 'a;

/// A callback that gets a key and its value, and returns whether to continue.
pub type Visit<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// Rows of one node, ordered by their keys' bytes.
pub trait RowStore: Send + Sync + 'static {
    /// The value of a key.
    fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>>;

    /// Returns whether a read may block for a long time now.
    fn may_wait(&self) -> bool {
        false
    }

    /// Calls `each` for the rows with `from <= key < to`, in order, until `each` breaks. `each` must not call the store.
    fn visit(&self, from: &[u8], to: &[u8], each: &mut Visit<'_>) -> io::Result<()>;

    /// The first `limit` rows with `from <= key < to`, in order.
    fn scan(&self, from: &[u8], to: &[u8], limit: usize) -> io::Result<Vec<Row>> {
        let mut rows = Vec::new();
        if limit > 0 {
            self.visit(from, to, &mut |key, value| {
                rows.push((key.to_vec(), value.to_vec()));
                if rows.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            })?;
        }
        Ok(rows)
    }

    /// The last row with `from <= key < to`.
    fn last(&self, from: &[u8], to: &[u8]) -> io::Result<Option<Row>>;

    /// Applies a batch. Readable on return, durable after the next [`RowStore::flush`].
    ///
    /// After `StorageFull`, this batch and all batches since the last flush may be lost, and have to be applied again once there is room.
    /// Reads still work. After any other error the process must stop.
    fn apply(&self, batch: RowBatch) -> io::Result<()>;

    /// Like [`RowStore::apply`], for a batch that may not fit into memory. Nothing is applied until the last part has been built. If
    /// building a part fails, nothing is applied at all. Only a batch with a single part can be indivisible.
    fn apply_parts(&self, parts: &mut Parts<'_>) -> Result<(), Error> {
        let mut batch = parts.next().transpose()?.unwrap_or_default();
        for part in parts {
            batch.extend(part?);
        }
        Ok(self.apply(batch)?)
    }

    /// Returns how many times a full disk has caused the loss of all unflushed batches. The caller that gets the error is not necessarily a
    /// writer whose batch was lost. Writers therefore compare this number before and after their work, see [`flush_since`].
    fn losses(&self) -> u64 {
        0
    }

    /// Finishes a batch that a full disk has interrupted, so that the map holds only whole batches. Call this before reading rows that an
    /// unknown writer may have been changing.
    fn finish_interrupted(&self) -> io::Result<()> {
        Ok(())
    }

    /// Makes all applied batches durable.
    ///
    /// `StorageFull` has the same meaning as for [`RowStore::apply`]. After any other error the process must stop, because a repeated fsync
    /// may succeed although data was lost.
    fn flush(&self) -> io::Result<()>;

    /// Releases the disk space and memory that removed rows still occupy, if these rows make up most of the store and `free_bytes` on the
    /// disk are enough for the work. Writers wait meanwhile. The errors are the same as for [`RowStore::flush`].
    fn compact(&self, _free_bytes: u64) -> io::Result<()> {
        Ok(())
    }

    /// Like [`RowStore::compact`], but runs even if little space is released, so that no file contains bytes of removed rows. Returns
    /// `false` if the scrub is not possible now.
    fn scrub(&self, _free_bytes: u64) -> io::Result<bool> {
        Ok(true)
    }

    /// Removes the stores that were moved aside before a time, in ms since the epoch.
    fn remove_asides(&self, _before_ms: u64) -> io::Result<()> {
        Ok(())
    }

    /// Flushes and closes the files. Later calls fail.
    fn close(&self) -> io::Result<()>;
}

/// Flushes the batches that the caller has applied since reading [`RowStore::losses`]. Fails with `StorageFull` if any batch may be lost.
pub fn flush_since(rows: &dyn RowStore, losses: u64) -> io::Result<()> {
    rows.flush()?;
    if rows.losses() == losses {
        return Ok(());
    }
    let reason = "the disk filled up during another write, and unflushed changes were lost";
    Err(io::Error::new(io::ErrorKind::StorageFull, reason))
}

/// Changes that are applied together. A later change of a key replaces an earlier change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RowBatch {
    changes: Vec<Change>,
    /// The total size of the keys and values.
    bytes: usize,
    is_indivisible: bool,
}

impl RowBatch {
    /// Sets a key's value.
    pub fn put(&mut self, key: Vec<u8>, value: Vec<u8>) {
        self.extend([(key, Some(value))]);
    }

    /// Removes a key. A missing key is not an error.
    pub fn remove(&mut self, key: Vec<u8>) {
        self.extend([(key, None)]);
    }

    /// Makes readers see either the whole batch or none of it. Applying a large batch then needs a lot of memory.
    pub fn make_indivisible(&mut self) {
        self.is_indivisible = true;
    }

    /// Returns whether readers must see either the whole batch or none of it.
    pub fn is_indivisible(&self) -> bool {
        self.is_indivisible
    }

    /// Returns the number of changes.
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Returns the total size of the keys and values.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns whether the batch has no changes.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The changes in their order.
    pub fn changes(&self) -> &[Change] {
        &self.changes
    }
}

impl Extend<Change> for RowBatch {
    fn extend<T: IntoIterator<Item = Change>>(&mut self, changes: T) {
        for (key, value) in changes {
            self.bytes += key.len() + value.as_ref().map_or(0, Vec::len);
            self.changes.push((key, value));
        }
    }
}

impl IntoIterator for RowBatch {
    type Item = Change;
    type IntoIter = std::vec::IntoIter<Self::Item>;

    fn into_iter(self) -> Self::IntoIter {
        self.changes.into_iter()
    }
}

/// Kind, key length and value length before each key.
pub(crate) const CHANGE_HEADER_BYTES: usize = 7;

/// Encodes changes. The layout of each change is: 1 put, 0 remove (u8) | key length u16 LE | value length u32 LE | key | value.
pub(crate) fn encode<'a>(changes: impl Iterator<Item = (&'a [u8], Option<&'a [u8]>)> + Clone) -> Vec<u8> {
    let bytes = |(key, value): (&[u8], Option<&[u8]>)| CHANGE_HEADER_BYTES + key.len() + value.map_or(0, <[u8]>::len);
    let mut body = Vec::with_capacity(changes.clone().map(bytes).sum());
    for (key, value) in changes {
        let key_bytes = u16::try_from(key.len()).expect("keys of this module are shorter than 64 KiB");
        let value_bytes = u32::try_from(value.map_or(0, <[u8]>::len)).expect("values are shorter than 4 GiB");
        body.push(u8::from(value.is_some()));
        body.extend_from_slice(&key_bytes.to_le_bytes());
        body.extend_from_slice(&value_bytes.to_le_bytes());
        body.extend_from_slice(key);
        body.extend_from_slice(value.unwrap_or_default());
    }
    body
}

/// Decodes the output of [`encode`]; `None` if the bytes are invalid.
pub(crate) fn decode(mut body: &[u8]) -> Option<RowBatch> {
    let mut batch = RowBatch::default();
    while !body.is_empty() {
        let (header, rest) = body.split_at_checked(CHANGE_HEADER_BYTES)?;
        let [kind, k0, k1, v0, v1, v2, v3] = *header else { return None };
        let (key, rest) = rest.split_at_checked(usize::from(u16::from_le_bytes([k0, k1])))?;
        let (value, rest) = rest.split_at_checked(u32::from_le_bytes([v0, v1, v2, v3]) as usize)?;
        match kind {
            0 => batch.remove(key.to_vec()),
            1 => batch.put(key.to_vec(), value.to_vec()),
            _ => return None,
        }
        body = rest;
    }
    Some(batch)
}

/// The smallest key that is greater than all keys with this prefix.
///
/// `prefix` must have a byte other than 0xff (asserted), as all prefixes of this module do.
pub fn prefix_end(prefix: &[u8]) -> Vec<u8> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX).expect("a prefix holds a byte other than 0xff");
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    end
}

/// Remembers whether an fsync has failed. After a failure nothing more may be written, because the operating system may have dropped the
/// data, and the next fsync would still succeed.
#[derive(Debug, Default)]
pub struct Syncs {
    has_failed: AtomicBool,
}

impl Syncs {
    /// Fails if an earlier fsync has failed.
    pub fn check(&self) -> io::Result<()> {
        match self.has_failed.load(Relaxed) {
            false => Ok(()),
            true => Err(io::Error::other("an earlier sync of the row store failed, so its data may not be durable")),
        }
    }

    /// Records the result of an fsync. Any error is returned as fatal, even if the cause is a full disk.
    pub fn note(&self, outcome: io::Result<()>) -> io::Result<()> {
        self.has_failed.fetch_or(outcome.is_err(), Relaxed);
        outcome.map_err(io::Error::other)
    }
}

#[cfg(test)]
pub(crate) mod conformance;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_end_is_the_next_key_after_the_prefix() {
        assert_eq!(prefix_end(b"ab"), b"ac");
        assert_eq!(prefix_end(&[1, 0xff, 0xff]), [2]);
    }
}
