//! `GET /v1/series`: an app, or several merged, step by step.

use super::csv::Shape;
use super::limited::Limited;
use super::range::WithRange;
use super::respond::{Exchange, to_problem};
use super::{app, consistency};
use crate::access::Caller;
use crate::http::{Problem, read_parameters};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_model::format::AppFilter;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::request;
use hourmark_query::request::measures::{Measures, MeasuresText};
use hourmark_query::request::time_range::{Step, TimeRange, Times};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::overview::{Point, SeriesResponse};
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::{Scan, filters};
use serde::Deserialize;
use std::time::Duration;
use utoipa::IntoParams;

/// The parameters of a series.
#[derive(Debug, Default, Clone, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct SeriesParameters {
    /// The app. If omitted, all apps that match `prefix` and `contains` are merged.
    #[param(example = "checkout")]
    pub app_id: Option<String>,
    /// Filter apps by name prefix.
    pub prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    pub contains: Option<String>,
    /// The interval between points: `hour` (default), `day`, `week` (starting on Monday), `month`, or `15m` if
    /// 15-minute resolution is enabled. A range can have up to 2500 steps.
    #[param(pattern = "^(15m|hour|day|week|month)$")]
    pub step: Option<String>,
    /// Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.
    #[param(example = "0.5,0.99")]
    pub q: Option<String>,
    /// Count the events that took less than this number of milliseconds.
    #[param(example = "300")]
    pub below: Option<String>,
    /// Compute the Apdex score for this target, in milliseconds.
    #[param(example = "300")]
    pub apdex: Option<String>,
    /// Compute the error budget for this objective, such as `0.999` or `99.9`: the fraction of events that should be
    /// faster than `below`.
    pub slo: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// Returns a time series of one app, or of several apps merged.
///
/// The series has one point per step. Days, weeks and months follow the time zone `tz`.
#[utoipa::path(
    get,
    path = "/v1/series",
    tag = "query",
    params(SeriesParameters),
    responses(
        (status = 200, description = "One point for each step that has events", body = SeriesResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, or some nodes need an upgrade", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn series(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let WithRange::<SeriesParameters> { range, others: given } = read_parameters(&uri)?;
        let range = TimeRange::parse(&range, query.conditions().now())?;
        let range = range.or_last(Duration::from_hours(24)).or_until_now();
        let step = Step::parse(given.step.as_deref().unwrap_or("hour"), query.conditions().window())?;
        let requested = MeasuresText {
            q: given.q.as_deref(),
            below: given.below.as_deref(),
            apdex: given.apdex.as_deref(),
            slo: given.slo.as_deref(),
        };
        let measures = Measures::parse(requested, &query.settings().sketch)?;
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let apps = apps(&caller, given.app_id, given.prefix, given.contains)?;
        let ask = async |window| {
            let (periods, cut) = range.steps(step, window)?;
            let scan = Scan { apps: apps.clone(), periods: periods.clone(), keep: Reduction::Totals };
            Ok((query.run_scan(scan, &consistency).await?, periods, Times::from(&range.period(window)), cut))
        };
        let ((found, as_of), periods, times, cut) = query.in_windows(ask).await.map_err(|error| to_problem(&error))?;
        let write = move || {
            let points = found.totals.iter().filter_map(|(place, rollup)| {
                Some(Point { times: Times::from(periods.0.get(*place)?), measured: measures.of(rollup) })
            });
            SerializedResponse::of(&SeriesResponse { times, points: points.collect(), cut, as_of: None })
        };
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(query.compute(write).await, Shape::Series, as_of.as_ref()).await
    };
    exchange.finish(response.await)
}

/// The apps that `app_id`, or `prefix` and `contains`, select of those that the caller's key is for.
pub fn apps(
    caller: &Caller,
    app_id: Option<String>,
    prefix: Option<String>,
    part: Option<String>,
) -> Result<Vec<AppFilter>, Problem> {
    match app_id {
        Some(_) if prefix.is_some() || part.is_some() => {
            Err(Problem::bad_parameter("app_id", "cannot be combined with `prefix` or `contains`"))
        }
        Some(_) => Ok(vec![AppFilter::named(&app(caller, None, app_id)?)]),
        None => Ok(filters(caller.0.scope(), &request::parse_prefix(prefix)?, &request::parse_part(part)?)),
    }
}
