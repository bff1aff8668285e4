//! The JSON responses over many apps and over time.

use super::AsOf;
use super::body::{ComparedRow, Csv, FIXED_COLUMNS, Tabular};
use hourmark_result_rows::{Caveats, Cell, Comparison, Coverage, Measured, Row, Times, Value, unflatten, write_some};
use serde::ser::SerializeMap as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;
use utoipa::ToSchema;

/// The top apps, routes or label values of a ranking, and the total of all selected apps.
#[derive(Debug, Clone, PartialEq, Deserialize, ToSchema)]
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
    #[schema(nullable = false)]
    pub app_id: Option<String>,
    /// The number of routes that were ranked. Present if the query has `group_by=route`.
    #[schema(nullable = false)]
    pub route_count: Option<u64>,
    /// The top routes, in ranking order. Present if the query has `group_by=route`.
    #[schema(nullable = false)]
    pub routes: Option<Vec<TopRoute>>,
    /// The number of events in `total` that have no route. Present if the query has `group_by=route`.
    #[schema(nullable = false)]
    pub count_without_route: Option<u64>,
    /// The label whose values were ranked. Present if `group_by` is a label.
    #[schema(nullable = false)]
    pub group_by: Option<String>,
    /// The number of values that were ranked. Present if `group_by` is a label.
    #[schema(nullable = false)]
    pub group_count: Option<u64>,
    /// The top values, in ranking order. Present if `group_by` is a label.
    #[schema(nullable = false)]
    pub groups: Option<Vec<TopGroup>>,
    /// The number of events in `total` that do not have the label. Present if `group_by` is a label.
    #[schema(nullable = false)]
    pub count_without_label: Option<u64>,
    /// Whether an app had too many routes or label values, so that some events count in `(other)` instead of their own.
    /// Present if the query has `route`, `label` or `group_by`.
    #[schema(nullable = false)]
    pub overflowed: Option<bool>,
    /// Advice for people if the app's routes look wrong, such as one wildcard route with nearly all requests. Present only if the
    /// query has `app_id` and `group_by=route`.
    #[schema(nullable = false)]
    pub notices: Option<Vec<String>>,
    /// The merged statistics of all selected apps, including those below `count_min`. Absent if no app has events.
    #[schema(nullable = false)]
    pub total: Option<Measured>,
    /// The change of `total`. Present if the query has `compare` and both ranges have events.
    #[schema(nullable = false)]
    pub change: Option<Comparison>,
    /// The time range that each `curve` covers, in UTC. Present if the query has `curve`.
    #[schema(nullable = false)]
    pub curves: Option<Times>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
    /// How current this node's replicas are. Present only with `consistency=local`.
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
    /// Present if the app lacks requests in the time range, or their outcomes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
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
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
#[schema(as = SeriesAnswer)]
pub struct SeriesResponse {
    /// The time range that the result covers, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// One point for each step that has events, oldest first.
    #[schema(value_type = Vec<Point>)]
    pub points: Vec<Box<RawValue>>,
    /// The steps without a point that have lost requests, or that a source has not read yet. Present only if there are any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing_points: Vec<MissingPoint>,
    /// Whether an app had too many routes or label values, so that some events count in `(other)` instead of their own.
    /// Present if the query has `route` or `label`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub overflowed: Option<bool>,
    /// What limits the meaning of the result.
    #[serde(flatten)]
    #[schema(ignore)]
    pub caveats: Caveats,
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
    /// Present if the step lacks requests, or their outcomes.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
}

/// A step without counted events, which may still have had requests.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MissingPoint {
    /// The start and end of the step, in UTC.
    #[serde(flatten)]
    pub times: Times,
    /// What the step lacks.
    pub coverage: Coverage,
}

impl SeriesResponse {
    /// Parses the points.
    pub fn read_points(&self) -> serde_json::Result<Vec<Point>> {
        self.points.iter().map(|point| serde_json::from_str(point.get())).collect()
    }
}

/// The released order has other fields between the caveats.
impl Serialize for TopResponse {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let TopResponse {
            times,
            app_count,
            apps,
            app_id,
            route_count,
            routes,
            count_without_route,
            group_by,
            group_count,
            groups,
            count_without_label,
            overflowed,
            notices,
            total,
            change,
            curves,
            caveats,
            as_of,
        } = self;
        let mut rest = caveats.clone();
        let gaps = Caveats::of_gaps(rest.gaps.drain(..));
        let comparison = Caveats {
            compared: rest.compared.take(),
            compared_incomplete: rest.compared_incomplete.take(),
            ..Caveats::default()
        };
        let mut object = serializer.serialize_map(None)?;
        object.serialize_entry("from", &times.from)?;
        object.serialize_entry("to", &times.to)?;
        object.serialize_entry("app_count", app_count)?;
        object.serialize_entry("apps", apps)?;
        write_some(&mut object, "app_id", app_id.as_ref())?;
        write_some(&mut object, "route_count", route_count.as_ref())?;
        write_some(&mut object, "routes", routes.as_ref())?;
        write_some(&mut object, "count_without_route", count_without_route.as_ref())?;
        write_some(&mut object, "group_by", group_by.as_ref())?;
        write_some(&mut object, "group_count", group_count.as_ref())?;
        write_some(&mut object, "groups", groups.as_ref())?;
        write_some(&mut object, "count_without_label", count_without_label.as_ref())?;
        write_some(&mut object, "overflowed", overflowed.as_ref())?;
        write_some(&mut object, "notices", notices.as_ref())?;
        gaps.write(&mut object)?;
        write_some(&mut object, "total", total.as_ref())?;
        write_some(&mut object, "change", change.as_ref())?;
        comparison.write(&mut object)?;
        write_some(&mut object, "curves", curves.as_ref())?;
        rest.write(&mut object)?;
        write_some(&mut object, "as_of", as_of.as_ref())?;
        object.end()
    }
}

