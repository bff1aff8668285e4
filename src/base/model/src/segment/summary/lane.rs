//! The numbers of the events in a summary that have the same kind of outcome.

use crate::domain::{BINS_MAX, EXACT_VALUES_MAX, ResponseTime, Rollup, Sketch, SketchConfig, Values};
use crate::segment::sample::Sample;
use std::ops::Range;

/// The keys that bins can have. Real ones lie between -720 and 1,320 at the finest accuracy.
pub(super) const KEYS: Range<i32> = -724..1324;
const _: () = assert!(KEYS.end - KEYS.start == BINS_MAX as i32);

/// Empty bins that are added beyond a new key, so that the next values seldom need more.
const SPARE_BINS: i32 = 48;

/// Count, sum, extremes and distribution. Sums wrap around only for crafted counts.
#[derive(Debug, Default)]
pub struct Lane {
    pub count: u64,
    pub late: u64,
    /// The part of `count` that weights have added.
    pub extrapolated: u64,
    pub sum: u128,
    pub min: u64,
    pub max: u64,
    /// All values in no order, unless `has_bins`.
    pub exact: Vec<u64>,
    pub has_bins: bool,
    pub zeros: u64,
    pub first_key: i32,
    /// The counts of the bins from `first_key` on. There may be empty ones at both ends.
    pub bins: Vec<u64>,
}

impl Lane {
    /// Returns the numbers of a rollup, without its outcomes; `None` if it has impossible bins.
    pub fn of(rollup: &Rollup) -> Option<Lane> {
        let mut lane = Lane {
            count: rollup.count(),
            late: rollup.late(),
            extrapolated: rollup.count() - rollup.events(),
            sum: rollup.sum_ns(),
            min: rollup.min().0,
            max: rollup.max().0,
            ..Lane::default()
        };
        match rollup.values() {
            Values::Exact(values) => lane.exact.clone_from(values),
            Values::Sketch(sketch) => {
                lane.has_bins = true;
                lane.zeros = sketch.zeros();
                (lane.first_key, lane.bins) = sketch.counts();
                if lane.first_key < KEYS.start || lane.first_key + lane.bins.len() as i32 > KEYS.end {
                    return None;
                }
            }
        }
        Some(lane)
    }

    /// Removes a part of the values; `None` if it is not a part. With bins, the extremes stay those of the whole.
    pub fn without(mut self, part: &Lane, config: &SketchConfig) -> Option<Lane> {
        self.count = self.count.checked_sub(part.count)?;
        self.late = self.late.checked_sub(part.late)?;
        self.extrapolated = self.extrapolated.checked_sub(part.extrapolated)?;
        self.sum = self.sum.checked_sub(part.sum)?;
        if !self.has_bins {
            for value in &part.exact {
                let place = self.exact.iter().position(|own| own == value)?;
                self.exact.remove(place);
            }
            self.min = *self.exact.iter().min()?;
            self.max = *self.exact.iter().max()?;
            return Some(self);
        }
        let exact = part.exact.iter().map(|value| (config.bin(ResponseTime(*value)), 1));
        for (key, count) in exact.chain(part.filled_bins()) {
            let bin = self.bin(key);
            *bin = bin.checked_sub(count)?;
        }
        Some(self)
    }

    /// Returns a rollup without outcomes.
    pub fn to_rollup(&self) -> Rollup {
        let values = if self.has_bins {
            Values::Sketch(Sketch::of_counts(self.zeros, self.first_key, &self.bins))
        } else {
            let mut values = self.exact.clone();
            values.sort_unstable();
            Values::Exact(values)
        };
        let extremes = (ResponseTime(self.min), ResponseTime(self.max));
        Rollup::of_numbers([self.count, self.late, self.extrapolated], self.sum, extremes, values)
    }

    /// Adds the first sample, and those after it that have the same tag. Returns their number.
    #[inline(always)]
    pub fn add_alike(&mut self, samples: &[Sample], config: &SketchConfig) -> usize {
        let first = samples[0];
        let values = samples.iter().take_while(|sample| sample.tag == first.tag).map(|sample| sample.value);
        if !self.has_bins
            && self.count + values.clone().take(EXACT_VALUES_MAX + 1).count() as u64 > EXACT_VALUES_MAX as u64
        {
            self.convert_to_bins(config);
        }
        // One pass does everything, because the end of each loop over a short run is mispredicted.
        let (mut count, mut sum) = (0, self.sum);
        let (mut min, mut max) = (if self.count == 0 { u64::MAX } else { self.min }, self.max);
        for value in values {
            count += 1;
            sum += u128::from(value);
            min = min.min(value);
            max = max.max(value);
            self.add_value(value, config);
        }
        (self.sum, self.min, self.max) = (sum, min, max);
        self.count = self.count.wrapping_add(count as u64);
        self.late += if first.is_late() { count as u64 } else { 0 };
        count
    }

