//! The routes below `/v1/apps`, `/v1/hours`, `/v1/summary`, `/v1/top`, `/v1/attention`, `/v1/series`, `/v1/export`, `/v1/labels`,
//! `/v1/deploys`, `/v1/exemplars`, `/v1/calls` and `/v1/compare`, and the reads of `/v1/events`.
//!
//! Every result but an export or events has an `ETag`, and a client that sends it back in `If-None-Match` gets `304` while it is the same. The
//! tag is a hash of the response, so it changes exactly when a number does. A local result says in `as_of` how old it is, which changes
//! all the time: its tag covers everything else, and is therefore weak.

mod attention;
mod calls;
mod compare;
mod deploys;
mod events;
mod exemplars;
mod export;
mod labels;
pub(crate) mod limited;
mod prometheus;
pub(crate) mod respond;
pub(crate) mod series;
pub(crate) mod shared;
mod shortcut;
#[cfg(test)]
mod tests;
mod top;

pub use prometheus::{DiscardSource, warn_of_discards};

use axum::extract::Path;
use axum::extract::rejection::PathRejection;
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use axum::routing::get;
use axum::{Extension, Router};
use hourmark_attention::Attention;
use hourmark_model::domain::{AppId, Resolution};
use hourmark_model::format::Token;
use hourmark_query::Query;
use hourmark_query::cache::responses::HourKey;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request;
use hourmark_query::request::grid::Grid;
use hourmark_query::request::measures::Measures;
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use hourmark_query::request::{AppsParameters, Consistency, HourParameters, HoursParameters, SummaryParameters};
use hourmark_query::response::body::Encoding;
use hourmark_query::response::hours_writer::HoursWriter;
use hourmark_query::response::{AppsResponse, HourResponse, HoursResponse, SummaryResponse};
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::{Accumulator, Reduction};
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{AppFilter, Spans};
use hourmark_scan::{AppSelection, HourSelection};
use hourmark_server::access::Caller;
use hourmark_server::http::{Endpoints, Problem, description, read_parameters};
use limited::Limited;
use respond::NotFound;
use respond::{Exchange, Searched, app_error_response, respond_with_hour, to_problem};
use serde::Deserialize;
use shared::{With, read_with_common};
use shortcut::HourShortcut;
use std::collections::BTreeSet;
use std::sync::Arc;
use utoipa::OpenApi;
use utoipa::openapi::path::{ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::{ObjectBuilder, Schema, Type};
use utoipa::openapi::{Content, RefOr};

/// The routes of this module.
pub fn endpoints(query: Query, attention: Attention) -> Endpoints {
    let routes = Router::new()
        .route("/v1/apps", get(apps))
        .route("/v1/apps/{app_id}/hours", get(hours))
        .route("/v1/apps/{app_id}/hours/{hour}", get(hour))
        .route("/v1/apps/{app_id}/summary", get(summary))
        .route("/v1/hours", get(hours))
        .route("/v1/hours/{hour}", get(hour))
        .route("/v1/summary", get(summary))
        .route("/v1/top", get(top::top))
        .route("/v1/attention", get(attention::attention).layer(Extension(attention)))
        .route("/v1/series", get(series::series))
        .route("/v1/labels", get(labels::labels))
        .route("/v1/labels/values", get(labels::label_values))
        .route("/v1/deploys", get(deploys::deploys))
        .route("/v1/exemplars", get(exemplars::exemplars))
        .route("/v1/calls", get(calls::calls))
        .route("/v1/compare", get(compare::compare))
        .route_layer(axum::middleware::map_request(respond::accept_format))
        .route("/v1/events", get(events::read_events))
        .route("/v1/events/retention", get(events::retained_events))
        .with_state(query.clone())
        .merge(export::routes(query.clone()))
        .merge(prometheus::routes(query.clone()));
    let shortcut = Arc::new(HourShortcut(query));
    let mut openapi = Api::openapi();
    let mut export_openapi = export::Api::openapi();
    shared::describe(&mut openapi);
    shared::describe(&mut export_openapi);
    describe_apps_by_parameter(&mut openapi);
    describe_headers(&mut openapi);
    crate::caveats::describe(&mut openapi);
    describe_quarantine(&mut openapi, |_| true);
    openapi.merge(export_openapi);
    openapi.merge(events::Api::openapi());
    Endpoints { routes, openapi, shortcut: Some(shortcut) }
}

/// Describes the routes that take the app as a parameter. They are for app ids that cannot be in a path: most clients resolve the
/// segments `.` and `..`, even if they are encoded.
fn describe_apps_by_parameter(openapi: &mut utoipa::openapi::OpenApi) {
    let all = std::mem::take(&mut openapi.paths.paths);
    let by_parameter = all.iter().filter_map(|(path, item)| {
        let path = path.strip_prefix("/v1/apps/{app_id}")?;
        let mut item = item.clone();
        let operation = item.get.as_mut()?;
        operation.operation_id = operation.operation_id.as_ref().map(|id| format!("{id}_by_parameter"));
        let app_id = operation.parameters.iter_mut().flatten().find_map(|parameter| match parameter {
            RefOr::T(parameter) if parameter.name == "app_id" => Some(parameter),
            _ => None,
        })?;
        app_id.parameter_in = ParameterIn::Query;
        app_id.description = Some("The app, percent-encoded. Any ID works here, including `.` and `..`".to_owned());
        Some((format!("/v1{path}"), item))
    });
    let by_parameter: Vec<_> = by_parameter.collect();
    openapi.paths.paths = all.into_iter().chain(by_parameter).collect();
}

/// Describes `ETag`, `If-None-Match` and CSV. That is no media type of the description, or generated clients would return `Response | str`.
fn describe_headers(openapi: &mut utoipa::openapi::OpenApi) {
    let if_none_match = ParameterBuilder::new()
        .name("If-None-Match")
        .parameter_in(ParameterIn::Header)
        .description(Some(
            "The `ETag`s of responses that the client has cached. If one is still current, the status is `304`",
        ))
        .schema(Some(ObjectBuilder::new().schema_type(Type::String)))
        .build();
    let tag = description::header(
        Type::String,
        "Changes when the result changes. The tag is weak if the response has `as_of`",
    );
    let cache = description::header(
        Type::String,
        "`no-cache`: clients can cache the response, but must revalidate it with `If-None-Match`",
    );
    for operation in description::operations(openapi) {
        // Generated clients depend on the order. The parameters that follow `after` were added later than this header.
        let parameters = operation.parameters.get_or_insert_default();
        let index = shared::position(parameters, "after") + 1;
        parameters.insert(index, RefOr::T(if_none_match.clone()));
        for response in description::answers(operation, &["200", "304"]) {
            response.headers.insert("ETag".to_owned(), tag.clone());
            response.headers.insert("Cache-Control".to_owned(), cache.clone());
        }
        for response in description::answers(operation, &["200"]) {
            response.description += ". With `Accept: text/csv` or `format=csv`, the response is CSV, and `next`, `as_of` and \
                                   `overflowed` are in the headers `Hourmark-Next`, `Hourmark-As-Of` and \
                                   `Hourmark-Overflowed`. The header `Hourmark-From-Buckets` stands for `from_buckets`";
        }
    }
}

/// Adds the field `lacks_quarantined` to the JSON results of the `GET` routes with a selected path.
pub(crate) fn describe_quarantine(openapi: &mut utoipa::openapi::OpenApi, is_selected: impl Fn(&str) -> bool) {
    let text = "Present and true if the result may lack quarantined events. The response then also has the header \
                `Hourmark-Lacks-Quarantined`.";
    let field = || ObjectBuilder::new().schema_type(Type::Boolean).description(Some(text));
    let selected = openapi.paths.paths.iter_mut().filter(|(path, _)| is_selected(path));
    let operations = selected.filter_map(|(_, item)| item.get.as_mut());
    let responses = operations.flat_map(|operation| description::answers(operation, &["200"]));
    let names: BTreeSet<String> = responses
        .filter_map(|response| match response.content.get("application/json")? {
            RefOr::T(Content { schema: Some(RefOr::Ref(schema)), .. }) => {
                schema.ref_location.rsplit('/').next().map(str::to_owned)
            }
            _ => None,
        })
        .collect();
    for name in names {
        match openapi.components.as_mut().and_then(|components| components.schemas.get_mut(&name)) {
            Some(RefOr::T(Schema::AllOf(parts))) => {
                parts.items.push(ObjectBuilder::new().property("lacks_quarantined", field()).into());
            }
            Some(RefOr::T(Schema::Object(object))) => {
                object.properties.insert("lacks_quarantined".to_owned(), field().into());
            }
            _ => panic!("the description has no object {name}"),
        }
    }
}

/// The parameters in the path of most routes. `/v1/hours` and `/v1/summary` have none.
#[derive(Debug, Default, Deserialize)]
struct AppPath {
    app_id: Option<String>,
}

/// The parameters in the path of the routes for one hour. `/v1/hours/{hour}` has no app.
#[derive(Debug, Deserialize)]
struct HourPath {
    app_id: Option<String>,
    hour: String,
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

fn app_path(path: PathOf<AppPath>) -> Result<Option<String>, Problem> {
    match path {
        Ok(Path(path)) => Ok(path.app_id),
        Err(PathRejection::MissingPathParams(_)) => Ok(None),
        Err(_) => Err(Problem::unreadable_path("app_id")),
    }
}

#[derive(OpenApi)]
#[openapi(
    paths(
        apps, hours, hour, summary, top::top, series::series, attention::attention, labels::labels, labels::label_values,
        deploys::deploys, compare::compare, exemplars::exemplars, calls::calls
    ),
    components(schemas(HourResponse, HoursResponse, SummaryResponse, AppsResponse, request::ConsistencyName)),
    tags((name = "query", description = "Querying response time statistics"))
)]
struct Api;

