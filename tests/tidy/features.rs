//! The levels of features never change, only `compat` modules name them, and the changelog lists them.

use crate::{code, sources};
use hourmark_model::compat::Feature::{self, *};
use std::path::Path;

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
];

/// The page of the first releases describes the levels up to this one.
const EARLY_LEVEL_MAX: u16 = 10;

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
    let exports = ["src/lib.rs", "cluster/base/src/lib.rs"];
    for (file, text) in sources() {
        if !file.contains("/compat") && !exports.contains(&file.as_str()) {
            let mut words = code(&text).flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
            assert_eq!(words.find(|word| is_level(word)), None, "{file} must name a `Feature` instead");
        }
    }
}

#[test]
fn the_changelog_lists_the_features_of_each_level() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/changelog.md");
    let written = std::fs::read_to_string(&path).unwrap();
    let mut generated = written.clone();
    for (level, features) in PINNED.iter().filter(|(level, _)| *level > EARLY_LEVEL_MAX) {
        let cell = format!(" | {level} | ");
        let row = written.lines().find(|row| row.contains(&cell));
        let row = row.unwrap_or_else(|| panic!("add a row for level {level} to the changelog"));
        let summaries: Vec<_> = features.iter().map(|feature| feature.summary()).collect();
        let (release, _) = row.split_once(&cell).unwrap();
        generated = generated.replace(row, &format!("{release}{cell}{} |", summaries.join(" ")));
    }
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(path, generated).unwrap();
    } else {
        assert_eq!(written, generated, "run the tests with UPDATE=1");
    }
}
