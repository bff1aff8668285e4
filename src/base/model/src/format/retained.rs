//! Retained events: the log entry that controls them, and the form in which they are stored and sent. See decision 37.
//!
//! The entry of a mark is the byte 5, followed by a sealed layout (version 1, CRC32C) of a [`RetentionMark`] in postcard.

use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "retention mark";
const KIND: u8 = EntryKind::RetentionMark as u8;
const VERSION: u8 = 1;

/// Tells all replicas, at the same offset, which events to keep. Repeating or delaying it does no harm.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetentionMark {
    /// The revision of the settings that it follows from.
    pub revision: u64,
    /// Whether events are kept.
    pub is_on: bool,
    /// The events before this offset are not kept.
    pub first: u64,
    /// The same as an arrival time, in ms since the epoch.
    pub first_ms: u64,
}

/// The counted events of one log entry.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RetainedEntry {
    /// Its offset in the log.
    pub offset: u64,
    /// The log's clock at that offset, in ms since the epoch. It never decreases within a partition.
    pub arrival_ms: u64,
    /// Its accepted [batches](super::Batch). An erasure may leave none.
    pub batches: Vec<Bytes>,
}

impl RetentionMark {
    /// Returns the mark that turns retention on or off, and otherwise changes nothing.
    pub fn switch(revision: u64, is_on: bool, now_ms: u64) -> RetentionMark {
        RetentionMark { revision, is_on, first: 0, first_ms: now_ms }
    }

    /// Returns what holds after the mark `next`, which is at `offset` in the log.
    #[must_use]
    pub fn followed_by(self, next: RetentionMark, offset: u64) -> RetentionMark {
        if next.revision < self.revision {
            self
        } else if next.is_on != self.is_on {
            RetentionMark { first: offset, ..next }
        } else if next.first > self.first {
            RetentionMark { first_ms: self.first_ms.max(next.first_ms), ..next }
        } else {
            RetentionMark { revision: next.revision, ..self }
        }
    }

    /// Writes its log entry.
    pub fn encode(&self) -> Bytes {
        [&[KIND], &codec::seal_value(VERSION, self)[..]].concat().into()
    }

    /// Reads its log entry.
    pub(super) fn decode(entry: &[u8]) -> Result<RetentionMark, Error> {
        codec::open(LAYOUT, VERSION, entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?)?.last_value()
    }
}

impl RetainedEntry {
    /// Returns its size in memory.
    pub fn bytes(&self) -> usize {
        size_of::<RetainedEntry>() + self.batches.iter().map(|batch| size_of::<Bytes>() + batch.len()).sum::<usize>()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_outdated_marks_change_nothing() {
        let on = RetentionMark::switch(2, true, 1000);
        let expiry = RetentionMark { first: 20, first_ms: 1500, ..on };
        let begun = RetentionMark::default().followed_by(on, 10);
        assert_eq!(begun, RetentionMark { first: 10, ..on });
        assert_eq!(begun.followed_by(expiry, 30), expiry);
        for late in [on, expiry, RetentionMark::switch(1, false, 2000), RetentionMark { revision: 1, first: 25, ..on }]
        {
            assert_eq!(expiry.followed_by(late, 40), expiry);
        }
        assert_eq!(expiry.followed_by(RetentionMark::switch(3, false, 2000), 40).first, 40);
    }

    #[test]
    fn the_layout_is_stable() {
        let mark = RetentionMark { revision: 2, is_on: true, first: 300, first_ms: 1_795_000_000_000 };
        crate::format::golden::check("retention-mark-v1", &mark.encode());
        assert_eq!(RetentionMark::decode(&mark.encode()), Ok(mark));
    }
}
