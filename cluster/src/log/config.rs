//! The log's settings.

use super::error::Error;
use super::record::ALIGNMENT;
use super::state::Bounds;
use cluster_base::environment::BLOCK_BYTES;
use std::path::PathBuf;
use std::time::Duration;

/// Settings of a node's log.
#[derive(Debug, Clone)]
pub struct LogConfig {
    /// Directory of the segments, relative to the data directory.
    pub directory: PathBuf,
    /// The size of a segment file, in bytes. It must be a multiple of 8 and at least 4096, and is rounded down to a multiple of 4096. A
    /// record must fit into a quarter of a segment, and so must the states of all groups together (some 200 bytes each).
    ///
    /// The default of 64 MiB is large enough that at most a few segments are begun per second, and small enough that creating a segment in
    /// advance is cheap.
    pub segment_bytes: u64,
    /// Old entries should be purged when the segments in use exceed this many bytes. The value must be at least four segments. With the
    /// default of 1 GiB, half of the log is purged at a time, which happens every few minutes at full load.
    pub bytes_max: u64,
    /// The most unneeded segments that are kept for reuse, at least 1. With the default of 4, the segments of one purge need not be created
    /// again, and an idle node holds at most 256 MiB more than it needs.
    pub spares_max: usize,
    /// The payload bytes that are cached for reading, for all groups together. The default of 16 MiB exceeds the largest entry. More is not
    /// needed, because replication and the aggregator almost always read what was just written, and the transport cannot reuse cached
    /// buffers.
    pub cache_bytes_max: usize,
    /// The most bytes that may wait to be written. Further appends wait. The default of 32 MiB takes a fast disk about 40 ms.
    pub queue_bytes_max: usize,
    /// After this time without a write, the log writes a mark, which records that the last write was synced. Default 20 ms.
    pub mark_after: Duration,
    /// Time between attempts to create a segment on a full disk. Default 500 ms.
    pub retry_after: Duration,
}

impl Default for LogConfig {
    fn default() -> Self {
        LogConfig {
            directory: PathBuf::from("log"),
            segment_bytes: 64 << 20,
            bytes_max: 1 << 30,
            spares_max: 4,
            cache_bytes_max: 16 << 20,
            queue_bytes_max: 32 << 20,
            mark_after: Duration::from_millis(20),
            retry_after: Duration::from_millis(500),
        }
    }
}

/// The smallest segment, which has room for the states of a few groups and the reserve.
const SEGMENT_BYTES_MIN: u64 = 4096;
/// The largest segment. Each segment is read into memory as a whole when the log opens.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// The fewest segments that `bytes_max` may allow, so that half of the segments can be purged while the other half fills.
const SEGMENTS_MIN: u64 = 4;

impl LogConfig {
    /// Checks the settings; returns the bounds that follow from them.
    pub(super) fn check(&self) -> Result<Bounds, Error> {
        let is_within = (SEGMENT_BYTES_MIN..=SEGMENT_BYTES_MAX).contains(&self.segment_bytes);
        if !is_within || !self.segment_bytes.is_multiple_of(ALIGNMENT as u64) {
            return Err(Error::Setting {
                name: "segment_bytes",
                bounds: "a multiple of 8 between 4096 and 1073741824",
            });
        }
        if self.bytes_max < SEGMENTS_MIN * self.segment_bytes {
            return Err(Error::Setting { name: "bytes_max", bounds: "at least four segments" });
        }
        Ok(Bounds {
            segment_bytes: self.segment_bytes - self.segment_bytes % BLOCK_BYTES as u64,
            bytes_max: self.bytes_max,
            spares_max: self.spares_max.max(1),
            cache_bytes_max: self.cache_bytes_max,
            queue_bytes_max: self.queue_bytes_max,
        })
    }
}
