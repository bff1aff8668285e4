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
    /// Size of a segment file, a multiple of 8 from 4096 on; rounded down to a multiple of 4096. A quarter of it bounds a record,
    /// and the states of all groups together (some 200 bytes each). Default 64 MiB: large enough that at most a few are begun a
    /// second, small enough that it costs little to create one ahead of need.
    pub segment_bytes: u64,
    /// Bytes of segments in use above which old entries should be purged, at least four segments. Default 1 GiB: half of that is
    /// purged at a time, at full load every few minutes.
    pub bytes_max: u64,
    /// Segments that are no longer needed are kept for reuse up to this many, at least 1. Default 4: what is purged at once need
    /// not be created again, and an idle node holds at most 256 MiB more than it needs.
    pub spares_max: usize,
    /// Bytes of payloads kept in memory for reading, all groups together. Default 16 MiB, more than the largest entry: replication
    /// and the aggregator almost always read what was just written, and the transport cannot reuse the buffers that are kept here.
    pub cache_bytes_max: usize,
    /// Bytes that may wait to be written; further appends wait. Default 32 MiB: about 40 ms of a fast disk.
    pub queue_bytes_max: usize,
    /// After this time without a write, a mark is written that says that the last write was synced. Default 20 ms.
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

/// The smallest segment: it has room for the states of a few groups and the reserve.
const SEGMENT_BYTES_MIN: u64 = 4096;
/// The largest segment: each is read into memory as a whole when the log opens.
const SEGMENT_BYTES_MAX: u64 = 1 << 30;
/// The least number of segments that `bytes_max` may allow: half of them can be purged while the other half fills.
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
