//! Lookups of an app's hours, and lists of apps.

use super::StoredAt;
use cluster_base::Offset;
use hourmark_model::domain::{AppId, Hour, Rollup};
use hourmark_model::format::StoredRollup;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// Selects hours of an app.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HourSelection {
    /// The app.
    pub app: AppId,
    /// The range.
    pub hours: Range<Hour>,
    /// How many hours with events to return at most, the oldest first.
    pub hours_max: usize,
}

/// Which hours of an app have events, as far as one lookup tells.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FilledHours {
    /// The hours that it tells about.
    pub span: Range<Hour>,
    /// All of them that have events, and maybe others. In no order.
    pub hours: Vec<Hour>,
}

/// Selects apps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppSelection {
    /// Only names with this prefix.
    pub prefix: String,
    /// Only names after this one, in the order of their bytes.
    pub after: Option<String>,
    /// How many apps to return at most, the first by name.
    pub apps_max: usize,
}

/// Stored hours of an app.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredHours {
    /// The state that the result was read from.
    pub at: StoredAt,
    /// Hours that have events, oldest first.
    pub rows: Vec<(Hour, Arc<StoredRollup>)>,
    /// Whether there are further rows in the range.
    pub has_more: bool,
    /// Whether the app has any row at all, in the range or not.
    pub is_known: bool,
}

/// Stored hours of an app, merged into one rollup.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredSummary {
    /// The state that the result was read from.
    pub at: StoredAt,
    /// The hours that were merged, oldest first.
    pub hours: Vec<Hour>,
    /// Their merged rollup.
    pub rollup: Rollup,
    /// Whether there are further rows in the range.
    pub has_more: bool,
    /// Whether the app has any row at all, in the range or not.
    pub is_known: bool,
}

/// Apps that have stored rollups.
#[derive(Debug, Clone, PartialEq)]
pub struct StoredApps {
    /// The state that the result was read from.
    pub at: StoredAt,
    /// In the order of their names.
    pub apps: Vec<AppHours>,
    /// Whether there are further apps in the selection.
    pub has_more: bool,
}

/// An app with its first and last hour that has events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppHours {
    /// The app.
    pub app: AppId,
    /// Its first hour with events.
    pub first: Hour,
    /// Its last hour with events.
    pub last: Hour,
}

/// Selects open windows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpenSelection {
    /// Those of one app in a range of hours.
    Hours(AppId, Range<Hour>),
    /// The apps that have any.
    Apps(AppSelection),
}

/// What is not yet in the stored rollups, table by table, oldest first.
///
/// To complete the stored rollups, read them together with their `consumed` offset, and add every table whose `base` is not below
/// it. If `consumed` is the `base` of none, a checkpoint was applied between the two reads: read again.
#[derive(Debug, Clone, PartialEq)]
pub struct OpenWindows {
    /// The table whose checkpoint is in flight, if there is one, then the table that is being filled.
    pub tables: Vec<OpenTable>,
    /// Event time reached, in ms since the Unix epoch.
    pub watermark_ms: u64,
}

/// The selected deltas of one table, which covers the log's entries after `base`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct OpenTable {
    /// The `consumed` offset that the table builds on.
    pub base: Option<Offset>,
    /// For [`OpenSelection::Hours`]: whether the table has any hour of the app, in the range or not.
    pub is_known: bool,
    /// For [`OpenSelection::Hours`]: the deltas, ascending by hour.
    pub deltas: Vec<(Hour, Rollup)>,
    /// For [`OpenSelection::Apps`]: the apps in the order of their names.
    pub apps: Vec<AppHours>,
}
