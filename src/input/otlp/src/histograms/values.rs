//! Chooses a response time for each request of a histogram point. Pure.
//!
//! The count of every bucket, the extremes, the exemplars and the sum survive. Only if the sum contradicts the buckets do the buckets win.
//!
//! Within a bucket, the logarithm of the response time is linear in the log-odds of its rank, as in a log-logistic distribution. Real
//! response times are close to that, and even spacing would put far too many requests at the end of the slowest buckets.

use hourmark_model::domain::ResponseTime;
use std::num::{NonZeroU16, NonZeroU32};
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

/// Values keep this ratio from the edges of their bucket, unless the sum needs them there. It is a bin of the default sketch, so no bin
/// has values of both sides of an edge, and the count below an edge is exact.
const EDGE_CLEARANCE: f64 = 1.021;

/// A narrower bucket has too little room for that clearance.
const CLEARED_WIDTH_MIN: f64 = 1.1;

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

/// The response time of one or more requests.
#[derive(Debug, Clone, Copy)]
pub struct Value {
    pub time: ResponseTime,
    pub count: NonZeroU32,
    /// The place of the slice of the point's interval in which they lie; `None` for any time.
    pub slice: Option<usize>,
    /// The place of its exemplar in the point.
    pub exemplar: Option<usize>,
}

/// Requests of a bucket that get the same response time.
pub struct Group {
    /// The part of the bucket's requests that are faster than the middle of the group.
    middle: f64,
    count: NonZeroU32,
    slice: Option<usize>,
}

/// A value that can still move within `low_ns..=high_ns`.
struct Draft {
    ns: f64,
    low_ns: u64,
    high_ns: u64,
    count: NonZeroU32,
    slice: Option<usize>,
    exemplar: Option<usize>,
}

impl Distribution {
    /// Returns how many values it can have besides one for every `weight_max` requests.
    pub fn extra_values(&self) -> u64 {
        (self.buckets.len() + self.exemplars.len()) as u64 + u64::from(self.has_min) + u64::from(self.has_max)
    }

    /// Returns the values, bucket by bucket. Neighbors within a bucket are merged into values of up to `weight_max` requests.
    pub fn values(&self, weight_max: NonZeroU16) -> Vec<Value> {
        self.values_by(|_, requests, groups| groups.extend(Group::divide(requests, weight_max.get().into(), None)))
    }

    /// Returns the values, bucket by bucket. `divide` adds the groups of a bucket's requests, apart from its extremes and exemplars.
    pub fn values_by(&self, divide: impl FnMut(&Bucket, u64, &mut Vec<Group>)) -> Vec<Value> {
        let mut drafts = self.drafts(divide);
        if let Some(sum_ns) = self.sum_ns.filter(|_| !cluster_base::planted::has("ignores-histogram-sum")) {
            fit_sum(&mut drafts, sum_ns);
        }
        // Carrying the errors of rounding keeps the sum.
        let mut carry = 0.0;
        let values = drafts.iter().map(|draft| {
            let weight = f64::from(draft.count.get());
            let ns = ((draft.ns + carry / weight).round() as u64).clamp(draft.low_ns, draft.high_ns);
            carry += (draft.ns - ns as f64) * weight;
            Value { time: ResponseTime(ns), count: draft.count, slice: draft.slice, exemplar: draft.exemplar }
        });
        let values: Vec<Value> = values.collect();
        assert_eq!(values.iter().map(|value| u64::from(value.count.get())).sum::<u64>(), self.count);
        values
    }

    fn drafts(&self, mut divide: impl FnMut(&Bucket, u64, &mut Vec<Group>)) -> Vec<Draft> {
        let mut groups = Vec::new();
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
            let shared_ranks = (bucket.count - extremes.len() as u64) as f64;
            let value_at = self.curve(bucket, ranks);
            divide(bucket, others, &mut groups);
            for Group { middle, count, slice } in groups.drain(..) {
                let ns = value_at(first_rank + middle * shared_ranks);
                let draft = Draft { ns, low_ns: bucket.low_ns, high_ns: bucket.high_ns, count, slice, exemplar: None };
                let [low, high] = draft.clear_of_edges();
                drafts.push(Draft { ns: ns.clamp(low, high), ..draft });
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

impl Group {
    /// Divides requests that span a whole bucket into groups of `size`, and a smaller last one.
    pub fn divide(requests: u64, size: u64, slice: Option<usize>) -> impl Iterator<Item = Group> {
        (0..requests).step_by(size.max(1) as usize).map(move |done| {
            let count = u32::try_from((requests - done).min(size)).ok().and_then(NonZeroU32::new);
            let count = count.expect("some are left, and a point has a limit");
            Group { middle: (done as f64 + f64::from(count.get()) / 2.0) / requests as f64, count, slice }
        })
    }
}

impl Draft {
    fn fixed(ns: u64, exemplar: Option<usize>) -> Draft {
        Draft { ns: ns as f64, low_ns: ns, high_ns: ns, count: NonZeroU32::MIN, slice: None, exemplar }
    }

    /// Returns the least and the most that keeps [`EDGE_CLEARANCE`].
    fn clear_of_edges(&self) -> [f64; 2] {
        let [low, high] = [self.low_ns as f64, self.high_ns as f64];
        if high < low * CLEARED_WIDTH_MIN { [low, high] } else { [low * EDGE_CLEARANCE, high / EDGE_CLEARANCE] }
    }

    fn is_open(&self) -> bool {
        self.high_ns == ResponseTime::MAX.0 && self.low_ns < self.high_ns
    }
}

/// Moves all values the same part of the way to an edge of their buckets, until they have this sum.
fn fit_sum(drafts: &mut [Draft], sum_ns: f64) {
    if total(drafts, |draft| draft.ns) > sum_ns {
        move_toward(drafts, sum_ns, 1.0, |draft| draft.clear_of_edges()[0]);
        return move_toward(drafts, sum_ns, 1.0, |draft| draft.low_ns as f64);
    }
    if !drafts.iter().any(Draft::is_open) {
        move_toward(drafts, sum_ns, 1.0, |draft| draft.clear_of_edges()[1]);
        return move_toward(drafts, sum_ns, 1.0, |draft| draft.high_ns as f64);
    }
    let risen = |draft: &Draft| if draft.is_open() { draft.ns } else { draft.clear_of_edges()[1] };
    move_toward(drafts, sum_ns, RISE_BESIDE_OPEN_MAX, risen);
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
    drafts.iter().map(|draft| f64::from(draft.count.get()) * of(draft)).sum()
}
