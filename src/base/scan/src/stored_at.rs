//! The position of the store at the time of a read. Lookups and scans both return it.

use cluster_base::Offset;
use std::time::Duration;

/// The state that stored rows are of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoredAt {
    /// Everything up to and including this offset is in the rows; `None` before the first checkpoint.
    pub consumed: Option<Offset>,
    /// Event time reached, in ms since the Unix epoch.
    pub watermark_ms: u64,
    /// The rows have all events that were acknowledged at least this long ago.
    pub age: Duration,
    /// The revision of an hour that has no stored rollup: above that of all that were erased.
    pub revision_floor: u64,
}
