//! What the log knows of a group besides its entries.

use bytes::Bytes;
use cluster_base::{LogPosition, Offset};

/// What the log knows of a group besides its entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupState {
    /// The vote last saved, as the caller encoded it.
    pub vote: Option<Bytes>,
    /// The last entry that was purged. All earlier entries were purged too.
    pub purged: Option<LogPosition>,
    /// The last entry, or `purged` if the log has no entries.
    pub last: Option<LogPosition>,
    /// The last entry that was saved as committed. Later entries may be committed too.
    pub committed: Option<LogPosition>,
    /// The last entry that this replica had when it left the node, see [`super::GroupLog::reset`]. The replica may have acknowledged that
    /// entry. So until the replica has the entry again, it may neither lead nor vote for a candidate that lacks the entry.
    pub dropped: Option<LogPosition>,
}

impl GroupState {
    /// Returns whether a log that ends with `last` has all entries that this replica acknowledged before a reset.
    pub fn is_covered_by(&self, last: Option<LogPosition>) -> bool {
        last >= self.dropped
    }

    /// Returns whether this replica's own log has regained all entries that the replica acknowledged before a reset.
    pub fn is_whole(&self) -> bool {
        self.is_covered_by(self.last)
    }
}

/// What a state record holds: a group's state without its entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogState {
    /// The offset of the first entry. If the log has no entries, this is the offset that follows the last entry.
    pub first: Offset,
    /// The group's vote, and how far its log goes.
    pub state: GroupState,
}
