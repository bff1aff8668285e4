//! The JSON answers over many apps and over time.

use super::AsOf;
use crate::request::measures::{Comparison, Measured};
use crate::request::time_range::{Cut, Times};
use serde::Serialize;
use utoipa::ToSchema;

/// The top apps of a ranking, and the total of all selected apps.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = TopAnswer)]
pub struct TopResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The number of apps that were ranked.
    pub app_count: u64,
    /// The top apps, in ranking order.
    pub apps: Vec<TopApp>,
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
    /// The time range that each app's `curve` covers, in UTC. Present if the query has `curve`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curves: Option<Times>,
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
    /// The statistic that the `curve` parameter selected, for each of 24 hours. An hour without events is null.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curve: Option<Vec<Option<f64>>>,
}

/// A time series of one app, or of several apps merged.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = SeriesAnswer)]
pub struct SeriesResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// One point for each step that has events, oldest first.
    pub points: Vec<Point>,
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
