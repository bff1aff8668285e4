//! The JSON answers over many apps and over time.

use super::AsOf;
use crate::request::measures::{Comparison, Measured};
use crate::request::time_range::{Cut, Times};
use serde::Serialize;
use utoipa::ToSchema;

/// The first apps in an order, and all of them merged.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = TopAnswer)]
pub struct TopResponse {
    /// The range that the numbers are of, UTC.
    #[serde(flatten)]
    pub times: Times,
    /// How many apps were ranked.
    pub app_count: u64,
    /// The first of them.
    pub apps: Vec<TopApp>,
    /// All selected apps as one, those below `count_min` too. Missing if none has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub total: Option<Measured>,
    /// With `compare`: the change of `total`, if both ranges have events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The earlier range of `compare`, UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub compared: Option<Times>,
    /// With `curve`: the hours of the curves, UTC.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curves: Option<Times>,
    /// Only if the range begins or ends within a window.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How far this node's replicas are; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// An app's numbers in a range.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct TopApp {
    /// Its name.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// Its numbers.
    #[serde(flatten)]
    pub measured: Measured,
    /// With `compare`, if the earlier range has events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// With `curve`: that figure for each of 24 hours, null for one without events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub curve: Option<Vec<Option<f64>>>,
}

/// An app, or several merged, step by step.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
#[schema(as = SeriesAnswer)]
pub struct SeriesResponse {
    /// The range that the points are of, UTC.
    #[serde(flatten)]
    pub times: Times,
    /// The steps that have events, oldest first.
    pub points: Vec<Point>,
    /// Only if the range begins or ends within a window.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// How far this node's replicas are; only with `consistency=local`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub as_of: Option<Vec<AsOf>>,
}

/// One step of a series.
#[derive(Debug, Clone, PartialEq, Serialize, ToSchema)]
pub struct Point {
    /// When it begins and ends, UTC.
    #[serde(flatten)]
    pub times: Times,
    /// Its numbers.
    #[serde(flatten)]
    pub measured: Measured,
}
