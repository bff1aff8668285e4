//! What a process has shown at one time, and the arithmetic of its histograms.

use crate::histograms::Flaw;
use crate::histograms::point::RACING_REQUESTS_MAX;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Minute};
use hourmark_model::format::Address;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// An unknown process counts in full up to this age. An older one may have counted under another name, or before it was forgotten.
pub const YOUNG_MS: u64 = 5 * MS_PER_MINUTE;

/// So many requests of a sample count without proof that they are new. The first error of a route depends on that.
pub const UNPROVEN_MAX: u64 = 100;

/// The scrapes of this long before the first one that counts give it something to subtract from.
pub const LOOK_BACK_MS: u64 = 6 * MS_PER_MINUTE;

/// The default interval of SDKs and of Prometheus. It stands in for the time since a previous sample that is unknown.
pub const INTERVAL_MS: u64 = MS_PER_MINUTE;

/// The histograms of one process at one time. Some may be missing.
#[derive(Debug, Clone)]
pub struct Sample {
    /// Where its points are stored.
    pub address: Address,
    /// Tells its process from the others at that address.
    pub name: Name,
    /// When it was taken.
    pub time_ms: u64,
    /// From when its reader counts samples. That is later than usual if the points of its earlier samples may be forgotten.
    pub from_ms: u64,
    /// A point from before this time is not subtracted, because another reader may count the requests that follow that point. For a
    /// source, this is [`LOOK_BACK_MS`] before its first scrape that counts.
    pub floor_ms: u64,
    /// What to do with it.
    pub role: Role,
    /// At most one for each stream.
    pub readings: Vec<Reading>,
}

/// How a scraped process is known. The resource of an export is a process by itself, so it has the default.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Name {
    /// The hash of the labels of its target.
    pub target: u64,
    /// When it began, if it says so.
    pub start_ms: Option<u64>,
}

/// What a sample is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It has arrived in an export, and counts.
    Pushed,
    /// A source has read it, and it counts. An import of history can bring earlier samples later.
    Scraped,
    /// Like `Scraped`, but another source may have counted it so long ago that its points are forgotten. What it adds is stored as lost.
    Doubted,
    /// It precedes what a source reads, and only gives the first point to subtract from.
    Seed,
    /// Its requests count for another app, so it only moves the points.
    CountedElsewhere,
}

/// One stream in one sample.
#[derive(Debug, Clone)]
pub struct Reading {
    /// The hash of its metric and its labels.
    pub series: u64,
    /// When it began, if it has a start time of its own.
    pub start_ms: Option<u64>,
    /// Whether a Collector may have made that time up, from its own first scrape.
    pub may_be_older: bool,
    /// What it knows about its requests.
    pub kind: Kind,
    /// Its counts, with the empty buckets.
    pub counts: Counts,
}

/// What a stream knows about its requests. Many libraries have their times in a histogram, and their outcomes only on counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A histogram, whose requests count.
    Histogram,
    /// A histogram that only lends its times to counters.
    Lender,
    /// A counter, which has a single bucket. Its requests count with borrowed times.
    Counter {
        /// The [series](Reading::series) that has them. If it is not in the same sample, the requests are lost.
        lender: u64,
        /// How many buckets that one has.
        buckets: usize,
    },
}

/// The requests of a stream since it began.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Counts {
    /// The upper edge of each bucket and its requests, ascending. An edge is the bits of an `f32`, which are ordered like the numbers.
    buckets: Vec<(u32, u64)>,
    /// Their total time, in the unit of the metric.
    pub sum: Option<f64>,
}

/// Some requests of the reading at `place` in a sample.
#[derive(Debug, Clone, PartialEq)]
pub struct Gain {
    pub place: usize,
    /// When they happened.
    pub times_ms: Range<u64>,
    pub requests: Requests,
}

/// What is known about the requests of a [`Gain`].
#[derive(Debug, Clone, PartialEq)]
pub enum Requests {
    /// They count. These are their numbers in the buckets of the reading, and their total time.
    New(Vec<u64>, Option<f64>),
    /// At most so many are missing.
    Lost(u64, Flaw),
}

impl Sample {
    /// Returns the requests of all its streams.
    pub fn total(&self) -> u64 {
        total(self.readings.iter().map(|reading| reading.counts.total()))
    }

    /// Returns from when its reader counts samples, or has counted them.
    pub fn own_from_ms(&self) -> u64 {
        self.from_ms.min(self.floor_ms + LOOK_BACK_MS)
    }

    /// Returns when the counting of a reading began, if that is known.
    pub fn start_of(&self, reading: &Reading) -> Option<u64> {
        reading.start_ms.or(self.name.start_ms)
    }

    /// Returns all requests of a reading as lost.
    pub(super) fn lose(&self, place: usize, flaw: Flaw) -> Gain {
        let reading = &self.readings[place];
        let start_ms = self.start_of(reading).unwrap_or(self.time_ms.saturating_sub(INTERVAL_MS));
        let requests = Requests::Lost(reading.counts.total(), flaw);
        Gain { place, times_ms: start_ms.min(self.time_ms)..self.time_ms, requests }
    }

    /// Returns the recent requests of a reading as lost, if its point cannot be stored. It assumes an even rate.
    pub(super) fn lose_recent(&self, place: usize, flaw: Flaw) -> Gain {
        self.lose(place, flaw).since(self.time_ms.saturating_sub(INTERVAL_MS))
    }
}

impl Gain {
    /// Returns the minutes that its requests may be in.
    pub fn minutes(&self) -> Range<Minute> {
        let [first, last] = [self.times_ms.start, self.times_ms.end].map(|ms| Minute::at(EventTime(ms)));
        first..Minute(last.0.saturating_add(1))
    }

