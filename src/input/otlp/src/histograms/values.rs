//! Chooses a response time for each request of a histogram point. Pure.
//!
//! The count of every bucket, the extremes, the exemplars and the sum survive. Only if the sum contradicts the buckets do the buckets win.
//!
//! Within a bucket, the logarithm of the response time is linear in the log-odds of its rank, as in a log-logistic distribution. Real
//! response times are close to that, and even spacing would put far too many requests at the end of the slowest buckets.

use hourmark_model::domain::{ResponseTime, Weight};
use std::num::NonZeroU16;
use std::ops::Range;

/// The rank of an outermost edge that is not the value of a request. With 0, its log-odds would be infinite.
const EDGE_RANK: f64 = 0.02;

/// A bucket that begins at zero is filled from this part of its end on.
const FIRST_BUCKET_START: f64 = 0.1;

/// A bucket without an end is filled up to this multiple of its start, unless the sum needs more.
const OPEN_BUCKET_END: f64 = 2.0;

/// Beside a bucket without an end, the other values rise by at most this part of the way to their edges. That covers the error of the
/// interpolation, and one very slow request does not make all others look slow.
const RISE_BESIDE_OPEN_MAX: f64 = 0.2;

/// The requests of a point, as far as it tells.
///
/// Invariants: there is a bucket, the buckets ascend, none is empty, and `count` is their total.
#[derive(Debug, Clone)]
pub struct Distribution {
    pub buckets: Vec<Bucket>,
    pub count: u64,
    pub sum_ns: Option<f64>,
    /// Whether the first bucket begins at the fastest request.
    pub has_min: bool,
    /// Whether the last bucket ends at the slowest request.
    pub has_max: bool,
    /// The response time of each exemplar and its place in the point, ascending.
    pub exemplars: Vec<(u64, usize)>,
}

/// Some requests, and the least and the most that each has taken.
#[derive(Debug, Clone, Copy)]
pub struct Bucket {
    pub low_ns: u64,
    /// [`ResponseTime::MAX`] if it has no end.
    pub high_ns: u64,
    pub count: u64,
}

/// The response time of one event.
#[derive(Debug, Clone, Copy)]
pub struct Value {
    pub time: ResponseTime,
    pub weight: Weight,
    /// The place of its exemplar in the point.
    pub exemplar: Option<usize>,
}

/// A value that can still move within `low_ns..=high_ns`.
struct Draft {
    ns: f64,
    low_ns: u64,
    high_ns: u64,
    weight: NonZeroU16,
    exemplar: Option<usize>,
}

impl Distribution {
    /// Returns how many values it can have besides one for every `weight_max` requests.
    pub fn extra_values(&self) -> u64 {
        (self.buckets.len() + self.exemplars.len()) as u64 + u64::from(self.has_min) + u64::from(self.has_max)
    }

    /// Returns the values, bucket by bucket. Neighbors within a bucket are merged into values of up to `weight_max` requests.
    pub fn values(&self, weight_max: NonZeroU16) -> Vec<Value> {
        let mut drafts = self.drafts(weight_max);
        if let Some(sum_ns) = self.sum_ns.filter(|_| !cluster_base::planted::has("ignores-histogram-sum")) {
            fit_sum(&mut drafts, sum_ns);
        }
        // Carrying the errors of rounding keeps the sum.
        let mut carry = 0.0;
        let values = drafts.iter().map(|draft| {
            let weight = f64::from(draft.weight.get());
            let ns = ((draft.ns + carry / weight).round() as u64).clamp(draft.low_ns, draft.high_ns);
            carry += (draft.ns - ns as f64) * weight;
            Value { time: ResponseTime(ns), weight: Weight(draft.weight), exemplar: draft.exemplar }
        });
        let values: Vec<Value> = values.collect();
        assert_eq!(values.iter().map(|value| u64::from(value.weight.get())).sum::<u64>(), self.count);
        values
    }

