//! The log entries that restore a backup into a partition.
//!
//! An entry is the kind 4, followed by a sealed layout (version 1, CRC32C) of a [`RestoreStep`] in postcard. It needs no envelope, because
//! each step is a compare-and-set on the partition's [`RestorePhase`].

use super::backup::{Baseline, Record};
use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::ops::Range;

const LAYOUT: &str = "restore step";
const VERSION: u8 = 1;
const KIND: u8 = EntryKind::RestoreStep as u8;

/// The limit for the sum of [`Record::bytes`] in a step with several records. A replica holds all rollups of a step in memory.
pub const STEP_BYTES_MAX: usize = 512 << 10;

/// The response to an entry of events or a command while the partition is being restored. Nothing of that entry counts.
/// It is not a valid [`DedupResults`](crate::domain::DedupResults).
pub const RESTORING_RESPONSE: &[u8] = &[0xff];

/// The error for writes and queries while a partition is being restored.
pub const RESTORING_MESSAGE: &str =
    "the cluster is being restored from a backup; wait for `hourmark restore`, or run it again if it was interrupted";

/// Identifies the backup that is restored: the first bytes of its manifest's checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreId(pub u128);

/// How far a partition has been restored. In postcard, it is the response to a step.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestorePhase {
    /// No restore has begun.
    #[default]
    None,
    /// The partition rejects events, commands and queries.
    Restoring {
        /// The backup.
        id: RestoreId,
        /// The partition has its share of the records before this one. Records are numbered through the whole backup.
        next: u64,
    },
    /// The partition has its share of all records of this backup.
    Restored(RestoreId),
}

/// One step of a restore.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreStep {
    /// The backup.
    pub id: RestoreId,
    /// What to do.
    pub action: RestoreAction,
}

/// What a [`RestoreStep`] does.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreAction {
    /// Closes an empty partition for everything but the restore.
    Begin,
    /// Undoes `Begin`, because another partition was not empty.
    Cancel,
    /// Adds the partition's share of a range of the backup's records, which may be none.
    Add {
        /// The numbers of the records.
        range: Range<u64>,
        /// Those of them that belong to the partition.
        records: Vec<Record>,
    },
    /// Opens the partition.
    Finish {
        /// The number of records in the backup.
        records: u64,
        /// The partition keeps the higher value of each clock and floor, and adds the counters to its own.
        baseline: Baseline,
    },
}

impl RestorePhase {
    /// Returns the phase after a step; `None` if the step is rejected. `is_empty`: the partition has never decided on events or a command.
    pub fn after(self, step: &RestoreStep, is_empty: bool) -> Option<RestorePhase> {
        let id = step.id;
        let is_at = |next: u64| self == RestorePhase::Restoring { id, next };
        match &step.action {
            RestoreAction::Begin if self == RestorePhase::None && is_empty => {
                Some(RestorePhase::Restoring { id, next: 0 })
            }
            RestoreAction::Cancel if is_at(0) => Some(RestorePhase::None),
            RestoreAction::Add { range, .. } if is_at(range.start) && !range.is_empty() => {
                Some(RestorePhase::Restoring { id, next: range.end })
            }
            RestoreAction::Finish { records, .. } if is_at(*records) => Some(RestorePhase::Restored(id)),
            _ => None,
        }
    }

    /// Returns whether the partition rejects events, commands and queries.
    pub fn is_restoring(self) -> bool {
        matches!(self, RestorePhase::Restoring { .. })
    }
}

impl RestoreStep {
    /// Returns whether an encoded entry says that it is a step.
    pub fn is_entry(entry: &[u8]) -> bool {
        entry.first() == Some(&KIND)
    }

    /// Writes it as an entry of the log.
    pub fn encode(&self) -> Bytes {
        [&[KIND], &codec::seal_value(VERSION, self)[..]].concat().into()
    }

    /// Reads an entry of the log. The bodies of records are not checked.
    pub fn decode(entry: &[u8]) -> Result<RestoreStep, Error> {
        let sealed = entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?;
        codec::open(LAYOUT, VERSION, sealed)?.last_value()
    }
}
