//! What lets this release run beside older ones: its features, and the released names of their levels.

mod features;
pub(crate) mod released;

pub use features::{FEATURE_LEVEL, Feature, FeatureLevel};
