//! What the log knows of a group besides its entries.

use bytes::Bytes;
use cluster_base::{LogPosition, Offset};

/// What the log knows of a group besides its entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupState {
    /// The vote last saved, as the caller encoded it.
    pub vote: Option<Bytes>,
    /// The last entry that was purged, and all before it with it.
    pub purged: Option<LogPosition>,
    /// The last entry, or `purged` where there is none.
    pub last: Option<LogPosition>,
    /// The last entry that was saved as committed; later ones may be committed too.
    pub committed: Option<LogPosition>,
    /// The last entry that this replica had when it left the node, see [`super::GroupLog::reset`]. It may have acked that entry. So
    /// until the entry is back, this replica may neither lead nor vote for a candidate that lacks it.
    pub dropped: Option<LogPosition>,
}

impl GroupState {
    /// Whether a log that ends with `last` has all that this replica has acked before a reset.
    pub fn is_covered_by(&self, last: Option<LogPosition>) -> bool {
        last >= self.dropped
    }

    /// Whether this replica's own log has all that again.
    pub fn is_whole(&self) -> bool {
        self.is_covered_by(self.last)
    }
}

/// What a state record holds: a group's state without its entries.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct LogState {
    /// Offset of the first entry, or of the one after the last where there is none.
    pub first: Offset,
    /// The group's vote, and how far its log goes.
    pub state: GroupState,
}
