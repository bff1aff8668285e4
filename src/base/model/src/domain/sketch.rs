//! Estimates of quantiles: a DDSketch (Masson, Rim, Lee, "DDSketch: a fast and fully-mergeable quantile sketch with
//! relative-error guarantees", VLDB 2019), by the crate `sketches-ddsketch`.
//!
//! The crate maps values to bins and computes quantiles. The counts of the bins are kept here, as whole numbers, so that a sketch
//! does not depend on the order of its values and replicas are identical. (The crate's own sketch has a floating-point sum, which
//! does.)

use super::counts::Counts;
use super::{Below, ResponseTime};
use cluster_base::environment::lock;
use sketches_ddsketch::{Config, DDSketch};
use std::sync::{Arc, Mutex};

/// The default relative accuracy of a cluster: 1 %.
pub const RELATIVE_ACCURACY_DEFAULT: f64 = 0.01;

/// Bins that the crate keeps at most; beyond them it would merge some. At 1 % the range of response times, 1 ns to 1e11 ms, takes
/// 1,957.
pub const BINS_MAX: u32 = 2048;

/// Keys accepted from outside lie within this distance of zero, so that no bytes can make a sketch allocate much, even after a
/// merge. Real keys lie between -720 and 1,320 at the finest accuracy.
const KEY_MAX: i32 = BINS_MAX as i32;

/// The crate takes values below this, in ms, for zero. The smallest response time above zero is 1e-6 ms.
const ZERO_BELOW_MS: f64 = 1e-9;

/// How values are divided into bins. The same on all nodes of a cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub struct SketchConfig {
    relative_accuracy: f64,
    config: Config,
    table: Arc<KeyTable>,
}

/// Finds the bin of a value without a logarithm or a division for each event: a table, indexed by the leading bits of the value
/// as a double. Each cell spans less than one bin, so it holds at most one border between two bins.
#[derive(Debug)]
struct KeyTable {
    shift: u32,
    first_cell: u64,
    cells: Vec<Cell>,
}

/// Values below `border` have this `key`, the others the next one.
#[derive(Debug, Clone, Copy)]
struct Cell {
    /// In ns.
    border: u64,
    key: i32,
}

impl SketchConfig {
    /// The finest accuracy at which all response times fit into [`BINS_MAX`] bins.
    pub const RELATIVE_ACCURACY_MIN: f64 = 0.0096;
    /// The coarsest accuracy that makes sense.
    pub const RELATIVE_ACCURACY_MAX: f64 = 0.2;

    /// A configuration with this accuracy; `None` if it is outside of
    /// [`SketchConfig::RELATIVE_ACCURACY_MIN`]..=[`SketchConfig::RELATIVE_ACCURACY_MAX`].
    pub fn new(relative_accuracy: f64) -> Option<SketchConfig> {
        let allowed = SketchConfig::RELATIVE_ACCURACY_MIN..=SketchConfig::RELATIVE_ACCURACY_MAX;
        if !allowed.contains(&relative_accuracy) {
            return None;
        }
        let config = Config::new(relative_accuracy, BINS_MAX, ZERO_BELOW_MS);
        Some(SketchConfig { relative_accuracy, config, table: KeyTable::of(relative_accuracy, &config) })
    }

    /// The relative accuracy.
    pub fn relative_accuracy(&self) -> f64 {
        self.relative_accuracy
    }

    /// The key of the bin that a value falls into; `None` for zero, which has none.
    #[inline]
    pub fn bin(&self, value: ResponseTime) -> Option<i32> {
        (value.0 > 0).then(|| self.key(value))
    }

    /// The key of the bin of a value above zero. Always the same as the crate's.
    #[inline]
    fn key(&self, value: ResponseTime) -> i32 {
        let cell = self.table.cells[self.table.cell_of(value.0)];
        cell.key + i32::from(value.0 >= cell.border)
    }
}

/// Returns the value that stands for all values in a [bin](SketchConfig::bin).
pub fn value_of_bin(bin: Option<i32>, config: &SketchConfig) -> ResponseTime {
    ResponseTime(bin.map_or(0, |key| (config.config.value(key) * super::NS_PER_MS as f64).round() as u64))
}

impl Default for SketchConfig {
    fn default() -> Self {
        SketchConfig::new(RELATIVE_ACCURACY_DEFAULT).expect("the default lies in the allowed range")
    }
}

