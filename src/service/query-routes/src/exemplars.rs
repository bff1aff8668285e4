//! `GET /v1/exemplars`: lists the slowest and some failed requests of an app.

use super::app;
use super::parameters::{
    AFTER, CONSISTENCY, DATE, HOUR, IF_NONE_MATCH, LAST, REQUIRED_APP, TZ, consistency, time_range,
};
use super::replies::{NOT_MODIFIED, TIMED_OUT, cacheable};
use super::respond::{Exchange, to_problem};
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_model::domain::{EVENT_LABELS_MAX, ExemplarKind, Resolution, Route};
use hourmark_query::Query;
use hourmark_query::exemplars::{ExemplarView, ExemplarsResponse};
use hourmark_query::request;
use hourmark_result_rows::{Caveats, Times};
use hourmark_scan::{ExemplarSelection, FoundExemplar};
use hourmark_server::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Tag, Verb, boxed};
use hourmark_server::http::Problem;
use std::time::Duration;

// The longest list takes about 1 MB.
const LIMIT_DEFAULT: usize = 100;
const LIMIT_MAX: usize = 1000;

const KIND: Parameter =
    Parameter::text("kind", "Which requests to list: `failed` (default) or `slowest`.").matching("^(failed|slowest)$");
const ROUTE: Parameter = Parameter::text("route", "List only the requests of this route.");
const LABEL: Parameter = Parameter::text(
    "label",
    "List only the requests with this label, as `NAME:VALUE`. It can be repeated. Exemplars are not selected by \
     label, so there may be none.",
)
.repeatable(EVENT_LABELS_MAX);
const LIMIT: Parameter = Parameter::int32("limit", "The maximum number of requests to return.")
    .between(1, LIMIT_MAX)
    .by_default(LIMIT_DEFAULT);
const FROM: Parameter = Parameter::text(
    "from",
    "Minutes that start at or after this time are included. Accepts RFC 3339, `YYYY-MM-DD`, `YYYY-MM-DDThh`,\n\
     `YYYY-MM-DDThh:mm`, `hh:mm` of today, `today`, `yesterday`, `now`, or a relative time such as `-1h`.",
)
.example("2026-11-22");
const TO: Parameter =
    Parameter::text("to", "Minutes that start before this time are included.").example("2026-11-23T00");

pub(super) const ROUTES: &[Endpoint<Query>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/exemplars",
    access: Access::its_apps(Permission::Read),
    tag: Tag::Query,
    id: "exemplars",
    summary: "Lists the slowest or some failed requests of an app.",
    description: "Of the events with a trace ID or an error message, the cluster keeps the two slowest and two \
                  failures for each route and\n\
                  five minutes, for as long as it keeps minutes.",
    parameters: &[
        REQUIRED_APP,
        KIND,
        ROUTE,
        LABEL,
        LIMIT,
        FROM.noting("Default: a day before `to`."),
        TO.noting("Default: now."),
        LAST,
        TZ,
        CONSISTENCY,
        AFTER,
        IF_NONE_MATCH,
        DATE,
        HOUR,
    ],
    payload: None,
    replies: &[
        cacheable::<ExemplarsResponse>("The exemplars, which may be none"),
        NOT_MODIFIED,
        BAD_PARAMETER,
        TIMED_OUT,
    ],
    handler: |query, request| boxed(exemplars(query, request.into())),
}];

async fn exemplars(query: Query, Incoming { caller, parameters, headers, .. }: Incoming) -> Response {
    let exchange = Exchange::begin(&query, &headers);
    let response = async {
        let given = parameters.read()?;
        let range = time_range(&query, &given)?;
        range.check_fits(Resolution::Minute)?;
        let selection = ExemplarSelection {
            app: app(&caller, None, given.owned(&REQUIRED_APP))?,
            kind: match given.get(&KIND) {
                None | Some("failed") => ExemplarKind::Failed,
                Some("slowest") => ExemplarKind::Slowest,
                Some(_) => return Err(Problem::bad_parameter("kind", "must be failed or slowest")),
            },
            period: range.or_last(Duration::from_hours(24)).or_until_now().period(Resolution::Minute),
            route: given.get(&ROUTE).map(request::parse_route).transpose()?,
            labels: request::parse_labels(given.all(&LABEL))?,
            limit: given.count(&LIMIT)?,
        };
        let consistency = consistency(&query, &given)?;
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
