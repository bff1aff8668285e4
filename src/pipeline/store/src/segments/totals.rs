//! Remembers the sum of many apps' minutes in a segment, so that a chart of all apps need not decode their events again.
//!
//! A sum depends only on the segment and the apps, and a segment never changes. Late events arrive in other segments, and a segment with
//! a tombstone is not looked up here. So no entry is ever wrong, and entries are dropped only to bound the memory.

use bytes::Bytes;
use cluster_base::environment::lock;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// The limit for one partition. The sum of a busy hour takes about 30 KB, so the limit is enough for the segments of two days.
const BYTES_MAX: usize = 4 << 20;

/// The memory of an entry besides its chunk.
const ENTRY_BYTES: usize = 128;

/// The ID of a segment, and a hash of the names of the apps.
pub type Key = (u64, u128);

/// The cached sums of one partition, each encoded as a chunk. The oldest sums are evicted first.
#[derive(Default)]
pub struct Totals {
    next_id: AtomicU64,
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    chunks: BTreeMap<Key, Bytes>,
    oldest_first: VecDeque<Key>,
    bytes: usize,
}

impl Totals {
    /// Returns an ID for a new segment.
    pub fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Returns a sum, which has no bytes if the apps have no events in the segment.
    pub fn get(&self, key: Key) -> Option<Bytes> {
        lock(&self.kept).chunks.get(&key).cloned()
    }

    /// Remembers a sum.
    pub fn insert(&self, key: Key, chunk: Bytes) {
        let mut kept = lock(&self.kept);
        let bytes = ENTRY_BYTES + chunk.len();
        if kept.chunks.insert(key, chunk).is_none() {
            kept.oldest_first.push_back(key);
            kept.bytes += bytes;
        }
        while kept.bytes > BYTES_MAX {
            let oldest = kept.oldest_first.pop_front().expect("the bytes are those of the entries");
            kept.bytes -= kept.chunks.remove(&oldest).map_or(0, |chunk| ENTRY_BYTES + chunk.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_sums_give_way_to_the_limit() {
        let totals = Totals::default();
        (0..9).for_each(|id| totals.insert((id / 2, 0), Bytes::from(vec![0; BYTES_MAX / 4])));
        assert_eq!([0, 1, 2, 3, 4].map(|id| totals.get((id, 0)).is_some()), [false, false, true, true, true]);
    }
}
