//! The JSON answers to clients: exact numbers, and estimates with their bounds.
//!
//! The fields `as_of` are here for the description of the interface only. They are always `None`: `as_of` is appended to an answer
//! after it was serialized ([`crate::cache::responses`]).

pub mod csv;
pub mod hours_writer;
pub mod milliseconds;
pub mod overview;

use super::state::{HourState, Version};
use crate::request::measures::{Comparison, Measured};
use crate::request::time_range::{Cut, Times};
use cluster_base::PartitionId;
use hourmark_model::domain::{AppId, Hour, Quantile, ResponseTime, Rollup, SketchConfig};
use hourmark_model::format::{AppHours, StoredAt};
use milliseconds::Milliseconds;
use serde::Serialize;
use utoipa::ToSchema;

/// The rollup of one app and hour.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = HourAnswer)]
pub struct HourResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// When the hour begins, UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:00:00Z")]
    pub hour: String,
    /// Whether the hour's numbers may still change.
    pub state: HourState,
    /// Grows with each change of the stored rollup, also across an erasure.
    #[schema(example = 7)]
    pub revision: u64,
    /// Its numbers.
    #[serde(flatten)]
    pub numbers: Numbers,
    /// How far this node's replica is; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// A page of hours.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = HoursAnswer)]
pub struct HoursResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// Hours with events, oldest first.
    pub hours: Vec<HourResponse>,
    /// The `cursor` of the next page, or null after the last.
    #[schema(example = "2026-11-23T20")]
    pub next: Option<String>,
    /// Only if the range begins or ends within a window.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How far this node's replica is; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// One rollup of a range of hours.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = SummaryAnswer)]
pub struct SummaryResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// When the first window of the range begins, UTC.
    #[schema(format = DateTime, example = "2026-11-22T00:00:00Z")]
    pub from: String,
    /// When the last window of the range ends, UTC.
    #[schema(format = DateTime, example = "2026-11-23T00:00:00Z")]
    pub to: String,
    /// How many hours of the range have events.
    #[schema(example = 24)]
    pub hours: u64,
    /// Their numbers.
    #[serde(flatten)]
    pub measured: Measured,
    /// With `compare`, if the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The earlier range of `compare`, UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub compared: Option<Times>,
    /// Only if the range begins or ends within a window.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How far this node's replica is; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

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

/// How current this node's replica was when it was read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct AsOf {
    /// The partition.
    pub partition: u16,
    /// The answer includes the partition's log up to and including this offset; null if nothing of it.
    pub offset: Option<u64>,
    /// The answer includes all events that were acknowledged so many ms ago.
    pub age_ms: u64,
}

/// A page of apps.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = AppsAnswer)]
pub struct AppsResponse {
    /// In the order of their names' bytes.
    pub apps: Vec<AppResponse>,
    /// The `cursor` of the next page, or null after the last.
    pub next: Option<String>,
    /// How far this node's replicas are; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// An app that has events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
#[schema(as = AppAnswer)]
pub struct AppResponse {
    /// Its name.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// When its first hour with events begins, UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:00:00Z")]
    pub first_hour: String,
    /// When its last hour with events begins, UTC.
    #[schema(format = DateTime, example = "2026-11-23T08:00:00Z")]
    pub last_hour: String,
}

impl HourResponse {
    /// The answer for an hour with events.
    pub fn new(
        app: &AppId,
        hour: Hour,
        version: Version,
        rollup: &Rollup,
        quantiles: &[Quantile],
        sketch: &SketchConfig,
    ) -> HourResponse {
        HourResponse {
            app_id: app.as_str().to_owned(),
            hour: hour.to_string(),
            state: version.state,
            revision: version.revision,
            numbers: Numbers::new(rollup, quantiles, sketch),
            as_of: None,
        }
    }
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

impl AsOf {
    /// The state that rows of `partition` were read in.
    pub fn new(partition: PartitionId, at: &StoredAt) -> AsOf {
        let age_ms = u64::try_from(at.age.as_millis()).unwrap_or(u64::MAX);
        AsOf { partition: partition.0, offset: at.consumed.map(|offset| offset.0), age_ms }
    }
}

impl From<&AppHours> for AppResponse {
    fn from(app: &AppHours) -> AppResponse {
        AppResponse {
            app_id: app.app.as_str().to_owned(),
            first_hour: app.first.to_string(),
            last_hour: app.last.to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::ResponseTime;

    #[test]
    fn an_hour_has_the_fields_of_the_contract_in_order() {
        let sketch = SketchConfig::default();
        let mut rollup = Rollup::default();
        for ns in [12_750_000, 900_000, 812_003_000, 2_347_000] {
            rollup.record(ResponseTime(ns), ns == 900_000, &sketch);
        }
        let version = Version { revision: 7, count: 4, late: 1, state: HourState::Amended };
        let app = AppId::new("checkout").unwrap();
        let quantiles = [Quantile::new(1.0).unwrap()];
        let answer =
            HourResponse::new(&app, Hour::parse("2026-11-22T20").unwrap(), version, &rollup, &quantiles, &sketch);
        assert_eq!(
            serde_json::to_string(&answer).unwrap(),
            r#"{"app_id":"checkout","hour":"2026-11-22T20:00:00Z","state":"amended","revision":7,"count":4,"late":1,"#
                .to_owned()
                + r#""average_ms":207.0,"min_ms":0.9,"max_ms":812.003,"median_ms":7.5485,"sum_ms":828.0,"#
                + r#""quantiles":[{"q":1.0,"value_ms":812.003,"low_ms":812.003,"high_ms":812.003}],"relative_accuracy":0.01}"#
        );
    }
}
