//! The statistics that every response reports for a rollup: exact values, and estimated quantiles with their bounds.

use super::milliseconds::Milliseconds;
use hourmark_model::domain::{Quantile, ResponseTime, Rollup, SketchConfig};
use serde::Serialize;
use utoipa::ToSchema;

/// The numbers of a rollup, response times in milliseconds.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Numbers {
    /// How many events; exact.
    #[schema(example = 1234)]
    pub count: u64,
    /// How many of them came after their hour was sealed; exact.
    pub late: u64,
    /// The exact sum divided by the exact count.
    #[schema(value_type = f64, example = 18.4)]
    pub average_ms: Milliseconds,
    /// The smallest; exact.
    #[schema(value_type = f64, example = 0.9)]
    pub min_ms: Milliseconds,
    /// The largest; exact.
    #[schema(value_type = f64, example = 812.003)]
    pub max_ms: Milliseconds,
    /// The quantile 0.5.
    #[schema(value_type = f64, example = 12.75)]
    pub median_ms: Milliseconds,
    /// The sum; exact.
    #[schema(value_type = f64, example = 22705.6)]
    pub sum_ms: Milliseconds,
    /// The quantiles asked for, in that order.
    pub quantiles: Vec<QuantileResponse>,
    /// How far a quantile may be from the true value, relative to it. With few events quantiles are exact.
    #[schema(example = 0.01)]
    pub relative_accuracy: f64,
}

/// One quantile: the value at rank `q * (count - 1)`, counted from 0 in sorted order, and interpolated between its neighbours.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = QuantileAnswer)]
pub struct QuantileResponse {
    /// The quantile that was asked for.
    #[schema(minimum = 0, maximum = 1, example = 0.5)]
    pub q: f64,
    /// The estimate; exact if `low_ms` equals `high_ms`.
    #[schema(value_type = f64, example = 12.75)]
    pub value_ms: Milliseconds,
    /// The true value is not below this.
    #[schema(value_type = f64, example = 12.62)]
    pub low_ms: Milliseconds,
    /// The true value is not above this.
    #[schema(value_type = f64, example = 12.88)]
    pub high_ms: Milliseconds,
}

impl Numbers {
    /// The numbers of a rollup with at least one event (asserted).
    pub fn new(rollup: &Rollup, quantiles: &[Quantile], sketch: &SketchConfig) -> Numbers {
        assert!(rollup.count() > 0, "a rollup without events has no numbers");
        let with_median: Vec<Quantile> = std::iter::once(Quantile::MEDIAN).chain(quantiles.iter().copied()).collect();
        let estimates = rollup.quantiles(&with_median, sketch);
        // An estimate that was limited to the smallest or largest value has its digits.
        let extremes = [rollup.min(), rollup.max()];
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
        let (sum_ns, count) = (rollup.sum_ns(), u128::from(rollup.count()));
        Numbers {
            count: rollup.count(),
            late: rollup.late(),
            average_ms: match sum_ns.is_multiple_of(count) {
                true => Milliseconds::Exact(sum_ns / count),
                false => Milliseconds::Near(rollup.average_ms()),
            },
            min_ms: rollup.min().into(),
            max_ms: rollup.max().into(),
            median_ms: written(estimates[0].value_ms, estimates[0].exact),
            sum_ms: Milliseconds::Exact(sum_ns),
            quantiles: quantiles.collect(),
            relative_accuracy: sketch.relative_accuracy(),
        }
    }
}
