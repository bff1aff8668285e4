//! `GET /v1/top`: ranks the apps of a time range, or the routes of one app.

use super::consistency;
use super::csv::Shape;
use super::limited::Limited;
use super::respond::{Exchange, to_problem};
use super::series::apps;
use super::shared::{Common, With};
use crate::access::Caller;
use crate::http::{Problem, read_parameters};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use futures::TryStreamExt as _;
use hourmark_model::domain::{AppId, Resolution, Route, Statistic};
use hourmark_model::format::{AppFilter, RouteFilter, SeriesRollups, Spans};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::Error;
use hourmark_query::request;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{TimeRange, Times};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_query::response::overview::{TopApp, TopResponse, TopRoute};
use hourmark_query::scan::accumulator::{Accumulator, Criterion, Ranking, Reduction};
use hourmark_query::scan::{EventFilter, Scan};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use utoipa::IntoParams;

// The descriptions of the parameters name these numbers.
const APPS_DEFAULT: usize = 10;
const APPS_MAX: usize = 1000;
/// The curve of each app takes a request to a leader.
const CURVES_MAX: usize = 200;

/// The curves may take as long as the ranking itself.
const CURVES_TIME_MAX: Duration = Duration::from_secs(30);

/// A statistic for each hour, by app and route.
type Curves = BTreeMap<(AppId, Option<Route>), Vec<Option<f64>>>;

/// The parameters of a ranking.
#[derive(Debug, Default, Clone, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct TopParameters {
    /// Filter apps by name prefix.
    pub prefix: Option<String>,
    /// Filter apps by a substring of the name, ignoring the case of ASCII letters.
    pub contains: Option<String>,
    /// The statistic to rank by: `count`, `sum`, `average`, `min`, `max`, `median`, a percentile such as `p99`
    /// (default), `below`, `apdex`, `error_rate`, `error_count` or `name`. With `compare`, append `_change` to rank by
    /// the ratio to the earlier value, as in `p95_change`. Entries without the statistic come last.
    #[param(example = "p95")]
    pub by: Option<String>,
    /// The sort order: `desc` or `asc`. By default, the worst app comes first, and names are in ascending order.
    #[param(pattern = "^(asc|desc)$")]
    pub order: Option<String>,
    /// The number of apps or routes to return, at most 200 with `curve`. Use `/v1/export` to get all of them.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000, default = 10)]
    pub limit: Option<String>,
    /// Exclude apps or routes with fewer events in the time range from the ranking.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1_000_000_000)]
    pub count_min: Option<String>,
    /// Up to 32 quantiles from 0 to 1, separated by commas. Default: `0.5,0.9,0.95,0.99`.
    #[param(example = "0.5,0.99")]
    pub q: Option<String>,
    /// Compare with the same time range one `hour`, `day` or `week` earlier.
    #[param(pattern = "^(hour|day|week)$")]
    pub compare: Option<String>,
    /// Add this statistic to each app or route, for each of the 24 hours up to the end of the time range.
    #[param(example = "p95")]
    pub curve: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
    /// Select only this app. Required with `group_by=route`.
    pub app_id: Option<String>,
    /// With `route`, rank the routes of the app `app_id` instead of apps.
    #[param(pattern = "^route$")]
    pub group_by: Option<String>,
}

/// A ranking that was asked for.
struct Top {
    apps: Vec<AppFilter>,
    /// The app, if its routes are ranked.
    routes_of: Option<String>,
    filter: EventFilter,
    before: Option<TimeRange>,
    range: TimeRange,
    ranking: Ranking,
    measures: Measures,
    curve: Option<Criterion>,
    consistency: Consistency,
}

