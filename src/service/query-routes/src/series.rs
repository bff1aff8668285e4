//! `GET /v1/series`: an app, or several merged, step by step.

use super::app;
use super::parameters::{
    AFTER, APDEX, BELOW, CONSISTENCY, CONTAINS, DATE, DAYS, FROM, HOUR, HOURS, IF_NONE_MATCH, LABEL, LAST, OUTCOME,
    PREFIX, QUANTILES, ROUTE, SLO, TO, TZ, consistency, event_filter, measures, schedule, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use axum::response::Response;
use futures::future::try_join_all;
use hourmark_auth::Permission;
use hourmark_model::domain::{Label, LabelName, Resolution, Route};
use hourmark_query::Query;
use hourmark_query::cache::responses::SerializedResponse;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::request::grid::Grid;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{Step, TimeRange};
use hourmark_query::request::{self, Consistency};
use hourmark_query::response::body::{Body, Csv, Encoding, FIXED_COLUMNS, WithLocalTime};
use hourmark_query::response::overview::{MissingPoint, Point, SeriesResponse};
use hourmark_query::scan::accumulator::Reduction;
use hourmark_query::scan::rows::{Row, TotalRows};
use hourmark_query::scan::{Scan, filters};
use hourmark_result_rows::{Caveats, Coverage, Times, UnknownOutcomes};
use hourmark_scan::{AppFilter, Spans};
use hourmark_server::access::Caller;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use serde_json::value::to_raw_value;
use std::sync::Arc;
use std::time::Duration;

/// Enough for a day in minutes. A histogram takes about 2 kB, and at most 15 kB.
const HISTOGRAMS_MAX: usize = 1500;

/// Fewer points are written faster than another thread starts to work.
const SHARE_POINTS_MIN: usize = 128;

const APP_ID: Parameter =
    Parameter::text("app_id", "The app. If omitted, all apps that match `prefix` and `contains` are merged.")
        .example("checkout");
const STEP: Parameter = Parameter::text(
    "step",
    "The interval between points: `1m`, `5m`, `15m`, `hour` or `1h` (default), `day` or `1d`, `week` (starting on \
     Monday) or `month`.\n\
     `1m` and `5m` require minutes, and `15m` requires minutes or 15-minute windows. A range can have up to 2500 \
     steps.",
)
.matching("^(1m|5m|15m|hour|1h|day|1d|week|month)$");
const HISTOGRAM: Parameter = Parameter::flag(
    "histogram",
    "Add `histogram`, the distribution of the response times, to each set of statistics. CSV omits it. The range can \
     then have\n\
     up to 1500 steps.",
);
const TARGET: Parameter = Parameter::text(
    "target",
    "Return the outgoing calls to this target instead of the requests. `/v1/calls` lists the targets.",
);
const OPERATION: Parameter =
    Parameter::text("operation", "Return only the calls to `target` that have this operation.");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/series",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "series",
    summary: "Returns a time series of one app, or of several apps merged.",
    description: "The series has one point per step. Hours, days, weeks and months follow the time zone `tz`, \
                  unless that needs\n\
                  minutes that have expired. `from` and `to` of each point are its real bounds. A series that is \
                  built from\n\
                  minutes starts after the last hour that has none, and `cut` says so.",
    parameters: &[
        APP_ID,
        PREFIX,
        CONTAINS,
        FROM.noting("Default: a day before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ,
        STEP,
        QUANTILES,
        BELOW,
        APDEX,
        SLO,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        HISTOGRAM,
        ROUTE,
        OUTCOME,
        LABEL,
        TARGET,
        OPERATION,
        DATE,
        HOUR,
        HOURS,
        DAYS,
    ],
    payload: None,
    replies: &[
        cacheable::<SeriesResponse>("One point for each step that has events"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        TIMED_OUT,
    ],
    handler: |query, request| boxed(series(query, request.into())),
}];

async fn series(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let range = time_range(&query, &given)?;
        let range = range.or_last(Duration::from_hours(24)).or_until_now().with_selected(&schedule(&given))?;
        let step = step(&query, given.get(&STEP).unwrap_or("hour"))?;
        let measures = measures(&query, &given)?;
        let measures = measures.with_histogram(given.get(&HISTOGRAM))?;
        if measures.has_histogram {
            check_step_count(&query, &range, step, "histogram", HISTOGRAMS_MAX)?;
        }
        let mut filter = event_filter(&given)?;
        let consistency = consistency(&query, &given)?;
        let mut apps = apps(&caller, given.owned(&APP_ID), given.owned(&PREFIX), given.owned(&CONTAINS))?;
        if let Some(target) = given.get(&TARGET) {
            if filter.has_series() {
                return Err(Problem::bad_parameter("target", "cannot be combined with `route` or `label`"));
            }
            let invalid = || Problem::bad_parameter("target", "must be a target that /v1/calls lists");
            filter.route = Some(Route::new(target).ok_or_else(invalid)?);
            apps = apps.into_iter().map(AppFilter::calls).collect();
        }
        if let Some(operation) = given.get(&OPERATION) {
            if !given.has(&TARGET) {
                return Err(Problem::bad_parameter("operation", "requires `target`"));
            }
            let invalid = |_| Problem::bad_parameter("operation", "must be an operation that /v1/calls lists");
            filter.labels.push(Label::new(LabelName::OPERATION, operation).map_err(invalid)?);
        }
        let read_steps = async |covered: TimeRange, grid: Grid| {
            let (periods, cut) = covered.steps(step, grid)?;
            let scan = Scan::new(apps.clone(), periods.clone(), Reduction::Totals).filtered(&filter);
            let scan = covered.restrict(scan, grid);
            let found = query.total_rows(scan.clone(), &measures, &consistency).await?;
            if found.has_overflow {
                query.find_overflowed(&apps, &filter.labels, periods.hours(), &consistency).await?;
            }
            let lacks = query.lacks(&apps, &periods, &scan.times, &consistency).await?;
            let lacks = measures.read_staging(&query, &scan, lacks, &consistency).await?;
            let caveats = Caveats { selected: covered.selected(grid), cut, ..Caveats::default() };
            Ok((found, Steps { periods, lacks: Arc::new(lacks) }, Times::from(&covered.period(grid)), caveats))
        };
        let (TotalRows { rows, has_overflow, as_of }, steps, times, caveats) =
            query.in_steps(&range, step, read_steps).await.map_err(|error| to_problem(&error))?;
        let overflowed = filter.has_series().then_some(has_overflow);
        let body = match exchange.encoding {
            Encoding::Json => {
                let missing_points = steps.missing_points(&rows);
                let to_json = |point| to_raw_value(&point).expect("strings and numbers always serialize");
                let (points, coverage) = steps.measure_points(&query, rows, &measures, to_json).await?;
                let caveats = Caveats { coverage, ..caveats };
                let series = SeriesResponse { times, points, missing_points, overflowed, caveats, as_of: None };
                Body::Json(query.compute(move || SerializedResponse::of(&series)).await)
            }
            Encoding::Csv => {
                let zone = given.has(&TZ).then(|| range.zone().clone());
                let to_row = move |point| WithLocalTime::new(point, |point: &Point| &point.times.from, zone.as_ref());
                let (points, coverage) = steps.measure_points(&query, rows, &measures, to_row).await?;
                let rows = query.compute(move || Csv::of(&points, &["from", "to", FIXED_COLUMNS])).await;
                Body::Csv(Box::new(Csv { overflowed, coverage, ..rows }))
            }
        };
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(body, as_of.as_ref())
    };
    exchange.finish(response.await)
}

