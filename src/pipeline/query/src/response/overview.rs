//! The JSON responses over many apps and over time.

use super::AsOf;
use super::body::{ComparedRow, Csv, FIXED_COLUMNS, Tabular};
use hourmark_result_rows::{Cell, Comparison, Cut, Gap, Incomplete, Measured, Row, SelectedTime, Times, Value};
use serde::Serialize;
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The top apps, routes or label values of a ranking, and the total of all selected apps.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = TopAnswer)]
pub struct TopResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The number of apps that were ranked. It is 0 with `group_by`.
    pub app_count: u64,
    /// The top apps, in ranking order. Empty with `group_by`.
    pub apps: Vec<TopApp>,
    /// The app whose routes or label values were ranked. Present if the query has `group_by` and `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub app_id: Option<String>,
    /// The number of routes that were ranked. Present if the query has `group_by=route`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub route_count: Option<u64>,
    /// The top routes, in ranking order. Present if the query has `group_by=route`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub routes: Option<Vec<TopRoute>>,
    /// The number of events in `total` that have no route. Present if the query has `group_by=route`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub count_without_route: Option<u64>,
    /// The label whose values were ranked. Present if `group_by` is a label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub group_by: Option<String>,
    /// The number of values that were ranked. Present if `group_by` is a label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub group_count: Option<u64>,
    /// The top values, in ranking order. Present if `group_by` is a label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub groups: Option<Vec<TopGroup>>,
    /// The number of events in `total` that do not have the label. Present if `group_by` is a label.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub count_without_label: Option<u64>,
    /// Whether an app had too many routes or label values, so that some events count in `(other)` instead of their own.
    /// Present if the query has `route`, `label` or `group_by`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub overflowed: Option<bool>,
    /// Advice for people if the app's routes look wrong, such as one wildcard route with nearly all requests. Present only if the
    /// query has `app_id` and `group_by=route`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub notices: Option<Vec<String>>,
    /// Why something may be missing from the result. Present only if there is a reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub gaps: Vec<Gap>,
    /// The merged statistics of all selected apps, including those below `count_min`. Absent if no app has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total: Option<Measured>,
    /// The change of `total`. Present if the query has `compare` and both ranges have events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The earlier time range that `compare` selected, in UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub compared: Option<Times>,
    /// Present if the earlier range begins before the first data, or before what the retention keeps.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub compared_incomplete: Option<Incomplete>,
    /// The time range that each `curve` covers, in UTC. Present if the query has `curve`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curves: Option<Times>,
    /// Present if the query has `hours` or `days`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub selected: Option<SelectedTime>,
    /// Present if the time range was rounded to whole windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// The statistics of one app in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct TopApp {
    /// The app's name.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// The app's statistics.
    #[serde(flatten)]
    pub measured: Measured,
    /// Present if the query has `compare` and the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The statistic that the `curve` parameter selected, for each of 24 hours or each `curve_step`. A step without events is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curve: Option<Vec<Option<f64>>>,
}

/// The statistics of one route in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct TopRoute {
    /// The route's app. Present if the query has no `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "checkout")]
    pub app_id: Option<String>,
    /// The route's name.
    #[schema(example = "GET /cart/{id}")]
    pub route: String,
    /// The route's statistics.
    #[serde(flatten)]
    pub measured: Measured,
    /// Present if the query has `compare` and the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The statistic that the `curve` parameter selected, for each of 24 hours or each `curve_step`. A step without events is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curve: Option<Vec<Option<f64>>>,
}

/// The statistics of one value of a label in a time range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct TopGroup {
    /// The value's app. Present if the query has no `app_id`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "checkout")]
    pub app_id: Option<String>,
    /// The label's value.
    #[schema(example = "1.5.0")]
    pub value: String,
    /// The statistics of the events with this value.
    #[serde(flatten)]
    pub measured: Measured,
    /// Present if the query has `compare` and the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The statistic that the `curve` parameter selected, for each step. A step without events is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curve: Option<Vec<Option<f64>>>,
}

/// A time series of one app, or of several apps merged.
#[derive(Debug, Clone, Serialize, ToSchema)]
#[schema(as = SeriesAnswer)]
pub struct SeriesResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// One point for each step that has events, oldest first.
    #[schema(value_type = Vec<Point>)]
    pub points: Vec<Box<RawValue>>,
    /// Whether an app had too many routes or label values, so that some events count in `(other)` instead of their own.
    /// Present if the query has `route` or `label`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub overflowed: Option<bool>,
    /// Present if the query has `hours` or `days`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub selected: Option<SelectedTime>,
    /// Present if the time range was rounded to whole windows.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How current this node's replicas are. Present only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// One point of a time series.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Point {
    /// The start and end of the step, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The statistics of the step.
    #[serde(flatten)]
    pub measured: Measured,
}

impl Tabular for TopResponse {
    fn to_csv(&self) -> Csv {
        let earlier = self.compared.as_ref();
        let rows = match (&self.routes, &self.groups) {
            (Some(routes), _) if self.app_id.is_none() => {
                Csv::compared(routes, earlier, &["app_id", "route", FIXED_COLUMNS])
            }
            (Some(routes), _) => Csv::compared(routes, earlier, &["route", FIXED_COLUMNS]),
            (None, Some(groups)) if self.app_id.is_none() => {
                Csv::compared(groups, earlier, &["app_id", "value", FIXED_COLUMNS])
            }
            (None, Some(groups)) => Csv::compared(groups, earlier, &["value", FIXED_COLUMNS]),
            (None, None) => Csv::compared(&self.apps, earlier, &["app_id", FIXED_COLUMNS]),
        };
        Csv { overflowed: self.overflowed, ..rows }
    }
}

impl Row for TopApp {
    fn cells(&self) -> Vec<Cell<'_>> {
        self.measured.cells([Cell::new("app_id", Value::text(&self.app_id))])
    }
}

impl Row for TopRoute {
    fn cells(&self) -> Vec<Cell<'_>> {
        let app = self.app_id.iter().map(|app| Cell::new("app_id", Value::text(app)));
        self.measured.cells(app.chain([Cell::new("route", Value::text(&self.route))]))
    }
}

impl Row for TopGroup {
    fn cells(&self) -> Vec<Cell<'_>> {
        let app = self.app_id.iter().map(|app| Cell::new("app_id", Value::text(app)));
        self.measured.cells(app.chain([Cell::new("value", Value::text(&self.value))]))
    }
}

impl ComparedRow for TopApp {
    fn comparison(&self) -> (&Measured, Option<&Comparison>) {
        (&self.measured, self.change.as_ref())
    }
}

impl ComparedRow for TopRoute {
    fn comparison(&self) -> (&Measured, Option<&Comparison>) {
        (&self.measured, self.change.as_ref())
    }
}

impl ComparedRow for TopGroup {
    fn comparison(&self) -> (&Measured, Option<&Comparison>) {
        (&self.measured, self.change.as_ref())
    }
}

impl Row for Point {
    fn cells(&self) -> Vec<Cell<'_>> {
        self.measured.cells([
            Cell::new("from", Value::TimeText(&self.times.from)),
            Cell::new("to", Value::TimeText(&self.times.to)),
        ])
    }
}
