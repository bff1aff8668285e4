//! A histogram and its points as the decoders report them, and the checks that turn a point into a [`Distribution`].

use super::flaw::Flaw;
use super::values::{Bucket, Distribution};
use hourmark_model::domain::{BucketBounds, EventTime, MS_PER_HOUR, Minute, NS_PER_MS, ResponseTime};
use std::borrow::Cow;
use std::ops::{Range, RangeInclusive};

/// SDKs use at most 160 buckets by default, and Micrometer 276.
pub const BUCKETS_MAX: usize = 16_384;

/// Further attributes and exemplars of a point are ignored.
pub const LIST_MAX: usize = 256;

/// More than a million requests a second, for one route and status of one process.
pub const REQUESTS_MAX: u64 = 100_000_000;

/// A Collector forgets a series after an hour without a scrape, and then sends its whole history again in one longer point.
const INTERVAL_NS_MAX: u64 = MS_PER_HOUR * NS_PER_MS;

/// The scales that OpenTelemetry's SDKs may use.
const SCALES: RangeInclusive<i32> = -10..=20;

/// A sender that reads its counters one after the other can miss the requests in flight. This many are tolerated, or a tenth.
pub const RACING_REQUESTS_MAX: u64 = 16;

/// The relative error that converting a unit or an index may add to the edge of a bucket.
const EDGE_SLACK: f64 = 1e-9;

/// Micrometer puts all values below a timer's minimum, by default 1 ms, among the zeros, and does not always send that threshold.
const UNSTATED_ZERO_NS_MAX: f64 = 1e6;

/// The flag of a point that only marks its series as stale.
const NO_RECORDED_VALUE: u64 = 1;

/// A time in March 1973. Any present time in seconds, milliseconds or microseconds is a smaller number.
const TIME_NS_MIN: u64 = 100_000_000_000_000_000;

/// The relative error that a sender's floating-point additions may leave in a sum.
const SUM_SLACK: f64 = 1e-6;

const NS_MAX: f64 = ResponseTime::MAX.0 as f64;

/// A part of a body that has not been decoded.
#[derive(Clone, Copy)]
pub enum Encoded<'a> {
    Protobuf(&'a [u8]),
    Json(&'a str),
}

/// A metric that is a histogram, or a summary in place of one.
#[derive(Clone)]
pub struct Histogram<'a> {
    /// Identifies the instrumentation within its resource.
    pub scope: &'a [u8],
    pub name: Cow<'a, str>,
    pub unit: Cow<'a, str>,
    pub is_delta: bool,
    pub is_exponential: bool,
    pub is_summary: bool,
    /// Whether it is a [second metric](Flaw::SecondMetric) of its resource.
    pub is_ambiguous: bool,
    pub points: Encoded<'a>,
}

/// The fields of a `HistogramDataPoint` or an `ExponentialHistogramDataPoint`. Response times are in the unit of the metric.
#[derive(Debug, Default, Clone)]
pub struct Point<'a> {
    pub attributes: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    pub start_ns: u64,
    pub end_ns: u64,
    pub flags: u64,
    pub count: u64,
    pub sum: Option<f64>,
    pub min: Option<f64>,
    pub max: Option<f64>,
    /// One more than [`BUCKETS_MAX`] stands for any larger number.
    pub counts: Vec<u64>,
    /// The explicit bounds.
    pub bounds: Vec<f64>,
    pub exponential: Option<Exponential>,
    /// Where each bucket begins and ends, if it has only some buckets, as a native histogram of Prometheus does.
    pub sparse: &'a [(f64, f64)],
    /// Whether a negative bucket of an exponential point has requests.
    pub has_negatives: bool,
    pub exemplars: Vec<Exemplar<'a>>,
}

/// The count at place `i` has the values above `2 ^ ((offset + i) / 2 ^ scale)`, up to where the next one begins.
#[derive(Debug, Default, Clone, Copy)]
pub struct Exponential {
    pub scale: i32,
    pub offset: i32,
    pub zero_count: u64,
    pub zero_threshold: f64,
}

/// One of the requests of a point.
#[derive(Debug, Default, Clone)]
pub struct Exemplar<'a> {
    pub value: Option<f64>,
    pub time_ns: u64,
    /// As the encoding writes it.
    pub trace_id: Cow<'a, [u8]>,
}

