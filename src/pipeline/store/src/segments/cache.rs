//! Remembers what reads have computed from segments, so that a dashboard does not decode the same events at each refresh.
//!
//! A result depends only on its segments and its request, and a segment never changes. Late events arrive in other segments, and a segment
//! with a tombstone is not looked up here. So no entry is ever wrong, and entries are dropped only to bound the memory.

use bytes::Bytes;
use cluster_base::environment::lock;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

/// The limit for one cache. The sum of a busy hour takes about 30 KB, so the limit is enough for the segments of two days.
const BYTES_MAX: usize = 4 << 20;

/// The memory of an entry besides its result.
const ENTRY_BYTES: usize = 128;

/// The ID of a segment, and a hash of everything else that the result depends on.
pub type Key = (u64, u128);

/// The caches of one partition. They are separate, so that a long range of one app does not evict the chart of all apps.
#[derive(Default)]
pub struct Caches {
    next_id: AtomicU64,
    /// The sums of many apps' minutes, each encoded as a chunk.
    pub totals: Cache,
    /// The results of the requests about one app.
    pub memos: Cache,
}

/// Encoded results. The oldest are evicted first.
#[derive(Default)]
pub struct Cache {
    kept: Mutex<Kept>,
}

#[derive(Default)]
struct Kept {
    results: BTreeMap<Key, Bytes>,
    oldest_first: VecDeque<Key>,
    bytes: usize,
}

impl Caches {
    /// Returns an ID for a new segment.
    pub fn next_id(&self) -> u64 {
        self.next_id.fetch_add(1, Ordering::Relaxed)
    }
}

impl Cache {
    /// Returns a result.
    pub fn get(&self, key: Key) -> Option<Bytes> {
        lock(&self.kept).results.get(&key).cloned()
    }

    /// Remembers a result.
    pub fn insert(&self, key: Key, result: Bytes) {
        let mut kept = lock(&self.kept);
        let bytes = ENTRY_BYTES + result.len();
        if kept.results.insert(key, result).is_none() {
            kept.oldest_first.push_back(key);
            kept.bytes += bytes;
        }
        while kept.bytes > BYTES_MAX {
            let oldest = kept.oldest_first.pop_front().expect("the bytes are those of the entries");
            kept.bytes -= kept.results.remove(&oldest).map_or(0, |result| ENTRY_BYTES + result.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_results_give_way_to_the_limit() {
        let cache = Cache::default();
        (0..9).for_each(|id| cache.insert((id / 2, 0), Bytes::from(vec![0; BYTES_MAX / 4])));
        assert_eq!([0, 1, 2, 3, 4].map(|id| cache.get((id, 0)).is_some()), [false, false, true, true, true]);
    }
}