impl<'de> Deserialize<'de> for TopApp {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TopApp, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            app_id: String,
            change: Option<Comparison>,
            curve: Option<Vec<Option<f64>>>,
            coverage: Option<Coverage>,
        }
        let (measured, Rest { app_id, change, curve, coverage }) = unflatten(deserializer)?;
        Ok(TopApp { app_id, measured, change, curve, coverage })
    }
}

impl<'de> Deserialize<'de> for TopRoute {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TopRoute, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            app_id: Option<String>,
            route: String,
            change: Option<Comparison>,
            curve: Option<Vec<Option<f64>>>,
        }
        let (measured, Rest { app_id, route, change, curve }) = unflatten(deserializer)?;
        Ok(TopRoute { app_id, route, measured, change, curve })
    }
}

impl<'de> Deserialize<'de> for TopGroup {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TopGroup, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            app_id: Option<String>,
            value: String,
            change: Option<Comparison>,
            curve: Option<Vec<Option<f64>>>,
        }
        let (measured, Rest { app_id, value, change, curve }) = unflatten(deserializer)?;
        Ok(TopGroup { app_id, value, measured, change, curve })
    }
}

impl<'de> Deserialize<'de> for Point {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Point, D::Error> {
        #[derive(Deserialize)]
        struct Rest {
            #[serde(flatten)]
            times: Times,
            coverage: Option<Coverage>,
        }
        let (measured, Rest { times, coverage }) = unflatten(deserializer)?;
        Ok(Point { times, measured, coverage })
    }
}

impl Tabular for TopResponse {
    fn to_csv(&self) -> Csv {
        let earlier = self.caveats.compared.as_ref();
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
        Csv { overflowed: self.overflowed, ..rows }.with_coverage(&self.caveats)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::SummaryResponse;

    /// Has a sum that no double can hold.
    const NUMBERS: &str = concat!(
        r#""count":1,"late":0,"average_ms":1.0,"min_ms":1.0,"max_ms":1.0,"median_ms":1.0,"sum_ms":22705600000000.000001,"#,
        r#""quantiles":[],"relative_accuracy":0.01,"error_count":0,"error_rate":0.0,"outcome_count":1,"statuses":{"200":1}"#
    );
    const TIMES: &str = r#""from":"a","to":"b""#;

    fn comparison() -> String {
        format!(r#""compared":{{{TIMES}}},"compared_incomplete":{{"reason":"retention","data_from":"c"}}"#)
    }

    fn range() -> String {
        format!(r#""selected":{{"seconds":1}},"cut":{{"asked":{{{TIMES}}},"answered":{{{TIMES}}},"window":"1h"}}"#)
    }

    fn assert_is_kept<T: Serialize + serde::de::DeserializeOwned>(fields: &[String]) {
        let fields = fields.join(",");
        let response: T = serde_json::from_str(&format!(r#"{{"unknown":[1],{fields}}}"#)).unwrap();
        assert_eq!(serde_json::to_string(&response).unwrap(), format!("{{{fields}}}"));
    }

    #[test]
    fn a_ranking_keeps_its_released_order_and_every_digit() {
        assert_is_kept::<TopResponse>(&[
            format!(r#"{TIMES},"app_count":1,"apps":[{{"app_id":"shop",{NUMBERS},"curve":[null]}}],"app_id":"shop""#),
            format!(r#""route_count":1,"routes":[{{"route":"/",{NUMBERS}}}],"count_without_route":2"#),
            format!(
                r#""group_by":"zone","group_count":1,"groups":[{{"value":"a",{NUMBERS}}}],"count_without_label":3"#
            ),
            r#""overflowed":false,"notices":["n"],"gaps":[{"reason":"scope","detail":"d"}]"#.to_owned(),
            format!(r#""total":{{{NUMBERS}}}"#),
            comparison(),
            format!(r#""curves":{{{TIMES}}}"#),
            range(),
        ]);
    }

    #[test]
    fn a_summary_and_a_series_keep_their_released_order_and_every_digit() {
        let summary = format!(r#""app_id":"shop",{TIMES},"hours":1,{NUMBERS},"overflowed":true"#);
        assert_is_kept::<SummaryResponse>(&[summary, comparison(), range()]);
        let series = format!(r#"{TIMES},"points":[{{{TIMES},{NUMBERS}}}],"overflowed":true"#);
        assert_is_kept::<SeriesResponse>(&[series, range()]);
        assert_is_kept::<Point>(&[format!("{TIMES},{NUMBERS}")]);
    }
}
