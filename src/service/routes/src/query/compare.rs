//! `GET /v1/compare`: compares two versions of an app, route by route.

use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::shared::With;
use super::{app, consistency};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_model::domain::{AppId, Label, LabelName, Resolution};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::Error;
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_query::request::time_range::{RangeParameters, ScheduleParameters, TimeRange};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_query::response::body::Body;
use hourmark_query::versions::{CompareResponse, VersionPair};
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use std::time::Duration;
use utoipa::IntoParams;

/// The parameters of a comparison, apart from the time range.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct CompareParameters {
    /// The app.
    #[param(value_type = String, required = true, example = "checkout")]
    pub app_id: Option<String>,
    /// The new version.
    #[param(value_type = String, required = true, example = "1.5.0")]
    pub version: Option<String>,
    /// The version to compare it with.
    #[param(value_type = String, required = true, example = "1.4.2")]
    pub baseline: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
    /// With `true`, the response is a [`VersionPair`], for `hourmark compare`.
    #[param(ignore)]
    pub rollups: Option<String>,
}

/// A requested comparison.
struct Compare {
    app: AppId,
    version: Label,
    baseline: Label,
    range: TimeRange,
    consistency: Consistency,
    returns_rollups: bool,
}

/// Compares two versions of an app, route by route.
///
/// Both versions are read in the same time range. The statistics of a version without events are null.
#[utoipa::path(
    get,
    path = "/v1/compare",
    tag = "query",
    params(CompareParameters),
    responses(
        (status = 200, description = "The statistics of both versions, and their differences", body = CompareResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn compare(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let request = Compare::parse(&query, &caller, With::read(&uri)?)?;
        let sketch = query.settings().sketch.clone();
        let measures = Measures::parse(None, &MeasureParameters::default(), &sketch)?;
        let found = query.in_equal_windows(&request.range, None, |window| request.read(&query, window)).await;
        let (pair, as_of) = found.map_err(|error| to_problem(&error))?;
        let encoding = exchange.encoding;
        let body = match request.returns_rollups {
            true => query.compute(move || Body::Json(SerializedResponse::of(&pair))).await,
            false => query.compute(move || encoding.write(&CompareResponse::new(pair, &measures, &sketch))).await,
        };
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

impl Compare {
    fn parse(
        query: &Query,
        caller: &Caller,
        parameters: With<(RangeParameters, ScheduleParameters), CompareParameters>,
    ) -> Result<Compare, Problem> {
        let With { shared: (range, schedule), others: given } = parameters;
        let app = app(caller, None, given.app_id)?;
        let version = parse_version("version", given.version.as_deref())?;
        let baseline = parse_version("baseline", given.baseline.as_deref())?;
        if version == baseline {
            return Err(Problem::bad_parameter("baseline", "must differ from the new version"));
        }
        let range = TimeRange::parse(&range, query.conditions().now())?;
        Ok(Compare {
            app,
            version,
            baseline,
            range: range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&schedule)?,
            consistency: consistency(query, given.consistency.as_deref(), given.after.as_deref())?,
            returns_rollups: given.rollups.as_deref() == Some("true"),
        })
    }

    async fn read(&self, query: &Query, window: Resolution) -> Result<(VersionPair, Option<AsOf>), Error> {
        let versions = [&self.baseline, &self.version];
        Box::pin(query.version_pair(&self.app, versions, &self.range, window, &self.consistency)).await
    }
}

fn parse_version(parameter: &'static str, text: Option<&str>) -> Result<Label, Problem> {
    let text = text.ok_or_else(|| Problem::bad_parameter(parameter, "is missing"))?;
    Label::new(LabelName::VERSION, text).map_err(|error| Problem::bad_parameter(parameter, error))
}
