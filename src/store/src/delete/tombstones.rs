//! Tombstones hide erased rollups from the moment of the erasure until they are [swept](super::sweep) out of the row store. Pure.
//!
//! Rollups that begin after an erasure have higher revisions than all that it has removed. So a tombstone tells them apart, and no cache
//! takes a new rollup for an old one. Segments have no revisions, and [list](crate::segments::list) their tombstones instead.
//! Tombstones are a replica's own matter: they are in no snapshot and no digest.
//!
//! A tombstone's row is a sealed layout (version 1, CRC32C) of a [`Tombstone`] in postcard.

use crate::rows::series::Series;
use hourmark_model::domain::{Hour, Selection};
use hourmark_model::format::{Error, StoredRollup, codec};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const VERSION: u8 = 1;

/// What one erasure has removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tombstone {
    /// The offset of its command.
    pub offset: u64,
    /// The hours.
    pub selection: Selection,
    /// Rollups with this revision or a higher one came later.
    pub revision_floor: u64,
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

    /// Whether somebody requested the erasure, as opposed to hours that have expired.
    pub fn is_explicit(&self) -> bool {
        !matches!(self.selection, Selection::Expired(_))
    }

    /// The value of its row.
    pub fn encode(&self) -> Vec<u8> {
        codec::seal_value(VERSION, self).into()
    }

    /// Reads it.
    pub fn decode(bytes: &[u8]) -> Result<Tombstone, Error> {
        codec::open("tombstone", VERSION, bytes)?.last_value()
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
