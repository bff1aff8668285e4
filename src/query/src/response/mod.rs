//! The JSON answers to clients: exact numbers, and estimates with their bounds.
//!
//! The fields `as_of` are here for the description of the interface only. They are always `None`: `as_of` is appended to an answer
//! after it was serialized ([`crate::cache::responses`]).

pub(crate) mod as_of;
pub mod hours_writer;
pub mod milliseconds;
pub(crate) mod numbers;
pub mod overview;

pub use as_of::AsOf;
pub use numbers::{Numbers, QuantileResponse};

use super::state::{HourState, Version};
use crate::request::measures::{Comparison, Measured};
use crate::request::time_range::{Cut, Times};
use hourmark_model::domain::{AppId, Hour, Quantile, Rollup, SketchConfig};
use hourmark_model::format::AppHours;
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