    /// Makes its requests lost, unless they already are.
    pub fn lose(&mut self, flaw: Flaw) {
        if let Requests::New(counts, _) = &self.requests {
            self.requests = Requests::Lost(total(counts.iter().copied()), flaw);
        }
    }

    /// Leaves out the share of a loss that is before a time.
    #[must_use]
    pub fn since(self, time_ms: u64) -> Gain {
        let Range { start, end } = self.times_ms;
        match self.requests {
            Requests::Lost(requests, flaw) if (start + 1..=end).contains(&time_ms) => {
                let share = (u128::from(requests) * u128::from(end - time_ms)).div_ceil(u128::from(end - start));
                Gain { times_ms: time_ms..end, requests: Requests::Lost(share as u64, flaw), ..self }
            }
            _ => self,
        }
    }
}

impl Reading {
    /// Returns a reading without a start time. `buckets` has the upper edge and the requests of each bucket, ascending.
    pub fn new(series: u64, buckets: impl Iterator<Item = (f64, u64)>, sum: Option<f64>) -> Reading {
        let mut edge = 0;
        let buckets = buckets.map(|(high, count)| {
            edge = edge.max((high.max(0.0) as f32).abs().to_bits());
            (edge, count)
        });
        let counts = Counts { buckets: buckets.collect(), sum: sum.filter(|sum| sum.is_finite()) };
        Reading { series, start_ms: None, may_be_older: false, kind: Kind::Histogram, counts }
    }

    /// Returns how many buckets its requests can be in.
    pub fn buckets(&self) -> usize {
        if let Kind::Counter { buckets, .. } = self.kind { buckets } else { self.counts.filled_buckets() }
    }

    /// Identifies its stream within its process.
    pub fn key(&self) -> (u64, Option<u64>) {
        (self.series, self.start_ms)
    }
}

impl Counts {
    /// Returns the counts of a stream that has just begun.
    pub fn zero() -> Counts {
        Counts { buckets: Vec::new(), sum: Some(0.0) }
    }

    pub fn total(&self) -> u64 {
        total(self.buckets.iter().map(|(_, count)| *count))
    }

    pub fn filled_buckets(&self) -> usize {
        self.buckets.iter().filter(|(_, count)| *count > 0).count()
    }

    /// Returns them as they are stored, without the empty buckets.
    pub fn compact(&self) -> Counts {
        Counts { buckets: self.buckets.iter().copied().filter(|(_, count)| *count > 0).collect(), sum: self.sum }
    }

    /// Returns `other` in these buckets. Each of its buckets goes to the one that has its upper edge, so a histogram can become coarser.
    pub fn shaped_like_this(&self, other: &Counts) -> Counts {
        let mut buckets = Vec::from_iter(self.buckets.iter().map(|(edge, _)| (*edge, 0u64)));
        for (edge, count) in &other.buckets {
            let place = self.buckets.partition_point(|(own, _)| own < edge).min(buckets.len().saturating_sub(1));
            buckets.get_mut(place).into_iter().for_each(|(_, sum)| *sum = sum.saturating_add(*count));
        }
        Counts { buckets, sum: other.sum }
    }

    /// Returns whether these cannot be a later state of `old`: the total is lower, or the requests up to some edge are clearly fewer.
    pub fn is_below(&self, old: &Counts) -> bool {
        let mut lacking = 0;
        let mut lacks_many = |((_, old), (_, new)): (&(u32, u64), &(u32, u64))| {
            lacking += i128::from(*old) - i128::from(*new);
            lacking > i128::from(RACING_REQUESTS_MAX)
        };
        let is_idle = self.total() == old.total() && self.sum == old.sum;
        self.total() < old.total()
            || (!is_idle && self.shaped_like_this(old).buckets.iter().zip(&self.buckets).any(&mut lacks_many))
    }

    /// Returns whether each bucket has at least the requests of `old`.
    pub fn contains(&self, old: &Counts) -> bool {
        self.shaped_like_this(old).buckets.iter().zip(&self.buckets).all(|((_, old), (_, new))| old <= new)
    }

    /// Returns the requests in each bucket that `old` lacks, and `old` with them added. The total must not have fallen.
    ///
    /// A client reads its counters one after the other, so a bucket can seem to fall. The nearest buckets that have risen make up for it.
    /// The second result keeps the fallen bucket, or its requests would count again when it recovers.
    pub fn minus(&self, old: &Counts) -> (Vec<u64>, Counts) {
        let mut counted = self.shaped_like_this(old);
        let pairs = || counted.buckets.iter().zip(&self.buckets).map(|((_, old), (_, new))| (*old, *new));
        let mut rises = Vec::from_iter(pairs().map(|(old, new)| new.saturating_sub(old)));
        for (fallen, (old, new)) in pairs().enumerate().filter(|(_, (old, new))| old > new) {
            let mut lacking = old - new;
            let nearest = (1..rises.len()).flat_map(|step| [fallen.checked_sub(step), Some(fallen + step)]).flatten();
            for place in nearest {
                let Some(rise) = rises.get_mut(place) else { continue };
                let taken = lacking.min(*rise);
                *rise -= taken;
                lacking -= taken;
                if lacking == 0 {
                    break;
                }
            }
        }
        counted.buckets.iter_mut().zip(&rises).for_each(|((_, count), rise)| *count += rise);
        (rises, Counts { sum: self.sum, ..counted.compact() })
    }
}

/// Adds counts, which a sender can make as large as it likes.
pub fn total(counts: impl IntoIterator<Item = u64>) -> u64 {
    counts.into_iter().fold(0, u64::saturating_add)
}
