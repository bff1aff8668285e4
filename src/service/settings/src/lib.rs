//! What all nodes of a cluster share through its metadata.
//!
//! - [`ClusterSettings`]: the settings that are fixed when the cluster is created.
//! - [`current_settings`]: the settings that change while it runs.
//! - [`feature_level`]: which features all of its nodes support.
//!
//! The settings of a single node are in `hourmark-config`.

pub mod current_settings;
pub mod feature_level;
mod fixed;

pub use fixed::ClusterSettings;
