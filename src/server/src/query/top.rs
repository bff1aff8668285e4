//! `GET /v1/top`: all apps of a range, ranked.

use super::consistency;
use super::csv::Shape;
use super::limited::Limited;
use super::range::WithRange;
use super::respond::{Exchange, to_problem};
use crate::access::Caller;
use crate::http::{Problem, read_parameters};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use hourmark_model::domain::{Statistic, Window};
use hourmark_model::format::{AppFilter, AppRollups, Periods};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::Error;
use hourmark_query::request;
use hourmark_query::request::measures::{Measures, MeasuresText};
use hourmark_query::request::time_range::{TimeRange, Times};
use hourmark_query::request::{Consistency, ConsistencyName};
use hourmark_query::response::AsOf;
use hourmark_query::response::overview::{TopApp, TopResponse};
use hourmark_query::scan::accumulator::{Accumulator, Ranking, Reduction};
use hourmark_query::scan::{Scan, filters};
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use utoipa::IntoParams;

// The descriptions of the parameters name these numbers.
const APPS_DEFAULT: usize = 10;
const APPS_MAX: usize = 1000;
/// Each curve is a question of its own to a leader.
const CURVES_MAX: usize = 200;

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
    /// (default), `below`, `apdex` or `name`. With `compare`, append `_change` to rank by the ratio to the earlier
    /// value, as in `p95_change`.
    #[param(example = "p95")]
    pub by: Option<String>,
    /// The sort order: `desc` or `asc`. By default, the worst app comes first, and names are in ascending order.
    #[param(pattern = "^(asc|desc)$")]
    pub order: Option<String>,
    /// The number of apps to return, at most 200 with `curve`. Use `/v1/export` to get all apps.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1000, default = 10)]
    pub limit: Option<String>,
    /// Exclude apps with fewer events in the time range from the ranking.
    #[param(value_type = Option<u32>, minimum = 1, maximum = 1_000_000_000)]
    pub count_min: Option<String>,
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
    /// Compare with the same time range one `hour`, `day` or `week` earlier.
    #[param(pattern = "^(hour|day|week)$")]
    pub compare: Option<String>,
    /// Add this statistic to each app, for each of the 24 hours up to the end of the time range.
    #[param(example = "p95")]
    pub curve: Option<String>,
    /// The read consistency: `linearizable` (default) or `local`.
    #[param(value_type = Option<ConsistencyName>)]
    pub consistency: Option<String>,
    /// The `token` from the response to a write. With `consistency=local`, the query waits until the result includes
    /// that write.
    pub after: Option<String>,
}

/// A ranking that was asked for.
struct Top {
    apps: Vec<AppFilter>,
    before: Option<TimeRange>,
    range: TimeRange,
    ranking: Ranking,
    measures: Measures,
    curve: Option<Statistic>,
    consistency: Consistency,
}

/// Ranks apps by a statistic.
///
/// The ranking covers the apps that have events in the time range. The response also has their merged total.
#[utoipa::path(
    get,
    path = "/v1/top",
    tag = "query",
    params(TopParameters),
    responses(
        (status = 200, description = "The top apps", body = TopResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, or some nodes need an upgrade", body = Problem, content_type = "application/problem+json")
    )
)]
pub async fn top(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let top = Arc::new(Top::parse(&query, &caller, read_parameters(&uri)?)?);
        let (answer, as_of) =
            query.in_windows(|window| top.execute(&query, window)).await.map_err(|error| to_problem(&error))?;
        let as_of = matches!(top.consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(answer, Shape::Top, as_of.as_ref()).await
    };
    exchange.finish(response.await)
}

