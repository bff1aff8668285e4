//! One form for classic histograms, native ones and those of VictoriaMetrics, and their subtraction. Pure.

use std::sync::Arc;

/// Where a bucket begins and ends, in the unit of its metric. Either can be infinite.
pub type Edges = (f64, f64);

/// Some requests.
///
/// Invariants: the buckets ascend and do not overlap, and each has a count.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Histogram {
    /// The samples of a series share them.
    pub edges: Arc<[Edges]>,
    pub counts: Box<[u64]>,
    pub sum: f64,
}

impl Histogram {
    /// Returns `None` if a count is negative, or if buckets are out of order. It shares its edges with `like` if they are equal.
    pub fn new(buckets: &[(Edges, f64)], sum: f64, like: Option<&Histogram>) -> Option<Histogram> {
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

    /// Returns the requests that `old` lacks; `None` if a bucket has fallen. Buckets that overlap are merged, so the edges may differ.
    pub fn minus(&self, old: &Histogram) -> Option<Histogram> {
        let sum = (self.sum - old.sum).max(0.0);
        if self.edges == old.edges {
            let counts = self.counts.iter().zip(&old.counts).map(|(new, old)| new.checked_sub(*old));
            return Some(Histogram { edges: self.edges.clone(), counts: counts.collect::<Option<_>>()?, sum });
        }
        let mut all = Vec::from_iter(self.buckets().chain(old.buckets().map(|(edges, count)| (edges, -count))));
        all.sort_by(|(one, _), (other, _)| one.0.total_cmp(&other.0).then(one.1.total_cmp(&other.1)));
        let mut merged: Vec<(Edges, f64)> = Vec::new();
        for (edges @ (low, high), count) in all {
            match merged.last_mut().filter(|(last, _)| low < last.1 || *last == edges) {
                Some((last, total)) => {
                    last.1 = last.1.max(high);
                    *total += count;
                }
                None => merged.push((edges, count)),
            }
        }
        Histogram::new(&merged, sum, None)
    }

    /// Returns the memory that it does not share.
    pub fn heap_bytes(&self) -> usize {
        size_of_val(&*self.counts) + size_of_val(&*self.edges) / Arc::strong_count(&self.edges)
    }

    fn buckets(&self) -> impl Iterator<Item = (Edges, f64)> {
        self.edges.iter().zip(&self.counts).map(|(edges, count)| (*edges, *count as f64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(buckets: &[(Edges, f64)]) -> Histogram {
        Histogram::new(buckets, 0.0, None).unwrap()
    }

    #[test]
    fn a_native_histogram_can_gain_buckets_and_become_coarser() {
        let old = of(&[((0.0, 0.0), 1.0), ((1.0, 2.0), 3.0), ((2.0, 4.0), 4.0)]);
        let new = of(&[((0.0, 0.0), 1.0), ((1.0, 4.0), 9.0), ((16.0, 64.0), 1.0)]);
        assert_eq!(new.minus(&old), Some(of(&[((0.0, 0.0), 0.0), ((1.0, 4.0), 2.0), ((16.0, 64.0), 1.0)])));
        assert_eq!(old.minus(&new), None);
    }

    #[test]
    fn a_bucket_that_has_fallen_is_noticed_although_the_total_has_risen() {
        assert_eq!(
            of(&[((0.0, 1.0), 1.0), ((1.0, 2.0), 9.0)]).minus(&of(&[((0.0, 1.0), 2.0), ((1.0, 2.0), 0.0)])),
            None
        );
    }
}
