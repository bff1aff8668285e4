//! Decides what to fetch next, and which Hourmark partitions need it. Pure.
//!
//! ```text
//!   Hourmark partition 0   ────────────┤ 120
//!   Hourmark partition 1   ──────┤ 100            wanted: 100..120, for partition 1 only
//!   Hourmark partition 2   ────────────┤ 120      then:   120.., for all
//! ```

use cluster_base::PartitionId;
use hourmark_model::format::{CountedOffsets, Origin, TopicOffsets};
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::ops::Range;

/// The offsets that each Hourmark partition will have stored once the ranges in flight are committed.
pub struct Offsets {
    start: TopicOffsets,
    stored: BTreeMap<PartitionId, TopicOffsets>,
    counted: Vec<CountedOffsets>,
}

impl Offsets {
    /// `stored` must have all Hourmark partitions.
    pub fn new(
        start: TopicOffsets,
        stored: BTreeMap<PartitionId, TopicOffsets>,
        counted: Vec<CountedOffsets>,
    ) -> Offsets {
        Offsets { start, stored, counted }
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
                let from = stored.insert(topic_partition, end).unwrap_or(start);
                ranges.push((*partition, from..end));
            }
        }
        ranges
    }

    /// Returns whether all Hourmark partitions have the same records of a topic partition.
    pub fn is_level(&self, topic_partition: i32) -> bool {
        self.wanted(topic_partition).end == u64::MAX
    }

    /// Returns the highest offset whose leader epoch is known, and that epoch. Valid until the offsets [advance](Offsets::advance).
    pub fn furthest(&self, topic_partition: i32) -> Option<(u64, u32)> {
        self.all()
            .filter_map(|offsets| {
                offsets.get(&topic_partition).copied().zip(Origin::of(offsets, topic_partition).epoch)
            })
            .max()
    }

    /// Returns the [topic](Origin::topic) that the offsets belong to.
    pub fn topic(&self) -> Option<NonZeroU32> {
        self.all()
            .find_map(|offsets| offsets.range(0..).find_map(|(partition, _)| Origin::of(offsets, *partition).topic))
    }

    fn all(&self) -> impl Iterator<Item = &TopicOffsets> {
        self.stored.values().chain([&self.start]).chain(self.counted.iter().map(|counted| &counted.offsets))
    }

    fn start_of(&self, topic_partition: i32) -> u64 {
        self.start.get(&topic_partition).copied().unwrap_or(0)
    }
}

fn next(stored: &TopicOffsets, topic_partition: i32, start: u64) -> u64 {
    stored.get(&topic_partition).map_or(start, |offset| start.max(*offset))
}