impl PartialEq for SketchConfig {
    fn eq(&self, other: &Self) -> bool {
        self.relative_accuracy == other.relative_accuracy
    }
}

/// The table that was built last, with its accuracy. Building one takes milliseconds, and a process asks for the same one many
/// times.
static LAST_TABLE: Mutex<Option<(f64, Arc<KeyTable>)>> = Mutex::new(None);

impl KeyTable {
    fn of(relative_accuracy: f64, config: &Config) -> Arc<KeyTable> {
        let mut last = lock(&LAST_TABLE);
        match &*last {
            Some((known, table)) if *known == relative_accuracy => table.clone(),
            _ => {
                let table = Arc::new(KeyTable::new(config));
                *last = Some((relative_accuracy, table.clone()));
                table
            }
        }
    }

    fn new(config: &Config) -> KeyTable {
        // A cell spans at most 2^-bits of its value, and a bin gamma - 1 of it.
        let bits = (-(config.gamma - 1.0).log2()).ceil() as u32 + 1;
        let shift = 52 - bits;
        let first_cell = 1f64.to_bits() >> shift;
        let mut table = KeyTable { shift, first_cell, cells: Vec::new() };
        let mut first = 1;
        while first <= ResponseTime::MAX.0 {
            let cell = table.cell_of(first);
            let end = first_where(first, ResponseTime::MAX.0 + 1, |ns| table.cell_of(ns) > cell);
            let key = |ns| config.key(ResponseTime(ns).as_ms());
            let border = first_where(first, end, |ns| key(ns) != key(first));
            // There are no integers in some cells between small numbers. They are filled, but never used.
            table.cells.resize(cell, Cell { border: u64::MAX, key: key(first) });
            table.cells.push(Cell { border, key: key(first) });
            first = end;
        }
        table
    }

    /// The cell of a value above zero, in ns. Never lower for a larger value, although the conversion rounds.
    #[inline]
    fn cell_of(&self, ns: u64) -> usize {
        // Response times are far below 2^63, and x86-64 converts only signed numbers in one instruction.
        (((ns.cast_signed() as f64).to_bits() >> self.shift) - self.first_cell) as usize
    }
}

