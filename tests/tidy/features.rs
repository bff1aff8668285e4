//! The levels of features never change, and only `compat` modules name them.

use crate::{code, sources};
use hourmark_model::compat::Feature::{self, *};

/// Older nodes rely on these levels.
const PINNED: &[(u16, &[Feature])] = &[
    (2, &[Commands]),
    (3, &[Scans, Protection]),
    (4, &[BodyIdentities]),
    (5, &[Breakdowns]),
    (6, &[Kafka]),
    (7, &[Backups]),
    (8, &[Fences, Templates, RouteErasures, Segments, DrainedRemovals]),
    (9, &[Labels]),
    (10, &[Incidents]),
    (
        19,
        &[
            IncidentOrigins,
            Acknowledgements,
            MoreReceivers,
            SingleEvents,
            OtlpSettings,
            MetricSenders,
            OwnBodyHomes,
            FileChecks,
            Zones,
        ],
    ),
    (
        20,
        &[
            CallOperations,
            ExcludedTargets,
            DiskNotices,
            Rehearsals,
            SpanSenders,
            EvaluatorRequests,
            IncidentLoads,
            ManyReceivers,
            PostponedNotifications,
            MailRetries,
        ],
    ),
    (
        21,
        &[
            ProducerCapacity,
            SeverityByHarm,
            EnvironmentObjectives,
            NodeWarnings,
            WholeReplicas,
            SkippedPeriods,
            CallSites,
            GroupSelections,
            SourceDetection,
        ],
    ),
    (
        22,
        &[
            ClockMarks,
            EnvironmentTiers,
            IncidentContrasts,
            ReplicaPositions,
            LeaderStatistics,
            BehindErrors,
            AddressSwaps,
        ],
    ),
    (23, &[RevocableCorrections, IncidentRecoveries, NarrowMutes, CompressedExemplars, RegionsOfInstances, Histograms]),
    (24, &[Replays]),
];

#[test]
fn every_feature_keeps_its_level() {
    let pinned = PINNED.iter().flat_map(|(level, features)| features.iter().map(|feature| (*feature, *level)));
    let actual: Vec<_> = Feature::ALL.iter().map(|feature| (*feature, feature.level())).collect();
    assert_eq!(actual, pinned.collect::<Vec<_>>());
    assert!(actual.is_sorted_by_key(|(_, level)| *level), "the last feature gives the level of the build");
}

#[test]
fn only_compat_modules_name_a_level() {
    let is_level = |word: &str| {
        (word.starts_with("LEVEL_") || word.ends_with("_LEVEL"))
            && !["FEATURE_LEVEL", "FIRST_LEVEL", "LEVEL_NAMES"].contains(&word)
    };
    for (file, text) in sources() {
        if !file.contains("/compat") {
            let mut words = code(&text).flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
            assert_eq!(words.find(|word| is_level(word)), None, "{file} must name a `Feature` instead");
        }
    }
}
