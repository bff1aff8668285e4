//! Which events of a request are in the backup that a cluster was restored from.
//!
//! Partitions are copied at different moments, so a backup can have a request in some partitions and not in others. After a restore, the
//! producer's home partition remembers the request with a [`Coverage`] in the place of its log offset:
//!
//! | bits | meaning |
//! |---|---|
//! | 63 | 1, which no offset has |
//! | 52 to 62 | the number of partitions of the original cluster |
//! | 0 to 51 | one bit for each original partition that had accepted its part |

use serde::{Deserialize, Serialize};

/// The most partitions of an original cluster for which a [`Coverage`] is exact.
pub const COVERAGE_PARTITIONS_MAX: u16 = 52;

const FLAG: u64 = 1 << 63;
const PARTITION_BITS: u64 = (1 << COVERAGE_PARTITIONS_MAX) - 1;

/// The original partitions that had accepted their part of a request. Slot `s` belonged to partition `s % partitions`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coverage(u64);

impl Coverage {
    /// Returns the coverage of one of `partitions`, which are at most [`SLOTS`](super::SLOTS).
    pub fn of(partition: u16, partitions: u16) -> Coverage {
        let bit = if partitions <= COVERAGE_PARTITIONS_MAX { 1 << partition } else { 0 };
        Coverage(FLAG | (u64::from(partitions) << COVERAGE_PARTITIONS_MAX) | bit)
    }

    /// Reads the offset of a [duplicate](super::DedupResult::Duplicate); `None` if it is an offset of this cluster's log.
    pub fn from_offset(offset: u64) -> Option<Coverage> {
        (offset & FLAG != 0).then_some(Coverage(offset))
    }

    /// Returns what is remembered as the request's offset.
    pub fn to_offset(self) -> u64 {
        FLAG | self.0
    }

    /// Adds the partitions of `other`, unless it has another number of partitions.
    pub fn union(self, other: Coverage) -> Coverage {
        if self.partitions() == other.partitions() { Coverage(self.0 | other.0) } else { self }
    }

    /// Returns whether the request's events for this slot are in the backup; `None` if the original cluster had too many partitions to tell.
    pub fn covers(self, slot: u16) -> Option<bool> {
        let partitions = Some(self.partitions()).filter(|count| (1..=COVERAGE_PARTITIONS_MAX).contains(count))?;
        Some(self.0 & PARTITION_BITS & (1 << (slot % partitions)) != 0)
    }

    fn partitions(self) -> u16 {
        ((self.0 & !FLAG) >> COVERAGE_PARTITIONS_MAX) as u16
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::SLOTS;

    #[test]
    fn exactly_the_slots_of_its_partitions_are_covered() {
        for partitions in [1, 3, 8, COVERAGE_PARTITIONS_MAX] {
            let both = Coverage::of(0, partitions).union(Coverage::of(partitions - 1, partitions));
            let coverage = Coverage::from_offset(both.to_offset()).unwrap();
            for slot in 0..SLOTS {
                assert_eq!(coverage.covers(slot), Some([0, partitions - 1].contains(&(slot % partitions))));
            }
        }
        assert_eq!(Coverage::of(SLOTS - 1, SLOTS).covers(0), None);
        assert_eq!(Coverage::from_offset(u64::MAX >> 1), None);
        assert_eq!(Coverage::of(1, 3).to_offset(), 0x8030_0000_0000_0002, "stored in partitions and backups");
    }
}
