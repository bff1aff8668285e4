//! What all nodes of a cluster share through its metadata.
//!
//! - [`ClusterSettings`]: the settings that are fixed when the cluster is created.
//! - [`Settings`]: the settings that change while it runs, of which [`CurrentSettings`] is this node's copy.
//! - [`feature_level`]: which features all of its nodes support.
//!
//! The settings of a single node are in `hourmark-node-config`.

mod changeable;
mod current_settings;
pub mod feature_level;
mod fixed;
pub mod stored;

pub use changeable::Settings;
pub use current_settings::{CurrentSettings, Revision};
pub use fixed::ClusterSettings;