/// Ranks apps, or the routes of one app, by a statistic.
///
/// The ranking covers the apps or routes that have events in the time range. The response also has the merged total of
/// the selected apps.
#[utoipa::path(
    get,
    path = "/v1/top",
    tag = "query",
    params(TopParameters),
    responses(
        (status = 200, description = "The top apps or routes", body = TopResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, or some nodes need an upgrade", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn top(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let top = Arc::new(Top::parse(&query, &caller, read_parameters(&uri)?)?);
        let found = query.in_finest(&top.range, top.before.as_ref(), |window| top.execute(&query, window)).await;
        let (answer, as_of) = found.map_err(|error| to_problem(&error))?;
        let shape = if top.routes_of.is_some() { Shape::Routes } else { Shape::Top };
        let as_of = matches!(top.consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(answer, shape, as_of.as_ref()).await
    };
    exchange.finish(response.await)
}

impl Top {
    fn parse(query: &Query, caller: &Caller, parameters: With<Common, TopParameters>) -> Result<Top, Problem> {
        let With { shared, others: given } = parameters;
        let range = TimeRange::parse(&shared.range, query.conditions().now())?;
        let (before, range) = range.or_last(Duration::from_hours(1)).with_earlier(given.compare.as_deref())?;
        let mut measures = Measures::parse(given.q.as_deref(), &shared.measures, &query.settings().sketch)?;
        let ranking = ranking(&given, &measures)?;
        // What the apps are ordered by is to be seen.
        if let Some(Criterion::Latency(Statistic::Quantile(quantile))) = ranking.figure
            && given.by.as_deref().is_none_or(|by| by.starts_with('p'))
            && !measures.quantiles.contains(&quantile)
        {
            measures.quantiles.push(quantile);
        }
        let curve = given.curve.as_deref().map(|name| measures.parse_criterion("curve", name)).transpose()?;
        let consistency = consistency(query, given.consistency.as_deref(), given.after.as_deref())?;
        let filter = shared.filter.parse()?;
        let is_by_route = request::parse_group_by(given.group_by.as_deref(), &filter)? == RouteFilter::Each;
        if is_by_route && given.app_id.is_none() {
            return Err(Problem::bad_parameter("group_by", "requires `app_id`, the app whose routes to rank"));
        }
        let routes_of = given.app_id.clone().filter(|_| is_by_route);
        let apps = apps(caller, given.app_id, given.prefix, given.contains)?;
        Ok(Top { apps, routes_of, filter, before, range, ranking, measures, curve, consistency })
    }

    async fn execute(
        self: &Arc<Self>,
        query: &Query,
        window: Resolution,
    ) -> Result<(SerializedResponse, Vec<AsOf>), Error> {
        let periods = Spans(self.before.iter().chain([&self.range]).map(|range| range.period(window)).collect());
        let scan = self.scan(self.apps.clone(), periods, Reduction::TopK(self.ranking.clone()));
        let (found, as_of) = query.run_scan(scan, &self.consistency).await?;
        let Ok(curves) = tokio::time::timeout(CURVES_TIME_MAX, self.curves(query, &found.series)).await else {
            return Err(Error::Unavailable("the query timed out: use a lower `limit`, or omit `curve`".to_owned()));
        };
        let curves = curves?;
        let top = self.clone();
        let serialize = move || SerializedResponse::of(&top.response(&found, curves, window));
        Ok((query.compute(serialize).await, as_of))
    }

    fn scan(&self, apps: Vec<AppFilter>, periods: Spans, keep: Reduction) -> Scan {
        let routes = if self.routes_of.is_some() { RouteFilter::Each } else { RouteFilter::Merged };
        Scan { routes, ..Scan::new(apps, periods, keep) }.filtered(&self.filter)
    }

    fn response(&self, found: &Accumulator, mut curves: Curves, window: Resolution) -> TopResponse {
        let (now, measures) = (self.ranking.period, &self.measures);
        let change =
            |before: Option<_>, current: Option<_>| Some(measures.compare(before.filter(|_| now > 0)?, current?));
        let mut apps = Vec::new();
        let mut routes = Vec::new();
        for series in &found.series {
            let Some(rollup) = series.of(now) else { continue };
            let measured = measures.of(rollup);
            let change = change(series.of(0), Some(rollup));
            let curve = curves.remove(&curve_key(series));
            match &series.route {
                Some(route) => routes.push(TopRoute { route: route.to_string(), measured, change, curve }),
                None => apps.push(TopApp { app_id: series.app.to_string(), measured, change, curve }),
            }
        }
        let is_by_route = self.routes_of.is_some();
        // The routes on later pages of the scan may have events that arrived after the total was read.
        let count_without_route = found.total(now).map_or(0, |total| total.count().saturating_sub(found.route_events));
        let day = self.range.last_day().hours();
        TopResponse {
            times: Times::from(&self.range.period(window)),
            app_count: if is_by_route { 0 } else { found.series_count },
            apps,
            app_id: self.routes_of.clone(),
            route_count: is_by_route.then_some(found.series_count),
            routes: is_by_route.then_some(routes),
            count_without_route: is_by_route.then_some(count_without_route),
            overflowed: (is_by_route || self.filter.route.is_some()).then_some(found.has_overflow),
            total: found.total(now).map(|total| measures.of(total)),
            change: change(found.total(0), found.total(now)),
            compared: self.before.as_ref().map(|before| Times::from(&before.period(window))),
            curves: self.curve.map(|_| Times { from: day.start.to_string(), to: day.end.to_string() }),
            cut: self.range.cut_with(self.before.as_ref(), window),
            as_of: None,
        }
    }

    /// Returns a curve for each ranked series, or none at all.
    ///
    /// One scan reads all routes of an app. Their rollups would not fit into the memory of a query, so each page is reduced to the
    /// values of the ranked series as it arrives.
    async fn curves(&self, query: &Query, ranked: &[SeriesRollups]) -> Result<Curves, Error> {
        let Some(criterion) = self.curve else { return Ok(Curves::new()) };
        let periods = self.range.last_day();
        let mut curves: Curves = ranked.iter().map(|series| (curve_key(series), vec![None; periods.0.len()])).collect();
        let mut named: Vec<AppFilter> = ranked.iter().map(|series| AppFilter::named(&series.app)).collect();
        named.dedup();
        let mut pages = query.pages(self.scan(named, periods, Reduction::Apps), &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let sketch = query.settings().sketch.clone();
            let add = move || {
                for series in &page.series {
                    let Some(curve) = curves.get_mut(&curve_key(series)) else { continue };
                    for (hour, value) in curve.iter_mut().enumerate() {
                        *value = series.of(hour).and_then(|rollup| criterion.of(rollup, &sketch));
                    }
                }
                curves
            };
            curves = query.compute(add).await;
        }
        Ok(curves)
    }
}

fn curve_key(series: &SeriesRollups) -> (AppId, Option<Route>) {
    (series.app.clone(), series.route.clone())
}

fn ranking(given: &TopParameters, measures: &Measures) -> Result<Ranking, Problem> {
    let by = given.by.as_deref().unwrap_or("p99");
    let changed = by.strip_suffix("_change");
    if changed.is_some() && given.compare.is_none() {
        return Err(Problem::bad_parameter("by", "ranking by change requires `compare`: hour, day or week"));
    }
    let figure = (by != "name").then(|| measures.parse_criterion("by", changed.unwrap_or(by))).transpose()?;
    let is_ascending = match given.order.as_deref() {
        None => matches!(figure, None | Some(Criterion::Latency(Statistic::Below(_) | Statistic::Apdex(_)))),
        Some(order @ ("asc" | "desc")) => order == "asc",
        Some(other) => return Err(Problem::bad_parameter("order", format!("must be asc or desc, not {other:?}"))),
    };
    let count_min = given.count_min.as_deref().map_or(Some(1), |text| text.parse().ok());
    let count_min = count_min.filter(|count| (1..=1_000_000_000).contains(count));
    let apps_max = if given.curve.is_some() { CURVES_MAX } else { APPS_MAX };
    Ok(Ranking {
        period: usize::from(given.compare.is_some()),
        figure,
        is_change: changed.is_some(),
        is_ascending,
        count_min: count_min
            .ok_or_else(|| Problem::bad_parameter("count_min", "must be a whole number from 1 to 1000000000"))?,
        apps_max: request::parse_limit(given.limit.as_deref(), APPS_DEFAULT, apps_max)?,
    })
}
