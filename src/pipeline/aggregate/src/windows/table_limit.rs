//! Decides when a table is full. Pure.
//!
//! Three things limit a table:
//!
//! - The replicas decode the hours of its checkpoint, so the [estimate](WindowTable::bytes) of their size is limited.
//! - The leader holds the table, so its [memory](WindowTable::memory_bytes) is limited. This usually ends a table with labels or exemplars.
//! - The log limits the size of the checkpoint. That size is known only after encoding, and a worst case would be many times too high. So
//!   it is predicted from the previous checkpoint. If the prediction was wrong, the aggregator aggregates the same entries again, into
//!   smaller tables.

use super::window_table::WindowTable;

/// A table may take this many times as much memory as its checkpoint may have bytes. The node's budget for checkpoints allows for that.
const MEMORY_FACTOR: usize = 6;

/// A table of a few events already takes some of this memory, so a lower limit would save nothing.
const MEMORY_BYTES_MIN: usize = 64 << 10;

/// What the previous checkpoint means for the next tables. The default limits nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableLimit {
    memory_bytes: usize,
    entries: u64,
}

impl Default for TableLimit {
    fn default() -> TableLimit {
        TableLimit { memory_bytes: usize::MAX, entries: u64::MAX }
    }
}

impl TableLimit {
    /// Returns the limit after a table whose checkpoint had `bytes`, in a log that accepts `bytes_max`.
    pub fn after(table: &WindowTable, bytes: usize, bytes_max: usize) -> TableLimit {
        // A small checkpoint consists mostly of names, and says little about a large one.
        if bytes <= bytes_max / 8 {
            return TableLimit::default();
        }
        // The other half of the log's limit is left for the last entry, and for traffic that changes.
        let memory_bytes = table.memory_bytes() as u128 * (bytes_max / 2) as u128 / bytes as u128;
        TableLimit {
            memory_bytes: usize::try_from(memory_bytes).unwrap_or(usize::MAX),
            // Memory alone does not ensure progress, because the last entry may have caused most of it.
            entries: if bytes > bytes_max { table.entries().div_ceil(2) } else { u64::MAX },
        }
    }

    /// Returns whether a table has to be checkpointed. `checkpoint_bytes` is the limit of [`WindowTable::bytes`].
    pub fn is_reached(self, table: &WindowTable, checkpoint_bytes: usize) -> bool {
        let memory_bytes_max = checkpoint_bytes.saturating_mul(MEMORY_FACTOR).max(MEMORY_BYTES_MIN);
        table.bytes() >= checkpoint_bytes
            || table.memory_bytes() >= self.memory_bytes.min(memory_bytes_max)
            || table.entries() >= self.entries
    }

    /// Like [`TableLimit::is_reached`], with half of each limit.
    pub fn is_half_reached(self, table: &WindowTable, checkpoint_bytes: usize) -> bool {
        TableLimit { memory_bytes: self.memory_bytes / 2, entries: self.entries / 2 }
            .is_reached(table, checkpoint_bytes / 2)
    }
}
