//! `GET /v1/series`: an app, or several merged, step by step.

use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::shared::{With, read_with_common};
use super::{app, consistency};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures::future::try_join_all;
use hourmark_model::domain::{Label, LabelName, Resolution, Route};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::InvalidParameter;
use hourmark_query::request;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{Step, TimeRange};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::body::{Body, Csv, Encoding, FIXED_COLUMNS, WithLocalTime};
use hourmark_query::response::overview::{Point, SeriesResponse};
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::rows::{Row, TotalRows};
use hourmark_query::scan::{Scan, filters};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, Spans};
use hourmark_server::access::Caller;
use hourmark_server::http::Problem;
use serde::Deserialize;
use serde_json::value::to_raw_value;
use std::time::Duration;
use utoipa::IntoParams;

/// Enough for a day in minutes. A histogram takes about 2 kB, and at most 15 kB.
const HISTOGRAMS_MAX: usize = 1500;

/// Fewer points are written faster than another thread starts to work.
const SHARE_POINTS_MIN: usize = 128;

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
    /// The interval between points: `1m`, `5m`, `15m`, `hour` or `1h` (default), `day` or `1d`, `week` (starting on Monday) or `month`.
    /// `1m` and `5m` require minutes, and `15m` requires minutes or 15-minute windows. A range can have up to 2500 steps.
    #[param(pattern = "^(1m|5m|15m|hour|1h|day|1d|week|month)$")]
    pub step: Option<String>,
    /// Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.
    #[param(example = "0.5,0.99")]
    pub q: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
    /// Add `histogram`, the distribution of the response times, to each set of statistics. CSV omits it. The range can then have
    /// up to 1500 steps.
    #[param(value_type = Option<bool>)]
    pub histogram: Option<String>,
    /// Return the outgoing calls to this target instead of the requests. `/v1/calls` lists the targets.
    pub target: Option<String>,
    /// Return only the calls to `target` that have this operation.
    pub operation: Option<String>,
}

/// Returns a time series of one app, or of several apps merged.
///
/// The series has one point per step. Hours, days, weeks and months follow the time zone `tz`, unless that needs
/// minutes that have expired. `from` and `to` of each point are its real bounds. A series that is built from
/// minutes starts after the last hour that has none, and `cut` says so.
#[utoipa::path(
    get,
    path = "/v1/series",
    tag = "query",
    params(SeriesParameters),
    responses(
        (status = 200, description = "One point for each step that has events", body = SeriesResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn series(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With { shared, others: given } = read_with_common::<SeriesParameters>(&uri)?;
        let range = TimeRange::parse(&shared.range, query.conditions().now())?;
        let range = range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&shared.schedule)?;
        let step = step(&query, given.step.as_deref().unwrap_or("hour"))?;
        let measures = Measures::parse(given.q.as_deref(), &shared.measures, &query.settings().sketch)?;
        let measures = measures.with_histogram(given.histogram.as_deref())?;
        if measures.has_histogram {
            check_step_count(&query, &range, step, "histogram", HISTOGRAMS_MAX)?;
        }
        let mut filter = shared.filter.parse()?;
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let mut apps = apps(&caller, given.app_id, given.prefix, given.contains)?;
        if let Some(target) = &given.target {
            if filter.has_series() {
                return Err(Problem::bad_parameter("target", "cannot be combined with `route` or `label`"));
            }
            let invalid = || Problem::bad_parameter("target", "must be a target that /v1/calls lists");
            filter.route = Some(Route::new(target).ok_or_else(invalid)?);
            apps = apps.into_iter().map(AppFilter::calls).collect();
        }
        if let Some(operation) = &given.operation {
            if given.target.is_none() {
                return Err(Problem::bad_parameter("operation", "requires `target`"));
            }
            let invalid = |_| Problem::bad_parameter("operation", "must be an operation that /v1/calls lists");
            filter.label = Some(Label::new(LabelName::OPERATION, operation).map_err(invalid)?);
        }
        let read_steps = async |covered: TimeRange, grid: Grid| {
            let (periods, cut) = covered.steps(step, grid)?;
            let scan = Scan::new(apps.clone(), periods.clone(), Reduction::Totals).filtered(&filter);
            Ok((
                query.total_rows(covered.restrict(scan, grid), &measures, &consistency).await?,
                periods,
                Times::from(&covered.period(grid)),
                cut,
                covered.selected(grid),
            ))
        };
        let (TotalRows { rows, has_overflow, as_of }, periods, times, cut, selected) =
            query.in_steps(&range, step, read_steps).await.map_err(|error| to_problem(&error))?;
        let overflowed = filter.has_series().then_some(has_overflow);
        let body = match exchange.encoding {
            Encoding::Json => {
                let to_json = |point| to_raw_value(&point).expect("strings and numbers always serialize");
                let points = measure_points(&query, rows, &periods, &measures, to_json).await?;
                let caveats = Caveats { selected, cut, ..Caveats::default() };
                let series = SeriesResponse { times, points, overflowed, caveats, as_of: None };
                Body::Json(query.compute(move || SerializedResponse::of(&series)).await)
            }
            Encoding::Csv => {
                let zone = shared.range.tz.is_some().then(|| range.zone().clone());
                let to_row = move |point| WithLocalTime::new(point, |point: &Point| &point.times.from, zone.as_ref());
                let points = measure_points(&query, rows, &periods, &measures, to_row).await?;
                let rows = query.compute(move || Csv::of(&points, &["from", "to", FIXED_COLUMNS])).await;
                Body::Csv(Csv { overflowed, ..rows })
            }
        };
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

/// Computes and converts each point. For one app, this takes as long as the scan, so it is divided among the cores too.
async fn measure_points<T: Send + 'static>(
    query: &Query,
    rows: Vec<Row>,
    periods: &Spans,
    measures: &Measures,
    convert: impl Fn(Point) -> T + Clone + Send + 'static,
) -> Result<Vec<T>, Problem> {
    let share_points = rows.len().div_ceil(query.cores()).max(SHARE_POINTS_MIN);
    let share_count = rows.len().div_ceil(share_points);
    let mut steps = rows.into_iter().filter_map(|row| Some((periods.0.get(row.place)?.clone(), row)));
    let mut shares = Vec::new();
    for _ in 0..share_count {
        let share: Vec<_> = steps.by_ref().take(share_points).collect();
        let measures = measures.clone();
        let convert = convert.clone();
        shares.push(query.compute(move || {
            let points = share.iter().map(|(period, row)| {
                row.measure(&measures).map(|measured| convert(Point { times: Times::from(period), measured }))
            });
            points.collect::<Result<Vec<_>, _>>()
        }));
    }
    Ok(try_join_all(shares).await.map_err(|error| to_problem(&error))?.into_iter().flatten().collect())
}

/// Reads `step`, which the cluster's settings must support.
pub fn step(query: &Query, text: &str) -> Result<Step, InvalidParameter> {
    Step::parse(text, query.conditions().window(), query.conditions().minutes_from())
}

/// Rejects `parameter` if the range has more than `max` steps.
pub fn check_step_count(
    query: &Query,
    range: &TimeRange,
    step: Step,
    parameter: &'static str,
    max: usize,
) -> Result<(), InvalidParameter> {
    let window = query.conditions().window();
    let resolution = step.resolution_of_minutes(window).unwrap_or(Resolution::from(window));
    if range.steps(step, resolution).is_ok_and(|(periods, _)| periods.0.len() <= max) {
        return Ok(());
    }
    let reason = format!("the result would have more than {max} points: use a longer step or a shorter time range");
    Err(InvalidParameter::new(parameter, reason))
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
