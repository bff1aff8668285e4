//! What all nodes of a cluster share through its metadata.
//!
//! - [`ClusterSettings`]: the settings that are fixed when the cluster is created.
//! - [`Settings`]: the settings that change while it runs, of which [`CurrentSettings`] is this node's copy.
//! - [`table`]: a row for each of them that `/v1/settings` has. [`Document`] is their JSON, and [`Edit`] a change.
//! - [`feature_level`]: which features all of its nodes support.
//!
//! The settings of a single node are in `hourmark-node-config`.

mod amounts;
mod changeable;
mod current_settings;
mod document;
mod edit;
pub mod feature_level;
mod fixed;
mod schema;
mod setting;
pub mod stored;
pub mod table;
#[cfg(test)]
mod tests;

pub use changeable::Settings;
pub use current_settings::{CurrentSettings, Revision};
pub use document::{Document, Request, Values};
pub use edit::{Edit, SettingsChange};
pub use fixed::ClusterSettings;
pub use setting::{Kind, Section, Setting, Unit, Value};
