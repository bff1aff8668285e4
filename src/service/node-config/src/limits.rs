//! The durations and sizes that bound the settings.

use std::time::Duration;

pub const SECOND: Duration = Duration::from_secs(1);
pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
pub const MONTH: Duration = Duration::from_secs(30 * 86_400);
pub const CENTURIES: Duration = Duration::from_secs(100_000 * 86_400);
pub const MIB: usize = 1 << 20;
pub const GIB: usize = 1 << 30;

/// The smallest log file. An entry may take a quarter of a file, so every checkpoint must fit into a quarter of this one: a
/// checkpoint that is too large could never be written.
pub const SEGMENT_BYTES_MIN: usize = 56 * MIB;
const _: () = assert!(SEGMENT_BYTES_MIN / 4 >= hourmark_model::format::ENTRY_BYTES_MAX + 1024);
