//! What lets this release run beside older ones: the features that they lack.

mod features;

pub use features::{FEATURE_LEVEL, Feature, FeatureLevel};
