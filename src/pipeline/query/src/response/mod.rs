//! The JSON responses to clients: exact numbers, and estimates with their bounds.
//!
//! The server writes these types, and the commands and MCP read them. Readers ignore unknown fields, and older nodes omit new ones. A type
//! with flattened statistics is read through [`unflatten`]. Hours and points stay JSON, so that a command can pass them on whole.
//!
//! The server leaves the fields `as_of` empty, and appends `as_of` to the serialized response ([`crate::cache::responses`]).

pub(crate) mod as_of;
pub mod body;
pub mod hours_writer;
pub mod labels;
pub mod overview;

pub use as_of::AsOf;

use super::state::{HourState, Version};
use body::{Csv, Tabular};
use hourmark_model::domain::{AppId, Hour, Quantile, Rollup, SketchConfig};
use hourmark_result_rows::{Caveats, Cell, Comparison, Coverage, Measured, Numbers, Row, Value, unflatten};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// Returns the rollup of one app and hour.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = HourAnswer)]
pub struct HourResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the hour, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:00:00Z")]
    pub hour: String,
    /// Whether more events are expected for the hour, and whether late events have arrived.
    pub state: HourState,
    /// Increases with each change of the stored rollup, even after the hour is erased.
    #[schema(example = 7)]
    pub revision: u64,
    /// The statistics of the hour.
    #[serde(flatten)]
    pub numbers: Numbers,
    /// Present if the hour lacks requests, or their outcomes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// A page of hours.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = HoursAnswer)]
pub struct HoursResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// Hours with events, oldest first.
    #[schema(value_type = Vec<HourResponse>)]
    pub hours: Vec<Box<RawValue>>,
    /// The `cursor` for the next page, or null on the last page.
    #[schema(example = "2026-11-23T20")]
    pub next: Option<String>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// The merged rollup of a time range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = SummaryAnswer)]
pub struct SummaryResponse {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the first window in the range, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T00:00:00Z")]
    pub from: String,
    /// The end of the last window in the range, in UTC.
    #[schema(format = DateTime, example = "2026-11-23T00:00:00Z")]
    pub to: String,
    /// The number of hours in the range in which the app has events, regardless of `route`, `label` and `outcome`. If the query has
    /// `hours` or `days`, it is the number of selected hours, with or without events.
    #[schema(example = 24)]
    pub hours: u64,
    /// The statistics of the range.
    #[serde(flatten)]
    pub measured: Measured,
    /// Whether an app had too many routes or label values, so that some events count in `(other)` instead of their own.
    /// Present if the query has `route` or `label`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub overflowed: Option<bool>,
    /// Present if the query has `compare` and the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replica is. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<AsOf>,
}

/// A page of apps.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppsAnswer)]
pub struct AppsResponse {
    /// The apps, sorted by the bytes of their names.
    pub apps: Vec<AppResponse>,
    /// The `cursor` for the next page, or null on the last page.
    pub next: Option<String>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// An app that has events.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = AppAnswer)]
pub struct AppResponse {
    /// The app's name.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The start of the app's first hour with events, in UTC.
    #[schema(format = DateTime, example = "2026-11-22T20:00:00Z")]
    pub first_hour: String,
    /// The start of the app's last hour with events, in UTC.
    #[schema(format = DateTime, example = "2026-11-23T08:00:00Z")]
    pub last_hour: String,
    /// The partition that has the app's events. It is not in CSV.
    pub partition: u16,
    /// The ID of the node that leads this partition, or null if none is known. It is not in CSV.
    #[schema(required, example = 1)]
    pub leader: Option<u64>,
}

impl HourResponse {
    /// The response for an hour with events.
    pub fn new(
        app: &AppId,
        hour: Hour,
        version: Version,
        rollup: &Rollup,
        coverage: Option<Coverage>,
        quantiles: &[Quantile],
        sketch: &SketchConfig,
    ) -> HourResponse {
        HourResponse {
            app_id: app.as_str().to_owned(),
            hour: hour.to_string(),
            state: version.state,
            revision: version.revision,
            numbers: Numbers::new(rollup, quantiles, sketch),
            coverage,
            as_of: None,
        }
    }
}

impl<'de> Deserialize<'de> for HourResponse {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<HourResponse, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            app_id: String,
            hour: String,
            state: HourState,
            revision: u64,
            coverage: Option<Coverage>,
            as_of: Option<AsOf>,
        }
        let (numbers, Rest { app_id, hour, state, revision, coverage, as_of }) = unflatten(deserializer)?;
        Ok(HourResponse { app_id, hour, state, revision, numbers, coverage, as_of })
    }
}

