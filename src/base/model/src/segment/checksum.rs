//! A checksum of events that does not depend on how they are divided among chunks, or on whether they are listed or summarized.
//!
//! Each cell has a weight: a sum over its events, of a hash of the event's lane and bin, plus multiples of its value, lateness and status.
//! The checksum is the sum of these weights, each multiplied by a hash of the cell's series and window, modulo 2^64. Minimums and maximums
//! are not sums, so only the checksums of pages protect them.

use super::cell::CellView;
use super::chunk::{Chunk, Decoder, WindowSet};
use super::key::{Bucket, SeriesKey};
use super::sample::Sample;
use super::summary::Summary;
use crate::domain::{ResponseTime, SketchConfig};
use crate::format::Error;
use serde::{Deserialize, Serialize};
use std::ops::{AddAssign, SubAssign};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What is hashed besides bins, whose keys lie within ±2,048.
const ZERO: u64 = 1 << 16;
const VALUE: u64 = 2 << 16;
const LATE: u64 = 3 << 16;
const EXTRAPOLATED: u64 = 4 << 16;
const STATUS: u64 = 5 << 16;

/// The checksum of some cells.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checksum {
    /// The number of values in all series.
    pub count: u64,
    /// The sum of the hashes.
    pub hash: u64,
}

/// Checks chunks, and computes their checksums.
#[derive(Debug)]
pub struct Checksummer {
    config: SketchConfig,
    decoder: Decoder,
    last_tag: TagWeights,
}

/// The part of a sample's weight that depends on its tag. Nearly all samples have the tag of the one before.
#[derive(Debug)]
struct TagWeights {
    tag: u16,
    per_ns: u64,
    per_sample: u64,
}

impl TagWeights {
    fn of(sample: Sample) -> TagWeights {
        let code = sample.outcome_code();
        let late = if sample.is_late() { factor(code & 3, LATE) } else { 0 };
        let status = if code >> 2 == 0 { 0 } else { factor(0, STATUS | u64::from(code)) };
        TagWeights { tag: sample.tag, per_ns: factor(code & 3, VALUE), per_sample: late.wrapping_add(status) }
    }
}

impl Checksummer {
    /// Returns one for sketches of this configuration.
    pub fn new(config: &SketchConfig) -> Checksummer {
        Checksummer {
            config: config.clone(),
            decoder: Decoder::default(),
            last_tag: TagWeights::of(Sample { value: 0, tag: 0 }),
        }
    }

    /// Checks an entry from outside completely, and returns its checksum.
    pub fn check(&mut self, bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Result<Checksum, Error> {
        check_place(bucket, key, chunk)?;
        self.of(bucket, key, chunk, bucket.windows())
    }

    /// Returns the checksum of some windows of a chunk.
    pub fn of(
        &mut self,
        bucket: Bucket,
        key: SeriesKey<'_>,
        chunk: Chunk<'_>,
        windows: WindowSet,
    ) -> Result<Checksum, Error> {
        if bucket.has_exemplars() {
            return Ok(Checksum::default());
        }
        let seed = bucket.to_bytes().iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
        let own = xxh3_64_with_seed(key.0, seed);
        let app = chunk.counts_in_app().then(|| xxh3_64_with_seed(key.whole_app().0, seed));
        let (mut checksum, config) = (Checksum::default(), &self.config);
        self.decoder.decode_for_sums(
            chunk,
            windows,
            #[inline(always)]
            |window, cell| {
                let (count, weight) = weigh(cell, &mut self.last_tag, config);
                let place = |series: u64| mix(series ^ window as u64) | 1;
                checksum +=
                    Checksum { count, hash: weight.wrapping_mul(place(own).wrapping_add(app.map_or(0, place))) };
            },
        )?;
        Ok(Checksum { count: checksum.count.wrapping_mul(1 + u64::from(app.is_some())), ..checksum })
    }
}

impl AddAssign for Checksum {
    fn add_assign(&mut self, other: Checksum) {
        self.count = self.count.wrapping_add(other.count);
        self.hash = self.hash.wrapping_add(other.hash);
    }
}

impl SubAssign for Checksum {
    fn sub_assign(&mut self, other: Checksum) {
        self.count = self.count.wrapping_sub(other.count);
        self.hash = self.hash.wrapping_sub(other.hash);
    }
}

/// Checks that a series can have this chunk in this bucket.
pub(super) fn check_place(bucket: Bucket, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Result<(), Error> {
    let is_valid = key.is_valid()
        && chunk.has_exemplars() == bucket.has_exemplars()
        && match bucket {
            Bucket::Exemplars(hour) => chunk.has_exemplars_of(hour),
            Bucket::Minutes(_) => !chunk.counts_in_app() || key.has_route(),
            // The hours of apps are rows of the store.
            Bucket::Day(_) => !chunk.counts_in_app() && key != key.whole_app() && chunk.windows()? <= bucket.windows(),
        };
    if is_valid { Ok(()) } else { Err(Error::Invalid("chunk of a series", "key")) }
}

/// Returns the number of values, and the weight.
#[inline(always)]
fn weigh(cell: CellView<'_>, last_tag: &mut TagWeights, config: &SketchConfig) -> (u64, u64) {
    let samples = match cell {
        CellView::Samples(samples) => samples,
        CellView::Summary(summary) => return (summary.count(), weigh_summary(summary, config)),
    };
    let mut weight = 0u64;
    for sample in samples {
        if sample.tag != last_tag.tag {
            *last_tag = TagWeights::of(*sample);
        }
        weight = weight
            .wrapping_add(factor(sample.outcome_code() & 3, bin_of(sample.value, config)))
            .wrapping_add(last_tag.per_ns.wrapping_mul(sample.value))
            .wrapping_add(last_tag.per_sample);
    }
    (samples.len() as u64, weight)
}

fn weigh_summary(summary: &Summary, config: &SketchConfig) -> u64 {
    let mut weight = 0u64;
    let mut add = |lane, what, times| weight = weight.wrapping_add(factor(lane, what).wrapping_mul(times));
    for (kind, lane) in (0..).zip(&summary.lanes).filter(|(_, lane)| lane.count > 0) {
        lane.exact.iter().for_each(|value| add(kind, bin_of(*value, config), 1));
        add(kind, ZERO, lane.zeros);
        (lane.first_key..).zip(&lane.bins).for_each(|(key, count)| add(kind, u64::from(key as u16), *count));
        add(kind, VALUE, lane.sum as u64);
        add(kind, LATE, lane.late);
        add(kind, EXTRAPOLATED, lane.extrapolated);
    }
    summary.statuses.iter().for_each(|(code, count)| add(0, STATUS | u64::from(*code), *count));
    weight
}

#[inline(always)]
fn bin_of(value: u64, config: &SketchConfig) -> u64 {
    config.bin(ResponseTime(value)).map_or(ZERO, |key| u64::from(key as u16))
}

/// Returns the weight of one unit of a lane's number.
#[inline]
fn factor(lane: u16, what: u64) -> u64 {
    mix(what << 2 | u64::from(lane)) | 1
}

/// Multiplies by a constant, and folds the upper half of the product into the lower one, as wyhash does.
#[inline]
fn mix(number: u64) -> u64 {
    let product = u128::from(number ^ 0x243f_6a88_85a3_08d3) * 0x9e37_79b9_7f4a_7c15;
    product as u64 ^ (product >> 64) as u64
}
