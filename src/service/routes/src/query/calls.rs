//! `GET /v1/calls`: lists the outgoing calls of an app, its callers, or the whole graph.

use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::series::apps;
use super::shared::With;
use super::{app, consistency};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, Route};
use hourmark_query::calls::{CallSelection, CallsResponse};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query::request::{self, Consistency, ConsistencyName};
use hourmark_query::response::body::Encoding;
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use std::time::Duration;
use utoipa::IntoParams;

// The description of `limit` names these numbers. The longest list takes about 6 MB.
const LIMIT_DEFAULT: usize = 1000;
const LIMIT_MAX: usize = 10_000;

// The description of `operations` names these numbers.
const OPERATIONS_DEFAULT: usize = 5;
const OPERATIONS_MAX: usize = 1000;

/// The parameters of the list, apart from the time range.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct CallsParameters {
    /// The calling app. If omitted, the calls of all apps that match `prefix` are listed.
    #[param(example = "checkout")]
    pub app_id: Option<String>,
    /// Filter the calling apps by name prefix.
    pub prefix: Option<String>,
    /// List only the targets that lead to this app, which gives its callers.
    pub callee: Option<String>,
    /// Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.
    #[param(example = "0.5,0.99")]
    pub q: Option<String>,
    /// The maximum number of entries to return.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 10_000, default = 1000)]
    pub limit: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
    /// The maximum number of operations for each target. It requires `app_id`. The default is 5, and 0 for CSV, where each operation is a
    /// row after that of its target.
    #[param(value_type = Option<u32>, minimum = 0, maximum = 1000)]
    pub operations: Option<String>,
    /// List only the calls that this route of `app_id` makes.
    #[param(example = "GET /orders")]
    pub route: Option<String>,
}

/// Lists the outgoing calls of apps by their target.
///
/// For the calls to one target over time, use `target` and `operation` of `/v1/series`.
#[utoipa::path(
    get,
    path = "/v1/calls",
    tag = "query",
    params(CallsParameters),
    responses(
        (status = 200, description = "The calls, which may be none", body = CallsResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn calls(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With::<RangeParameters, CallsParameters> { shared, others: given } = With::read(&uri)?;
        given
            .callee
            .as_deref()
            .map(AppId::check)
            .transpose()
            .map_err(|error| Problem::bad_parameter("callee", error))?;
        let out_of_scope = OutOfScope::Calls.gap(caller.0.scope()).filter(|_| given.app_id.is_none());
        let selection = CallSelection {
            operations_max: operations_max(given.operations.as_deref(), given.app_id.is_some(), exchange.encoding)?,
            route: given.route.as_deref().map(|name| route(name, given.app_id.is_some())).transpose()?,
            callers: apps(&caller, given.app_id, given.prefix, None)?,
            callee: given.callee.map(|name| app(&caller, None, Some(name))).transpose()?,
            scope: caller.0.scope().cloned().unwrap_or_else(Scope::all),
            range: TimeRange::parse(&shared, query.conditions().now())?.or_last(Duration::from_hours(1)).or_until_now(),
            measures: Measures::parse(given.q.as_deref(), &MeasureParameters::default(), &query.settings().sketch)?,
            limit: request::parse_limit(given.limit.as_deref(), LIMIT_DEFAULT, LIMIT_MAX)?,
        };
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let (mut list, as_of) = query.calls(&selection, &consistency).await.map_err(|error| to_problem(&error))?;
        list.caveats.gaps.extend(out_of_scope);
        let encoding = exchange.encoding;
        let body = query.compute(move || encoding.write(&list)).await;
        exchange.respond(body, matches!(consistency, Consistency::Local(_)).then_some(&as_of))
    };
    exchange.finish(response.await)
}

fn route(name: &str, has_app: bool) -> Result<Route, Problem> {
    if !has_app {
        return Err(Problem::bad_parameter("route", "requires `app_id`"));
    }
    Ok(request::parse_route(name)?)
}

fn operations_max(text: Option<&str>, has_app: bool, encoding: Encoding) -> Result<usize, Problem> {
    match text.map(str::parse) {
        // The rows of operations would change the sums of a program that does not expect them.
        None if has_app && matches!(encoding, Encoding::Json) => Ok(OPERATIONS_DEFAULT),
        None | Some(Ok(0)) => Ok(0),
        Some(Ok(..=OPERATIONS_MAX)) if !has_app => Err(Problem::bad_parameter("operations", "requires `app_id`")),
        Some(Ok(count @ ..=OPERATIONS_MAX)) => Ok(count),
        Some(_) => Err(Problem::bad_parameter("operations", format!("must be a number from 0 to {OPERATIONS_MAX}"))),
    }
}
