//! Lets an expiry drop a damaged bucket without reading it, if no app keeps any of its hours.
//!
//! The digest must still lose exactly the bucket's cells, as it does on the replicas that can read them. The minutes of an hour have a
//! checksum of their own. All days share one, so the share of a damaged day is what remains after the other days have been read.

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
    /// No app keeps an earlier hour.
    horizon: Hour,
    /// The totals and the segments at the checkpoint's base.
    totals: BreakdownTotals,
    cursors: Cursors,
    /// What the totals lose with each bucket. The first damaged day stands for all damaged days.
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

    /// Returns the buckets, each with what the totals lose. It is complete once [`WriteOff::step`] has returned false.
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

    /// Reads one of the other days, after all damaged buckets have been added. Returns whether there was one. An error changes nothing.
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
