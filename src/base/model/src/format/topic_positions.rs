//! How far a source has read each partition of its topic, and which records these offsets refer to.
//!
//! Kafka reuses offsets after an unclean leader election, and when a topic is recreated, so each offset has a [`RecordOrigin`]. The
//! released [`TopicOffsets`] has no place for it, and therefore has the origin of partition `p` under the key `-1 - p`. This module
//! alone packs and unpacks that form, which is stored, sent and backed up.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// An offset for each partition of a topic. Negative keys are not partitions, but say which records the offsets refer to.
pub type TopicOffsets = BTreeMap<i32, u64>;

/// A position for each partition of a topic.
pub type TopicPositions = BTreeMap<i32, TopicPosition>;

/// How far one topic partition was read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TopicPosition {
    /// The offset of the next record.
    pub offset: u64,
    /// The origin of the record before it.
    pub origin: RecordOrigin,
}

/// The topic and the leader epoch of a record, as far as the brokers report them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RecordOrigin {
    /// The last 32 bits of the topic's ID, which is random.
    pub topic: Option<NonZeroU32>,
    /// The epoch of the leader that has appended the record. Kafka's epochs are below 2^31.
    pub epoch: Option<u32>,
}

/// Reads the released form.
pub fn unpack(offsets: &TopicOffsets) -> TopicPositions {
    let origin = |partition| RecordOrigin::from_stored(offsets.get(&origin_key(partition)).copied().unwrap_or(0));
    offsets
        .range(0..)
        .map(|(&partition, &offset)| (partition, TopicPosition { offset, origin: origin(partition) }))
        .collect()
}

/// Returns the released form.
pub fn pack(positions: &TopicPositions) -> TopicOffsets {
    let offsets = positions.iter().map(|(&partition, position)| (partition, position.offset));
    let origins = positions.iter().map(|(&partition, position)| (origin_key(partition), position.origin.to_stored()));
    offsets.chain(origins.filter(|(_, origin)| *origin != 0)).collect()
}

/// Applies a change to positions that are in the released form.
pub fn change(offsets: &mut TopicOffsets, change: impl FnOnce(&mut TopicPositions)) {
    let mut positions = unpack(offsets);
    change(&mut positions);
    *offsets = pack(&positions);
}

/// Returns the key of a partition's origin. The function is its own inverse.
pub(super) fn origin_key(partition: i32) -> i32 {
    -1 - partition
}

impl RecordOrigin {
    /// Returns one number that grows with the offset: the topic in the high half, and the epoch plus one in the low half. It is 0 if
    /// nothing is known.
    pub fn to_stored(self) -> u64 {
        u64::from(self.topic.map_or(0, NonZeroU32::get)) << 32
            | u64::from(self.epoch.map_or(0, |epoch| epoch.saturating_add(1)))
    }

    pub(super) fn from_stored(number: u64) -> RecordOrigin {
        RecordOrigin { topic: NonZeroU32::new((number >> 32) as u32), epoch: (number as u32).checked_sub(1) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn positions_survive_the_conversion(
            numbers in prop::collection::btree_map(0..i32::MAX, (any::<u64>(), prop_oneof![Just(0), any::<u64>()]), 0..5),
        ) {
            let origins = numbers.iter().map(|(partition, (_, origin))| (-1 - partition, *origin)).filter(|(_, origin)| *origin != 0);
            let released: TopicOffsets = numbers.iter().map(|(partition, (offset, _))| (*partition, *offset)).chain(origins).collect();
            let positions = unpack(&released);
            prop_assert!(positions.keys().eq(numbers.keys()));
            prop_assert_eq!(pack(&positions), released);
        }
    }
}