    fn drafts(&self, weight_max: NonZeroU16) -> Vec<Draft> {
        let mut drafts = Vec::new();
        let mut exemplars = self.exemplars.iter().copied().peekable();
        let mut before = 0;
        for bucket in &self.buckets {
            let ranks = before..before + bucket.count;
            before = ranks.end;

            let has_max = self.has_max && ranks.end == self.count;
            let has_min = self.has_min && ranks.start == 0 && bucket.count > u64::from(has_max);
            let first = drafts.len();
            drafts.extend(has_min.then(|| Draft::fixed(bucket.low_ns, None)));
            drafts.extend(has_max.then(|| Draft::fixed(bucket.high_ns, None)));
            let extremes = first..drafts.len();
            while let Some((ns, place)) = exemplars.next_if(|(ns, _)| *ns <= bucket.high_ns) {
                let has_room = ((drafts.len() - first) as u64) < bucket.count;
                match drafts[extremes.clone()].iter_mut().find(|draft| draft.low_ns == ns && draft.exemplar.is_none()) {
                    Some(extreme) => extreme.exemplar = Some(place),
                    None if has_room && ns >= bucket.low_ns => drafts.push(Draft::fixed(ns, Some(place))),
                    None => {}
                }
            }

            // The other requests share the ranks between the extremes.
            let others = bucket.count - (drafts.len() - first) as u64;
            let first_rank = (ranks.start + u64::from(has_min)) as f64;
            let rank_step = (bucket.count - extremes.len() as u64) as f64 / others as f64;
            let value_at = self.curve(bucket, ranks);
            for done in (0..others).step_by(weight_max.get().into()) {
                let weight =
                    NonZeroU16::new((others - done).min(weight_max.get().into()) as u16).expect("some are left");
                let ns = value_at(first_rank + (done as f64 + f64::from(weight.get()) / 2.0) * rank_step);
                drafts.push(Draft { ns, low_ns: bucket.low_ns, high_ns: bucket.high_ns, weight, exemplar: None });
            }
        }
        drafts
    }

    /// Returns the response time of each rank in a bucket. The fastest request has the rank 0.5.
    fn curve(&self, bucket: &Bucket, ranks: Range<u64>) -> impl Fn(f64) -> f64 + use<> {
        let count = self.count as f64;
        let log_odds = move |rank: f64| (rank / (count - rank)).ln();
        let outermost = |is_known: bool| if is_known { 0.5 } else { EDGE_RANK };
        let start = log_odds((ranks.start as f64).max(outermost(self.has_min)));
        let end = log_odds((ranks.end as f64).min(count - outermost(self.has_max)));

        let [low, high] = [bucket.low_ns as f64, bucket.high_ns as f64];
        let to = if bucket.high_ns == ResponseTime::MAX.0 { high.min(low * OPEN_BUCKET_END) } else { high };
        let from = if bucket.low_ns <= 1 { to * FIRST_BUCKET_START } else { low };
        let slope = if from > 0.0 && end > start { (to / from).ln() / (end - start) } else { 0.0 };
        move |rank| (from * (slope * (log_odds(rank) - start)).exp()).clamp(low, high)
    }
}

impl Draft {
    fn fixed(ns: u64, exemplar: Option<usize>) -> Draft {
        Draft { ns: ns as f64, low_ns: ns, high_ns: ns, weight: NonZeroU16::MIN, exemplar }
    }

    fn is_open(&self) -> bool {
        self.high_ns == ResponseTime::MAX.0 && self.low_ns < self.high_ns
    }
}

/// Moves all values the same part of the way to an edge of their buckets, until they have this sum.
fn fit_sum(drafts: &mut [Draft], sum_ns: f64) {
    if total(drafts, |draft| draft.ns) > sum_ns {
        return move_toward(drafts, sum_ns, 1.0, |draft| draft.low_ns as f64);
    }
    let part_max = if drafts.iter().any(Draft::is_open) { RISE_BESIDE_OPEN_MAX } else { 1.0 };
    move_toward(drafts, sum_ns, part_max, |draft| if draft.is_open() { draft.ns } else { draft.high_ns as f64 });
    move_toward(drafts, sum_ns, 1.0, |draft| if draft.is_open() { draft.high_ns as f64 } else { draft.ns });
}

fn move_toward(drafts: &mut [Draft], sum_ns: f64, part_max: f64, target: impl Fn(&Draft) -> f64) {
    let room = total(drafts, |draft| target(draft) - draft.ns);
    if room != 0.0 {
        let part = ((sum_ns - total(drafts, |draft| draft.ns)) / room).clamp(0.0, part_max);
        drafts.iter_mut().for_each(|draft| draft.ns += part * (target(draft) - draft.ns));
    }
}

fn total(drafts: &[Draft], of: impl Fn(&Draft) -> f64) -> f64 {
    drafts.iter().map(|draft| f64::from(draft.weight.get()) * of(draft)).sum()
}
