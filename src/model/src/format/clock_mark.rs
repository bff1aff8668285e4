//! The log entry that tells a partition what time it is. It needs feature level 22.
//!
//! The entry is the byte 7, followed by a sealed layout (version 1, CRC32C) of a [`ClockMark`] in postcard. Decision 39 explains why no
//! single wrong clock can make a retry count twice.

use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use crate::domain::CLOCK_AHEAD_MAX_MS;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "clock mark";
const KIND: u8 = EntryKind::ClockMark as u8;
const VERSION: u8 = 1;

/// The bounds of the true time, as a partition's leader knows them. Both are in ms since the epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockMark {
    /// This time has certainly been reached. Remembered requests age by it.
    pub reached_ms: u64,
    /// The time may be as late as this. New requests are dated by it.
    pub latest_ms: u64,
    /// Whether the time is certainly not later than `latest_ms`, so that later times in the partition come from a wrong clock.
    pub is_certain: bool,
}

impl ClockMark {
    /// Returns whether the mark proves that a time lies in the future. The tolerance covers entries that overtake the mark.
    pub fn contradicts(&self, time_ms: u64) -> bool {
        self.is_certain && time_ms > self.latest_ms.saturating_add(CLOCK_AHEAD_MAX_MS)
    }

    /// Moves a time to the present if it lies in the future.
    pub fn correct(&self, time_ms: u64) -> u64 {
        if self.contradicts(time_ms) { self.latest_ms } else { time_ms }
    }

    /// Writes its log entry.
    pub fn encode(&self) -> Bytes {
        [&[KIND], &codec::seal_value(VERSION, self)[..]].concat().into()
    }

    /// Reads its log entry.
    pub fn decode(entry: &[u8]) -> Result<ClockMark, Error> {
        codec::open(LAYOUT, VERSION, entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?)?.last_value()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::golden;

    #[test]
    fn layout_never_changes() {
        let mark = ClockMark { reached_ms: 300, latest_ms: 1_795_464_905_000, is_certain: true };
        golden::check("clock-mark-v1", &mark.encode());
        assert_eq!(ClockMark::decode(&golden::read("clock-mark-v1")), Ok(mark));
    }
}
