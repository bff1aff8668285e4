//! What the definitions of all kinds of sources have: a mode, the offsets at which they continue, and secrets.

use super::topic_positions::{self, TopicOffsets, TopicPositions};
use cluster_base::PartitionId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How far one partition of a backup had read a topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CountedOffsets {
    /// The partition of the original cluster.
    pub partition: u16,
    /// The number of partitions of that cluster.
    pub partitions: u16,
    /// The partition had the events of its slots from all records before these offsets.
    pub offsets: TopicOffsets,
}

/// Whether a source should run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SourceMode {
    /// It should.
    Active,
    /// An operator has paused it.
    Paused,
    /// Its reader cannot continue, for this reason.
    Stopped(String),
}

impl SourceMode {
    /// The start of each reason after which the stored offsets refer to other records.
    pub const DIVERGED: &str = "the topic has diverged from what was read";

    /// Returns the reason if the source has stopped for a divergence.
    pub fn divergence(&self) -> Option<&str> {
        match self {
            SourceMode::Stopped(reason) if reason.starts_with(SourceMode::DIVERGED) => Some(reason),
            _ => None,
        }
    }

    /// Keeps the source from running. A divergence stays, because a reader without origins may not notice it again.
    pub fn pause(&mut self) {
        if self.divergence().is_none() {
            *self = SourceMode::Paused;
        }
    }
}

impl CountedOffsets {
    /// Returns whether the partition had this slot.
    pub fn has_slot(&self, slot: u16) -> bool {
        slot.checked_rem(self.partitions) == Some(self.partition)
    }
}

/// Returns the offsets from which a source with this `start` continues. `stored`: the offsets that each Hourmark partition has stored.
pub fn next_offsets(start: &TopicOffsets, stored: &[TopicOffsets]) -> TopicOffsets {
    let stored = Vec::from_iter(stored.iter().map(topic_positions::unpack));
    let mut next = topic_positions::unpack(start);
    for partition in stored.iter().take(1).flat_map(TopicPositions::keys) {
        let start = next.entry(*partition).or_default();
        // A topic partition that any Hourmark partition lacks keeps its start.
        let positions = stored.iter().map(|positions| positions.get(partition));
        let lowest = positions.min_by_key(|position| position.map(|position| position.offset)).flatten();
        if let Some(lowest) = lowest.filter(|lowest| lowest.offset > start.offset) {
            *start = *lowest;
        }
    }
    topic_positions::pack(&next)
}

/// Moves the offsets of all Hourmark partitions into a source's `start` and `counted`, so that it continues there without them.
pub fn continue_at(
    start: &mut TopicOffsets,
    counted: &mut Vec<CountedOffsets>,
    stored: BTreeMap<PartitionId, TopicOffsets>,
) {
    let partitions = u16::try_from(stored.len()).unwrap_or(u16::MAX);
    *start = next_offsets(start, &Vec::from_iter(stored.values().cloned()));
    counted.extend(stored.into_iter().map(|(id, offsets)| CountedOffsets { partition: id.0, partitions, offsets }));
    for counted in counted.iter_mut() {
        let start_of = |partition: &i32| start.get(partition).copied().unwrap_or(0);
        topic_positions::change(&mut counted.offsets, |positions| {
            positions.retain(|partition, position| position.offset > start_of(partition));
        });
    }
    counted.retain(|counted| !counted.offsets.is_empty());
}

/// A secret has no serialization of its own, so that no response can contain one by accident.
pub(super) mod revealed {
    use cluster_base::Secret;
    use serde::{Deserialize as _, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(secret: &Secret, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(secret.reveal())
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Secret, D::Error> {
        String::deserialize(deserializer).map(Secret::new)
    }
}
