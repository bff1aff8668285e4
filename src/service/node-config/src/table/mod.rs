//! The table of all settings: what each means, its limits, and the reasons for them.

mod access;
mod node;
mod protocols;
mod tuning;

use crate::setting::Setting;

/// Returns all settings, in the order of the help and the documentation.
pub fn all_settings() -> impl Iterator<Item = &'static Setting> {
    [node::SETTINGS, access::SETTINGS, protocols::SETTINGS, tuning::SETTINGS].into_iter().flatten()
}
