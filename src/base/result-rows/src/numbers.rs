//! The statistics that every response reports for a rollup: exact values, and estimated quantiles with their bounds.

use super::milliseconds::Milliseconds;
use crate::cell::{Cell, Value};
use hourmark_model::domain::{BucketBounds, Estimate, Quantile, ResponseTime, Rollup, SketchConfig, table_quantiles};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::ToSchema;

/// The statistics of a rollup. Response times are in milliseconds.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Numbers {
    /// The exact number of events. A sampled event counts as many times as its weight.
    #[schema(example = 1234)]
    pub count: u64,
    /// The exact number of events that arrived after their hour was sealed.
    pub late: u64,
    /// The exact sum divided by the exact count, without the failures that have no duration.
    #[schema(value_type = f64, example = 18.4)]
    pub average_ms: Milliseconds,
    /// The exact minimum, without the failures that have no duration. See also `min_unknown`.
    #[schema(value_type = f64, example = 0.9)]
    pub min_ms: Milliseconds,
    /// The exact maximum, unless `max_unknown` is present.
    #[schema(value_type = f64, example = 812.003)]
    pub max_ms: Milliseconds,
    /// The median, which is the 0.5 quantile.
    #[schema(value_type = f64, example = 12.75)]
    pub median_ms: Milliseconds,
    /// The exact sum.
    #[schema(value_type = f64, example = 22705.6)]
    pub sum_ms: Milliseconds,
    /// The quantiles, in the requested order.
    pub quantiles: Vec<QuantileResponse>,
    /// The maximum relative error of a quantile. Quantiles of up to 64 events are exact.
    #[schema(example = 0.01)]
    pub relative_accuracy: f64,
    /// The exact number of events that failed, or null if no event has an outcome.
    #[schema(example = 3)]
    pub error_count: Option<u64>,
    /// `error_count` divided by `outcome_count`, or null if no event has an outcome.
    #[schema(example = 0.0025)]
    pub error_rate: Option<f64>,
    /// The number of events that have an outcome, or null if there are none. In an app that marks only its failures, all events
    /// have one.
    #[schema(example = 1200)]
    pub outcome_count: Option<u64>,
    /// The number of events with each status, or null if no event has an outcome.
    #[schema(value_type = Option<BTreeMap<String, u64>>)]
    pub statuses: Option<BTreeMap<u16, u64>>,
    /// Present and true if sampling weights have contributed. All statistics are then estimates, and the bounds do not
    /// cover the sampling error.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub estimated: Option<bool>,
    /// The number of events that were received, regardless of their weights. Present only with `estimated`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub sample_count: Option<u64>,
    /// Present and true if events that were generated from histograms may have contributed. The counts are still exact, and
    /// usually the sum. The bounds include the width of the buckets, which `relative_accuracy` does not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_buckets: bool,
    /// Present and true if a histogram has not reported its minimum. `min_ms` is then only a guess: do not show it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub min_unknown: bool,
    /// The same for the maximum and `max_ms`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub max_unknown: bool,
    /// Present and true if a histogram may not have reported its sum. `sum_ms` and `average_ms` are then estimates.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sum_estimated: bool,
    /// The number of requests without a known duration: failures that have none, or one outcome of a histogram that has the times of
    /// both only together. Present only if there are any. They are in no response time, and below no limit. If this is `count`, all
    /// response times are 0: do not show them.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub untimed_count: Option<u64>,
}

/// A quantile: the value at the zero-based rank `q * (count - 1)` in sorted order, interpolated between the adjacent
/// values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = QuantileAnswer)]
pub struct QuantileResponse {
    /// The requested quantile.
    #[schema(minimum = 0, maximum = 1, example = 0.5)]
    pub q: f64,
    /// The estimate; exact if `low_ms` equals `high_ms`.
    #[schema(value_type = f64, example = 12.75)]
    pub value_ms: Milliseconds,
    /// The lower bound of the true value.
    #[schema(value_type = f64, example = 12.62)]
    pub low_ms: Milliseconds,
    /// The upper bound of the true value.
    #[schema(value_type = f64, example = 12.88)]
    pub high_ms: Milliseconds,
}

impl Numbers {
    /// The numbers of a rollup with at least one event (asserted).
    pub fn new(rollup: &Rollup, quantiles: &[Quantile], sketch: &SketchConfig) -> Numbers {
        Numbers::estimated_by(Rollup::quantiles, rollup, quantiles, sketch)
    }

    /// The same numbers, for one of many rollups.
    pub fn in_table(rollup: &Rollup, quantiles: &[Quantile], sketch: &SketchConfig) -> Numbers {
        Numbers::estimated_by(table_quantiles, rollup, quantiles, sketch)
    }

    /// Returns one of its response times, unless no request has a duration.
    pub fn known(&self, time: Milliseconds) -> Option<Milliseconds> {
        (self.untimed_count != Some(self.count)).then_some(time)
    }

    /// Returns the minimum if it is that of a real request.
    pub fn known_min_ms(&self) -> Option<Milliseconds> {
        self.known(self.min_ms).filter(|_| !self.min_unknown)
    }

    /// Returns whether these are one outcome of a histogram that has the times of both only together. No share below a limit is known then.
    pub fn lacks_times(&self) -> bool {
        self.from_buckets && self.untimed_count == Some(self.count)
    }

    /// Returns the maximum if it is that of a real request.
    pub fn known_max_ms(&self) -> Option<Milliseconds> {
        self.known(self.max_ms).filter(|_| !self.max_unknown)
    }

