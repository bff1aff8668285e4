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
    /// The time from which incidents are on record, and what people have done about each incident.
    ///
    /// Until then, every past time range of incidents has a gap, and an incident has only its current acknowledgement.
    IncidentHistory = 24,
    /// Nodes tell each other whose histogram points they have rejected.
    ///
    /// Until then, a node lists only its own rejections.
    RejectedSenders = 24,
    /// Nodes tell each other whether the request histograms of an app show outcomes and routes.
    ///
    /// Until then, a switch warns only about the histograms that its own node has received.
    HistogramContents = 24,
    /// Version 13 of the settings, which has the edges of histograms' buckets, and says whether they have a minimum.
    ///
    /// Until then, no limit is known to be an edge, and no minimum to be reported.
    BucketEdges = 24,
    /// Batches with repetitions, and exports of histograms that are stored in pieces.
    ///
    /// Until then, each request of a histogram is a row, and a large export gets weights or is rejected.
    Repetitions = 24,
    /// Version 2 of the entry of events, whose batches are compressed.
    ///
    /// Until then, all entries are plain.
    CompressedEntries = 24,
    /// Requests to leaders for only the groups of a scan, for the sum of all routes, and for the links of several hours.
    ///
    /// Until then, these queries have the same results, but read and send more.
    NarrowReads = 24,
    /// Requests to leaders for only some hours of the day or days of the week, and objectives with service hours.
    ///
    /// Until then, such queries and objectives are rejected.
    Schedules = 24,
    /// Sources that read Prometheus, and the periods of histograms that belong to them.
    ///
    /// Until then, no such source can be added.
    PrometheusSources = 24,
}

impl Feature {
    /// Returns whether a cluster or a node with this level supports the feature.
    #[inline]
    pub fn is_supported_at(self, level: u16) -> bool {
        level >= self.level()
    }
}
