//! Divides the requests of an export into rows, and its points into pieces that each fit into a batch. Pure.
//!
//! Every attempt of an export must have the same pieces, on any node and in any release. They therefore depend only on whole numbers from
//! the points, and **a change of the numbers here would make a retry across that upgrade count some points twice.**

use super::collected::Requests;
use super::values::{Bucket, Group, Value};
use hourmark_model::domain::{MS_PER_MINUTE, NS_PER_MS, ResponseTime};
use hourmark_model::format::WEIGHTED_BATCH_BYTES_MAX;
use std::num::NonZeroU16;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Up to this many requests in an export get a row each, and a larger export aims for this many rows. They take about a millisecond.
const ROWS_TARGET: u64 = 4096;

/// The widths of buckets are measured in units of which this many make a doubling. A unit is about a bin of the default sketch.
const UNITS_PER_DOUBLING: u64 = 32;

/// A wider bucket gets no more values than one of this width. The widest default bucket, which ends 2.5 times as high, has at most 43.
const WIDTH_MAX: u64 = 44;

/// However large an export is, the widest default buckets get four values in each minute.
const STEP_MAX: u64 = 11;

/// An interval that touches more minutes is cut into this many equal slices.
const SLICES_MAX: u64 = 8;

/// The points with more minutes than slices may fill this many minutes in an export. Each minute of each series is a rollup that every
/// replica merges, which costs far more than a row.
const SPREAD_MINUTES_MAX: u64 = 1024;

/// A point with very many buckets gets fewer slices, so that it fits into a piece.
const SLICED_BUCKETS_MAX: u64 = 16_384;

/// The estimated size of a piece. The rest of a batch is for the labels of resources, and for rows with unusually large numbers.
const PIECE_BYTES: u64 = 768 << 10;
const _: () = assert!(PIECE_BYTES < WEIGHTED_BATCH_BYTES_MAX as u64);

/// A row usually takes 12 bytes.
const ROW_BYTES: u64 = 20;

/// More of a point's text is cut off, or is not stored.
const TEXT_BYTES_MAX: usize = 1024;

/// So many requests count as a byte of a piece, because a batch counts its events in 32 bits.
const REQUESTS_PER_BYTE: u64 = 4096;
const _: () = assert!(PIECE_BYTES * REQUESTS_PER_BYTE <= u32::MAX as u64);

/// Without repetitions, up to this many requests get a row each. The detector treats weighted events as a small sample.
const UNWEIGHTED_REQUESTS_MAX: u64 = 200_000;

/// A larger export is merged into about this many events, which fit into one batch with weights.
const WEIGHTED_EVENTS: u64 = 50_000;

/// 2 ^ 64 divided by the golden ratio. Any run of its multiples is spread evenly over the range of a `u64`.
const GOLDEN_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

const MINUTE_NS: u64 = MS_PER_MINUTE * NS_PER_MS;

/// How the requests of an export become rows.
#[derive(Debug, Clone, Copy)]
pub enum Division {
    /// A point has about `point_rows_max` rows at most, which have weights if it has more requests.
    Weighted { point_rows_max: u64 },
    /// In each slice of its interval, a bucket has a row with repetitions for every `step` units of its width. With `is_gathered`, a
    /// point with more than [`SLICES_MAX`] minutes has only one time in each slice.
    Repeated { step: u64, is_gathered: bool },
}

impl Division {
    /// The division of a source's points. It does not depend on the other points, so the accuracy does not depend on the size of a range.
    pub const SCRAPED: Division = Division::Repeated { step: 4, is_gathered: false };