impl<'de> Deserialize<'de> for SummaryResponse {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SummaryResponse, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            app_id: String,
            from: String,
            to: String,
            hours: u64,
            overflowed: Option<bool>,
            change: Option<Comparison>,
            #[serde(flatten)]
            caveats: Caveats,
            as_of: Option<AsOf>,
        }
        let (measured, Rest { app_id, from, to, hours, overflowed, change, caveats, as_of }) = unflatten(deserializer)?;
        Ok(SummaryResponse { app_id, from, to, hours, measured, overflowed, change, caveats, as_of })
    }
}

impl Row for HourResponse {
    fn cells(&self) -> Vec<Cell<'_>> {
        let keys =
            vec![Cell::new("hour", Value::TimeText(&self.hour)), Cell::new("state", Value::text(self.state.as_str()))];
        [keys, self.numbers.leading_cells(), self.numbers.trailing_cells()].concat()
    }
}

impl Tabular for HourResponse {
    fn to_csv(&self) -> Csv {
        Csv { coverage: self.coverage.clone(), ..Csv::of(std::slice::from_ref(self), &[]) }
    }
}

impl Row for SummaryResponse {
    fn cells(&self) -> Vec<Cell<'_>> {
        self.measured.cells([
            Cell::new("from", Value::TimeText(&self.from)),
            Cell::new("to", Value::TimeText(&self.to)),
            Cell::new("hours", Value::Count(self.hours)),
        ])
    }
}

impl body::ComparedRow for SummaryResponse {
    fn comparison(&self) -> (&Measured, Option<&Comparison>) {
        (&self.measured, self.change.as_ref())
    }
}

impl Tabular for SummaryResponse {
    fn to_csv(&self) -> Csv {
        let row = Csv::compared(std::slice::from_ref(self), self.caveats.compared.as_ref(), &[]);
        Csv { overflowed: self.overflowed, ..row }.with_coverage(&self.caveats)
    }
}

impl Row for AppResponse {
    fn cells(&self) -> Vec<Cell<'_>> {
        vec![
            Cell::new("app_id", Value::text(&self.app_id)),
            Cell::new("first_hour", Value::TimeText(&self.first_hour)),
            Cell::new("last_hour", Value::TimeText(&self.last_hour)),
        ]
    }
}

impl Tabular for AppsResponse {
    fn to_csv(&self) -> Csv {
        Csv { next: self.next.clone(), ..Csv::of(&self.apps, &["app_id", "first_hour", "last_hour"]) }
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
        let response =
            HourResponse::new(&app, Hour::parse("2026-11-22T20").unwrap(), version, &rollup, None, &quantiles, &sketch);
        assert_eq!(
            serde_json::to_string(&response).unwrap(),
            r#"{"app_id":"checkout","hour":"2026-11-22T20:00:00Z","state":"amended","revision":7,"count":4,"late":1,"#
                .to_owned()
                + r#""average_ms":207.0,"min_ms":0.9,"max_ms":812.003,"median_ms":7.5485,"sum_ms":828.0,"#
                + r#""quantiles":[{"q":1.0,"value_ms":812.003,"low_ms":812.003,"high_ms":812.003}],"relative_accuracy":0.01,"#
                + r#""error_count":null,"error_rate":null,"outcome_count":null,"statuses":null}"#
        );
    }
}