type PathOf<T> = Result<Path<T>, PathRejection>;

/// Returns the rollup of one app and hour.
#[utoipa::path(
    get,
    path = "/v1/apps/{app_id}/hours/{hour}",
    tag = "query",
    params(
        ("app_id" = String, Path, description = "The app, percent-encoded", example = "checkout"),
        ("hour" = String, Path, description = "The hour, in UTC", example = "2026-11-22T20"),
        HourParameters
    ),
    responses(
        (status = 200, description = "The rollup", body = HourResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_app` or `no_events`", body = NotFound, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
async fn hour(
    Limited(query): Limited,
    caller: Caller,
    path: PathOf<HourPath>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let parse = || {
        let Path(path) = path.map_err(|_| Problem::unreadable_path("app_id"))?;
        let parameters: HourParameters = read_parameters(&uri)?;
        let (app, hour) = (app(&caller, path.app_id, parameters.app_id)?, request::parse_hour(&path.hour)?);
        request::parse_quantiles(parameters.q.as_deref())?;
        let consistency = consistency(&query, parameters.consistency.as_deref(), parameters.after.as_deref())?;
        let outcome = request::parse_outcome(parameters.outcome.as_deref())?;
        Ok((HourKey { app, hour, quantiles: parameters.q, outcome }, consistency))
    };
    match parse() {
        Ok((key, consistency)) => respond_with_hour(&query, &headers, key, &consistency).await,
        Err(problem) => Exchange::begin(&query, &headers).finish(Err(problem)),
    }
}

/// Lists the hourly rollups of an app in a time range.
///
/// The result is paginated, oldest hour first. Hours without events, or without events of the selected `outcome`, are
/// omitted. The hours are those of UTC. `/v1/series` also has local hours, and parts of hours.
#[utoipa::path(
    get,
    path = "/v1/apps/{app_id}/hours",
    tag = "query",
    params(("app_id" = String, Path, description = "The app, percent-encoded", example = "checkout"), HoursParameters),
    responses(
        (status = 200, description = "A page of rollups", body = HoursResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_app`", body = NotFound, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, or the node has too many unread large responses", body = Problem, content_type = "application/problem+json")
    )
)]
async fn hours(
    Limited(query): Limited,
    caller: Caller,
    path: PathOf<AppPath>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With::<RangeParameters, HoursParameters> { shared: range, others: parameters } = With::read(&uri)?;
        let app = app(&caller, app_path(path)?, parameters.app_id)?;
        let requested = TimeRange::parse(&range, query.conditions().now())?;
        let zone = range.tz.is_some().then(|| requested.zone().clone());
        requested.check_fits(Resolution::Hour)?;
        let mut range = requested.hours();
        if let Some(cursor) = &parameters.cursor {
            range.start = range.start.max(request::parse_hour_cursor(cursor)?);
        }
        // Who loads a table into a spreadsheet does not see the header that says there is more.
        let usual = if exchange.encoding == Encoding::Csv { request::HOURS_MAX } else { request::HOURS_DEFAULT };
        let limit = request::parse_limit(parameters.limit.as_deref(), usual, request::HOURS_MAX)?;
        let quantiles = request::parse_quantiles(parameters.q.as_deref())?;
        let consistency = consistency(&query, parameters.consistency.as_deref(), parameters.after.as_deref())?;
        let writer = HoursWriter::new(
            exchange.encoding,
            &app,
            quantiles,
            Caveats { cut: requested.cut(Resolution::Hour), ..Caveats::default() },
            &query.settings().sketch,
        );
        let writer = writer.with_outcome(request::parse_outcome(parameters.outcome.as_deref())?).with_zone(zone);
        let selection = HourSelection { app: app.clone(), hours: range, hours_max: limit };
        match query.hours(selection, &consistency, writer).await {
            Ok((result, as_of)) => exchange.respond(result, as_of.as_ref()),
            Err(error) => Ok(app_error_response(&query, error, &app, Searched::default())),
        }
    };
    exchange.finish(response.await)
}