impl<'a> Point<'a> {
    pub fn is_empty(&self) -> bool {
        self.flags & NO_RECORDED_VALUE != 0 || (self.count == 0 && self.counts.iter().all(|count| *count == 0))
    }

    /// Returns whether it says when its requests have happened.
    pub fn has_time(&self) -> bool {
        self.end_ns >= TIME_NS_MIN
    }

    /// Returns how many requests it has at most, even if its numbers contradict each other.
    pub fn requests_max(&self) -> u64 {
        self.counts.iter().fold(0u64, |sum, count| sum.saturating_add(*count)).max(self.count)
    }

    /// Returns the minutes that its requests may be in.
    pub fn minutes(&self) -> Range<Minute> {
        let [start, end] = [self.start_ns, self.end_ns].map(|ns| Minute::at(EventTime(ns / NS_PER_MS)));
        start..Minute(end.0.saturating_add(1))
    }

    /// Checks a delta point that is not empty. Returns its requests, and how coarse its buckets are. The cost does not depend on its count.
    pub fn distribution(&self, unit_ns: f64) -> Result<(Distribution, BucketBounds), Flaw> {
        if self.start_ns == 0 {
            return Err(Flaw::NoStartTime);
        }
        if self.end_ns.saturating_sub(self.start_ns) > INTERVAL_NS_MAX {
            return Err(Flaw::LongInterval);
        }
        self.new_requests(unit_ns)
    }