    /// Returns its first cells, up to the quantiles.
    pub fn leading_cells(&self) -> Vec<Cell<'static>> {
        let fixed = [
            Cell::new("count", Value::Count(self.count)),
            Cell::new("late", Value::Count(self.late)),
            Cell::new("average_ms", Value::Ms(self.average_ms)),
            Cell::nullable("min_ms", self.known_min_ms(), Value::Ms),
            Cell::nullable("max_ms", self.known_max_ms(), Value::Ms),
            Cell::new("median_ms", Value::Ms(self.median_ms)),
            Cell::new("sum_ms", Value::Ms(self.sum_ms)),
        ];
        let quantiles = self.quantiles.iter().map(|quantile| Cell::quantile(quantile.q, quantile.value_ms));
        fixed.into_iter().chain(quantiles).collect()
    }

    /// Returns the cells that follow all optional statistics. New columns go last, because scripts may address columns by position.
    pub fn trailing_cells(&self) -> Vec<Cell<'static>> {
        vec![
            Cell::nullable("error_count", self.error_count, Value::Count),
            Cell::nullable("error_rate", self.error_rate, Value::Ratio),
            Cell::nullable("outcome_count", self.outcome_count, Value::Count),
            Cell::nullable("statuses", self.status_counts(), Value::text),
            Cell::nullable("sample_count", self.sample_count, Value::Count),
        ]
    }

    /// Formats the counts by status, as in `200=12 500=3`.
    pub fn status_counts(&self) -> Option<String> {
        let counts = self.statuses.as_ref()?.iter().map(|(status, count)| format!("{status}={count}"));
        Some(counts.collect::<Vec<_>>().join(" "))
    }

    fn estimated_by(
        estimate: fn(&Rollup, &[Quantile], &SketchConfig) -> Vec<Estimate>,
        rollup: &Rollup,
        quantiles: &[Quantile],
        sketch: &SketchConfig,
    ) -> Numbers {
        assert!(rollup.count() > 0, "a rollup without events has no numbers");
        let with_median: Vec<Quantile> = std::iter::once(Quantile::MEDIAN).chain(quantiles.iter().copied()).collect();
        let estimates = estimate(rollup, &with_median, sketch);
        // An estimate that was limited to the smallest or largest value has its digits.
        let extremes = [rollup.timed_min(sketch), rollup.timed_max(sketch)];
        let written = |ms: f64, exact: Option<ResponseTime>| {
            let exact = exact.or_else(|| extremes.into_iter().find(|extreme| extreme.as_ms() == ms));
            exact.map_or(Milliseconds::Near(ms), Milliseconds::from)
        };
        let quantiles = quantiles.iter().zip(&estimates[1..]).map(|(quantile, estimate)| QuantileResponse {
            q: quantile.value(),
            value_ms: written(estimate.value_ms, estimate.exact),
            low_ms: written(estimate.low_ms, estimate.exact),
            high_ms: written(estimate.high_ms, estimate.exact),
        });
        let (sum_ns, count) = (rollup.timed_sum_ns(sketch), u128::from(rollup.timed_count().max(1)));
        let error_count = rollup.error_count();
        Numbers {
            count: rollup.count(),
            late: rollup.late(),
            average_ms: match sum_ns.is_multiple_of(count) {
                true => Milliseconds::Exact(sum_ns / count),
                false => Milliseconds::Near(rollup.average_ms(sketch)),
            },
            min_ms: extremes[0].into(),
            max_ms: extremes[1].into(),
            median_ms: written(estimates[0].value_ms, estimates[0].exact),
            sum_ms: Milliseconds::Exact(sum_ns),
            quantiles: quantiles.collect(),
            relative_accuracy: sketch.relative_accuracy(),
            error_count,
            error_rate: rollup.error_rate(),
            outcome_count: error_count.map(|_| rollup.outcome_count()),
            statuses: error_count.map(|_| count_by_status(rollup)),
            estimated: rollup.is_estimated().then_some(true),
            sample_count: rollup.is_estimated().then(|| rollup.events()),
            from_buckets: rollup.buckets().is_some(),
            min_unknown: rollup.buckets().is_some_and(BucketBounds::lacks_min),
            max_unknown: rollup.buckets().is_some_and(BucketBounds::lacks_max),
            sum_estimated: rollup.buckets().is_some_and(BucketBounds::lacks_sum),
            untimed_count: Some(rollup.untimed_count()).filter(|count| *count > 0),
        }
    }
}

/// Returns the note that some requests have no duration, if any of these rows has such requests. No two rows may share a request.
pub fn untimed_note<'a>(rows: impl IntoIterator<Item = &'a Numbers>) -> Option<String> {
    let untimed = rows.into_iter().filter_map(|row| Some((row.untimed_count?, row.lacks_times())));
    let (count, lacks_times) = untimed.reduce(|all, next| (all.0.saturating_add(next.0), all.1 || next.1))?;
    Some(match count {
        _ if lacks_times => "A histogram has the response times of successes and failures only together.".to_owned(),
        1 => "1 failed request has no duration, and is not in the response times.".to_owned(),
        count => format!("{count} failed requests have no duration, and are not in the response times."),
    })
}

/// A rollup lists the successes and the failures of a status separately.
fn count_by_status(rollup: &Rollup) -> BTreeMap<u16, u64> {
    let mut counts = BTreeMap::new();
    for (outcome, count) in rollup.statuses() {
        if let Some(status) = outcome.status() {
            *counts.entry(status).or_insert(0) += *count;
        }
    }
    counts
}
