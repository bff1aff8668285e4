//! The features that older nodes lack, and the level from which a cluster may use each of them.
//!
//! A release adds one level for all of its features. Only levels up to 10 belong to smaller steps, and no release has a level from 11 to
//! 18.

use cluster_base::ClusterFeature;

/// The highest level that this build understands.
pub const FEATURE_LEVEL: u16 = Feature::ALL[Feature::ALL.len() - 1].level();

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
    /// Commands in a partition's log, and settings that change.
    Commands = 2,
    /// Scans of many apps, and windows of 15 minutes.
    Scans = 3,
    /// Keys, certificates of nodes, join tokens and the audit log.
    Protection = ClusterFeature::Protection.level(),
    /// Deduplication by body.
    BodyIdentities = 4,
    /// Routes, outcomes, weights and minutes.
    ///
    /// Until then, routes and outcomes are dropped, and requests with weights are rejected.
    Breakdowns = 5,
    /// Kafka sources and idempotent producers.
    Kafka = 6,
    /// Backups of a running cluster, and restores.
    Backups = 7,
    /// Fences of sources, and the origins of their offsets.
    ///
    /// Until then, records in flight may count after a pause.
    Fences = 8,
    /// Route templates.
    Templates = 8,
    /// Commands that apply to one route.
    RouteErasures = 8,
    /// Runs in checkpoints, and chunks in backups.
    Segments = 8,
    /// The check of the placement when a drained node is removed.
    DrainedRemovals = ClusterFeature::DrainedRemovals.level(),
    /// Labels.
    ///
    /// Until then, they are dropped.
    Labels = 9,
    /// Incidents, objectives, receivers and their outbox.
    Incidents = 10,
    /// Notices, the grace period after an outage, slow burns, and the peaks and origins of incidents.
    ///
    /// These are versions 2 to 5 of incident records.
    IncidentOrigins = 19,
    /// Acknowledgements, and keys that can respond.
    Acknowledgements = 19,
    /// Receivers for email, Teams, Discord and Google Chat, reminders and other options of receivers.
    MoreReceivers = 19,
    /// Exemplars, outgoing calls and retained events.
    ///
    /// Until then, trace IDs, error messages and calls are dropped.
    SingleEvents = 19,
    /// The settings of `hourmark otlp`.
    OtlpSettings = 19,
    /// The request for the senders of OTLP metrics.
    MetricSenders = 19,
    /// Deduplication by body in all partitions.
    ///
    /// Until then, one partition remembers all bodies.
    OwnBodyHomes = 19,
    /// The request to check a node's files.
    ///
    /// Until then, a replica counts as whole.
    FileChecks = 19,
    /// Zones, and changes of the replication factor.
    Zones = ClusterFeature::Zones.level(),
    /// The operations of calls.
    ///
    /// Until then, they are dropped.
    CallOperations = 20,
    /// Excluded targets.
    ExcludedTargets = 20,
    /// The notice `disk_short`.
    DiskNotices = 20,
    /// The rejection of commands that need a damaged file, and `details` in the dry run of an erasure.
    Rehearsals = 20,
    /// The request for the senders of spans.
    SpanSenders = 20,
    /// Requests to the node that evaluates incidents.
    EvaluatorRequests = 20,
    /// The load and the statuses in an incident's record.
    ///
    /// This is version 8 of incident records.
    IncidentLoads = 20,
    /// More than 20 receivers, and their lists of apps.
    ManyReceivers = 20,
    /// Postponed notifications, and announcements after a mute.
    PostponedNotifications = 20,
    /// Separate retries for each email address.
    MailRetries = 20,
    /// Full tables of producers forget old sequence numbers instead of rejecting senders.
    ProducerCapacity = 21,
    /// Severity by harm, and the scopes of acknowledgements.
    ///
    /// This is version 9 of incident records.
    SeverityByHarm = 21,
    /// Objectives for one environment.
    EnvironmentObjectives = 21,
    /// The warnings of nodes, and notices about limits.
    NodeWarnings = 21,
    /// The request for a node's whole replicas.
    WholeReplicas = 21,
    /// Backups that skip unchanged days.
    SkippedPeriods = 21,
    /// The routes of calls.
    ///
    /// Until then, they are dropped.
    CallSites = 21,
    /// Scans of selected groups.
    ///
    /// Until then, a leader sends all groups.
    GroupSelections = 21,
    /// Kafka sources with a detected layout, a schema registry, a client certificate, `--log-format`, `--method-field`, `--error-field`
    /// or `--success-field`.
    SourceDetection = 21,
    /// Clock marks in the log, and the reserve in the table of producers.
    ///
    /// This is version 8 of a partition's state.
    ClockMarks = 22,
    /// The tiers of environments.
    EnvironmentTiers = 22,
    /// The contrast in an incident's record.
    ///
    /// This is version 10 of incident records.
    IncidentContrasts = 22,
    /// The request for the positions of replicas.
    ReplicaPositions = 22,
    /// The request for the statistics of a scan.
    ///
    /// Until then, a leader sends the rollups.
    LeaderStatistics = 22,
    /// A separate error between nodes for aggregation that is behind.
    ///
    /// Older nodes recognize that error by its text.
    BehindErrors = 22,
    /// Nodes that swap their addresses.
    AddressSwaps = ClusterFeature::AddressSwaps.level(),
    /// Corrections of the log's clock that can be undone.
    ///
    /// This is version 9 of a partition's state. Until then, no mark corrects the clock.
    RevocableCorrections = 23,
    /// The recovery and the growth of an incident in its record.
    ///
    /// This is version 11 of incident records.
    IncidentRecoveries = 23,
    /// Mutes of one problem or route.
    NarrowMutes = 23,
    /// Compressed pages of exemplars, in checkpoints and in files.
    ///
    /// This is version 2 of a page.
    CompressedExemplars = 23,
    /// Regions in the series of instances.
    ///
    /// Until then, each region has a series of its own.
    RegionsOfInstances = 23,
    /// Apps whose requests are counted from histograms.
    ///
    /// This is version 12 of the settings.
    Histograms = 23,
    /// Replays of quarantined entries, and the mark on results that may lack their events.
    ///
    /// Until then, an entry is quarantined with its duplicates.
    Replays = 24,
}

impl Feature {
    /// Returns the feature with the higher level. A cluster that supports it supports both.
    pub fn newer(self, other: Feature) -> Feature {
        std::cmp::max_by_key(self, other, |feature| feature.level())
    }
}

/// The feature level of a cluster or a node. A level that is unknown supports nothing.
pub trait FeatureLevel {
    /// Returns whether the level includes a feature.
    fn supports(self, feature: Feature) -> bool;
}

impl FeatureLevel for u16 {
    #[inline]
    fn supports(self, feature: Feature) -> bool {
        self >= feature.level()
    }
}

impl FeatureLevel for Option<u16> {
    fn supports(self, feature: Feature) -> bool {
        self.is_some_and(|level| level.supports(feature))
    }
}
