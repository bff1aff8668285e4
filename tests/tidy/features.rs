//! The levels of features never change.

use hourmark_model::features::FEATURE_LEVEL_MIN;
use hourmark_model::features::Feature::{self, *};

/// Older nodes rely on these levels.
const PINNED: &[(u16, &[Feature])] = &[(
    24,
    &[
        Replays,
        IncidentHistory,
        RejectedSenders,
        HistogramContents,
        BucketEdges,
        Repetitions,
        CompressedEntries,
        NarrowReads,
        Schedules,
        PrometheusSources,
    ],
)];

#[test]
fn every_feature_keeps_its_level() {
    let pinned = PINNED.iter().flat_map(|(level, features)| features.iter().map(|feature| (*feature, *level)));
    let actual: Vec<_> = Feature::ALL.iter().map(|feature| (*feature, feature.level())).collect();
    assert_eq!(actual, pinned.collect::<Vec<_>>());
    assert!(actual.is_sorted_by_key(|(_, level)| *level), "the last feature gives the level of the build");
    assert!(actual[0].1 > FEATURE_LEVEL_MIN, "every cluster has this feature, so delete its checks");
}