    /// Returns the upper edge and the requests of each bucket. A point without usable buckets has a single one.
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let counts = self.counts.iter().copied();
        match self.exponential {
            _ if !self.has_buckets() => vec![(f64::INFINITY, self.requests_max())],
            None => self.bounds.iter().copied().chain([f64::INFINITY]).zip(counts).collect(),
            Some(Exponential { scale, offset, zero_count, zero_threshold }) => {
                let ends = (i64::from(offset) + 1..).map(|index| (index as f64 * (-f64::from(scale)).exp2()).exp2());
                [(zero_threshold, zero_count)].into_iter().chain(ends.zip(counts)).collect()
            }
        }
    }

    /// Returns a delta of a cumulative point, with these requests in its [buckets](Point::buckets). Its extremes are unknown.
    pub fn with_requests(mut self, counts: &[u64], sum: Option<f64>, times_ns: Range<u64>) -> Point<'a> {
        let has_buckets = self.has_buckets();
        match (&mut self.exponential, counts) {
            _ if !has_buckets => {}
            (Some(layout), [zeros, others @ ..]) => (layout.zero_count, self.counts) = (*zeros, others.to_vec()),
            _ => self.counts = counts.to_vec(),
        }
        let count = counts.iter().fold(0, |total: u64, count| total.saturating_add(*count));
        // A minimum of 0 says that the zeros of an exponential point are exact.
        let min = self.min.filter(|min| *min == 0.0 && self.exponential.is_some());
        Point { start_ns: times_ns.start, end_ns: times_ns.end, count, sum, min, max: None, ..self }
    }

    /// Like [`Point::distribution`] for requests that are proven to be new, however long their interval is.
    pub fn new_requests(&self, unit_ns: f64) -> Result<(Distribution, BucketBounds), Flaw> {
        if self.count > REQUESTS_MAX { Err(Flaw::TooLarge) } else { self.all_requests(unit_ns) }
    }

    /// Like [`Point::distribution`] for any number of requests, as a cumulative point has them.
    pub fn all_requests(&self, unit_ns: f64) -> Result<(Distribution, BucketBounds), Flaw> {
        if self.counts.len().max(self.bounds.len()) > BUCKETS_MAX {
            return Err(Flaw::TooLarge);
        }
        if self.has_negatives {
            return Err(Flaw::Negative);
        }
        let (mut buckets, bounds) = match self.exponential {
            Some(exponential) => self.exponential_buckets(exponential, unit_ns)?,
            None if self.sparse.is_empty() => self.explicit_buckets(unit_ns)?,
            None => self.sparse_buckets(unit_ns)?,
        };
        let count = buckets.iter().fold(0u64, |count, bucket| count.saturating_add(bucket.count));
        let sum_ns = self.sum.map(|sum| sum * unit_ns);
        let is_consistent = count > 0
            && count.abs_diff(self.count) <= RACING_REQUESTS_MAX.max(self.count / 10)
            && sum_ns.is_none_or(|sum| (0.0..=count as f64 * NS_MAX).contains(&sum))
            && self.start_ns <= self.end_ns;
        if !is_consistent {
            return Err(Flaw::Invalid);
        }

        // Micrometer's maximum can be that of an earlier interval, so an extreme counts only within its bucket.
        let last = buckets.len() - 1;
        let max_ns = self.max.and_then(|max| within(&buckets[last], max * unit_ns));
        buckets[last].high_ns = max_ns.unwrap_or(buckets[last].high_ns);
        // Nothing would bound the slowest requests.
        if buckets[last].high_ns == ResponseTime::MAX.0 && max_ns.is_none() && sum_ns.is_none() {
            return Err(Flaw::Invalid);
        }
        let min_ns = self.min.and_then(|min| within(&buckets[0], min * unit_ns));
        buckets[0].low_ns = min_ns.unwrap_or(buckets[0].low_ns);

        // A Collector repeats the exemplars of earlier scrapes.
        let is_current = |exemplar: &Exemplar<'_>| (self.start_ns..=self.end_ns).contains(&exemplar.time_ns);
        let current = self.exemplars.iter().enumerate().filter(|(_, exemplar)| is_current(exemplar));
        let mut exemplars: Vec<_> =
            current.filter_map(|(place, exemplar)| Some((rounded(exemplar.value? * unit_ns)?, place))).collect();
        exemplars.sort_unstable();

        let bounds = if max_ns.is_some() { bounds } else { bounds.without_max() };
        let [has_min, has_max] = [min_ns, max_ns].map(|extreme| extreme.is_some());
        let distribution = Distribution { buckets, count, sum_ns, has_min, has_max, exemplars };
        let bounds = bounds.with_lack_of_min(!has_min).with_lack_of_sum(!keeps_sum(&distribution));
        Ok((distribution, bounds))
    }

    fn has_buckets(&self) -> bool {
        let is_filled = self.counts.iter().any(|count| *count > 0);
        match self.exponential {
            Some(layout) => is_filled || layout.zero_count > 0,
            None => is_filled && (self.counts.len() == self.bounds.len() + 1 || !self.sparse.is_empty()),
        }
    }

    fn explicit_buckets(&self, unit_ns: f64) -> Result<(Vec<Bucket>, BucketBounds), Flaw> {
        let ends: Vec<f64> = self.bounds.iter().map(|bound| bound * unit_ns).collect();
        let positive: Vec<f64> = ends.iter().copied().filter(|end| *end > 0.0 && end.is_finite()).collect();
        let (first, last) = positive.first().zip(positive.last()).ok_or(Flaw::NoBuckets)?;
        if self.counts.len() != ends.len() + 1 || !ends.is_sorted_by(|one, next| one < next) {
            return Err(Flaw::Invalid);
        }
        let width = positive.windows(2).map(|pair| pair[1] / pair[0]).fold(1.0, f64::max);
        let bounds = BucketBounds::new(width, as_ms(*first), as_ms(*last)).ok_or(Flaw::TooWide)?;
        let bounds = bounds.with_edges_ns(Some(positive.iter().map(|end| end.round() as u64)));
        let start_of = |place: usize| place.checked_sub(1).map_or(f64::NEG_INFINITY, |before| ends[before]);
        let filled = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        let buckets =
            filled.map(|(place, count)| bucket(start_of(place), ends.get(place).copied().unwrap_or(NS_MAX), *count));
        Ok((buckets.collect::<Result<_, _>>()?, bounds))
    }

    /// The buckets that it lacks have no requests, so the bounds need to hold only for the others.
    fn sparse_buckets(&self, unit_ns: f64) -> Result<(Vec<Bucket>, BucketBounds), Flaw> {
        let (mut width, mut floor_ns, mut ceiling_ns) = (1.0f64, 0.0f64, f64::INFINITY);
        let mut buckets = Vec::new();
        for (&(low, high), &count) in self.sparse.iter().zip(&self.counts).filter(|(_, count)| **count > 0) {
            let [start_ns, end_ns] = [low * unit_ns, high * unit_ns];
            match (start_ns > 0.0, end_ns.is_finite()) {
                _ if end_ns < 0.0 => return Err(Flaw::Negative),
                (true, true) => width = width.max(end_ns / start_ns),
                (true, false) => ceiling_ns = start_ns,
                (false, true) => floor_ns = end_ns,
                (false, false) => return Err(Flaw::NoBuckets),
            }
            buckets.push(bucket(start_ns, end_ns, count)?);
        }
        Ok((buckets, BucketBounds::new(width, as_ms(floor_ns), as_ms(ceiling_ns)).ok_or(Flaw::TooWide)?))
    }

    fn exponential_buckets(&self, layout: Exponential, unit_ns: f64) -> Result<(Vec<Bucket>, BucketBounds), Flaw> {
        let zero_ns = layout.zero_threshold * unit_ns;
        if !SCALES.contains(&layout.scale) || !(0.0..=NS_MAX).contains(&zero_ns) {
            return Err(Flaw::Invalid);
        }
        let step = f64::from(-layout.scale).exp2();
        let start_of = |place: usize| ((f64::from(layout.offset) + place as f64) * step).exp2() * unit_ns;
        let zero_ns = if zero_ns == 0.0 && layout.zero_count > 0 && self.min != Some(0.0) {
            let first_filled = self.counts.iter().position(|count| *count > 0);
            first_filled.map_or(f64::INFINITY, start_of).min(UNSTATED_ZERO_NS_MAX)
        } else {
            zero_ns
        };
        let bounds = BucketBounds::new(step.exp2(), as_ms(zero_ns), f64::INFINITY).ok_or(Flaw::TooWide)?;
        let zeros = (layout.zero_count > 0).then(|| bucket(f64::NEG_INFINITY, zero_ns, layout.zero_count));
        let filled = self.counts.iter().enumerate().filter(|(_, count)| **count > 0);
        let others = filled.map(|(place, count)| bucket(start_of(place).max(zero_ns), start_of(place + 1), *count));
        Ok((zeros.into_iter().chain(others).collect::<Result<_, _>>()?, bounds))
    }
}

