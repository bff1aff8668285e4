//! The features of the replicated log that older nodes lack. The application's features share their levels.

/// Something that a node may write only once all members of its cluster understand it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClusterFeature {
    /// Keys, certificates of nodes, join tokens and the audit.
    Protection,
    /// The command that removes a drained node only if the placement has not changed.
    DrainedRemovals,
    /// Zones, and changes of the replication factor.
    Zones,
    /// A member has no known address once another member has moved there.
    AddressSwaps,
}

impl ClusterFeature {
    /// Returns the lowest level that supports the feature.
    pub const fn level(self) -> u16 {
        match self {
            ClusterFeature::Protection => 3,
            ClusterFeature::DrainedRemovals => 8,
            ClusterFeature::Zones => 19,
            ClusterFeature::AddressSwaps => 22,
        }
    }

    /// Returns whether a cluster with this feature level may use the feature.
    pub fn is_supported_at(self, level: u16) -> bool {
        level >= self.level()
    }
}