/// Merges an app's events in a time range into one rollup.
///
/// Each end of the range is exact to the minute if it still has minutes. Otherwise, it is rounded, and `cut` says how.
#[utoipa::path(
    get,
    path = "/v1/apps/{app_id}/summary",
    tag = "query",
    params(("app_id" = String, Path, description = "The app, percent-encoded", example = "checkout"), SummaryParameters),
    responses(
        (status = 200, description = "The rollup of the range", body = SummaryResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 404, description = "`unknown_app` or `no_events`", body = NotFound, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, or the query timed out", body = Problem, content_type = "application/problem+json")
    )
)]
async fn summary(
    Limited(query): Limited,
    caller: Caller,
    path: PathOf<AppPath>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let With { shared, others: given } = read_with_common::<SummaryParameters>(&uri)?;
        let app = app(&caller, app_path(path)?, given.app_id)?;
        let range = TimeRange::parse(&shared.range, query.conditions().now())?;
        let (before, range) = range.with_selected(&shared.schedule)?.with_earlier(given.compare.as_deref())?;
        let measures = Measures::parse(given.q.as_deref(), &shared.measures, &query.settings().sketch)?;
        let measures = measures.with_histogram(given.histogram.as_deref())?;
        let filter = shared.filter.parse()?;
        let consistency = consistency(&query, given.consistency.as_deref(), given.after.as_deref())?;
        let read_summary = async |grid: Grid| {
            let (mut summary, as_of) = query.summary(&app, &range, grid, &filter, &consistency).await?;
            let selected = range.selected_with(before.as_ref(), grid);
            let mut has_overflow = summary.has_overflow;
            if summary.hours == 0 {
                let left_out = query.left_out(&[AppFilter::named(&app)], &filter, &range, grid, &consistency).await?;
                let searched =
                    Searched { filter: filter.clone(), cut: range.cut(grid), selected, left_out, has_overflow };
                let error = Error::NoEvents { is_known: summary.is_known, as_of };
                return Ok(Err(app_error_response(&query, error, &app, searched)));
            }
            let (compared, mut change) = (before.as_ref().map(|before| before.period(grid)), None);
            let mut compared_incomplete = None;
            if let Some((before, period)) = before.as_ref().zip(compared.clone()) {
                let apps = vec![AppFilter::named(&app)];
                compared_incomplete = Box::pin(query.incomplete(&apps, period.start, &consistency)).await?;
                let (mut earlier, ..) = query.summary(&app, before, grid, &filter, &consistency).await?;
                let span_ratio = range.span_ratio(before, grid);
                if earlier.hours > 0 {
                    let periods = [period, range.period(grid)];
                    let sides = vec![&mut earlier.rollup, &mut summary.rollup];
                    Box::pin(query.mark_sides(&app, periods.clone(), sides, &consistency)).await?;
                    let scan = Scan::new(apps, Spans(periods.into()), Reduction::Totals).filtered(&filter);
                    let scan = range.restrict(scan, grid);
                    let totals = vec![(0, earlier.rollup), (1, summary.rollup.clone())];
                    let found = Arc::new(Accumulator { totals, ..Accumulator::default() });
                    change = Box::pin(query.changes(scan, &found, &measures, span_ratio, &consistency)).await?.total;
                }
                has_overflow |= earlier.has_overflow;
            }
            let Times { from, to } = Times::from(&range.period(grid));
            let result = SummaryResponse {
                app_id: app.to_string(),
                from,
                to,
                hours: summary.hours,
                measured: measures.of(&summary.rollup),
                overflowed: filter.has_series().then_some(has_overflow),
                change,
                caveats: Caveats {
                    compared: compared.as_ref().map(Times::from),
                    compared_incomplete,
                    selected,
                    cut: range.cut_with(before.as_ref(), grid),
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

/// Lists the apps that have events.
///
/// The result is paginated and sorted by name.
#[utoipa::path(
    get,
    path = "/v1/apps",
    tag = "query",
    params(AppsParameters),
    responses(
        (status = 200, description = "A page of apps", body = AppsResponse),
        (status = 304, description = "The result has not changed since the `ETag` in `If-None-Match`"),
        (status = 400, description = "`bad_parameter`", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`: there is no majority, the query timed out, or the node has too many unread large responses", body = Problem, content_type = "application/problem+json")
    )
)]
async fn apps(Limited(query): Limited, caller: Caller, uri: Uri, headers: HeaderMap) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let parameters: AppsParameters = read_parameters(&uri)?;
        let apps_max = request::parse_limit(parameters.limit.as_deref(), request::APPS_DEFAULT, request::APPS_MAX)?;
        let after = parameters.cursor.as_deref().map(request::parse_app_cursor).transpose()?;
        let consistency = consistency(&query, parameters.consistency.as_deref(), parameters.after.as_deref())?;
        let prefix = request::parse_prefix(parameters.prefix)?;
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
fn consistency(query: &Query, consistency: Option<&str>, after: Option<&str>) -> Result<Consistency, InvalidParameter> {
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