/// Returns whether there is a sum, and whether requests within the buckets can have it.
fn keeps_sum(distribution: &Distribution) -> bool {
    let Distribution { buckets, count, sum_ns: Some(sum_ns), has_min, has_max, .. } = distribution else {
        return false;
    };
    let (mut least, mut most) = (0.0, 0.0);
    for (place, bucket) in buckets.iter().enumerate() {
        let [low, high] = [bucket.low_ns as f64, bucket.high_ns as f64];
        let at_low = u64::from(*has_min && place == 0);
        let at_high = u64::from(*has_max && place == buckets.len() - 1);
        least += low * (bucket.count - at_high) as f64 + high * at_high as f64;
        most += high * (bucket.count - at_low) as f64 + low * at_low as f64;
    }
    // Each edge is rounded to a nanosecond.
    let slack = sum_ns * SUM_SLACK + 2.0 * *count as f64;
    (least - slack..=most + slack).contains(sum_ns)
}

/// Returns the bucket of the whole nanoseconds above `start_ns`, up to `end_ns`.
fn bucket(start_ns: f64, end_ns: f64, count: u64) -> Result<Bucket, Flaw> {
    if end_ns < 0.0 || start_ns >= NS_MAX {
        return Err(Flaw::Invalid);
    }
    let high_ns = end_ns.min(NS_MAX).round() as u64;
    let low_ns = if start_ns < 0.0 { 0 } else { start_ns.round() as u64 + 1 };
    Ok(Bucket { low_ns: low_ns.min(high_ns), high_ns, count })
}

/// Returns a response time if it lies in a bucket, apart from rounding.
fn within(bucket: &Bucket, ns: f64) -> Option<u64> {
    let slack = ns * EDGE_SLACK + 2.0;
    let is_within = (bucket.low_ns as f64 - slack..=bucket.high_ns as f64 + slack).contains(&ns);
    Some(rounded(ns).filter(|_| is_within)?.clamp(bucket.low_ns, bucket.high_ns))
}

fn rounded(ns: f64) -> Option<u64> {
    (0.0..=NS_MAX).contains(&ns).then(|| ns.round() as u64)
}

fn as_ms(ns: f64) -> f64 {
    ns / NS_PER_MS as f64
}
