//! The checksums of a partition's rollups by route and by minute, and the expiry of minutes. Pure.
//!
//! The minutes of each hour have their own checksum, so an expired hour can be removed from the digest without reading any data.

use hourmark_model::domain::Hour;
use hourmark_model::format::MinuteLimits;
use hourmark_model::segment::{Bucket, Checksum};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The minutes of this many newest hours are exempt from the disk budget. Otherwise one busy app could disable the alerts of all
/// other apps.
const HOURS_BEYOND_BUDGET: usize = 2;

/// The checksums of a partition's routes and minutes, or a change to these checksums.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreakdownTotals {
    routes: Checksum,
    minutes: BTreeMap<Hour, Checksum>,
    /// The minutes of earlier hours have expired. This hour never decreases.
    pub minutes_from: Hour,
    /// Replicas do not compare the minutes of earlier hours. `None` before the first checkpoint with runs.
    ///
    /// Below feature level 8, replicas of older releases expire minutes by their own estimate, so they can lack hours that newer
    /// replicas have.
    compared_from: Option<Hour>,
}

/// The minutes that a replica has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredMinutes {
    /// The oldest hour that has minutes.
    pub first: Option<Hour>,
    /// The number of hours that have minutes.
    pub hours: usize,
    /// The size of the minutes on disk, or in memory until the next flush.
    pub bytes: u64,
}

impl BreakdownTotals {
    /// Adds the checksum of some cells of a bucket.
    pub fn add(&mut self, bucket: Bucket, checksum: Checksum) {
        if let Some(total) = self.of(bucket) {
            *total += checksum;
        }
    }

    /// Reverts [`BreakdownTotals::add`].
    pub fn remove(&mut self, bucket: Bucket, checksum: Checksum) {
        if let Some(total) = self.of(bucket) {
            *total -= checksum;
        }
    }

    /// Returns the checksum that a bucket is part of. All days share one checksum.
    pub fn total(&self, bucket: Bucket) -> Checksum {
        match bucket {
            Bucket::Day(_) => self.routes,
            Bucket::Minutes(hour) => self.minutes.get(&hour).copied().unwrap_or_default(),
            Bucket::Exemplars(_) => Checksum::default(),
        }
    }

    /// Applies a change.
    pub fn apply(&mut self, change: &BreakdownTotals) {
        self.routes += change.routes;
        change.minutes.iter().for_each(|(hour, checksum)| self.add(Bucket::Minutes(*hour), *checksum));
        self.minutes.retain(|_, checksum| *checksum != Checksum::default());
    }

    /// Notes a checkpoint with runs. After the first such checkpoint, replicas compare the minutes of the hour `first` and of later hours.
    pub fn begin_comparing(&mut self, first: Hour) {
        self.compared_from.get_or_insert(first);
    }

    /// Expires the minutes of the hours before `first`.
    ///
    /// `minutes_from` advances only to the end of an hour that had minutes. A leader whose clock is far ahead therefore expires the
    /// existing minutes, but no future minutes.
    pub fn expire(&mut self, first: Hour) {
        if let Some((last, _)) = self.minutes.range(..first).next_back() {
            self.expire_before(Hour(last.0 + 1));
        }
    }

    /// Expires the minutes of the hours before `first`, and advances `minutes_from` even if these hours have no minutes.
    pub fn expire_before(&mut self, first: Hour) {
        self.minutes = self.minutes.split_off(&first);
        self.minutes_from = self.minutes_from.max(first);
    }

    /// Returns whether both totals describe the same cells.
    pub fn has_same_cells(&self, other: &BreakdownTotals) -> bool {
        (self.routes, &self.minutes) == (other.routes, &other.minutes)
    }

    /// Returns whether both totals describe the same cells in a bucket. All days share one checksum, so all days match or differ together.
    pub fn agrees_on(&self, other: &BreakdownTotals, bucket: Bucket) -> bool {
        match bucket {
            Bucket::Day(_) => self.routes == other.routes,
            Bucket::Minutes(hour) => self.minutes.get(&hour) == other.minutes.get(&hour),
            Bucket::Exemplars(_) => true,
        }
    }

    /// Returns totals with the same expiry, but without cells.
    pub fn without_cells(&self) -> BreakdownTotals {
        BreakdownTotals { routes: Checksum::default(), minutes: BTreeMap::new(), ..*self }
    }

    /// Returns the part of the totals that all replicas must agree on.
    pub fn compared(&self) -> BreakdownTotals {
        let mut compared = self.clone();
        compared.expire_before(self.compared_from.unwrap_or_default());
        compared
    }

    /// Returns the hash of all cells.
    pub fn digest(&self) -> u64 {
        self.minutes.values().fold(self.routes.hash, |digest, checksum| digest.wrapping_add(checksum.hash))
    }

    /// Returns statistics of the stored minutes. `bytes_of` returns the size of a bucket on this replica.
    pub fn stored_minutes(&self, bytes_of: impl Fn(Bucket) -> u64) -> StoredMinutes {
        StoredMinutes {
            first: self.minutes.keys().next().copied(),
            hours: self.minutes.len(),
            bytes: self.minutes.keys().map(|hour| bytes_of(Bucket::Minutes(*hour))).sum(),
        }
    }

    /// Returns the first hour whose minutes can stay within `bytes_max`.
    pub fn first_hour_within(&self, bytes_max: u64, bytes_of: impl Fn(Bucket) -> u64) -> Hour {
        let mut bytes = 0u64;
        let mut newest_first = self.minutes.keys().rev().enumerate();
        let exceeding = newest_first.find(|(newer, hour)| {
            bytes += bytes_of(Bucket::Minutes(**hour));
            bytes > bytes_max && *newer >= HOURS_BEYOND_BUDGET
        });
        exceeding.map_or(Hour(0), |(_, hour)| Hour(hour.0 + 1))
    }

    fn of(&mut self, bucket: Bucket) -> Option<&mut Checksum> {
        match bucket {
            Bucket::Day(_) => Some(&mut self.routes),
            Bucket::Minutes(hour) => Some(self.minutes.entry(hour).or_default()),
            Bucket::Exemplars(_) => None,
        }
    }
}

impl StoredMinutes {
    /// Returns whether a checkpoint with these limits would expire some of the stored minutes.
    pub fn exceed(self, limits: MinuteLimits) -> bool {
        self.first.is_some_and(|first| first < limits.first_hour)
            || (self.hours > HOURS_BEYOND_BUDGET && self.bytes > limits.bytes_max)
    }
}
