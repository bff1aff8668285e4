//! Lets an expiry drop a damaged bucket without reading it, if all hours of the bucket have expired for all apps.
//!
//! The digest must still lose exactly the bucket's cells, as on the replicas that can read the bucket. The minutes of each hour have their
//! own checksum. All days share one checksum, so the part of a damaged day is computed by subtracting all other days.

use crate::error::Error;
use crate::segments::cursor::Cursors;
use crate::state::breakdowns::BreakdownTotals;
use crate::state::{Inner, Shared};
use hourmark_model::domain::{Expiry, Hour};
use hourmark_model::segment::{Bucket, Checksum, Checksummer};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The damaged buckets that one expiry drops.
pub struct WriteOff {
    /// All hours before this hour have expired for all apps.
    horizon: Hour,
    /// The totals and the segments at the checkpoint's base.
    totals: BreakdownTotals,
    cursors: Cursors,
    /// The checksum to subtract from the totals for each bucket. The first damaged day carries the checksum of all damaged days.
    buckets: BTreeMap<Bucket, Checksum>,
    /// The first damaged day, and the days that are still to be subtracted from its checksum.
    unread: Option<(Bucket, Vec<Bucket>)>,
}

impl WriteOff {
    pub fn new(expiry: &Expiry, inner: &Inner) -> WriteOff {
        WriteOff {
            horizon: expiry.none_kept_before(),
            totals: inner.summary.breakdowns.clone().unwrap_or_default(),
            cursors: Cursors::new(Arc::clone(inner.segments.buckets())),
            buckets: BTreeMap::new(),
            unread: None,
        }
    }

    /// Returns the buckets, each with the checksum to subtract from the totals. The checksums are final once [`WriteOff::step`] has
    /// returned false.
    pub fn buckets(&self) -> &BTreeMap<Bucket, Checksum> {
        &self.buckets
    }

    /// Adds a damaged bucket. Returns false if some of its hours have to stay.
    pub fn add(&mut self, bucket: Bucket) -> bool {
        if bucket.hours().end > self.horizon {
            return false;
        }
        let is_day = |bucket: &Bucket| matches!(bucket, Bucket::Day(_));
        let is_further_day = is_day(&bucket) && self.unread.is_some();
        if is_day(&bucket) && !is_further_day {
            self.unread = Some((bucket, self.cursors.buckets().filter(is_day).collect()));
        }
        self.buckets.insert(bucket, if is_further_day { Checksum::default() } else { self.totals.total(bucket) });
        true
    }

    /// Subtracts one of the other days. Returns false if no day was left. All damaged buckets must have been added before. An error
    /// changes nothing.
    pub fn step(&mut self, shared: &Shared) -> Result<bool, Error> {
        let Some((damaged, days)) = &mut self.unread else { return Ok(false) };
        let Some(&day) = days.last() else { return Ok(false) };
        if !self.buckets.contains_key(&day) {
            let mut checksummer = Checksummer::new(&shared.sketch);
            let mut read = Checksum::default();
            self.cursors.visit_prefix((day, day.windows()), &[], &mut |key, chunk, windows| {
                read += checksummer.of(day, key, chunk, windows)?;
                Ok(())
            })?;
            *self.buckets.get_mut(damaged).expect("the damaged day was added") -= read;
        }
        days.pop();
        Ok(true)
    }
}
