//! The events that a replica has applied but not stored yet, as local reads see them.

use crate::apps::AppFilter;
use crate::exemplars::OpenExemplars;
use crate::reads::{OpenSelection, OpenWindows};
use crate::series::{OpenSeries, SeriesSelection};
use crate::stored_at::StoredAt;
use cluster_base::Offset;
use std::time::Duration;

/// One table of open windows that builds on the replica's stored rollups.
pub trait Preview: Send {
    /// Returns the selected windows.
    fn windows(&self, selection: &OpenSelection) -> OpenWindows;

    /// Returns a page of a scan.
    fn series(&self, selection: &SeriesSelection) -> OpenSeries;

    /// Returns the exemplars and links of these apps.
    fn exemplars(&self, apps: &AppFilter) -> OpenExemplars;

    /// Returns how far the table goes.
    fn reach(&self) -> Reach;
}

/// How far stored rollups go together with a preview.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Reach {
    /// The last entry that they include.
    pub through: Option<Offset>,
    /// They have all events that were acknowledged at least this long ago.
    pub age: Duration,
}

impl Reach {
    /// Makes the state of stored rows describe a result that also has the preview.
    pub fn extend(self, at: &mut StoredAt) {
        at.consumed = at.consumed.max(self.through);
        at.age = at.age.min(self.age);
    }
}
