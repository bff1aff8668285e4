//! Discounts the change of a series that has few events, so that chance does not fill a ranking of many series. Pure.
//!
//! Among thousands of routes, some with a handful of requests always change tenfold. A test of significance would not do here: it has
//! no verdict on a high quantile of a few hundred events, and a leader does not know how many series the other pages have.

use super::Criterion;
use hourmark_model::domain::{Rollup, SketchConfig, Statistic};

/// The change of a response time counts fully from this many events in both periods. An average is then known to about 10%.
const EVENTS_MIN: f64 = 100.0;

/// A quantile also needs this many events beyond it: 200 events for p95.
const TAIL_EVENTS_MIN: f64 = 10.0;

/// No statistic needs more events than p99 does.
const EVENTS_NEEDED_MAX: f64 = 1000.0;

/// Is added to both sides of a ratio of counts, so that a rise from 0 to 1 is small, and one from 0 to 100 is large.
const COUNT_OFFSET: f64 = 10.0;

/// Limits a ratio, because no discount would reduce an infinite one.
const RATIO_MAX: f64 = 1000.0;

/// Returns the ratio of a statistic to its earlier value, moved towards 1 the fewer events it rests on; `None` if a value is missing.
pub(super) fn ratio(criterion: Criterion, before: &Rollup, now: &Rollup, sketch: &SketchConfig) -> Option<f64> {
    let earlier = criterion.of(before, sketch)?;
    let value = criterion.of(now, sketch)?;
    let of_counts = |count: f64, expected: f64| (count + COUNT_OFFSET) / (expected + COUNT_OFFSET);
    match criterion {
        Criterion::ErrorCount | Criterion::Latency(Statistic::Count) => Some(of_counts(value, earlier)),
        Criterion::ErrorRate => {
            let outcomes = now.outcome_count().min(before.outcome_count()) as f64;
            Some(of_counts(value * outcomes, earlier * outcomes))
        }
        Criterion::Latency(statistic) => {
            let events = before.events().min(now.events()) as f64;
            // Two factors, so that a single timeout among ten requests counts for next to nothing.
            let weight = (events / EVENTS_MIN).min(1.0) * (events / events_needed(statistic)).min(1.0);
            let ratio = Some(value / earlier).filter(|ratio| !ratio.is_nan())?;
            Some(ratio.clamp(RATIO_MAX.recip(), RATIO_MAX).powf(weight))
        }
    }
}

fn events_needed(statistic: Statistic) -> f64 {
    match statistic {
        Statistic::Quantile(quantile) => {
            let tail = quantile.value().min(1.0 - quantile.value());
            (TAIL_EVENTS_MIN / tail).clamp(EVENTS_MIN, EVENTS_NEEDED_MAX)
        }
        _ => EVENTS_MIN,
    }
}