/// The steps of a series, and what they lack.
struct Steps {
    periods: Spans,
    lacks: Arc<Lacks>,
}

impl Steps {
    /// Computes and converts each point, and also returns the coverage of the series. For one app, this takes as long as the scan, so it is
    /// divided among the cores too.
    async fn measure_points<T: Send + 'static>(
        &self,
        query: &Query,
        rows: Vec<Row>,
        measures: &Measures,
        convert: impl Fn(Point) -> T + Clone + Send + 'static,
    ) -> Result<(Vec<T>, Option<Coverage>), Problem> {
        let share_points = rows.len().div_ceil(query.cores()).max(SHARE_POINTS_MIN);
        let share_count = rows.len().div_ceil(share_points);
        let mut steps = rows.into_iter().filter_map(|row| Some((self.periods.0.get(row.place)?.clone(), row)));
        let mut shares = Vec::new();
        for _ in 0..share_count {
            let share: Vec<_> = steps.by_ref().take(share_points).collect();
            let measures = measures.clone();
            let lacks = self.lacks.clone();
            let convert = convert.clone();
            shares.push(query.compute(move || {
                let points = share.iter().map(|(period, row)| {
                    let (measured, coverage) = row.measure(&measures, &lacks, None)?;
                    let unknown = UnknownOutcomes::of_numbers(&measured.numbers);
                    Ok((convert(Point { times: Times::from(period), measured, coverage }), unknown))
                });
                points.collect::<Result<Vec<_>, Error>>()
            }));
        }
        let shares = try_join_all(shares).await.map_err(|error| to_problem(&error))?;
        let (points, unknown): (Vec<_>, Vec<_>) = shares.into_iter().flatten().unzip();
        let unknown = unknown.into_iter().fold(UnknownOutcomes::default(), UnknownOutcomes::and);
        Ok((points, self.lacks.added_to(unknown, Within::default())))
    }

    fn missing_points(&self, rows: &[Row]) -> Vec<MissingPoint> {
        let is_empty = |place: &usize| rows.binary_search_by_key(place, |row| row.place).is_err();
        let missing = |place: usize| {
            let coverage = self.lacks.coverage(Within { app: None, place: Some(place) }, [])?;
            Some(MissingPoint { times: Times::from(&self.periods.0[place]), coverage })
        };
        (0..self.periods.0.len()).filter(is_empty).filter_map(missing).collect()
    }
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