impl Top {
    fn parse(query: &Query, caller: &Caller, parameters: WithRange<TopParameters>) -> Result<Top, Problem> {
        let WithRange { range, others: given } = parameters;
        let range = TimeRange::parse(&range, query.conditions().now())?;
        let (before, range) = range.or_last(Duration::from_hours(1)).with_earlier(given.compare.as_deref())?;
        let requested = MeasuresText {
            q: given.q.as_deref(),
            below: given.below.as_deref(),
            apdex: given.apdex.as_deref(),
            slo: given.slo.as_deref(),
        };
        let mut measures = Measures::parse(requested, &query.settings().sketch)?;
        let ranking = ranking(&given, &measures)?;
        // What the apps are ordered by is to be seen.
        if let Some(Statistic::Quantile(quantile)) = ranking.figure
            && given.by.as_deref().is_none_or(|by| by.starts_with('p'))
            && !measures.quantiles.contains(&quantile)
        {
            measures.quantiles.push(quantile);
        }
        let curve = given.curve.as_deref().map(|name| measures.parse_statistic("curve", name)).transpose()?;
        let consistency = consistency(query, given.consistency.as_deref(), given.after.as_deref())?;
        let (prefix, part) = (request::parse_prefix(given.prefix)?, request::parse_part(given.contains)?);
        Ok(Top {
            apps: filters(caller.0.scope(), &prefix, &part),
            before,
            range,
            ranking,
            measures,
            curve,
            consistency,
        })
    }

    async fn execute(
        self: &Arc<Self>,
        query: &Query,
        window: Window,
    ) -> Result<(SerializedResponse, Vec<AsOf>), Error> {
        let periods = Periods(self.before.iter().chain([&self.range]).map(|range| range.period(window)).collect());
        let scan = Scan { apps: self.apps.clone(), periods, keep: Reduction::TopK(self.ranking.clone()) };
        let (found, as_of) = query.run_scan(scan, &self.consistency).await?;
        let curves = self.curves(query, &found.apps).await?;
        let top = self.clone();
        let serialize = move || SerializedResponse::of(&top.response(&found, curves, window));
        Ok((query.compute(serialize).await, as_of))
    }

    fn response(&self, found: &Accumulator, curves: Vec<Vec<Option<f64>>>, window: Window) -> TopResponse {
        let (now, measures) = (self.ranking.period, &self.measures);
        let change =
            |before: Option<_>, current: Option<_>| Some(measures.compare(before.filter(|_| now > 0)?, current?));
        let mut curves = curves.into_iter();
        let apps = found.apps.iter().filter_map(|app| {
            let (curve, measured) = (curves.next(), measures.of(app.of(now)?));
            Some(TopApp { app_id: app.app.to_string(), measured, change: change(app.of(0), app.of(now)), curve })
        });
        let day = self.range.last_day().span();
        TopResponse {
            times: Times::from(&self.range.period(window)),
            app_count: found.app_count,
            apps: apps.collect(),
            total: found.total(now).map(|total| measures.of(total)),
            change: change(found.total(0), found.total(now)),
            compared: self.before.as_ref().map(|before| Times::from(&before.period(window))),
            curves: self.curve.map(|_| Times { from: day.start.to_string(), to: day.end.to_string() }),
            cut: self.range.cut_with(self.before.as_ref(), window),
            as_of: None,
        }
    }

    /// A curve for each app, or none at all.
    async fn curves(&self, query: &Query, apps: &[AppRollups]) -> Result<Vec<Vec<Option<f64>>>, Error> {
        let Some(figure) = self.curve else { return Ok(Vec::new()) };
        let periods = self.range.last_day();
        let (hours, named) = (0..periods.0.len(), apps.iter().map(|app| AppFilter::named(&app.app)).collect());
        let (found, _) =
            query.run_scan(Scan { apps: named, periods, keep: Reduction::Apps }, &self.consistency).await?;
        let curve = |app: &AppRollups| {
            let day = found.apps.iter().find(|day| day.app == app.app);
            hours.clone().map(|hour| Some(figure.of(day?.of(hour)?, &query.settings().sketch).value)).collect()
        };
        Ok(apps.iter().map(curve).collect())
    }
}

fn ranking(given: &TopParameters, measures: &Measures) -> Result<Ranking, Problem> {
    let by = given.by.as_deref().unwrap_or("p99");
    let changed = by.strip_suffix("_change");
    if changed.is_some() && given.compare.is_none() {
        return Err(Problem::bad_parameter("by", "ranking by change requires `compare`: hour, day or week"));
    }
    let figure = (by != "name").then(|| measures.parse_statistic("by", changed.unwrap_or(by))).transpose()?;
    let is_ascending = match given.order.as_deref() {
        None => matches!(figure, None | Some(Statistic::Below(_) | Statistic::Apdex(_))),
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
