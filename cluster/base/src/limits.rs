//! Constants that the log enforces and the product's byte layouts depend on.

/// The largest payload of one append in bytes, whatever the configuration says.
pub const PAYLOAD_BYTES_MAX: usize = 13 * 1024 * 1024;

/// A larger entry always counts as a bulk append, which waits for the log's reader on the leader. The limit of 128 KiB is half of the size
/// at which an ingest node closes an entry. So imports count as bulk appends even if their node does not mark them.
pub const LIVE_BYTES_MAX: usize = 128 << 10;

/// The most replicas of a partition.
pub const REPLICATION_FACTOR_MAX: u8 = 7;