    /// Returns the division whose rows depend on the buckets, and not on the number of requests.
    pub fn with_repetitions(points: &[Requests]) -> Division {
        if points.iter().map(|point| point.distribution.count).sum::<u64>() <= ROWS_TARGET {
            return Division::Weighted { point_rows_max: u64::MAX };
        }
        let units = |point: &Requests| point.distribution.buckets.iter().map(width).sum::<u64>() * slice_count(point);
        let step = points.iter().map(units).sum::<u64>().div_ceil(ROWS_TARGET).clamp(1, STEP_MAX);
        let filled_minutes = |point: &Requests| minute_count(point).min(point.distribution.count);
        let spread_minutes: u64 = points.iter().filter(|point| is_long(point)).map(filled_minutes).sum();
        Division::Repeated { step, is_gathered: spread_minutes > SPREAD_MINUTES_MAX }
    }

    /// Returns the finest division for a single batch without repetitions. The largest points get weights first.
    pub fn with_weights(points: &[Requests]) -> Division {
        let with_max = |point_rows_max| Division::Weighted { point_rows_max };
        if with_max(u64::MAX).rows(points) <= UNWEIGHTED_REQUESTS_MAX {
            return with_max(u64::MAX);
        }
        let (mut fitting, mut too_many) = (1, WEIGHTED_EVENTS);
        while too_many - fitting > 1 {
            let middle = fitting.midpoint(too_many);
            if with_max(middle).rows(points) <= WEIGHTED_EVENTS { fitting = middle } else { too_many = middle }
        }
        with_max(fitting)
    }

    /// Returns how many rows these points have at most.
    pub fn rows(self, points: &[Requests]) -> u64 {
        let rows_of = |point: &Requests| {
            let distribution = &point.distribution;
            let rows = match self {
                Division::Weighted { point_rows_max } => {
                    distribution.count / u64::from(weight(distribution.count, point_rows_max).get())
                }
                Division::Repeated { step, .. } => {
                    let slices = slice_count(point);
                    let rows = |bucket: &Bucket| (values_per_slice(bucket, step, slices) * slices).min(bucket.count);
                    distribution.buckets.iter().map(|bucket| rows(bucket) - 1).sum()
                }
            };
            (rows + distribution.extra_values()).min(distribution.count)
        };
        points.iter().map(rows_of).sum()
    }

    /// Returns the places of the points in each piece.
    pub fn pieces(self, points: &[Requests]) -> Vec<Range<usize>> {
        let mut pieces: Vec<Range<usize>> = Vec::new();
        let mut room = 0;
        for (place, point) in points.iter().enumerate() {
            let text_bytes = point.app.len() + point.text_bytes.min(TEXT_BYTES_MAX);
            let bytes = self.rows(std::slice::from_ref(point)) * ROW_BYTES
                + text_bytes as u64
                + point.distribution.count.div_ceil(REQUESTS_PER_BYTE);
            match pieces.last_mut().filter(|_| bytes <= room) {
                Some(piece) => piece.end += 1,
                None => {
                    pieces.push(place..place + 1);
                    room = PIECE_BYTES;
                }
            }
            room = room.saturating_sub(bytes);
        }
        pieces
    }

    /// Returns the rows of the point with this number, each with a time in ns.
    pub fn values(self, point: &Requests, number: u64) -> impl Iterator<Item = (Value, u64)> {
        // Otherwise the first requests of all points would have the same time.
        let seed = xxh3_64_with_seed(&point.interval_ns.end.to_le_bytes(), point.seed.unwrap_or(number));
        let (values, slices) = match self {
            Division::Weighted { point_rows_max } => {
                (point.distribution.values(weight(point.distribution.count, point_rows_max)), Vec::new())
            }
            Division::Repeated { step, .. } => {
                let slices = slices(point);
                (repeated_values(point, step, &slices, seed), slices)
            }
        };
        let is_gathered = matches!(self, Division::Repeated { is_gathered: true, .. }) && is_long(point);
        // Neighbors are far apart, so that each part of the interval gets its share of every bucket.
        values.into_iter().zip(spread(seed)).map(move |(value, chance)| {
            let times = value.slice.map_or(&point.interval_ns, |slice| &slices[slice]);
            let time_ns = times.start + part_of(times.end - times.start, chance);
            if !is_gathered {
                return (value, time_ns);
            }
            // Points with the same interval get the same times, so a series that merges them has no more minutes than each of them.
            let slice = &slices[slices.partition_point(|slice| slice.end <= time_ns)];
            (value, slice.start.midpoint(slice.end))
        })
    }
}

