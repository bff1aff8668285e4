//! `GET /v1/exemplars`: lists the slowest and some failed requests of an app.

use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::shared::With;
use super::{app, consistency};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_model::domain::{ExemplarKind, Resolution, Route};
use hourmark_query::exemplars::{ExemplarView, ExemplarsResponse};
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query::request::{self, ConsistencyName};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{ExemplarSelection, FoundExemplar};
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use std::time::Duration;
use utoipa::IntoParams;

// The description of `limit` names these numbers. The longest list takes about 1 MB.
const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1000;

/// The parameters of the list, apart from the time range.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ExemplarsParameters {
    /// The app.
    #[param(value_type = String, required = true, example = "checkout")]
    pub app_id: Option<String>,
    /// Which requests to list: `failed` (default) or `slowest`.
    #[param(pattern = "^(failed|slowest)$")]
    pub kind: Option<String>,
    /// List only the requests of this route.
    pub route: Option<String>,
    /// List only the requests with this label, as `NAME:VALUE`. Exemplars are not selected by label, so there may be none.
    pub label: Option<String>,
    /// The maximum number of requests to return.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000, default = 100)]
    pub limit: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// Lists the slowest or some failed requests of an app.
///
/// Of the events with a trace ID or an error message, the cluster keeps the two slowest and two failures for each route and
/// five minutes, for as long as it keeps minutes.
#[utoipa::path(
    get,
    path = "/v1/exemplars",
    tag = "query",
    params(ExemplarsParameters),
    responses(
        (status = 200, description = "The exemplars, which may be none", body = ExemplarsResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn exemplars(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With::<RangeParameters, ExemplarsParameters> { shared, others: given } = With::read(&uri)?;
        let range = TimeRange::parse(&shared, query.conditions().now())?;
        range.check_fits(Resolution::Minute)?;
        let selection = ExemplarSelection {
            app: app(&caller, None, given.app_id)?,
            kind: match given.kind.as_deref() {
                None | Some("failed") => ExemplarKind::Failed,
                Some("slowest") => ExemplarKind::Slowest,
                Some(_) => return Err(Problem::bad_parameter("kind", "must be failed or slowest")),
            },
            period: range.or_last(Duration::from_hours(24)).or_until_now().period(Resolution::Minute),
            route: given.route.as_deref().map(request::parse_route).transpose()?,
            label: given.label.as_deref().map(request::parse_label).transpose()?,
            limit: request::parse_limit(given.limit.as_deref(), LIMIT_DEFAULT, LIMIT_MAX)?,
        };
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let (list, as_of) = query.exemplars(&selection, &consistency).await.map_err(|error| to_problem(&error))?;
        let view = |found: &FoundExemplar| {
            ExemplarView::new(selection.app.as_str(), found.route.as_ref().map(Route::as_str), found.get())
        };
        let body = exchange.encoding.write(&ExemplarsResponse {
            times: Times::from(&selection.period),
            exemplars: list.exemplars.iter().map(view).collect(),
            truncated: list.is_truncated,
            error_messages: query.conditions().event_settings().error_messages == Some(true),
            caveats: Caveats::of_gaps(query.exemplar_gap(&selection.app, selection.period.start)),
            as_of: None,
        });
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}
