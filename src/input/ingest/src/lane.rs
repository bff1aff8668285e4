//! Separates live writes from bulk writes, so that an import that waits for aggregation delays no live write.

use cluster_base::LIVE_BYTES_MAX;
use hourmark_model::format::ENTRY_BYTES_TARGET;

/// A write with more events than this is a bulk write. Clients commonly send batches of up to 1,000 events, and `hourmark send` puts
/// several thousand events of a file into a request.
const LIVE_EVENTS_MAX: u64 = 1000;
/// A live entry ends with the part with which it reaches this size.
const LIVE_ENTRY_BYTES_TARGET: usize = LIVE_BYTES_MAX / 2;
/// A larger part takes the bulk lane. Together with the target, this keeps live entries well below [`LIVE_BYTES_MAX`].
const LIVE_PART_BYTES_MAX: usize = LIVE_BYTES_MAX / 4;

/// The way that a write takes to a partition's leader. Each lane has its own queue and its own entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// For small writes, which the leader appends first.
    Live,
    /// For small writes that wait for the next [tick](crate::pace).
    Paced,
    /// For large writes, which the leader holds while aggregation is behind.
    Bulk,
}

impl Lane {
    /// Returns the lane for one partition's share of a write.
    ///
    /// `write_events` counts the events for all partitions, because the shares of an import are small if there are many partitions.
    pub fn of(write_events: u64, share_bytes: usize) -> Lane {
        if write_events <= LIVE_EVENTS_MAX && share_bytes <= LIVE_PART_BYTES_MAX { Lane::Live } else { Lane::Bulk }
    }

    /// Returns the size at which an entry takes no further part.
    pub(crate) fn entry_bytes_target(self) -> usize {
        match self {
            Lane::Live | Lane::Paced => LIVE_ENTRY_BYTES_TARGET,
            Lane::Bulk => ENTRY_BYTES_TARGET,
        }
    }

    /// Returns the id under which a process numbers its entries in this lane.
    ///
    /// Replicas remember only the newest sequences of each id. With a shared id, live entries would have to stop after that many,
    /// or a bulk entry that they have overtaken would expire.
    pub(crate) fn edge(self, process: u128) -> u128 {
        match self {
            Lane::Live => process,
            Lane::Paced => process ^ 1,
            Lane::Bulk => !process,
        }
    }
}
