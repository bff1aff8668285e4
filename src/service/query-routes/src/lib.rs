//! The routes below `/v1/apps`, `/v1/hours`, `/v1/summary`, `/v1/top`, `/v1/attention`, `/v1/series`, `/v1/export`, `/v1/labels`,
//! `/v1/deploys`, `/v1/exemplars`, `/v1/calls` and `/v1/compare`, and the reads of `/v1/events`.
//!
//! Every result but an export or events has an `ETag`, and a client that sends it back in `If-None-Match` gets `304` while it is the same. The
//! tag is a hash of the response, so it changes exactly when a number or the coverage does. A local result says in `as_of` how old it
//! is, which changes all the time: its tag covers everything else, and is therefore weak.

mod attention;
mod calls;
pub mod caveats;
mod compare;
mod deploys;
mod events;
mod exemplars;
mod export;
mod labels;
pub mod parameters;
mod prometheus;
pub mod replies;
pub mod respond;
pub mod series;
mod shortcut;
#[cfg(test)]
mod tests;
mod top;

use axum::extract::Request;
use axum::response::Response;
use hourmark_attention::Attention;
use hourmark_auth::Permission;
use hourmark_model::domain::{AppId, Resolution};
use hourmark_model::format::Token;
use hourmark_query::Query;
use hourmark_query::cache::responses::HourKey;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::lacks::{Lacks, Within};
use hourmark_query::request::grid::Grid;
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::request::{self, Consistency, ConsistencyName};
use hourmark_query::response::body::Encoding;
use hourmark_query::response::hours_writer::HoursWriter;
use hourmark_query::response::{AppsResponse, HourResponse, HoursResponse, SummaryResponse};
use hourmark_query::scan::accumulator::{Accumulator, Reduction};
use hourmark_query::scan::{EventFilter, Scan};
use hourmark_result_rows::{Caveats, Times, UnknownOutcomes};
use hourmark_scan::{AppFilter, AppSelection, HourSelection, Spans};
use hourmark_server::access::Caller;
use hourmark_server::api::{
    self, Access, BAD_PARAMETER, Endpoint, Endpoints, Incoming, Parameter, Reply, Row, Tag, Verb, boxed,
};
use hourmark_server::http::Problem;
use parameters::{
    AFTER, APDEX, BELOW, COMPARE, CONSISTENCY, DATE, DAYS, FROM, HISTOGRAM, HOUR, HOURS, IF_NONE_MATCH, LABEL, LAST,
    OUTCOME, PREFIX, QUANTILES, ROUTE, SLO, TO, TZ, consistency, event_filter, measures, schedule, time_range,
};
use replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use respond::{Exchange, NotFound, Searched, app_error_response, respond_with_hour, to_problem};
use shortcut::HourShortcut;
use std::sync::Arc;

const APP_IN_PATH: Parameter = Parameter::text("app_id", "The app, percent-encoded")
    .in_path_or_query("The app, percent-encoded. Any ID works here, including `.` and `..`")
    .example("checkout");
const HOUR_IN_PATH: Parameter = Parameter::text("hour", "The hour, in UTC").in_path().example("2026-11-22T20");
const EXPLAINED_CONSISTENCY: Parameter = Parameter::one_of::<ConsistencyName>(
    "consistency",
    "With `linearizable` (default), the result includes every event that was acknowledged before the query. With\n\
     `local`, the node responds immediately from its own replica, even without a majority, and `as_of` reports how\n\
     current the result is.",
);
const FROM_HOUR: Parameter = Parameter::text(
    "from",
    "Hours that start at or after this time are included. Accepts RFC 3339, `YYYY-MM-DD`, `YYYY-MM-DDThh`,\n\
     `YYYY-MM-DDThh:mm`, `hh:mm` of today, `today`, `yesterday`, `now`, or a relative time such as `-1h`.",
)
.example("2026-11-22");
const TO_HOUR: Parameter =
    Parameter::text("to", "Hours that start before this time are included.").example("2026-11-23T00");
