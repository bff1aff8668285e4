//! The bits of a summary. "Golomb" is the [code](crate::segment::bits) of order 0, unless the table names another order.
//!
//! | field | code | meaning |
//! |---|---|---|
//! | scale | 3 bits | values, extremes and sums are in units of 10^scale ns |
//! | lanes | | unknown outcomes, successes and failures: each a count (Golomb), and unless that is 0, the fields below |
//! | statuses | Golomb | how many; then for each the code of its outcome (12 bits) and its count (Golomb of order 2) |
//!
//! | field of a lane | code | meaning |
//! |---|---|---|
//! | late, extrapolated | Golomb | |
//! | has bins | 1 bit | |
//! | exact values | sized, 6 bits, Golomb of that order | without bins: the first value, an order, and the gaps to the next values |
//! | min, max − min, sum | sized | with bins |
//! | zeros, width | Golomb | with bins: the count of zeros, and the number of bins from the first to the last |
//! | first key | 11 bits | with bins: plus 724 |
//! | counts | Golomb | with bins: for each group of 16, 0 if it is empty, or an order plus 1 and its counts in that order |

use super::lane::{KEYS, Lane};
use super::{COUNT_MAX, Summary};
use crate::domain::{EXACT_VALUES_MAX, ResponseTime};
use crate::segment::bits::{BitReader, BitWriter, bit_length};
use crate::segment::scale::{SCALE_MAX, UNITS, in_units, scale_for};
use fearless_simd::{Level, dispatch};

const OUTCOME_BITS: u32 = 12;
const KEY_BITS: u32 = 11;

/// Neighbouring bins have similar counts, so this many share an order.
const GROUP_BINS: usize = 16;

impl Summary {
    /// Appends it. Its exact values must be [sorted](Summary::sort).
    pub(in crate::segment) fn encode(&self, out: &mut Vec<u8>) {
        let numbers = self.lanes.iter().flat_map(|lane| {
            let sum = (lane.sum % u128::from(UNITS[SCALE_MAX])) as u64;
            lane.exact.iter().copied().chain([lane.min, lane.max, sum])
        });
        let scale = numbers.fold(SCALE_MAX, |scale, number| scale_for(number, scale));
        let mut bits = BitWriter::new(out);
        bits.put(scale as u64, 3);
        for lane in &self.lanes {
            dispatch!(Level::new(), _simd => put_lane(&mut bits, lane, scale));
        }
        bits.golomb(self.statuses.len() as u64, 0);
        for (code, count) in &self.statuses {
            bits.put((*code).into(), OUTCOME_BITS);
            bits.golomb(*count, 2);
        }
        bits.finish();
    }

    /// Replaces it by the summary in `bytes`; `None` if these are invalid.
    pub(in crate::segment) fn decode(&mut self, bytes: &[u8]) -> Option<()> {
        self.clear();
        let mut bits = BitReader::new(bytes);
        let unit = *UNITS.get(bits.take(3) as usize)?;
        for lane in &mut self.lanes {
            dispatch!(Level::new(), _simd => take_lane(&mut bits, lane, unit))?;
        }
        for _ in 0..Some(bits.golomb(0)).filter(|statuses| *statuses < 1 << OUTCOME_BITS)? {
            self.statuses.push((bits.take(OUTCOME_BITS) as u16, bits.golomb(2)));
        }
        (bits.is_exactly_read() && self.is_valid()).then_some(())
    }
}

#[inline(always)]
fn put_lane(bits: &mut BitWriter<'_>, lane: &Lane, scale: usize) {
    bits.golomb(lane.count, 0);
    if lane.count == 0 {
        return;
    }
    bits.golomb(lane.late, 0);
    bits.golomb(lane.extrapolated, 0);
    bits.put(lane.has_bins.into(), 1);
    bits.sized(in_units(lane.min, scale).into());
    if !lane.has_bins {
        let gaps = lane.exact.windows(2).map(|pair| in_units(pair[1] - pair[0], scale));
        let order = gaps.clone().map(bit_length).sum::<u32>() / (lane.exact.len() as u32 - 1).max(1);
        bits.put(order.into(), 6);
        for gap in gaps {
            bits.golomb(gap, order);
        }
        return;
    }
    bits.sized(in_units(lane.max - lane.min, scale).into());
    bits.sized(lane.sum / u128::from(UNITS[scale]));
    let (first_key, counts) = lane.trimmed_bins();
    bits.golomb(lane.zeros, 0);
    bits.golomb(counts.len() as u64, 0);
    bits.put(if counts.is_empty() { 0 } else { (first_key - KEYS.start) as u64 }, KEY_BITS);
    for group in counts.chunks(GROUP_BINS) {
        let sum: u64 = group.iter().sum();
        let order = bit_length(sum / (GROUP_BINS as u64 * 3 / 2));
        bits.golomb(if sum == 0 { 0 } else { u64::from(order) + 1 }, 0);
        for count in if sum == 0 { &[] } else { group } {
            bits.golomb(*count, order);
        }
    }
}

#[inline(always)]
fn take_lane(bits: &mut BitReader<'_>, lane: &mut Lane, unit: u64) -> Option<()> {
    lane.count = Some(bits.golomb(0)).filter(|count| *count <= COUNT_MAX)?;
    if lane.count == 0 {
        return Some(());
    }
    lane.late = bits.golomb(0);
    lane.extrapolated = bits.golomb(0);
    lane.has_bins = bits.take(1) == 1;
    let value =
        |units: u128| Some(u64::try_from(units).ok()?.checked_mul(unit)?).filter(|ns| *ns <= ResponseTime::MAX.0);
    lane.min = value(bits.sized())?;
    lane.max = lane.min;
    if !lane.has_bins {
        let order = bits.take(6) as u32;
        lane.exact.push(lane.min);
        for _ in 1..lane.count.min(EXACT_VALUES_MAX as u64) {
            lane.max += value(bits.golomb(order).into())?;
            lane.exact.push(lane.max);
        }
        lane.sum = lane.exact.iter().map(|value| u128::from(*value)).sum();
        return Some(());
    }
    lane.max += value(bits.sized())?;
    lane.sum = bits.sized().checked_mul(unit.into())?;
    lane.zeros = bits.golomb(0);
    let width = bits.golomb(0);
    lane.first_key = KEYS.start + bits.take(KEY_BITS) as i32;
    let width = Some(width).filter(|width| *width <= (KEYS.end - lane.first_key) as u64)?;
    lane.bins.resize(width as usize, 0);
    for group in lane.bins.chunks_mut(GROUP_BINS) {
        if let Some(order) = bits.golomb(0).checked_sub(1) {
            bits.golombs(order.min(63) as u32, group, |count| count);
        }
    }
    Some(())
}
