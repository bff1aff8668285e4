//! The errors of this module.

use std::fmt::Display;
use std::io;

/// Why a read or a write of stored rollups failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A stored row or file differs from what was written. For a damaged row, the node stops if the partition is in use, and the
    /// partition's rows are then rebuilt from the log or from peers. A damaged file only fails the work that needs the file.
    #[error("the stored data of partition {partition} is corrupt: {what}")]
    Damaged {
        /// The partition that the row belongs to.
        partition: cluster_base::PartitionId,
        /// Identifies the row, and describes the damage.
        what: String,
    },
    /// A newer build wrote the partition's state. The node does not start, and leaves the rows as they are.
    #[error(
        "the stored rollups of partition {partition} were written by a newer version ({source}); upgrade this node"
    )]
    Newer {
        /// The partition whose state is newer.
        partition: cluster_base::PartitionId,
        /// Which layout, and its version.
        source: hourmark_model::format::Error,
    },
    /// The log has an entry that other builds may understand. The node stops, because its state would otherwise diverge from theirs.
    #[error("this version is too old for the cluster and cannot read a log entry ({0}); upgrade this node")]
    UnknownEntry(hourmark_model::format::Error),
    /// An invariant does not hold. The node stops.
    #[error("the state of partition {partition} is inconsistent: {what}")]
    Broken {
        /// The affected partition.
        partition: cluster_base::PartitionId,
        /// Describes the broken invariant.
        what: String,
    },
    /// A snapshot cannot be read, contradicts itself, or is not at the announced position.
    #[error("the snapshot is invalid: {0}")]
    Snapshot(String),
    /// A snapshot was installed while the state was being read. Read again.
    #[error("the state was replaced by a snapshot during the operation")]
    Replaced,
    /// The replica was removed or opened again during the read, so rows may have been missing.
    #[error("the replica was closed during the operation")]
    Closed,
    /// Too many rollups changed while all rollups were being read, or an erasure, a restore or a change of retention interfered with the
    /// read. A retry may succeed.
    #[error("too many rollups are being updated")]
    Busy,
    /// The row store failed.
    #[error(transparent)]
    Rows(#[from] io::Error),
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        match error {
            Error::Rows(error) => error,
            Error::Damaged { .. } | Error::Snapshot(_) => io::Error::new(io::ErrorKind::InvalidData, error),
            Error::Newer { .. }
            | Error::UnknownEntry(_)
            | Error::Broken { .. }
            | Error::Replaced
            | Error::Closed
            | Error::Busy => io::Error::other(error),
        }
    }
}

/// The error for a row that is not what was written.
pub fn damaged(partition: cluster_base::PartitionId, suffix: &[u8], source: impl Display) -> Error {
    let row: String = suffix.iter().map(|byte| format!("{byte:02x}")).collect();
    let what = if row.is_empty() { source.to_string() } else { format!("row {row}: {source}") };
    Error::Damaged { partition, what }
}
