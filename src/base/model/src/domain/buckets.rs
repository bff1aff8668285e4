//! How far an event that was generated from a histogram can be from the request that it stands for.
//!
//! The event and the request lie in the same bucket, which includes its end. So no edge that all histograms have in common lies between
//! them, and neither is more than the width of a bucket from the other. The tighter of these two bounds counts. Both grow with the event's
//! value, so they also hold for the value of a rank, and therefore for quantiles. They hold for a measured event too.

use super::{NS_PER_MS, ResponseTime};
use serde::{Deserialize, Serialize};
use std::num::NonZeroU16;
use std::sync::Arc;

/// The width is rounded up to this many hundredths, so that it rarely changes.
const WIDTH_STEP: f64 = 5.0;

/// A floor or a ceiling that is higher than any response time.
const UNLIMITED: u16 = u16::MAX;

/// Bounds the size of the settings, which have the edges of each period. Default buckets have 11 to 15 edges.
const EDGES_MAX: usize = 64;

/// The coarsest buckets of some histograms. It is stored with postcard, apart from its edges and what it says about the minimum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BucketBounds {
    /// The largest ratio between the edges of a bucket, apart from the first and the last one.
    width_hundredths: NonZeroU16,
    /// Values up to this one may lie in a bucket that begins at zero.
    floor_ms: u16,
    /// Values above this one may lie in a bucket without an end.
    ceiling_ms: u16,
    /// Whether the largest event may be smaller than the slowest request.
    lacks_max: bool,
    /// Whether the smallest event may differ from the fastest request.
    #[serde(skip, default = "may_lack")]
    lacks_min: bool,
    /// Whether the sum of the events may differ from that of the requests.
    #[serde(skip, default = "may_lack")]
    lacks_sum: bool,
    /// Whether outcomes have come from a counter, so that nobody knows which times belong to the failures.
    #[serde(skip)]
    mixes_outcomes: bool,
    /// Whether the events say nothing about the times of their requests. Only a query sets it.
    #[serde(skip)]
    lacks_times: bool,
    /// The times at which a bucket ends in all of the histograms, ascending, in ns. `None` before any histogram has arrived.
    #[serde(skip, default = "no_edges")]
    edges_ns: Option<Arc<[u64]>>,
}

impl BucketBounds {
    /// The largest width. A wider bucket says next to nothing about its requests.
    pub const WIDTH_MAX: f64 = 100.0;

    /// The bounds before any histogram has arrived.
    pub const NARROWEST: BucketBounds = BucketBounds {
        width_hundredths: NonZeroU16::new(100).expect("it is not zero"),
        floor_ms: 0,
        ceiling_ms: UNLIMITED,
        lacks_max: false,
        lacks_min: false,
        lacks_sum: false,
        mixes_outcomes: false,
        lacks_times: false,
        edges_ns: None,
    };

    /// Rounds outward. `ceiling_ms` is infinite if all buckets have an end. Returns `None` if the width is too large.
    pub fn new(width: f64, floor_ms: f64, ceiling_ms: f64) -> Option<BucketBounds> {
        // Bounds such as 0.025 and 0.01 are not exact as doubles.
        const SLACK: f64 = 1e-9;
        let hundredths = (width.max(1.0) * 100.0 / WIDTH_STEP - SLACK).ceil() * WIDTH_STEP;
        let bounds = BucketBounds {
            width_hundredths: NonZeroU16::new(hundredths as u16)?,
            floor_ms: (floor_ms - SLACK).ceil() as u16,
            ceiling_ms: if ceiling_ms.is_finite() {
                ((ceiling_ms + SLACK) as u16).min(UNLIMITED - 1)
            } else {
                UNLIMITED
            },
            edges_ns: no_edges(),
            ..BucketBounds::NARROWEST
        };
        (width <= BucketBounds::WIDTH_MAX).then_some(bounds)
    }

    /// Returns the bounds for a histogram with these buckets that does not report its maximum.
    pub fn without_max(self) -> BucketBounds {
        BucketBounds { lacks_max: true, ..self }
    }

    /// Returns the bounds with this result of [`BucketBounds::lacks_min`].
    pub fn with_lack_of_min(self, lacks_min: bool) -> BucketBounds {
        BucketBounds { lacks_min, ..self }
    }

    /// Returns the bounds with this result of [`BucketBounds::lacks_sum`].
    pub fn with_lack_of_sum(self, lacks_sum: bool) -> BucketBounds {
        BucketBounds { lacks_sum, ..self }
    }

    /// Returns the bounds with this result of [`BucketBounds::mixes_outcomes`].
    pub fn with_mixed_outcomes(self, mixes_outcomes: bool) -> BucketBounds {
        BucketBounds { mixes_outcomes, ..self }
    }

    /// Returns the bounds for only the successes among the events, or only the failures.
    pub fn of_one_outcome(self) -> BucketBounds {
        BucketBounds { lacks_times: self.mixes_outcomes, ..self }
    }

    /// Returns the bounds for histograms whose buckets end at these ascending times. `None` stands for no histogram yet.
    pub fn with_edges_ns(self, edges: Option<impl IntoIterator<Item = u64>>) -> BucketBounds {
        BucketBounds { edges_ns: edges.map(|edges| edges.into_iter().take(EDGES_MAX).collect()), ..self }
    }

    /// Returns what [`BucketBounds::with_edges_ns`] has set.
    pub fn edges_ns(&self) -> Option<&[u64]> {
        self.edges_ns.as_deref()
    }

