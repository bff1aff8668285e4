//! Which records an offset refers to. Kafka reuses offsets after an unclean leader election, and when a topic is recreated.
//!
//! An [`Origin`] is one number, which grows with the offset: the topic in the high half, and the leader epoch plus one in the low half.
//! [`TopicOffsets`] has the origin of partition `p` under the key `-1 - p`, so origins are stored, sent and backed up with their offsets.
//! A [range](super::SourceRange) carries the complement of the number as its latest time. Origins need [`super::LEVEL_FENCES`].

use crate::domain::{EventTime, Identity, TimeLimits};
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// An offset for each partition of a topic. Negative keys are not partitions, but say which records the offsets refer to.
pub type TopicOffsets = BTreeMap<i32, u64>;

/// The topic and the leader epoch of the last record before an offset, as far as the brokers report them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Origin {
    /// The last 32 bits of the topic's ID, which is random.
    pub topic: Option<NonZeroU32>,
    /// The epoch of the leader that has appended the record.
    pub epoch: Option<u32>,
}

impl Origin {
    /// Returns the key of a partition's origin.
    pub fn key(partition: i32) -> i32 {
        -1 - partition
    }

    /// Returns the partition of an offset's or an origin's key.
    pub fn partition_of(key: i32) -> i32 {
        key.max(-1 - key)
    }

    /// Returns the origin of a partition's offset.
    pub fn of(offsets: &TopicOffsets, partition: i32) -> Origin {
        let number = offsets.get(&Origin::key(partition)).copied().unwrap_or(0);
        Origin { topic: NonZeroU32::new((number >> 32) as u32), epoch: (number as u32).checked_sub(1) }
    }

    /// Sets a partition's offset, with this origin.
    pub fn set(self, offsets: &mut TopicOffsets, partition: i32, offset: u64) {
        offsets.insert(partition, offset);
        match self.number() {
            0 => offsets.remove(&Origin::key(partition)),
            number => offsets.insert(Origin::key(partition), number),
        };
    }

    /// Adds this origin to the identity of a range.
    pub fn stamp(self, range: Identity) -> Identity {
        Identity { limits: TimeLimits { latest: EventTime(!self.number()), ..range.limits }, ..range }
    }

    /// Returns the number of the origin in the identity of a range, if it has one.
    pub fn stamp_of(range: &Identity) -> Option<u64> {
        Some(!range.limits.latest.0).filter(|number| *number != 0)
    }

    fn number(self) -> u64 {
        u64::from(self.topic.map_or(0, NonZeroU32::get)) << 32
            | u64::from(self.epoch.map_or(0, |epoch| epoch.saturating_add(1)))
    }
}
