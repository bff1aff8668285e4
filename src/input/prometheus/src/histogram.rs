//! One form for classic histograms, native ones and those of VictoriaMetrics, and how their series are put together. Pure.

use std::collections::BTreeMap;
use std::sync::Arc;

/// Where a bucket begins and ends, in the unit of its metric. Either can be infinite.
pub type Edges = (f64, f64);

/// The values of a series by their time in ms.
pub type Values = BTreeMap<u64, f64>;

/// The requests of a series since its process began.
///
/// Invariants: the buckets ascend and do not overlap, and each has a count.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Histogram {
    /// The samples of a series share them.
    pub edges: Arc<[Edges]>,
    pub counts: Box<[u64]>,
    /// `None` if the server keeps no `_sum`.
    pub sum: Option<f64>,
}

/// The series of one histogram.
#[derive(Default)]
pub struct Parts {
    pub sums: Values,
    pub counts: Values,
    pub up_to: Vec<(f64, Values)>,
    pub between: Vec<(Edges, Values)>,
    pub native: Vec<(u64, Histogram)>,
}

impl Histogram {
    /// Returns `None` if a count is negative, or if buckets are out of order. It shares its edges with `like` if they are equal.
    pub fn new(buckets: &[(Edges, f64)], sum: Option<f64>, like: Option<&Histogram>) -> Option<Histogram> {
        let are_valid =
            buckets.iter().all(|((low, high), count)| low <= high && (0.0..u64::MAX as f64).contains(count));
        if !are_valid || !buckets.is_sorted_by(|((_, high), _), ((low, _), _)| high <= low) {
            return None;
        }
        let own = || buckets.iter().map(|(edges, _)| *edges);
        let shared = like.map(|like| &like.edges).filter(|edges| edges.iter().copied().eq(own()));
        let counts = buckets.iter().map(|(_, count)| count.round() as u64).collect();
        Some(Histogram { edges: shared.cloned().unwrap_or_else(|| own().collect()), counts, sum })
    }

    pub fn count(&self) -> u64 {
        self.counts.iter().fold(0, |total, count| total.saturating_add(*count))
    }

    /// Returns whether it has only some of the bounds of another classic histogram.
    fn is_coarser_than(&self, other: &Histogram) -> bool {
        let has_bound = |(_, high): &Edges| other.edges.iter().any(|(_, own)| own == high);
        self.edges.len() < other.edges.len() && self.edges.iter().all(has_bound)
    }
}

impl Parts {
    /// Returns the whole histograms by their time. A scrape can have one in both forms, and the native one is finer.
    pub fn histograms(mut self) -> BTreeMap<u64, Histogram> {
        self.up_to.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        self.between.sort_by(|(one, _), (other, _)| one.0.total_cmp(&other.0));
        let is_classic = !self.up_to.is_empty();
        let times = self.up_to.last().map_or(&self.counts, |(_, values)| values).keys();
        let mut all: Vec<(u64, Histogram)> = Vec::new();
        for &time_ms in times.filter(|time_ms| self.sums.is_empty() || self.sums.contains_key(time_ms)) {
            let buckets = if is_classic { self.classic_at(time_ms) } else { self.ranges_at(time_ms) };
            let (sum, like) = (self.sums.get(&time_ms).copied(), all.last().map(|(_, last)| last));
            let histogram = buckets.and_then(|buckets| Histogram::new(&buckets, sum, like));
            all.extend(histogram.map(|histogram| (time_ms, histogram)));
        }
        // Some buckets of a scrape can be late or lost. Other buckets come with a restart, in which the count falls.
        let lacks_buckets = |place: usize| {
            let (_, own) = &all[place];
            let mut earlier =
                all[..place].iter().rev().map(|(_, other)| other).take_while(|other| other.count() <= own.count());
            let mut later =
                all[place..].iter().map(|(_, other)| other).take_while(|other| other.count() >= own.count());
            earlier.any(|other| own.is_coarser_than(other)) || later.any(|other| own.is_coarser_than(other))
        };
        let may_lack_buckets = |own: &Histogram| is_classic && own.edges.len() < self.up_to.len();
        let whole =
            all.iter().enumerate().filter(|(place, (_, own))| !(may_lack_buckets(own) && lacks_buckets(*place)));
        whole.map(|(_, sample)| sample.clone()).chain(self.native.iter().cloned()).collect()
    }

    /// A client can read the total before the buckets, so that a bound has more requests than the next one. The lower number holds.
    fn classic_at(&self, time_ms: u64) -> Option<Vec<(Edges, f64)>> {
        let mut bounds =
            Vec::from_iter(self.up_to.iter().filter_map(|(high, values)| Some((*high, *values.get(&time_ms)?))));
        let mut most = bounds.last().filter(|(high, _)| *high == f64::INFINITY)?.1;
        for (_, count) in bounds.iter_mut().rev() {
            most = most.min(*count);
            *count = most;
        }
        let before = [(f64::NEG_INFINITY, 0.0)].into_iter().chain(bounds.iter().copied());
        Some(before.zip(&bounds).map(|((low, below), (high, count))| ((low, *high), count - below)).collect())
    }

    /// Returns `None` if the buckets do not add up to the count.
    fn ranges_at(&self, time_ms: u64) -> Option<Vec<(Edges, f64)>> {
        let buckets =
            Vec::from_iter(self.between.iter().filter_map(|(edges, values)| Some((*edges, *values.get(&time_ms)?))));
        let count: f64 = buckets.iter().map(|(_, count)| count).sum();
        (!buckets.is_empty() && Some(&count) == self.counts.get(&time_ms)).then_some(buckets)
    }
}

/// Adds the samples of a copy of a series. If two replicas have scraped at the same time, the later reading has the higher value.
pub fn merge(all: &mut Values, copy: Vec<(u64, f64)>) {
    if all.is_empty() {
        *all = Values::from_iter(copy);
        return;
    }
    for (time_ms, value) in copy {
        all.entry(time_ms).and_modify(|known| *known = known.max(value)).or_insert(value);
    }
}

/// Returns the values of one bucket.
pub fn bucket<Key: PartialEq>(buckets: &mut Vec<(Key, Values)>, key: Key) -> &mut Values {
    let place = buckets.iter().position(|(known, _)| *known == key).unwrap_or_else(|| {
        buckets.push((key, Values::new()));
        buckets.len() - 1
    });
    &mut buckets[place].1
}
