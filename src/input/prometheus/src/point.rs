//! The new requests of one series in one scrape, and their place among the offsets of a source.
//!
//! An offset is the time of a scrape in ms, followed by 16 bits of a hash of the series. The hash lets a range end inside a scrape that is
//! too large for one batch. **Stored offsets depend on this layout and on the hash, so neither may change.**

use crate::labels::Labels;
use crate::rules::{Difference, Scrape};
use hourmark_model::domain::EventTime;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The topic partition of the scrapes from the source's `live_from` on.
pub const LIVE: i32 = 0;
/// The topic partition of the earlier scrapes.
pub const HISTORY: i32 = 1;

const HASH_BITS: u32 = 16;

/// What one series adds in one scrape.
#[derive(Debug, Clone, PartialEq)]
pub struct Point {
    pub offset: u64,
    pub target: Labels,
    pub difference: Difference,
}

/// Returns the first offset of the scrapes at a time.
pub fn offset_at(time: EventTime) -> u64 {
    time.0.min(EventTime::end().0) << HASH_BITS
}

/// Returns the time of the scrapes at an offset.
pub fn time_of(offset: u64) -> EventTime {
    EventTime(offset >> HASH_BITS)
}

impl Point {
    pub fn new(scrape: &Scrape, difference: Difference) -> Point {
        let values = difference.series.labels.pairs().map(|(_, value)| value).chain([scrape.target.get("instance")]);
        let hash = values.fold(0, |hash, value| xxh3_64_with_seed(value.as_bytes(), hash));
        let offset = offset_at(EventTime(scrape.time_ms)) | hash >> (u64::BITS - HASH_BITS);
        Point { offset, target: scrape.target.clone(), difference }
    }

    /// Returns about how much memory it takes.
    pub fn bytes(&self) -> usize {
        size_of::<Point>() + self.difference.requests.heap_bytes()
    }
}
