//! `GET /v1/calls`: lists the outgoing calls of an app, its callers, or the whole graph.

mod change;

use super::app;
use super::parameters::{
    AFTER, COMPARE, CONSISTENCY, DATE, FROM, HOUR, IF_NONE_MATCH, LAST, QUANTILES, TO, TZ, consistency, measures,
    time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use super::series::apps;
use axum::response::Response;
use hourmark_auth::{Permission, Scope};
use hourmark_model::domain::{AppId, Route};
use hourmark_query::Query;
use hourmark_query::calls::{CallSelection, CallsResponse};
use hourmark_query::gaps::OutOfScope;
use hourmark_query::request::{self, Consistency};
use hourmark_query::response::body::Encoding;
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::time::Duration;

// The longest list takes about 6 MB.
const LIMIT_DEFAULT: usize = 1000;
const LIMIT_MAX: usize = 10_000;

// The description of `operations` names these numbers.
const OPERATIONS_DEFAULT: usize = 5;
const OPERATIONS_MAX: usize = 1000;

const APP_ID: Parameter =
    Parameter::text("app_id", "The calling app. If omitted, the calls of all apps that match `prefix` are listed.")
        .example("checkout");
const PREFIX: Parameter = Parameter::text("prefix", "Filter the calling apps by name prefix.");
const CALLEE: Parameter =
    Parameter::text("callee", "List only the targets that lead to this app, which gives its callers.");
const LIMIT: Parameter = Parameter::int32("limit", "The maximum number of entries to return.")
    .between(1, LIMIT_MAX)
    .by_default(LIMIT_DEFAULT);
const OPERATIONS: Parameter = Parameter::int32(
    "operations",
    "The maximum number of operations for each target. It requires `app_id`. The default is 5, and 0 for CSV, where \
     each operation is a\n\
     row after that of its target.",
)
.between(0, OPERATIONS_MAX);
const ROUTE: Parameter =
    Parameter::text("route", "List only the calls that this route of `app_id` makes.").example("GET /orders");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/calls",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "calls",
    summary: "Lists the outgoing calls of apps by their target.",
    description: "For the calls to one target over time, use `target` and `operation` of `/v1/series`.",
    parameters: &[
        APP_ID,
        PREFIX,
        CALLEE,
        QUANTILES,
        LIMIT,
        FROM.noting("Default: an hour before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        OPERATIONS,
        ROUTE,
        DATE,
        HOUR,
        COMPARE.noting("It requires `route`. The calls whose time per request has risen notably then come first."),
    ],
    payload: None,
    replies: &[cacheable::<CallsResponse>("The calls, which may be none"), NOT_MODIFIED, BAD_PARAMETER, TIMED_OUT],
    handler: |query, request| boxed(calls(query, request.into())),
}];

async fn calls(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        given.get(&CALLEE).map(AppId::check).transpose().map_err(|error| Problem::bad_parameter("callee", error))?;
        let out_of_scope = OutOfScope::Calls.gap(caller.0.scope()).filter(|_| !given.has(&APP_ID));
        if given.has(&COMPARE) && !given.has(&ROUTE) {
            return Err(Problem::bad_parameter("compare", "requires `route`"));
        }
        let range = time_range(&query, &given)?.or_last(Duration::from_hours(1)).or_until_now();
        let (before, range) = range.with_earlier(given.get(&COMPARE))?;
        let selection = CallSelection {
            operations_max: operations_max(given.get(&OPERATIONS), given.has(&APP_ID), exchange.encoding)?,
            route: given.get(&ROUTE).map(|name| route(name, given.has(&APP_ID))).transpose()?,
            callers: apps(&caller, given.owned(&APP_ID), given.owned(&PREFIX), None)?,
            callee: given.owned(&CALLEE).map(|name| app(&caller, None, Some(name))).transpose()?,
            scope: caller.0.scope().cloned().unwrap_or_else(Scope::all),
            range,
            measures: measures(&query, &given)?,
            limit: given.count(&LIMIT)?,
        };
        let consistency = consistency(&query, &given)?;
        let found = match before {
            Some(before) => Box::pin(change::compared(&query, &selection, before, &consistency)).await,
            None => query.calls(&selection, &consistency).await,
        };
        let (mut list, as_of) = found.map_err(|error| to_problem(&error))?;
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
