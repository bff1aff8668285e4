//! Tombstones hide erased rollups from the moment of the erasure until they are [swept](super::sweep) out of the row store. Pure.
//!
//! A rollup that is created after an erasure has a higher revision than every rollup that the erasure removed. A tombstone can therefore
//! tell new rollups from erased rollups, and no cache confuses the two. Segments have no revisions, and [list](crate::segments::list) their
//! tombstones instead. Tombstones are local to a replica: snapshots and digests do not include them.
//!
//! A tombstone's row is a sealed layout (version 1, CRC32C) of a [`Tombstone`] in postcard. Version 2 appends a route, and version 3
//! appends an [`ErasedSeries`].

use crate::rows::series::Series;
use hourmark_model::domain::{ErasedSeries, Hour, Route, Selection};
use hourmark_model::format::{Error, StoredRollup, codec};
use hourmark_model::segment::{Bucket, SeriesKey, WindowSet};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const LAYOUT: &str = "tombstone";
const VERSION: u8 = 1;
const VERSION_WITH_ROUTE: u8 = 2;
const VERSION_WITH_SERIES: u8 = 3;

/// Describes the data that one erasure has removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The offset of the erasure's command.
    pub offset: u64,
    /// The erased apps and hours.
    pub selection: Selection,
    /// Rollups with at least this revision were created after the erasure.
    pub revision_floor: u64,
    /// If set, the tombstone hides only these series. The hours of apps then stay visible, because `revision_floor` is 0.
    #[serde(skip)]
    pub series: Option<ErasedSeries>,
    /// Whether the hidden minutes still count in their app. This is true for a tombstone with `series`, except in version 2, where the
    /// copies of the minutes count instead.
    #[serde(skip)]
    pub keeps_app_minutes: bool,
}

impl Tombstone {
    /// Whether this rollup is erased.
    pub fn hides(&self, series: &Series, hour: Hour, stored: &StoredRollup) -> bool {
        self.hides_in(series.app_name(), hour, stored)
    }

    /// Whether a rollup in this hour of an app is erased.
    pub fn hides_in(&self, app: &str, hour: Hour, stored: &StoredRollup) -> bool {
        stored.revision < self.revision_floor && self.selection.contains(app, hour)
    }

    /// Returns whether the tombstone's selection contains this hour.
    pub fn covers(&self, series: &Series, hour: Hour) -> bool {
        self.selection.contains(series.app_name(), hour)
    }

    /// Returns the windows of a segment's series that the tombstone hides.
    pub fn hidden_windows(&self, bucket: Bucket, key: SeriesKey<'_>) -> WindowSet {
        // Erasing a series hides all exemplars of its app. If only the matching exemplars were removed, the remaining exemplars would
        // depend on when a replica has merged its segments.
        if !bucket.has_exemplars() && self.series.as_ref().is_some_and(|series| key.after_erasing(series).is_none()) {
            return 0;
        }
        let app = key.app_name();
        bucket.windows_of(|hour| self.selection.contains(app, hour))
    }

    /// Returns whether a user requested the erasure, as opposed to an expiry of hours or instances.
    pub fn is_explicit(&self) -> bool {
        !matches!(self.selection, Selection::Expired(_))
            && !matches!(self.series, Some(ErasedSeries::ExpiredInstances { .. }))
    }

    /// Encodes the tombstone as the value of its row.
    pub fn encode(&self) -> Vec<u8> {
        match &self.series {
            Some(series) => codec::seal_value(VERSION_WITH_SERIES, &(self, series)).into(),
            None => codec::seal_value(VERSION, self).into(),
        }
    }

    /// Decodes a tombstone of any version.
    pub fn decode(bytes: &[u8]) -> Result<Tombstone, Error> {
        match bytes.first() {
            Some(&VERSION_WITH_ROUTE) => {
                let (tombstone, route): (Tombstone, Route) =
                    codec::open(LAYOUT, VERSION_WITH_ROUTE, bytes)?.last_value()?;
                Ok(Tombstone { series: Some(ErasedSeries::Route(route)), ..tombstone })
            }
            Some(&VERSION_WITH_SERIES) => {
                let (tombstone, series): (Tombstone, _) =
                    codec::open(LAYOUT, VERSION_WITH_SERIES, bytes)?.last_value()?;
                Ok(Tombstone { series: Some(series), keeps_app_minutes: true, ..tombstone })
            }
            _ => codec::open(LAYOUT, VERSION, bytes)?.last_value(),
        }
    }
}

/// The tombstones of a partition, oldest first. The list is usually empty.
#[derive(Debug, Clone, Default)]
pub struct Tombstones(pub Vec<Arc<Tombstone>>);

impl Tombstones {
    /// Whether this rollup is erased.
    pub fn hide(&self, series: &Series, hour: Hour, stored: &StoredRollup) -> bool {
        self.0.iter().any(|tombstone| tombstone.hides(series, hour, stored))
    }

    /// Whether the rollup of this hour may be erased.
    pub fn cover(&self, series: &Series, hour: Hour) -> bool {
        self.0.iter().any(|tombstone| tombstone.covers(series, hour))
    }
}
