//! The log entry that lets a partition shorten the windows of its producers.
//!
//! Older releases reject requests when the table of producers is full. All replicas must change that rule at the same offset, so the
//! change is in the log: the byte 6, followed by a sealed layout (version 1, CRC32C) of a [`ProducerCapacity`] in postcard.

use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "capacity for producers";
const KIND: u8 = EntryKind::ProducerCapacity as u8;
const VERSION: u8 = 1;

/// The size of the table of producers, in sequences, above which the oldest ones are forgotten.
///
/// The largest capacity in the log applies, so repeating or delaying an entry does no harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProducerCapacity(pub u64);

impl ProducerCapacity {
    /// Writes its log entry.
    pub fn encode(self) -> Bytes {
        [&[KIND], &codec::seal_value(VERSION, &self)[..]].concat().into()
    }

    /// Reads its log entry.
    pub(super) fn decode(entry: &[u8]) -> Result<ProducerCapacity, Error> {
        codec::open(LAYOUT, VERSION, entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?)?.last_value()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::golden;

    #[test]
    fn layout_never_changes() {
        golden::check("producer-capacity-v1", &ProducerCapacity(300).encode());
        assert_eq!(ProducerCapacity::decode(&golden::read("producer-capacity-v1")), Ok(ProducerCapacity(300)));
    }
}
