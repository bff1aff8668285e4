//! What a partition's state knows about its rollups by route and by minute, and the expiry of minutes. Pure.
//!
//! The minutes of each hour have a checksum of their own, so nothing has to be read to take an expired hour out of the digest.

use hourmark_model::domain::Hour;
use hourmark_model::format::MinuteLimits;
use hourmark_model::segment::{Bucket, Checksum};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The disk budget leaves the minutes of this many hours, the newest ones. Otherwise one busy app could blind the alerts of all others.
const HOURS_BEYOND_BUDGET: usize = 2;

/// The checksums of a partition's routes and minutes, or a change of them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BreakdownTotals {
    routes: Checksum,
    minutes: BTreeMap<Hour, Checksum>,
    /// The minutes of earlier hours have expired. It never goes back.
    pub minutes_from: Hour,
    /// Replicas do not compare the minutes of earlier hours. `None` before the first checkpoint with runs.
    ///
    /// Below feature level 8, older replicas expire minutes by an estimate of their own, so they can lack hours that newer ones have.
    compared_from: Option<Hour>,
}

/// The totals in versions 4 and 5 of a partition's state: rollups, bytes and digest of the routes and of each hour's minutes, and
/// `minutes_from`.
#[derive(Debug, Serialize, Deserialize)]
pub struct RowTotals([u64; 3], BTreeMap<Hour, [u64; 3]>, Hour);

/// The minutes that a replica has.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct StoredMinutes {
    /// The oldest hour that has any.
    pub first: Option<Hour>,
    /// The number of hours that have any.
    pub hours: usize,
    /// The bytes that they take on disk, or in memory until the next flush.
    pub bytes: u64,
}

impl BreakdownTotals {
    /// Counts cells.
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

    /// Returns the checksum that a bucket is part of. All days share one.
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

    /// Notes a checkpoint with runs. If it is the first one, replicas compare the minutes from the hour `first` on.
    pub fn begin_comparing(&mut self, first: Hour) {
        self.compared_from.get_or_insert(first);
    }

    /// Expires the minutes of the hours before `first`.
    ///
    /// `minutes_from` only passes hours that had minutes. So a leader whose clock is far ahead costs the minutes so far, not future ones.
    pub fn expire(&mut self, first: Hour) {
        if let Some((last, _)) = self.minutes.range(..first).next_back() {
            self.expire_before(Hour(last.0 + 1));
        }
    }

    /// Expires the minutes of the hours before `first`, whether there are any or not.
    pub fn expire_before(&mut self, first: Hour) {
        self.minutes = self.minutes.split_off(&first);
        self.minutes_from = self.minutes_from.max(first);
    }

    /// Returns whether it has the same cells.
    pub fn has_same_cells(&self, other: &BreakdownTotals) -> bool {
        (self.routes, &self.minutes) == (other.routes, &other.minutes)
    }

    /// Returns whether it has the same cells in a bucket. All days share one checksum, so they match or differ together.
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

    /// Returns what all replicas must agree on.
    pub fn compared(&self) -> BreakdownTotals {
        let mut compared = self.clone();
        compared.expire_before(self.compared_from.unwrap_or_default());
        compared
    }

    /// Returns the hash of all cells.
    pub fn digest(&self) -> u64 {
        self.minutes.values().fold(self.routes.hash, |digest, checksum| digest.wrapping_add(checksum.hash))
    }

    /// Returns how many minutes there are. `bytes_of`: the size of a bucket on this replica.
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

impl RowTotals {
    /// Returns totals that have no cells yet, and the XOR of the hashes of the rows that have to be converted.
    pub fn split(self) -> (BreakdownTotals, u64) {
        let RowTotals([.., routes], minutes, minutes_from) = self;
        let digest = minutes.values().fold(routes, |digest, [.., hour]| digest ^ hour);
        (BreakdownTotals { minutes_from, ..BreakdownTotals::default() }, digest)
    }
}

impl StoredMinutes {
    /// Returns whether a checkpoint with these limits would expire some of them.
    pub fn exceed(self, limits: MinuteLimits) -> bool {
        self.first.is_some_and(|first| first < limits.first_hour)
            || (self.hours > HOURS_BEYOND_BUDGET && self.bytes > limits.bytes_max)
    }
}
