//! One event with all its fields, as readers and protocols hand it to the write path.

use super::{Annotation, EventTime, Outcome, ResponseTime};
use crate::format::LabelSet;
use std::num::NonZeroU16;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// A request that was measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Event<'a> {
    /// The app. It must be valid, see [`AppId::check`](super::AppId::check).
    pub app_id: &'a str,
    /// When the request happened.
    pub time: EventTime,
    /// How long it took, or 0 if it is untimed.
    pub response_time: ResponseTime,
    /// Whether it is a failure without a duration.
    pub is_untimed: bool,
    /// The route, the outcome and the weight.
    pub details: Details<'a>,
    /// The number of its labels in the [`LabelSets`](crate::format::LabelSets) of the builder that gets the event.
    pub labels: LabelSet,
    /// The trace ID and the error message.
    pub annotation: Annotation<'a>,
    /// The hash of the [link](super::Link) between a call and the request that it has caused.
    pub link: Option<u64>,
}

impl<'a> Event<'a> {
    /// Returns a timed event without labels, annotation and link.
    #[inline(always)]
    pub fn new(app_id: &'a str, time: EventTime, response_time: ResponseTime, details: Details<'a>) -> Event<'a> {
        let annotation = Annotation::default();
        Event {
            app_id,
            time,
            response_time,
            is_untimed: false,
            details,
            labels: LabelSet::EMPTY,
            annotation,
            link: None,
        }
    }

    /// Like [`Event::new`] for a [stored](ResponseTime::stored) time.
    pub fn of_stored(app_id: &'a str, time: EventTime, stored: ResponseTime, details: Details<'a>) -> Event<'a> {
        let duration = stored.duration(details.outcome);
        Event { is_untimed: duration.is_none(), ..Event::new(app_id, time, duration.unwrap_or_default(), details) }
    }

    /// Returns how long it took, if that is known.
    pub fn duration(&self) -> Option<ResponseTime> {
        (!self.is_untimed).then_some(self.response_time)
    }

    /// Returns its [stored](ResponseTime::stored) time.
    #[inline(always)]
    pub fn stored_time(&self) -> ResponseTime {
        if self.is_untimed { ResponseTime(0) } else { self.response_time.stored(self.details.outcome) }
    }
}

/// The optional fields that say how a request is counted. Any value is acceptable, so they never make an event invalid.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Details<'a> {
    /// The request's method; empty if it is unknown.
    pub method: &'a str,
    /// A route template, a path or a URL, see [`Route::write_name`](super::Route::write_name); empty if it is unknown.
    pub route: &'a str,
    /// How the request ended.
    pub outcome: Outcome,
    /// How many requests the event stands for.
    pub weight: Weight,
}

/// The number of requests that a sampled event stands for, from 1 to 65,535.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Weight(pub NonZeroU16);

impl Weight {
    /// The weight of an event that was not sampled.
    pub const ONE: Weight = Weight(NonZeroU16::MIN);

    /// Turns any number into a weight: less than 1 counts as 1, and more than 65,535 as 65,535.
    ///
    /// A fraction is rounded up with the probability that keeps sums unbiased. The event's values and the number of its `record`
    /// within the request decide, so equal events are rounded independently, and a retry gets the same weights.
    pub fn rounded(weight: f64, record: u64, time: EventTime, response_time: ResponseTime) -> Weight {
        let place = u128::from(record) << 64 | u128::from(time.0);
        let chance = (xxh3_64_with_seed(&place.to_le_bytes(), response_time.0) >> 32) as f64 / 2f64.powi(32);
        // The cast saturates, and turns NaN into 0.
        NonZeroU16::new((weight + chance) as u16).map_or(Weight::ONE, Weight)
    }

    /// Returns the number of requests.
    #[inline]
    pub fn get(self) -> u16 {
        self.0.get()
    }
}

impl Default for Weight {
    #[inline]
    fn default() -> Weight {
        Weight::ONE
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn weights_are_whole_bounded_and_unbiased() {
        let weight = |weight, event| Weight::rounded(weight, event, EventTime(7), ResponseTime(5)).get();
        for event in 0..100 {
            let weights = [f64::NAN, -3.0, 0.5, 1.0, 10.0, 1e9].map(|given| weight(given, event));
            assert_eq!(weights, [1, 1, 1, 1, 10, u16::MAX]);
        }
        let sum: u32 = (0..30_000).map(|event| u32::from(weight(1.0 / 0.3, event))).sum();
        assert!(sum.abs_diff(100_000) < 500, "{sum}");
    }
}