    pub fn merge(&mut self, other: &Lane, config: &SketchConfig) {
        if other.count == 0 {
            return;
        }
        self.make_room(other.count, config);
        self.late = self.late.wrapping_add(other.late);
        self.extrapolated = self.extrapolated.wrapping_add(other.extrapolated);
        self.sum = self.sum.wrapping_add(other.sum);
        self.min = self.min.min(other.min);
        self.max = self.max.max(other.max);
        if !other.has_bins {
            return other.exact.iter().for_each(|value| self.add_value(*value, config));
        }
        self.convert_to_bins(config);
        self.zeros = self.zeros.wrapping_add(other.zeros);
        let (first_key, counts) = other.trimmed_bins();
        if !counts.is_empty() {
            self.cover(first_key..first_key + counts.len() as i32);
            let own = &mut self.bins[(first_key - self.first_key) as usize..];
            own.iter_mut().zip(counts).for_each(|(own, count)| *own = own.wrapping_add(*count));
        }
    }

    /// Returns the bins from the first to the last one with values, and the key of the first.
    pub fn trimmed_bins(&self) -> (i32, &[u64]) {
        let start = self.bins.iter().position(|count| *count > 0).unwrap_or(0);
        let end = self.bins.iter().rposition(|count| *count > 0).map_or(0, |last| last + 1);
        (self.first_key + start as i32, &self.bins[start..end])
    }

    /// Returns the bins that have values, with their counts. The key of zeros is `None`.
    pub fn filled_bins(&self) -> impl Iterator<Item = (Option<i32>, u64)> {
        let bins = (self.first_key..).map(Some).zip(self.bins.iter().copied());
        std::iter::once((None, self.zeros)).chain(bins).filter(|(_, count)| *count > 0)
    }

    pub fn clear(&mut self) {
        self.exact.clear();
        self.bins.clear();
        *self =
            Lane { exact: std::mem::take(&mut self.exact), bins: std::mem::take(&mut self.bins), ..Lane::default() };
    }

    /// Returns whether the numbers agree with each other.
    pub fn is_valid(&self) -> bool {
        let values = match self.has_bins {
            true => self.bins.iter().fold(u128::from(self.zeros), |sum, count| sum + u128::from(*count)),
            false => self.exact.len().min(EXACT_VALUES_MAX) as u128,
        };
        let sums = u128::from(self.min) * u128::from(self.count)..=u128::from(self.max) * u128::from(self.count);
        values == u128::from(self.count)
            && self.late <= self.count
            && self.extrapolated < self.count.max(1)
            && self.max <= ResponseTime::MAX.0
            && sums.contains(&self.sum)
    }

    /// Counts values that are about to be added.
    #[inline]
    fn make_room(&mut self, count: u64, config: &SketchConfig) {
        if self.count == 0 {
            self.min = u64::MAX;
        }
        self.count = self.count.wrapping_add(count);
        if !self.has_bins && self.count > EXACT_VALUES_MAX as u64 {
            self.convert_to_bins(config);
        }
    }

    #[inline(always)]
    fn add_value(&mut self, value: u64, config: &SketchConfig) {
        if self.has_bins {
            *self.bin(config.bin(ResponseTime(value))) += 1;
        } else {
            self.exact.push(value);
        }
    }

    fn convert_to_bins(&mut self, config: &SketchConfig) {
        self.has_bins = true;
        while let Some(value) = self.exact.pop() {
            self.add_value(value, config);
        }
    }

    #[inline(always)]
    fn bin(&mut self, key: Option<i32>) -> &mut u64 {
        let Some(key) = key else { return &mut self.zeros };
        // A key below the first one becomes a large index.
        if (key - self.first_key).cast_unsigned() as usize >= self.bins.len() {
            self.cover(key - SPARE_BINS..key + SPARE_BINS);
        }
        &mut self.bins[(key - self.first_key) as usize]
    }

    /// Adds empty bins, so that each of these keys has one.
    #[inline(never)]
    fn cover(&mut self, keys: Range<i32>) {
        if self.bins.is_empty() {
            self.first_key = keys.start;
        }
        if keys.start < self.first_key {
            self.bins.splice(..0, std::iter::repeat_n(0, (self.first_key - keys.start) as usize));
            self.first_key = keys.start;
        }
        let width = usize::try_from(keys.end - self.first_key).unwrap_or(0);
        self.bins.resize(width.max(self.bins.len()), 0);
    }
}
