//! `GET /v1/deploys`: lists when the versions of an app appeared and took over.

use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::shared::With;
use super::{app, consistency};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_query::deploys::DeploysResponse;
use hourmark_query::request::ConsistencyName;
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use std::time::Duration;
use utoipa::IntoParams;

/// The parameters of the list, apart from the time range.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct DeploysParameters {
    /// The app.
    #[param(value_type = String, required = true, example = "checkout")]
    pub app_id: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// Lists the deploys of an app.
///
/// A deploy is a new value of the label `version`, or a rollback to an earlier value. A version is new if it has no
/// events in the 8 days before the time range. This period is longer for a quiet app, and one day for an app with more
/// than 24 versions a day.
#[utoipa::path(
    get,
    path = "/v1/deploys",
    tag = "query",
    params(DeploysParameters),
    responses(
        (status = 200, description = "The deploys, oldest first", body = DeploysResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn deploys(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With::<RangeParameters, DeploysParameters> { shared, others: given } = With::read(&uri)?;
        let app = app(&caller, None, given.app_id)?;
        let range = TimeRange::parse(&shared, query.conditions().now())?;
        let range = range.or_last(Duration::from_hours(24)).or_until_now();
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let mut found = query.deploys(&app, &range, &consistency).await.map_err(|error| to_problem(&error))?;
        let as_of = found.as_of.take();
        let body = exchange.encoding.write(&found);
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}
