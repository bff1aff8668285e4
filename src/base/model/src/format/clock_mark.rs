//! The log entry that tells a partition what time it is.
//!
//! The entry is the byte 7, followed by a sealed layout (CRC32C) of a [`ClockMark`] in postcard. Version 2 has the same fields, and is
//! [revocable](ClockMark::is_revocable). Decision 39 explains why wrong clocks make no retry count twice.

use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use crate::domain::CLOCK_AHEAD_MAX_MS;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "clock mark";
const KIND: u8 = EntryKind::ClockMark as u8;
const VERSION_FINAL: u8 = 1;
const VERSION_REVOCABLE: u8 = 2;

/// The bounds of the true time, as a partition's leader knows them. Both are in ms since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockMark {
    /// This time has certainly been reached. Remembered requests age by it.
    pub reached_ms: u64,
    /// The time may be as late as this. New requests are dated by it.
    pub latest_ms: u64,
    /// Whether a majority of the clocks has not passed `latest_ms`, so that later times in the partition are corrected.
    pub is_certain: bool,
    /// Whether the partition allows for the case that this majority is behind, and so can undo the correction.
    #[serde(skip)]
    pub is_revocable: bool,
}

impl ClockMark {
    /// Returns whether a time lies in the future according to the mark. The tolerance covers entries that overtake the mark.
    pub fn contradicts(&self, time_ms: u64) -> bool {
        self.is_certain && time_ms > self.latest_ms.saturating_add(CLOCK_AHEAD_MAX_MS)
    }

    /// Moves a time to the present if it lies in the future.
    pub fn correct(&self, time_ms: u64) -> u64 {
        if self.contradicts(time_ms) { self.latest_ms } else { time_ms }
    }

    /// Writes its log entry.
    pub fn encode(&self) -> Bytes {
        let version = if self.is_revocable { VERSION_REVOCABLE } else { VERSION_FINAL };
        [&[KIND], &codec::seal_value(version, self)[..]].concat().into()
    }

    /// Reads its log entry.
    pub(super) fn decode(entry: &[u8]) -> Result<ClockMark, Error> {
        let layout = entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?;
        let is_revocable = layout.first() == Some(&VERSION_REVOCABLE);
        let version = if is_revocable { VERSION_REVOCABLE } else { VERSION_FINAL };
        Ok(ClockMark { is_revocable, ..codec::open(LAYOUT, version, layout)?.last_value()? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::golden;

    #[test]
    fn layout_never_changes() {
        for (name, is_revocable) in [("clock-mark-v1", false), ("clock-mark-v2", true)] {
            let mark = ClockMark { reached_ms: 300, latest_ms: 1_795_464_905_000, is_certain: true, is_revocable };
            golden::check(name, &mark.encode());
            assert_eq!(ClockMark::decode(&golden::read(name)), Ok(mark));
        }
    }
}