/// Gives each slice its share of every bucket, and spreads that share over the whole bucket.
fn repeated_values(point: &Requests, step: u64, slices: &[Range<u64>], seed: u64) -> Vec<Value> {
    let Range { start, end } = point.interval_ns;
    let mut chance = seed;
    point.distribution.values_by(|bucket, requests, groups| {
        let values = values_per_slice(bucket, step, slices.len() as u64);
        if requests <= values * slices.len() as u64 {
            return groups.extend(Group::divide(requests, 1, None));
        }
        // Rounding by chance favors no slice.
        chance = chance.wrapping_add(GOLDEN_STEP);
        let mut done = 0;
        for (place, slice) in slices.iter().enumerate() {
            let scaled =
                u128::from(requests) * u128::from(slice.end - start) + u128::from(part_of(end - start, chance));
            let until_end = scaled.checked_div((end - start).into()).map_or(requests, |share| share as u64);
            let share = until_end - std::mem::replace(&mut done, until_end);
            groups.extend(Group::divide(share, share.div_ceil(values), Some(place)));
        }
    })
}

/// Returns the parts of a point's interval: its minutes, unless there are too many.
fn slices(point: &Requests) -> Vec<Range<u64>> {
    let Range { start, end } = point.interval_ns;
    let count = slice_count(point);
    let edge = |place: u64| match place {
        0 => start,
        _ if place == count => end,
        _ if count == minute_count(point) => (start / MINUTE_NS + place) * MINUTE_NS,
        _ => start + (end - start) / count * place,
    };
    (0..count).map(|place| edge(place)..edge(place + 1)).collect()
}

fn slice_count(point: &Requests) -> u64 {
    minute_count(point).min((SLICED_BUCKETS_MAX / point.distribution.buckets.len() as u64).clamp(1, SLICES_MAX))
}

fn is_long(point: &Requests) -> bool {
    minute_count(point) > SLICES_MAX
}

fn minute_count(point: &Requests) -> u64 {
    (point.interval_ns.end.div_ceil(MINUTE_NS) - point.interval_ns.start / MINUTE_NS).max(1)
}

/// Many slices get half as many values each, which bounds the rows of a bucket.
fn values_per_slice(bucket: &Bucket, step: u64, slices: u64) -> u64 {
    width(bucket).div_ceil(step * slices.div_ceil(SLICES_MAX / 2))
}

/// Returns the width of a bucket in units, at least 1. The bits of a float are nearly its logarithm, and are the same on every machine.
fn width(bucket: &Bucket) -> u64 {
    if bucket.high_ns == ResponseTime::MAX.0 {
        return UNITS_PER_DOUBLING;
    }
    let [low, high] = [bucket.low_ns, bucket.high_ns].map(|ns| (ns as f64).to_bits());
    (high.saturating_sub(low) >> (f64::MANTISSA_DIGITS - 1 - UNITS_PER_DOUBLING.ilog2())).clamp(1, WIDTH_MAX)
}

fn weight(requests: u64, point_rows_max: u64) -> NonZeroU16 {
    let weight = u16::try_from(requests.div_ceil(point_rows_max)).unwrap_or(u16::MAX);
    NonZeroU16::new(weight).expect("a point has requests")
}

fn spread(seed: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(Some(seed), |chance| Some(chance.wrapping_add(GOLDEN_STEP)))
}

/// Returns `chance / 2 ^ 64` of a length.
fn part_of(length: u64, chance: u64) -> u64 {
    ((u128::from(chance) * u128::from(length)) >> 64) as u64
}
