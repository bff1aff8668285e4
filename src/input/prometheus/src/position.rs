//! How far a source has read. It has two *tracks*, one for new scrapes and one for its history.
//!
//! A position is an *offset*: the time of a scrape in ms, followed by 16 bits that were a hash of the series in 0.8.0. Partitions store two
//! offsets for each track. Under the track's number is where the counting with stored points has begun, which only 0.8.0 has advanced.
//! Under its [bookmark](bookmark_of) is how far it has come since.

use crate::labels::Labels;
use hourmark_model::domain::EventTime;
use hourmark_model::format::TopicOffsets;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The track of the scrapes from the source's `live_from` on.
pub const LIVE: i32 = 0;
/// The track of the earlier scrapes.
pub const HISTORY: i32 = 1;

const HASH_BITS: u32 = 16;

/// Returns the number under which the progress of a track is stored.
pub fn bookmark_of(track: i32) -> i32 {
    track + 2
}

/// Returns the position of each track, given all stored offsets.
pub fn positions(stored: &TopicOffsets) -> TopicOffsets {
    let of_track = |track: i32| Some((track, *stored.get(&track).max(stored.get(&bookmark_of(track)))?));
    [LIVE, HISTORY].into_iter().filter_map(of_track).collect()
}

/// Returns the first offset of the scrapes at a time.
pub fn offset_at(time: EventTime) -> u64 {
    time.0.min(EventTime::end().0) << HASH_BITS
}

/// Returns the time of the scrapes at an offset.
pub fn time_of(offset: u64) -> EventTime {
    EventTime(offset >> HASH_BITS)
}

/// Returns the offset of one series in a scrape, because 0.8.0 may have stopped within that scrape.
pub fn offset_of(time_ms: u64, target: &Labels, series: &Labels) -> u64 {
    let values = series.pairs().map(|(_, value)| value).chain([target.get("instance")]);
    let hash = values.fold(0, |hash, value| xxh3_64_with_seed(value.as_bytes(), hash));
    offset_at(EventTime(time_ms)) | hash >> (u64::BITS - HASH_BITS)
}