/// The first number in `[first, end)` for which `is_behind` holds, as it must for all after it; `end` if there is none.
fn first_where(first: u64, end: u64, is_behind: impl Fn(u64) -> bool) -> u64 {
    let (mut low, mut high) = (first, end);
    while low < high {
        let middle = low + (high - low) / 2;
        if is_behind(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    low
}

/// How many values fell into each bin.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Sketch {
    zeros: u64,
    first_key: i32,
    /// Counts of the bins from `first_key` on. The first and the last are not zero.
    counts: Counts,
}

impl Sketch {
    /// A sketch of these values, ascending, in ns. Allocates once.
    pub(super) fn of(values: &[u64], config: &SketchConfig) -> Sketch {
        let mut sketch = Sketch::default();
        if let (Some(first), Some(last)) = (values.iter().find(|value| **value > 0), values.last()) {
            sketch.cover(config.key(ResponseTime(*first)), config.key(ResponseTime(*last)));
        }
        values.iter().for_each(|value| sketch.add(ResponseTime(*value), config));
        sketch
    }

    /// Returns a sketch of `count` equal values.
    pub(super) fn of_copies(value: ResponseTime, count: u64, config: &SketchConfig) -> Sketch {
        let Some(key) = config.bin(value) else { return Sketch::of_zeros(count) };
        let mut sketch = Sketch::default();
        sketch.add_to_bin(key, count);
        sketch
    }

    /// Returns a sketch with these counts from `first_key` on.
    pub(crate) fn of_counts(zeros: u64, first_key: i32, counts: &[u64]) -> Sketch {
        Sketch::of_trimmed(zeros, first_key, Counts::trimmed(counts))
    }

    fn of_trimmed(zeros: u64, untrimmed_key: i32, (start, counts): (usize, Counts)) -> Sketch {
        Sketch { zeros, first_key: if counts.is_empty() { 0 } else { untrimmed_key + start as i32 }, counts }
    }

    /// Returns the number of bins that are not empty.
    pub(crate) fn filled(&self) -> usize {
        self.counts.filled()
    }

    /// Calls `visit` with each item of [`Sketch::bins`], and is faster than iterating.
    #[inline]
    pub(crate) fn for_each_bin(&self, mut visit: impl FnMut(i32, u64)) {
        self.counts.for_each_nonzero(|place, count| visit(self.first_key + place as i32, count));
    }

    /// Returns the key of the first bin, and the counts of all bins from there to the last.
    pub(crate) fn counts(&self) -> (i32, Vec<u64>) {
        (self.first_key, self.counts.to_vec())
    }

    /// Returns the sketch of the values that are not in `part`; `None` if `part` has values that this sketch lacks.
    pub(crate) fn without(&self, part: &Sketch) -> Option<Sketch> {
        let start = if part.counts.is_empty() { 0 } else { usize::try_from(part.first_key - self.first_key).ok()? };
        let rest = self.counts.without(start, &part.counts)?;
        Some(Sketch::of_trimmed(self.zeros.checked_sub(part.zeros)?, self.first_key, rest))
    }

    /// Adds one value.
    #[inline(always)]
    pub fn add(&mut self, value: ResponseTime, config: &SketchConfig) {
        if value.0 == 0 {
            self.zeros += 1;
        } else {
            self.add_to_bin(config.key(value), 1);
        }
    }

    /// Adds a value `count` times, which must be at least once.
    pub(super) fn add_copies(&mut self, value: ResponseTime, count: u64, config: &SketchConfig) {
        match config.bin(value) {
            Some(key) => self.add_to_bin(key, count),
            None => self.zeros += count,
        }
    }

    /// Adds all values of `other`, which must be of the same configuration.
    pub fn merge(&mut self, other: &Sketch) {
        self.zeros += other.zeros;
        if !other.counts.is_empty() {
            self.cover(other.first_key, other.last_key());
            let start = usize::try_from(other.first_key - self.first_key).expect("covered");
            self.counts.add_all(start, &other.counts);
        }
    }

    /// How many values are zero.
    pub fn zeros(&self) -> u64 {
        self.zeros
    }

    /// The bins that are not empty, as (key, count), ascending.
    pub fn bins(&self) -> impl Iterator<Item = (i32, u64)> + '_ {
        let key = |place| self.first_key + i32::try_from(place).expect("keys are i32");
        self.counts.nonzero().map(move |(place, count)| (key(place), count))
    }

    /// How many bins there are from the first to the last, empty ones between them included.
    pub fn width(&self) -> usize {
        self.counts.len()
    }

    /// How many values are in it.
    pub fn count(&self) -> u64 {
        self.zeros + self.counts.iter().sum::<u64>()
    }

    /// A sketch of values that are all zero.
    pub fn of_zeros(zeros: u64) -> Sketch {
        Sketch { zeros, ..Sketch::default() }
    }

    /// A sketch from stored numbers: the count of zeros, the `first` bin as (key, count), and `others`, each as (distance of its
    /// key from the one before, count). `None` if a distance or a count is zero, the total is 2^64 or more, or a key is out of
    /// range.
    pub fn of_bins(zeros: u64, first: (i32, u64), others: impl Iterator<Item = (u64, u64)> + Clone) -> Option<Sketch> {
        let (first_key, first_count) = first;
        let (mut is_whole, mut last_place, mut most) = (first_count > 0, 0u64, first_count);
        let mut total = u128::from(zeros) + u128::from(first_count);
        // Written without a branch for each bin: reading stored hours spends most of its time here.
        others.clone().for_each(|(distance, count)| {
            is_whole &= distance > 0 && count > 0;
            last_place = last_place.saturating_add(distance);
            most = most.max(count);
            total += u128::from(count);
        });
        let last_place = i32::try_from(last_place).ok().filter(|last| *last < BINS_MAX as i32)?;
        let is_key = first_key >= -KEY_MAX && first_key <= KEY_MAX - last_place;
        if !is_whole || !is_key || total > u128::from(u64::MAX) {
            return None;
        }
        let mut place = 0;
        let places = others.map(|(distance, count)| {
            place += distance as usize;
            (place, count)
        });
        let counts = Counts::of(last_place as usize + 1, most, std::iter::once((0, first_count)).chain(places));
        Some(Sketch { zeros, first_key, counts })
    }

    /// Estimates the values of ranks (from 0, neither the first nor the last) in ms, each within the relative accuracy.
    pub(super) fn estimator(&self, config: &SketchConfig) -> impl Fn(u64) -> f64 + use<> {
        let mut sketch = DDSketch::new(config.config);
        sketch.add_with_count(0.0, self.zeros);
        for (key, count) in self.bins() {
            // A bin's estimate lies inside the bin (tested), so the crate puts it into the same one.
            sketch.add_with_count(config.config.value(key), count);
        }
        let last = (self.count() - 1) as f64;
        // The crate rounds the rank of a quantile down.
        move |rank| sketch.quantile((rank as f64 + 0.5) / last).ok().flatten().expect("the rank is one of the sketch")
    }

    /// What [`Sketch::estimator`] says, without a logarithm for each bin.
    pub(super) fn quick_estimator(&self, config: &SketchConfig) -> impl Fn(u64) -> f64 + use<> {
        let (zeros, first_key, mapping) = (self.zeros, self.first_key, config.config);
        let mut ends = self.counts.to_vec();
        ends.iter_mut().fold(zeros, |end, count| {
            *count += end;
            *count
        });
        move |rank| match ends.partition_point(|end| *end <= rank) {
            _ if rank < zeros => 0.0,
            place => mapping.value(first_key + place as i32),
        }
    }

    /// How many values are less than `limit`, which is above zero. Those in its bin are taken to be spread evenly.
    pub(super) fn below(&self, limit: ResponseTime, config: &SketchConfig) -> Below {
        let key = config.key(limit);
        let low = self.zeros + self.bins().take_while(|bin| bin.0 < key).map(|(_, count)| count).sum::<u64>();
        let begins_bin = config.bin(ResponseTime(limit.0 - 1)) != Some(key);
        let uncertain = self.bins().find(|bin| bin.0 == key && !begins_bin).map_or(0, |(_, count)| count);
        let part = (limit.as_ms().log(config.config.gamma) - f64::from(key)).clamp(0.0, 1.0);
        Below { count: low + (uncertain as f64 * part).round() as u64, low, high: low + uncertain }
    }

    /// Bytes it takes in memory.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Sketch>() + self.counts.memory_bytes()
    }

    #[inline]
    fn add_to_bin(&mut self, key: i32, count: u64) {
        // A key below the first one becomes a large index.
        let index = key.wrapping_sub(self.first_key).cast_unsigned() as usize;
        if !self.counts.add(index, count) {
            self.add_to_new_bin(key, count);
        }
    }

    #[cold]
    fn add_to_new_bin(&mut self, key: i32, count: u64) {
        self.cover(key, key);
        let index = usize::try_from(key - self.first_key).expect("covered");
        assert!(self.counts.add(index, count), "covered");
    }

    /// The key of the last bin. There must be one.
    fn last_key(&self) -> i32 {
        self.first_key + i32::try_from(self.counts.len() - 1).expect("keys are i32")
    }

    /// Adds empty bins so that all keys from `first` to `last` have one. The caller then adds to both ends.
    fn cover(&mut self, first: i32, last: i32) {
        if self.counts.is_empty() {
            self.first_key = first;
        }
        if first < self.first_key {
            let missing = usize::try_from(self.first_key - first).expect("positive");
            let width = usize::try_from(last - first).expect("ascending") + 1;
            self.counts.pad_front(missing, width);
            self.first_key = first;
        }
        let width = usize::try_from(last - self.first_key).map_or(0, |last| last + 1);
        self.counts.pad(width);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn response_time() -> impl Strategy<Value = ResponseTime> {
        (0u32..57, any::<u64>()).prop_map(|(bits, noise)| ResponseTime((noise >> (63 - bits)).min(ResponseTime::MAX.0)))
    }

    #[test]
    fn key_is_the_crates_key() {
        for accuracy in [RELATIVE_ACCURACY_DEFAULT, 0.0096, 0.05, 0.2] {
            let config = SketchConfig::new(accuracy).unwrap();
            let mut state = 1u64;
            for round in 0..400_000u64 {
                state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                let value = ResponseTime((state >> (round % 64)).clamp(1, ResponseTime::MAX.0));
                assert_eq!(config.key(value), config.config.key(value.as_ms()), "{value:?} at {accuracy}");
            }
            for key in config.config.key(1e-6)..=config.config.key(1e11) {
                for nudge in -2i64..=2 {
                    let ns = (config.config.pow_gamma(key) * 1e6).round() as i64 + nudge;
                    let value = ResponseTime((ns.max(1) as u64).min(ResponseTime::MAX.0));
                    assert_eq!(config.key(value), config.config.key(value.as_ms()), "{value:?} at {accuracy}");
                }
            }
        }
    }

    #[test]
    fn whole_range_fits_into_the_crates_bins() {
        let config = SketchConfig::new(SketchConfig::RELATIVE_ACCURACY_MIN).unwrap();
        let width = config.key(ResponseTime::MAX) - config.key(ResponseTime(1)) + 1;
        assert!(width <= BINS_MAX as i32, "{width}");
    }

    #[test]
    fn estimate_of_a_bin_lies_in_the_bin() {
        for accuracy in [RELATIVE_ACCURACY_DEFAULT, 0.0096, 0.2] {
            let config = SketchConfig::new(accuracy).unwrap().config;
            for key in config.key(1e-6)..=config.key(1e11) {
                assert_eq!(config.key(config.value(key)), key);
            }
        }
    }

    /// A sketch of bins as [`Sketch::bins`] gives them.
    fn of_bins(zeros: u64, bins: &[(i32, u64)]) -> Option<Sketch> {
        let Some(first) = bins.first() else { return Some(Sketch::of_zeros(zeros)) };
        let distance = |(before, next): (&(i32, u64), &(i32, u64))| {
            ((i64::from(next.0) - i64::from(before.0)).cast_unsigned(), next.1)
        };
        Sketch::of_bins(zeros, *first, bins.iter().zip(&bins[1..]).map(distance))
    }

    #[test]
    fn bins_of_no_sketch_are_refused() {
        for keys in [
            &[i32::MIN][..],
            &[i32::MAX],
            &[-KEY_MAX - 1],
            &[KEY_MAX + 1],
            &[-KEY_MAX, 0],
            &[2, 1],
            &[1, 1],
            &[i32::MIN, i32::MAX],
            &[1, i32::MIN, 2],
        ] {
            let bins: Vec<(i32, u64)> = keys.iter().map(|key| (*key, 1)).collect();
            assert_eq!(of_bins(0, &bins), None, "{keys:?}");
        }
        for bins in [&[(1, 0)][..], &[(1, 1), (2, 0)], &[(1, 1), (2, u64::MAX)], &[(1, 1 << 63), (2, 1 << 63)]] {
            assert_eq!(of_bins(0, bins), None, "{bins:?}");
        }
        assert_eq!(of_bins(1, &[(1, u64::MAX)]), None);
        assert!(of_bins(0, &[(-KEY_MAX, u64::MAX - 1), (-1, 1)]).is_some());
    }

    #[test]
    fn sketches_from_outside_merge_in_bounded_memory() {
        let [mut low, high] = [-KEY_MAX, KEY_MAX].map(|key| of_bins(0, &[(key, 65)]).unwrap());
        low.merge(&high);
        assert_eq!(low.bins().collect::<Vec<_>>(), [(-KEY_MAX, 65), (KEY_MAX, 65)]);
        assert!(low.memory_bytes() < 100_000, "{}", low.memory_bytes());
    }

    proptest! {
        #[test]
        fn order_and_grouping_do_not_matter(
            values in prop::collection::vec(response_time(), 0..300),
            cut in 0usize..300,
            doublings in 0u32..30,
        ) {
            let config = SketchConfig::default();
            let (mut whole, mut first, mut second) = (Sketch::default(), Sketch::default(), Sketch::default());
            values.iter().for_each(|value| whole.add(*value, &config));
            let cut = cut.min(values.len());
            values[..cut].iter().rev().for_each(|value| first.add(*value, &config));
            values[cut..].iter().for_each(|value| second.add(*value, &config));
            for _ in 0..doublings {
                [&mut whole, &mut first, &mut second].into_iter().for_each(|sketch| sketch.merge(&sketch.clone()));
            }
            second.merge(&first);
            prop_assert_eq!(&whole, &second);
            let bins: Vec<_> = whole.bins().collect();
            prop_assert_eq!(of_bins(whole.zeros(), &bins), Some(whole));
        }

        #[test]
        fn estimate_is_within_the_relative_accuracy(mut values in prop::collection::vec(response_time(), 3..300), place: prop::sample::Index) {
            let config = SketchConfig::default();
            let mut sketch = Sketch::default();
            values.iter().for_each(|value| sketch.add(*value, &config));
            values.sort_unstable();
            let rank = 1 + place.index(values.len() - 2);
            let (truth, estimate) = (values[rank].as_ms(), sketch.estimator(&config)(rank as u64));
            prop_assert!((estimate - truth).abs() <= truth * config.relative_accuracy() * (1.0 + 1e-9));
        }
    }
}