const HOURS_LIMIT: Parameter =
    Parameter::int32("limit", "The maximum number of hours per page. For CSV, the default is 10000.")
        .between(1, request::HOURS_MAX)
        .by_default(request::HOURS_DEFAULT);
const CURSOR: Parameter = Parameter::text("cursor", "The value of `next` from the previous page.");
const APPS_LIMIT: Parameter = Parameter::int32("limit", "The maximum number of apps per page.")
    .between(1, request::APPS_MAX)
    .by_default(request::APPS_DEFAULT);

const HOUR_OF_APP: Endpoint<Query> = Endpoint {
    verb: Verb::Get,
    path: "/v1/apps/{app_id}/hours/{hour}",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "hour",
    summary: "Returns the rollup of one app and hour.",
    description: "",
    parameters: &[APP_IN_PATH, HOUR_IN_PATH, QUANTILES, EXPLAINED_CONSISTENCY, AFTER, IF_NONE_MATCH, OUTCOME],
    payload: None,
    replies: &[
        cacheable::<HourResponse>("The rollup"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        Reply::problem_as::<NotFound>(404, "`unknown_app` or `no_events`"),
        TIMED_OUT,
    ],
    handler: |query, request| boxed(hour(query, request.into())),
};

const HOURS_OF_APP: Endpoint<Query> = Endpoint {
    verb: Verb::Get,
    path: "/v1/apps/{app_id}/hours",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "hours",
    summary: "Lists the hourly rollups of an app in a time range.",
    description: "The result is paginated, oldest hour first. Hours without events, or without events of the \
                  selected `outcome`, are\n\
                  omitted. The hours are those of UTC. `/v1/series` also has local hours, and parts of hours.",
    parameters: &[
        APP_IN_PATH,
        FROM_HOUR.noting("Default: no limit."),
        TO_HOUR.noting("Default: no limit."),
        LAST,
        TZ,
        HOURS_LIMIT,
        CURSOR,
        QUANTILES,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        OUTCOME,
        DATE,
        HOUR,
    ],
    payload: None,
    replies: &[
        cacheable::<HoursResponse>("A page of rollups"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        Reply::problem_as::<NotFound>(404, "`unknown_app`"),
        Reply::problem(
            503,
            "`unavailable`: there is no majority, the query timed out, or the node has too many unread large \
             responses",
        ),
    ],
    handler: |query, request| boxed(hours(query, request.into())),
};

const SUMMARY_OF_APP: Endpoint<Query> = Endpoint {
    verb: Verb::Get,
    path: "/v1/apps/{app_id}/summary",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "summary",
    summary: "Merges an app's events in a time range into one rollup.",
    description: "Each end of the range is exact to the minute if it still has minutes. Otherwise, it is \
                  rounded, and `cut` says how.",
    parameters: &[
        APP_IN_PATH,
        FROM.noting("Default: no limit."),
        TO.noting("Default: no limit."),
        LAST,
        TZ,
        BELOW,
        APDEX,
        SLO,
        COMPARE,
        QUANTILES,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        HISTOGRAM,
        ROUTE,
        OUTCOME,
        LABEL,
        DATE,
        HOUR,
        HOURS,
        DAYS,
    ],
    payload: None,
    replies: &[
        cacheable::<SummaryResponse>("The rollup of the range"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        Reply::problem_as::<NotFound>(404, "`unknown_app` or `no_events`"),
        TIMED_OUT,
    ],
    handler: |query, request| boxed(summary(query, request.into())),
};

const ROUTES: &[Endpoint<Query>] = &[
    HOUR_OF_APP,
    HOURS_OF_APP,
    SUMMARY_OF_APP,
    // For app IDs that cannot be in a path: most clients resolve the segments `.` and `..`, even if they are encoded.
    Endpoint { path: "/v1/hours/{hour}", id: "hour_by_parameter", ..HOUR_OF_APP },
    Endpoint { path: "/v1/hours", id: "hours_by_parameter", ..HOURS_OF_APP },
    Endpoint { path: "/v1/summary", id: "summary_by_parameter", ..SUMMARY_OF_APP },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/apps",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Query,
        id: "apps",
        summary: "Lists the apps that have events.",
        description: "The result is paginated and sorted by name.",
        parameters: &[PREFIX, APPS_LIMIT, CURSOR, CONSISTENCY, AFTER, IF_NONE_MATCH],
        payload: None,
        replies: &[
            cacheable::<AppsResponse>("A page of apps"),
            NOT_MODIFIED,
            BAD_PARAMETER,
            Reply::problem(
                503,
                "`unavailable`: there is no majority, the query timed out, or the node has too many unread large \
                 responses",
            ),
        ],
        handler: |query, request| boxed(apps(query, request.into())),
    },
];

/// The routes that take `format=csv`.
const STATISTICS: &[&[Endpoint<Query>]] = &[
    ROUTES,
    top::ROUTES,
    series::ROUTES,
    labels::ROUTES,
    deploys::ROUTES,
    exemplars::ROUTES,
    calls::ROUTES,
    compare::ROUTES,
];

/// The routes of this module.
pub fn endpoints(query: Query, attention: Attention) -> Endpoints {
    let shared = query.clone();
    let statistics = Arc::new(move |request: &mut Request| {
        respond::accept_format(request);
        limited(&shared, request)
    });
    let prepare = statistics.clone();
    Endpoints::prepared(STATISTICS, statistics)
        .and(Endpoints::prepared(&[attention::ROUTES], Arc::new(move |request| (prepare(request), attention.clone()))))
        .and(Endpoints::new(&[events::ROUTES], query.clone()))
        .and(export::endpoints(query.clone()))
        .and(prometheus::endpoints(query.clone()))
        .with_shortcut(Arc::new(HourShortcut(query)))
        .with_amendment(crate::caveats::describe)
}

/// Returns the rows of these routes.
pub fn rows() -> Vec<&'static Row> {
    let others = [events::ROUTES, prometheus::ROUTES];
    [api::rows(STATISTICS), api::rows(&others), api::rows(&[attention::ROUTES]), api::rows(&[export::ROUTES])].concat()
}

/// Returns a handle that counts what a request uses against the limits of its API key.
pub fn limited(query: &Query, request: &Request) -> Query {
    query.for_request(Caller::of(request.extensions()).0.key_name())
}

/// The app, which either the path or the query string must name, if the caller's key is for it.
fn app(caller: &Caller, path: Option<String>, parameter: Option<String>) -> Result<AppId, Problem> {
    match (path, parameter) {
        (Some(app), None) | (None, Some(app)) => {
            let app = request::parse_app(&app)?;
            caller.0.check_app(app.as_str())?;
            Ok(app)
        }
        (None, None) => Err(Problem::bad_parameter("app_id", "is missing; for all apps, use /v1/top or /v1/export")),
        (Some(_), Some(_)) => Err(Problem::bad_parameter("app_id", "is already set in the path")),
    }
}

async fn hour(query: Query, Incoming { caller, path, parameters, headers, .. }: Incoming) -> Response {
    let parse = || {
        let app_in_path = path.find(&APP_IN_PATH)?;
        let given = parameters.read()?;
        let (app, hour) =
            (app(&caller, app_in_path, given.owned(&APP_IN_PATH))?, request::parse_hour(&path.get(&HOUR_IN_PATH)?)?);
        request::parse_quantiles(given.get(&QUANTILES))?;
        let consistency = consistency(&query, &given)?;
        let outcome = request::parse_outcome(given.get(&OUTCOME))?;
        Ok((HourKey { app, hour, quantiles: given.owned(&QUANTILES), outcome }, consistency))
    };
    match parse() {
        Ok((key, consistency)) => respond_with_hour(&query, &headers, key, &consistency).await,
        Err(problem) => Exchange::begin(&query, &headers).finish(Err(problem)),
    }
}

async fn hours(query: Query, Incoming { caller, path, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let app = app(&caller, path.find(&APP_IN_PATH)?, given.owned(&APP_IN_PATH))?;
        let requested = time_range(&query, &given)?;
        let zone = given.has(&TZ).then(|| requested.zone().clone());
        requested.check_fits(Resolution::Hour)?;
        let mut range = requested.hours();
        if let Some(cursor) = given.get(&CURSOR) {
            range.start = range.start.max(request::parse_hour_cursor(cursor)?);
        }
        // Who loads a table into a spreadsheet does not see the header that says there is more.
        let usual = if exchange.encoding == Encoding::Csv { request::HOURS_MAX } else { request::HOURS_DEFAULT };
        let limit = given.count(&HOURS_LIMIT.by_default(usual))?;
        let quantiles = request::parse_quantiles(given.get(&QUANTILES))?;
        let consistency = consistency(&query, &given)?;
        let writer = HoursWriter::new(
            exchange.encoding,
            &app,
            quantiles,
            Caveats { cut: requested.cut(Resolution::Hour), ..Caveats::default() },
            &query.settings().sketch,
        );
        let writer = writer.with_outcome(request::parse_outcome(given.get(&OUTCOME))?).with_zone(zone);
        let selection = HourSelection { app: app.clone(), hours: range, hours_max: limit };
        match query.hours(selection, &consistency, writer).await {
            Ok((result, as_of)) => exchange.respond(result, as_of.as_ref()),
            Err(error) => Ok(app_error_response(&query, error, &app, Searched::default(), &consistency).await),
        }
    };
    exchange.finish(response.await)
}

async fn summary(query: Query, Incoming { caller, path, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let app = app(&caller, path.find(&APP_IN_PATH)?, given.owned(&APP_IN_PATH))?;
        let range = time_range(&query, &given)?;
        let (before, range) = range.with_selected(&schedule(&given))?.with_earlier(given.get(&COMPARE))?;
        let measures = measures(&query, &given)?;
        let measures = measures.with_histogram(given.get(&HISTOGRAM))?;
        let filter = event_filter(&given)?;
        let consistency = consistency(&query, &given)?;
        let apps = [AppFilter::named(&app)];
        let read_summary = async |grid: Grid| {
            let (mut summary, as_of) = query.summary(&app, &range, grid, &filter, &consistency).await?;
            let selected = range.selected_with(before.as_ref(), grid);
            let mut has_overflow = summary.has_overflow;
            if summary.hours == 0 {
                let period = range.period(grid);
                let mut searched = Searched {
                    times: range.times_in(&period, grid),
                    period,
                    filter: filter.clone(),
                    unknown_outcomes: UnknownOutcomes::default(),
                    cut: range.cut(grid),
                    selected,
                    left_out: query.left_out(&apps, &filter, &range, grid, &consistency).await?,
                    has_overflow,
                };
                if filter.outcome.is_some() {
                    let any_outcome = EventFilter { outcome: None, ..filter.clone() };
                    let (all, _) = query.summary(&app, &range, grid, &any_outcome, &consistency).await?;
                    searched.unknown_outcomes = UnknownOutcomes::of_rollup(&all.rollup);
                }
                let error = Error::NoEvents { is_known: summary.is_known, as_of };
                return Ok(Err(app_error_response(&query, error, &app, searched, &consistency).await));
            }
            let lacks = read_lacks(&query, &apps, &range, grid, &consistency).await?;
            let scan_of = |periods: Vec<_>| {
                range.restrict(Scan::new(apps.to_vec(), Spans(periods), Reduction::Totals).filtered(&filter), grid)
            };
            let lacks = measures.read_staging(&query, &scan_of(vec![range.period(grid)]), lacks, &consistency).await?;
            let mut compared_coverage = None;
            let (compared, mut change) = (before.as_ref().map(|before| before.period(grid)), None);
            let mut compared_incomplete = None;
            if let Some((before, period)) = before.as_ref().zip(compared.clone()) {
                compared_incomplete = query.incomplete(&apps, period.start, &consistency).await?;
                let (mut earlier, ..) = query.summary(&app, before, grid, &filter, &consistency).await?;
                let span_ratio = range.span_ratio(before, grid);
                if earlier.hours > 0 {
                    let periods = [period, range.period(grid)];
                    let sides = vec![&mut earlier.rollup, &mut summary.rollup];
                    Box::pin(query.mark_sides(&app, periods.clone(), sides, &consistency)).await?;
                    let scan = scan_of(periods.into());
                    let totals = vec![(0, earlier.rollup.clone()), (1, summary.rollup.clone())];
                    let found = Arc::new(Accumulator { totals, ..Accumulator::default() });
                    let of_both = query.lacks(&apps, &scan.periods, &scan.times, &consistency).await?;
                    let of_both = measures.read_staging(&query, &scan, of_both, &consistency).await?;
                    change = query.changes(scan, &found, &of_both, &measures, span_ratio, &consistency).await?.total;
                }
                let earlier_lacks = read_lacks(&query, &apps, before, grid, &consistency).await?;
                compared_coverage = earlier_lacks.coverage(Within::default(), [&earlier.rollup]);
                has_overflow |= earlier.has_overflow;
            }
            let Times { from, to } = Times::from(&range.period(grid));
            let result = SummaryResponse {
                app_id: app.to_string(),
                from,
                to,
                hours: summary.hours,
                measured: measures.of_row(&summary.rollup, &lacks, Within::default()),
                overflowed: filter.has_series().then_some(has_overflow),
                change,
                caveats: Caveats {
                    compared: compared.as_ref().map(Times::from),
                    compared_incomplete,
                    selected,
                    cut: range.cut_with(before.as_ref(), grid),
                    coverage: lacks.coverage(Within::default(), [&summary.rollup]),
                    compared_coverage,
                    ..Caveats::default()
                },
                as_of: None,
            };
            Ok(Ok((result, as_of)))
        };
        let found = query.in_finest(&range, before.as_ref(), read_summary).await;
        let (result, as_of) = match found.map_err(|error| to_problem(&error))? {
            Ok(found) => found,
            Err(no_events) => return Ok(no_events),
        };
        exchange.respond(exchange.encoding.write(&result), as_of.as_ref())
    };
    exchange.finish(response.await)
}

async fn read_lacks(
    query: &Query,
    apps: &[AppFilter],
    range: &TimeRange,
    grid: Grid,
    consistency: &Consistency,
) -> Result<Lacks, Error> {
    let period = range.period(grid);
    query.lacks_in(apps, period.clone(), &range.times_in(&period, grid), consistency).await
}

async fn apps(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let apps_max = given.count(&APPS_LIMIT)?;
        let after = given.get(&CURSOR).map(request::parse_app_cursor).transpose()?;
        let consistency = consistency(&query, &given)?;
        let prefix = request::parse_prefix(given.owned(&PREFIX))?;
        let selection = AppSelection { prefix, after, apps_max };
        let found = match caller.0.scope() {
            Some(scope) => query.apps_within(scope, &selection, &consistency).await,
            None => query.apps(&selection, &consistency).await,
        };
        let (page, as_of) = found.map_err(|error| to_problem(&error))?;
        let next = page.apps.last().filter(|_| page.has_more).map(|last| request::app_cursor(&last.app));
        let caveats = Caveats::of_gaps(OutOfScope::Requests.gap(caller.0.scope()));
        let result = AppsResponse { apps: query.place_apps(&page.apps), next, caveats, as_of: None };
        let as_of = matches!(consistency, Consistency::Local(_)).then_some(as_of);
        exchange.respond(exchange.encoding.write(&result), as_of.as_ref())
    };
    exchange.finish(response.await)
}

/// Reads `consistency` and `after`. Rejects a token of another cluster.
fn parse_consistency(
    query: &Query,
    consistency: Option<&str>,
    after: Option<&str>,
) -> Result<Consistency, InvalidParameter> {
    let parsed = Consistency::parse(consistency, after)?;
    let token: Option<Token> = after.and_then(|text| text.parse().ok());
    match token.and_then(|token| query.foreign_partition(&token)) {
        Some(partition) => Err(InvalidParameter::new(
            "after",
            format!("the token is from another cluster: this cluster has no partition {partition}"),
        )),
        None => Ok(parsed),
    }
}