    /// Returns whether a bucket ends at this time in all of the histograms. An event then lies on the same side of it as its request.
    pub fn has_edge(&self, time: ResponseTime) -> bool {
        self.edges_ns().is_some_and(|edges| edges.binary_search(&time.0).is_ok())
    }

    /// Returns the bounds that hold for the events of both.
    pub fn union(&self, other: &BucketBounds) -> BucketBounds {
        let edges_ns = match (&self.edges_ns, &other.edges_ns) {
            (Some(own), Some(others)) if own != others => {
                Some(own.iter().copied().filter(|edge| other.has_edge(ResponseTime(*edge))).collect())
            }
            (own, others) => own.as_ref().or(others.as_ref()).cloned(),
        };
        BucketBounds {
            width_hundredths: self.width_hundredths.max(other.width_hundredths),
            floor_ms: self.floor_ms.max(other.floor_ms),
            ceiling_ms: self.ceiling_ms.min(other.ceiling_ms),
            lacks_max: self.lacks_max || other.lacks_max,
            lacks_min: self.lacks_min || other.lacks_min,
            lacks_sum: self.lacks_sum || other.lacks_sum,
            mixes_outcomes: self.mixes_outcomes || other.mixes_outcomes,
            lacks_times: self.lacks_times || other.lacks_times,
            edges_ns,
        }
    }

    /// Returns the largest ratio between the edges of an inner bucket.
    pub fn width(&self) -> f64 {
        f64::from(self.width_hundredths.get()) / 100.0
    }

    /// Returns whether any of the histograms has not reported its minimum.
    pub fn lacks_min(&self) -> bool {
        self.lacks_min
    }

    /// Returns whether any of the histograms has not reported its sum.
    pub fn lacks_sum(&self) -> bool {
        self.lacks_sum
    }

    /// Returns whether any of the histograms has not reported its maximum.
    pub fn lacks_max(&self) -> bool {
        self.lacks_max
    }

    /// Returns whether any of the histograms has had the times of its successes and failures only together.
    pub fn mixes_outcomes(&self) -> bool {
        self.mixes_outcomes
    }

    /// Returns whether the events are [one outcome](BucketBounds::of_one_outcome) of such a histogram.
    pub(super) fn lacks_times(&self) -> bool {
        self.lacks_times
    }

    /// Returns the least time that the request of an event can have taken.
    pub(super) fn least_ms(&self, event_ms: f64) -> f64 {
        let by_width = self.least_by_width_ms(event_ms);
        let [edge, _] = self.edges_around(|edge| edge.as_ms() < event_ms);
        edge.map_or(by_width, |edge| by_width.max(edge.as_ms()))
    }

    /// Returns the most time that the request of an event can have taken. It may be infinite.
    pub(super) fn most_ms(&self, event_ms: f64) -> f64 {
        let by_width = self.most_by_width_ms(event_ms);
        let [_, edge] = self.edges_around(|edge| edge.as_ms() < event_ms);
        edge.map_or(by_width, |edge| by_width.min(edge.as_ms()))
    }

    /// Returns the time below which an event stands for a request that is certainly below a limit, or on an edge that is the limit.
    pub(super) fn surely_below(&self, limit: ResponseTime) -> ResponseTime {
        let by_width = ResponseTime((self.least_by_width_ms(limit.as_ms()) * NS_PER_MS as f64) as u64);
        let [edge, _] = self.edges_around(|edge| edge <= limit);
        edge.map_or(by_width, |edge| by_width.max(just_above(edge))).min(limit)
    }

    /// Returns the time from which on an event stands for a request that is certainly not below a limit.
    pub(super) fn possibly_below(&self, limit: ResponseTime) -> ResponseTime {
        // The cast saturates.
        let by_width = ResponseTime((self.most_by_width_ms(limit.as_ms()) * NS_PER_MS as f64) as u64);
        let [_, edge] = self.edges_around(|edge| just_above(edge) < limit);
        just_above(edge.map_or(by_width, |edge| by_width.min(edge)))
    }

    fn least_by_width_ms(&self, ms: f64) -> f64 {
        if ms <= as_ms(self.floor_ms) { 0.0 } else { (ms / self.width()).min(as_ms(self.ceiling_ms)) }
    }

    fn most_by_width_ms(&self, ms: f64) -> f64 {
        if ms > as_ms(self.ceiling_ms) { f64::INFINITY } else { (ms * self.width()).max(as_ms(self.floor_ms)) }
    }

    /// Returns the last edge that `is_before` accepts, and the first one that it does not.
    fn edges_around(&self, is_before: impl Fn(ResponseTime) -> bool) -> [Option<ResponseTime>; 2] {
        let edges = self.edges_ns().unwrap_or_default();
        let (before, after) = edges.split_at(edges.partition_point(|edge| is_before(ResponseTime(*edge))));
        [before.last(), after.first()].map(|edge| edge.copied().map(ResponseTime))
    }
}

fn just_above(time: ResponseTime) -> ResponseTime {
    ResponseTime(time.0.saturating_add(1))
}

fn no_edges() -> Option<Arc<[u64]>> {
    Some(Arc::default())
}

/// A layout that does not say has no minimum and no sum that can be trusted.
fn may_lack() -> bool {
    true
}

fn as_ms(stored: u16) -> f64 {
    if stored == UNLIMITED { f64::INFINITY } else { f64::from(stored) }
}
