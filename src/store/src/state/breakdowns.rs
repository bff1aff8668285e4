//! What a partition's state knows about its rollups by route and by minute, and the expiry of minutes. Pure.
//!
//! The minutes of each hour have totals of their own. Expiring an hour therefore only removes its totals: no row has to be read to take it
//! out of the digest.

use crate::rows::series::Bucket;
use hourmark_model::domain::{Hour, OutcomeKind, Rollup, Values};
use hourmark_model::format::MinuteLimits;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The disk budget leaves the minutes of this many hours, the newest ones. Otherwise one busy app could blind the alerts of all others.
const HOURS_BEYOND_BUDGET: usize = 2;

/// The totals of a partition's breakdowns, or a change of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreakdownTotals {
    routes: Totals,
    minutes: BTreeMap<Hour, Totals>,
    /// The minutes of earlier hours have expired. Their rows are ignored until they are removed. It never goes back.
    pub minutes_from: Hour,
}

/// In a change, the numbers wrap around to subtract.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Totals {
    rollups: u64,
    bytes: u64,
    /// XOR of the hashes of the rollups.
    digest: u64,
}

/// The minutes that a replica has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredMinutes {
    /// The oldest hour that has any.
    pub first: Option<Hour>,
    /// The number of hours that have any.
    pub hours: usize,
    /// An estimate of the bytes that they take on disk.
    pub bytes: u64,
}

impl BreakdownTotals {
    /// Counts a rollup with this hash.
    pub fn add(&mut self, bucket: Bucket, rollup: &Rollup, hash: u64) {
        self.of(bucket).apply(Totals { rollups: 1, bytes: disk_bytes(rollup), digest: hash });
    }

    /// Reverts [`BreakdownTotals::add`].
    pub fn remove(&mut self, bucket: Bucket, rollup: &Rollup, hash: u64) {
        self.of(bucket).apply(Totals { rollups: u64::MAX, bytes: disk_bytes(rollup).wrapping_neg(), digest: hash });
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &BreakdownTotals) {
        self.routes.apply(change.routes);
        change.minutes.iter().for_each(|(hour, totals)| self.of(Bucket::Minutes(*hour)).apply(*totals));
        self.minutes.retain(|_, totals| *totals != Totals::default());
    }

    /// Expires the oldest minutes until the limits hold. Returns whether any have expired.
    ///
    /// `minutes_from` only passes hours that had minutes. So a leader whose clock is far ahead costs the minutes so far, not future ones.
    pub fn expire(&mut self, limits: MinuteLimits) -> bool {
        let before = self.minutes_from;
        while self.stored_minutes().exceed(limits)
            && let Some((oldest, _)) = self.minutes.pop_first()
        {
            self.minutes_from = Hour(oldest.0.saturating_add(1));
        }
        self.minutes_from != before
    }

    /// Expires the minutes of the hours before `first`, whether there are any or not.
    pub fn expire_before(&mut self, first: Hour) {
        self.minutes = self.minutes.split_off(&first);
        self.minutes_from = self.minutes_from.max(first);
    }

    /// Returns the buckets that may have rollups of this hour.
    pub fn buckets(&self, hour: Hour) -> impl Iterator<Item = Bucket> + use<> {
        let day = (self.routes.rollups > 0).then_some(Bucket::Day(hour.day()));
        day.into_iter().chain(self.minutes.contains_key(&hour).then_some(Bucket::Minutes(hour)))
    }

    /// Returns the XOR of the hashes of all rollups.
    pub fn digest(&self) -> u64 {
        self.minutes.values().fold(self.routes.digest, |digest, totals| digest ^ totals.digest)
    }

    /// Returns how many minutes there are.
    pub fn stored_minutes(&self) -> StoredMinutes {
        StoredMinutes {
            first: self.minutes.keys().next().copied(),
            hours: self.minutes.len(),
            bytes: self.minutes.values().map(|totals| totals.bytes).sum(),
        }
    }

    fn of(&mut self, bucket: Bucket) -> &mut Totals {
        match bucket {
            Bucket::Day(_) => &mut self.routes,
            Bucket::Minutes(hour) => self.minutes.entry(hour).or_default(),
        }
    }
}

impl StoredMinutes {
    /// Returns whether a checkpoint with these limits would expire some of them.
    pub fn exceed(self, limits: MinuteLimits) -> bool {
        self.first.is_some_and(|first| first < limits.first_hour)
            || (self.hours > HOURS_BEYOND_BUDGET && self.bytes > limits.bytes_max)
    }
}

impl Totals {
    fn apply(&mut self, change: Totals) {
        self.rollups = self.rollups.wrapping_add(change.rollups);
        self.bytes = self.bytes.wrapping_add(change.bytes);
        self.digest ^= change.digest;
    }
}

/// Estimates the bytes that a rollup takes on disk. Replicas compare the sums, so the formula is part of the format.
fn disk_bytes(rollup: &Rollup) -> u64 {
    /// sled's files are about this many times as large as their rows.
    const FILE_FACTOR: usize = 3;
    let values = |rollup: &Rollup| match rollup.values() {
        Values::Exact(values) => 3 * values.len(),
        Values::Sketch(sketch) => 16 + sketch.width(),
    };
    let failures = rollup.part(OutcomeKind::Error).filter(|part| part.count() < rollup.count()).map_or(0, values);
    (FILE_FACTOR * (8 + values(rollup) + failures + 2 * rollup.statuses().len())) as u64
}
