//! The features that older nodes lack, and the level from which a cluster may use each of them. A release adds one level for all of its
//! features.

/// The highest level that this build understands.
pub const FEATURE_LEVEL: u16 = Feature::ALL[Feature::ALL.len() - 1].level();

/// The level of 0.7.0. A node opens no partition in a cluster with a lower level, so everything up to it needs no check.
pub const FEATURE_LEVEL_MIN: u16 = 23;

/// Declares [`Feature`] from one table, so that no feature can lack its level.
macro_rules! features {
    ($($(#[doc = $doc:literal])+ $name:ident = $level:expr,)+) => {
        /// Something that a node may write or send only once all members of its cluster understand it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Feature {
            $($(#[doc = $doc])+ $name,)+
        }

        impl Feature {
            /// All features, ascending by level.
            pub const ALL: &[Feature] = &[$(Feature::$name,)+];

            /// Returns the lowest level that supports the feature.
            pub const fn level(self) -> u16 {
                match self {
                    $(Feature::$name => $level,)+
                }
            }
        }
    };
}

features! {
    /// Replays of quarantined entries, and the mark on results that may lack their events.
    ///
    /// Until then, an entry is quarantined with its duplicates.
    Replays = 24,
}

impl Feature {
    /// Returns whether a cluster or a node with this level supports the feature.
    #[inline]
    pub fn is_supported_at(self, level: u16) -> bool {
        level >= self.level()
    }
}
