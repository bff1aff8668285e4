//! `GET /v1/attention`: lists the apps that need attention.

use super::consistency;
use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::series::apps;
use axum::Extension;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_attention::{APPS_MAX, Attention, AttentionResponse};
use hourmark_model::domain::Hour;
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::request::{self, Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_server::access::Caller;
use hourmark_server::http::{Problem, read_parameters};
use serde::Deserialize;
use std::time::Duration;
use tokio::time::timeout;
use utoipa::IntoParams;

/// How long the list of the latest round waits to learn whether its hours have quarantined events. Leaders respond in milliseconds.
const QUARANTINE_CHECK_MAX: Duration = Duration::from_secs(1);

/// The description of `limit` names this number.
const APPS_DEFAULT: usize = 20;

/// The parameters of the list.
#[derive(Debug, Default, Clone, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct AttentionParameters {
    /// Filter apps by name prefix.
    pub prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    pub contains: Option<String>,
    /// Select only this app.
    pub app_id: Option<String>,
    /// Return the list as it was at this time. Accepts RFC 3339, `YYYY-MM-DDThh:mm`, or a relative time such as `-1h`.
    /// A time in the future is replaced by now.
    #[param(example = "2026-11-22T20:30")]
    pub at: Option<String>,
    /// The time zone of `at`, if that has no offset. Default: `UTC`.
    #[param(example = "Europe/Paris")]
    pub tz: Option<String>,
    /// The number of apps to return.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000, default = 20)]
    pub limit: Option<String>,
    /// The read consistency of a check: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// Lists the apps that need attention.
///
/// The list has the open incidents, and problems that are not recorded yet. The last minutes of each app are compared with its
/// earlier ones, and with the same time on earlier days. In a large cluster, the list comes from the latest round of checks, unless the
/// request has `at`, `consistency` or `after`.
#[utoipa::path(
    get,
    path = "/v1/attention",
    tag = "query",
    params(AttentionParameters),
    responses(
        (status = 200, description = "The apps that need attention", body = AttentionResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn attention(
    Limited(query): Limited,
    Extension(attention): Extension<Attention>,
    caller: Caller,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let attention = attention.with_query(query.clone());
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given: AttentionParameters = read_parameters(&uri)?;
        let now = query.conditions().now();
        let at = TimeRange::parse_time("at", given.at.as_deref().unwrap_or("now"), given.tz, now)?.min(now);
        let limit = request::parse_limit(given.limit.as_deref(), APPS_DEFAULT, APPS_MAX)?;
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let is_of_one_app = given.app_id.is_some();
        let apps = apps(&caller, given.app_id, given.prefix, given.contains)?;
        let complete = |list| {
            let mut list = attention.with_records(list, &apps, caller.0.scope(), at);
            let is_all_clear = is_of_one_app && list.problems().is_empty();
            list.caveats.gaps.extend(OutOfScope::Problems.gap(caller.0.scope()).filter(|_| !is_all_clear));
            exchange.encoding.write(&list)
        };
        if given.at.is_none()
            && given.consistency.is_none()
            && given.after.is_none()
            && let Some(list) = attention.latest(&apps, caller.0.scope(), limit).await
        {
            // The list names the partitions that do not respond, so it is sent whether or not this check succeeds.
            let hours = Hour(now.hour().0.saturating_sub(1))..Hour(now.hour().0 + 1);
            let _ = timeout(QUARANTINE_CHECK_MAX, query.check_quarantine(apps.clone(), hours, &consistency)).await;
            return exchange.respond(complete(list), None::<&Vec<AsOf>>);
        }
        let (list, as_of) = attention
            .check(apps.clone(), caller.0.scope(), at, limit, &consistency)
            .await
            .map_err(|error| to_problem(&error))?;
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(complete(list), as_of.as_ref())
    };
    exchange.finish(response.await)
}
