//! Tombstones hide erased rollups from the moment of the erasure until they are [swept](super::sweep) out of the row store. Pure.
//!
//! Rollups that begin after an erasure have higher revisions than all that it has removed. So a tombstone tells them apart, and no cache
//! takes a new rollup for an old one. Segments have no revisions, and [list](crate::segments::list) their tombstones instead.
//! Tombstones are a replica's own matter: they are in no snapshot and no digest.
//!
//! A tombstone's row is a sealed layout (version 1, CRC32C) of a [`Tombstone`] in postcard. In version 2, a route follows, and in
//! version 3 its [`ErasedSeries`].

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

/// What one erasure has removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The offset of its command.
    pub offset: u64,
    /// The hours.
    pub selection: Selection,
    /// Rollups with this revision or a higher one came later.
    pub revision_floor: u64,
    /// The only series that it hides. The hours of apps then stay, because `revision_floor` is 0.
    #[serde(skip)]
    pub series: Option<ErasedSeries>,
    /// Whether the hidden minutes still count in their app. They do if it has `series`, except in version 2, where their copies do.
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

    /// Whether it has selected this hour.
    pub fn covers(&self, series: &Series, hour: Hour) -> bool {
        self.selection.contains(series.app_name(), hour)
    }

    /// Returns the windows that it hides of a series in a segment.
    pub fn hidden_windows(&self, bucket: Bucket, key: SeriesKey<'_>) -> WindowSet {
        // Erasing a series hides all exemplars of its app. If single ones went, the rest would depend on when a replica has merged.
        if !bucket.has_exemplars() && self.series.as_ref().is_some_and(|series| key.after_erasing(series).is_none()) {
            return 0;
        }
        let app = key.app_name();
        bucket.windows_of(|hour| self.selection.contains(app, hour))
    }

    /// Whether somebody requested the erasure, as opposed to hours or instances that have expired.
    pub fn is_explicit(&self) -> bool {
        !matches!(self.selection, Selection::Expired(_))
            && !matches!(self.series, Some(ErasedSeries::ExpiredInstances { .. }))
    }

    /// The value of its row.
    pub fn encode(&self) -> Vec<u8> {
        match &self.series {
            Some(series) => codec::seal_value(VERSION_WITH_SERIES, &(self, series)).into(),
            None => codec::seal_value(VERSION, self).into(),
        }
    }

    /// Reads it.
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

/// The tombstones of a partition, oldest first. There are none most of the time.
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
