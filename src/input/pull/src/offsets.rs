//! Decides what to fetch next, and which Hourmark partitions need it. Pure.
//!
//! ```text
//!   Hourmark partition 0   ────────────┤ 120
//!   Hourmark partition 1   ──────┤ 100            wanted: 100..120, for partition 1 only
//!   Hourmark partition 2   ────────────┤ 120      then:   120.., for all
//! ```

use cluster_base::PartitionId;
use hourmark_model::format::topic_positions::unpack;
use hourmark_model::format::{CountedOffsets, TopicOffsets, TopicPositions};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Range;

/// The offsets that each Hourmark partition will have stored once the ranges in flight are committed.
#[derive(Clone)]
pub struct Offsets {
    start: TopicPositions,
    stored: BTreeMap<PartitionId, TopicPositions>,
    counted: Vec<CountedOffsets>,
}

impl Offsets {
    /// `stored` must have all Hourmark partitions.
    pub fn new(
        start: &TopicOffsets,
        stored: &BTreeMap<PartitionId, TopicOffsets>,
        counted: &[CountedOffsets],
    ) -> Offsets {
        Offsets {
            start: unpack(start),
            stored: stored.iter().map(|(partition, offsets)| (*partition, unpack(offsets))).collect(),
            counted: counted.to_vec(),
        }
    }

    /// Returns the next offsets of a topic partition that the same Hourmark partitions need, for the same slots.
    pub fn wanted(&self, topic_partition: i32) -> Range<u64> {
        let start = self.start_of(topic_partition);
        let all = self.stored.values().map(|stored| next(stored, topic_partition, start));
        let lowest = all.clone().min().unwrap_or(start);
        let counted = self.counted.iter().filter_map(|counted| counted.offsets.get(&topic_partition).copied());
        lowest..all.chain(counted).filter(|offset| *offset > lowest).min().unwrap_or(u64::MAX)
    }

    /// Notes that the [wanted](Offsets::wanted) offsets before `end` were read, and returns the range that each partition must get.
    pub fn advance(&mut self, topic_partition: i32, end: u64) -> Vec<(PartitionId, Range<u64>)> {
        let wanted = self.wanted(topic_partition);
        assert!(wanted.start < end && end <= wanted.end, "offset {end} does not end a part of {wanted:?}");
        let start = self.start_of(topic_partition);
        let mut ranges = Vec::new();
        for (partition, stored) in &mut self.stored {
            if next(stored, topic_partition, start) == wanted.start {
                // If the start was raised above the stored offset, this range also spans the skipped records.
                let from = offset_of(stored, topic_partition).unwrap_or(start);
                stored.entry(topic_partition).or_default().offset = end;
                ranges.push((*partition, from..end));
            }
        }
        ranges
    }

    /// Returns the offset of a topic partition before which the events of a slot are stored. `partition` is the one that has the slot.
    pub fn reached(&self, topic_partition: i32, partition: PartitionId, slot: u16) -> u64 {
        let counted = self.counted.iter().filter(|counted| counted.has_slot(slot));
        let restored = counted.filter_map(|counted| counted.offsets.get(&topic_partition).copied());
        let stored = self.stored.get(&partition).and_then(|stored| offset_of(stored, topic_partition));
        restored.chain(stored).fold(self.start_of(topic_partition), u64::max)
    }

    /// Raises the start of a topic partition.
    pub fn raise_start(&mut self, topic_partition: i32, offset: u64) {
        let start = self.start.entry(topic_partition).or_default();
        start.offset = start.offset.max(offset);
    }

    /// Returns how many offsets the next range of a topic partition skips, because its start was raised above a stored offset.
    pub fn skipped(&self, topic_partition: i32) -> u64 {
        let lowest = self.stored.values().filter_map(|stored| offset_of(stored, topic_partition)).min();
        lowest.map_or(0, |lowest| self.start_of(topic_partition).saturating_sub(lowest))
    }

    /// Returns whether all Hourmark partitions have the same records of a topic partition.
    pub fn is_level(&self, topic_partition: i32) -> bool {
        self.wanted(topic_partition).end == u64::MAX
    }

    /// Returns the highest offset whose leader epoch is known, and that epoch. Valid until the offsets [advance](Offsets::advance).
    pub fn furthest(&self, topic_partition: i32) -> Option<(u64, u32)> {
        let positions = self.all().filter_map(|positions| positions.get(&topic_partition).copied());
        positions.filter_map(|position| Some((position.offset, position.origin.epoch?))).max()
    }

    /// Returns the ID of the topic that the offsets belong to, if it is known.
    pub fn topic(&self) -> Option<NonZeroU32> {
        self.all().flat_map(TopicPositions::into_values).find_map(|position| position.origin.topic)
    }

    fn all(&self) -> impl Iterator<Item = TopicPositions> {
        let counted = self.counted.iter().map(|counted| unpack(&counted.offsets));
        self.stored.values().chain([&self.start]).cloned().chain(counted)
    }

    fn start_of(&self, topic_partition: i32) -> u64 {
        offset_of(&self.start, topic_partition).unwrap_or(0)
    }
}

fn next(stored: &TopicPositions, topic_partition: i32, start: u64) -> u64 {
    offset_of(stored, topic_partition).map_or(start, |offset| start.max(offset))
}

fn offset_of(positions: &TopicPositions, topic_partition: i32) -> Option<u64> {
    positions.get(&topic_partition).map(|position| position.offset)
}
