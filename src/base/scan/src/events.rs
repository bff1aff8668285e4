//! Reads of a partition's retained events. A *position* is the first offset that has not been read yet.

use hourmark_model::format::RetainedEntry;
use serde::{Deserialize, Serialize};

/// Where a read begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventStart {
    /// At the oldest event that is kept.
    Earliest,
    /// After all acknowledged events.
    Latest,
    /// At the first event that arrived at this time or later, in ms since the epoch.
    Time(u64),
    /// At a position that an earlier read has returned.
    Position(u64),
    /// Like `Time`, for comparing a cursor's position with its time. If a repair of the clocks has since moved arrivals beyond that time,
    /// the comparison would be wrong, so this is like `Latest`.
    TimeOfCursor(u64),
}

/// Selects consecutive entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventSelection {
    /// Where they begin.
    pub start: EventStart,
    /// Their size, which only a single entry may exceed. With 0, the read only finds the position.
    pub bytes_max: usize,
}

/// The result of a read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventRun {
    /// The entries, without what is erased.
    pub entries: Vec<RetainedEntry>,
    /// The position after them.
    pub next: u64,
    /// When the entry at that position arrived; `None` if no checkpoint has passed one yet.
    pub next_ms: Option<u64>,
    /// The position after all acknowledged events.
    pub end: u64,
    /// What the replica keeps.
    pub usage: EventUsage,
}

/// How many events a replica keeps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventUsage {
    /// It has all events that arrived at this time or later, in ms since the epoch.
    pub since_ms: u64,
    /// The size of their files.
    pub bytes: u64,
}

/// Why a replica cannot continue at the start of a read without a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum EventGap {
    /// It keeps no events.
    Off,
    /// It keeps only the events from this arrival time on.
    Expired(u64),
    /// The log never had that position.
    Foreign,
    /// The events before this arrival time are in a damaged file.
    Damaged(u64),
}
