//! `GET /v1/events`: a page of retained events, and the cursor of the next one.

use super::parameters::PREFIX;
use super::respond::{check_can_stream, to_problem};
use super::series::apps;
use axum::Json;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use futures::{StreamExt as _, stream};
use hourmark_auth::Permission;
use hourmark_model::domain::{EVENT_LABELS_MAX, EventTime, ResponseTime, format_duration, parse_duration};
use hourmark_query::Query;
use hourmark_query::error::Error;
use hourmark_query::events::{Cursor, Filter, Lines, PageError, PageRequest, RetainedEvents, Start};
use hourmark_query::request::time_range::TimeRange;
use hourmark_query::request::{parse_labels, parse_outcome, parse_route};
use hourmark_scan::{EventGap, EventStart};
use hourmark_server::access::Caller;
use hourmark_server::api::{
    Access, Content, Endpoint, Incoming, Parameter, Purpose, QueryString, Reply, ReplyHeader, Tag, Verb, boxed,
};
use hourmark_server::http::{Problem, weight};
use std::time::Duration;
use utoipa::openapi::schema::Type;

/// Proxies commonly give up after a minute. The description of `wait` names this number.
const WAIT_MAX: Duration = Duration::from_secs(30);
const NDJSON: &str = "application/x-ndjson";
const RETENTION_OFF: &str =
    "the cluster keeps no single events; to keep them from now on, run `hourmark settings --event-retention 24h`";

const FROM: Parameter = Parameter::text(
    "from",
    "Where to begin without a cursor: `earliest` (default), `latest`, or an arrival time such as \
     `2026-11-22T20:00:00Z` or `-1h`.",
);
const CURSOR: Parameter =
    Parameter::text("cursor", "Where to continue: the header `Hourmark-Next` of an earlier response.");
const UNTIL: Parameter =
    Parameter::text("until", "A cursor at which to end, such as that of a request with `from=latest`.");
const WAIT: Parameter = Parameter::text("wait", "How long to wait if there are no new events, up to `30s`.");
const APP_ID: Parameter = Parameter::text("app_id", "Return only the events of this app.");
const ROUTE: Parameter = Parameter::text("route", "Return only the events of this route.");
const LABEL: Parameter = Parameter::text(
    "label",
    "Return only the events with this label, as `NAME:VALUE`. If it is repeated, an event must have all labels.",
)
.repeatable(EVENT_LABELS_MAX);
const OUTCOME: Parameter =
    Parameter::text("outcome", "Return only successes (`ok`) or only failures (`error`).").matching("^(ok|error)$");
const MIN_DURATION: Parameter =
    Parameter::text("min_duration", "Return only the events that took at least this long, such as `500ms`.");

const PAGE_HEADERS: &[ReplyHeader] = &[
    ReplyHeader { name: "Hourmark-Next", kind: Type::String, description: "The cursor of the next page" },
    ReplyHeader {
        name: "Hourmark-More",
        kind: Type::Boolean,
        description: "Whether acknowledged events follow, before `until` if that is given",
    },
];

pub(super) const ROUTES: &[Endpoint<Query>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/events",
        access: Access::its_apps(Permission::Read),
        tag: Tag::Query,
        id: "read_events",
        summary: "Returns a page of retained events.",
        description: "Following the cursors returns each counted event once, in the order of arrival for each app. \
                      The cluster must have an\n\
                      `event_retention`. The lines are streamed, so discard an aborted response and repeat its \
                      request.",
        parameters: &[FROM, CURSOR, UNTIL, WAIT, APP_ID, PREFIX, ROUTE, LABEL, OUTCOME, MIN_DURATION],
        payload: None,
        replies: &[
            Reply::new(
                200,
                "One `Event` on each line, with a `weight` if it was sampled. A page can be empty although more \
                 follow. `Accept: text/plain` returns the same lines, for clients that do not know NDJSON",
                &[Content::text("application/x-ndjson"), Content::text("text/plain")],
            )
            .with_headers(PAGE_HEADERS),
            Reply::problem(400, "`bad_parameter` or `http_version`"),
            Reply::problem(409, "`retention_off`"),
            Reply::problem(410, "`cursor_expired`"),
            Reply::problem(503, "`events_damaged`, or `unavailable`: there is no majority"),
        ],
        handler: |query, request| boxed(read_events(query, request.into())),
    },
    Endpoint {
        verb: Verb::Get,
        path: "/v1/events/retention",
        access: Access::all_apps(Permission::Read).with(Purpose::Status),
        tag: Tag::Query,
        id: "retained_events",
        summary: "Returns how far back the retained events reach.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::json::<RetainedEvents>(200, "What the leaders of all partitions keep"),
            Reply::problem(503, "`unavailable`: there is no majority"),
        ],
        handler: |query, _| boxed(retained_events(query)),
    },
];

async fn read_events(
    query: Query,
    Incoming { caller, version, parameters, headers, .. }: Incoming,
) -> Result<Response, Problem> {
    let key = caller.0.key_name();
    let (request, filter) = parse(&parameters, &caller, query.conditions().now())?;
    check_can_stream(version)?;
    let page = match query.for_request(key).events(request.clone()).await {
        Ok(page) => page,
        Err(PageError::Query(error)) => return Err(to_problem(&error)),
        Err(PageError::Gap(gap)) => return Err(gap_problem(&query, gap, &request.start).await),
    };
    let [plain, ndjson] = ["text/plain", NDJSON].map(|name| weight(&headers, &header::ACCEPT, name));
    let headers = [
        ("content-type", if plain > ndjson { "text/plain; charset=utf-8" } else { NDJSON }.to_owned()),
        ("cache-control", "no-store".to_owned()),
        ("hourmark-next", page.next.to_string()),
        ("hourmark-more", page.has_more.to_string()),
    ];
    // With a new handle, a slow consumer holds only the memory of its unread lines, and no slot for queries.
    let body =
        body(query.for_request(key), Lines::new(page.batches, filter)).await.map_err(|error| to_problem(&error))?;
    Ok((headers, body).into_response())
}

async fn retained_events(query: Query) -> Result<Json<RetainedEvents>, Problem> {
    query.retained_events().await.map(Json).map_err(|error| to_problem(&error))
}

fn parse(parameters: &QueryString, caller: &Caller, now: EventTime) -> Result<(PageRequest, Filter), Problem> {
    // Other empty parameters count as absent, but a consumer that has lost its cursor must not begin again without noticing.
    if parameters.empty_names()?.iter().any(|name| name == "cursor") {
        return Err(Problem::bad_parameter("cursor", "is empty: omit it to begin with the earliest event"));
    }
    let given = parameters.read()?;
    let start = match (cursor("cursor", given.owned(&CURSOR))?, given.get(&FROM)) {
        (Some(_), Some(_)) => return Err(Problem::bad_parameter("cursor", "cannot be combined with `from`")),
        (Some(cursor), None) => Start::Cursor(cursor),
        (None, None | Some("earliest")) => Start::From(EventStart::Earliest),
        (None, Some("latest")) => Start::From(EventStart::Latest),
        (None, Some(text)) => match TimeRange::parse_time("from", text, None, now) {
            Ok(time) if time > now => {
                return Err(Problem::bad_parameter("from", "must not be in the future; times are in UTC by default"));
            }
            Ok(time) => Start::From(EventStart::Time(time.0)),
            Err(invalid) => {
                return Err(Problem::bad_parameter("from", format!("{}, nor earliest or latest", invalid.reason)));
            }
        },
    };
    let route = given.get(&ROUTE).map(parse_route).transpose()?;
    let filter = Filter {
        apps: apps(caller, given.owned(&APP_ID), given.owned(&PREFIX), None)?,
        routes: route.into_iter().flat_map(|route| [route.without_ids(), Some(route)]).flatten().collect(),
        labels: parse_labels(given.all(&LABEL))?,
        outcome: parse_outcome(given.get(&OUTCOME))?,
        duration_min: ResponseTime(duration("min_duration", given.owned(&MIN_DURATION))?.as_nanos() as u64),
    };
    let wait = duration("wait", given.owned(&WAIT))?;
    if wait > WAIT_MAX {
        return Err(Problem::bad_parameter("wait", format!("must be at most {}", format_duration(WAIT_MAX))));
    }
    Ok((PageRequest { start, until: cursor("until", given.owned(&UNTIL))?, wait }, filter))
}

fn cursor(name: &str, text: Option<String>) -> Result<Option<Cursor>, Problem> {
    text.map(|text| text.parse().map_err(|why| Problem::bad_parameter(name, why))).transpose()
}

fn duration(name: &str, text: Option<String>) -> Result<Duration, Problem> {
    let Some(text) = text else { return Ok(Duration::ZERO) };
    parse_duration(&text)
        .ok_or_else(|| Problem::bad_parameter(name, format!("{text:?} is not a duration such as 500ms or 10s")))
}

async fn gap_problem(query: &Query, gap: EventGap, start: &Start) -> Problem {
    let detail = match (gap, start) {
        (EventGap::Off, Start::From(_)) => return Problem::new(StatusCode::CONFLICT, "retention_off", RETENTION_OFF),
        (EventGap::Off, Start::Cursor(_)) => format!("the cursor has expired, because {RETENTION_OFF}"),
        (EventGap::Foreign, _) => "the cursor is from another cluster, or from before a restore".to_owned(),
        (EventGap::Expired(_), Start::From(EventStart::Earliest)) => {
            return to_problem(&Error::Unavailable("the earliest events expired during the request: retry".to_owned()));
        }
        (EventGap::Expired(ms), _) => {
            // Another partition may begin even later.
            let since = query
                .retained_events()
                .await
                .ok()
                .and_then(|all| all.since)
                .unwrap_or_else(|| EventTime(ms).to_string());
            let cause =
                if matches!(start, Start::Cursor(_)) { "the cursor has expired" } else { "the time is too early" };
            format!("{cause}: only the events that arrived since {since} are complete")
        }
        (EventGap::Damaged(ms), _) => {
            let detail = format!(
                "the next events are in a damaged file, which is being repaired unless `hourmark verify` finds damage on all its nodes; in \
                 that case, skip the events of all apps up to its end by reading from {}",
                EventTime(ms)
            );
            return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "events_damaged", detail)
                .retry_after(Duration::from_secs(1));
        }
    };
    Problem::new(StatusCode::GONE, "cursor_expired", detail)
}

/// Writes the first lines before it returns, so that a lack of memory is an error response instead of an aborted one.
async fn body(query: Query, lines: Lines) -> Result<Body, Error> {
    let (first, lines) = next_chunk(&query, lines).await?;
    if lines.is_done() {
        return Ok(first.into());
    }
    let rest = stream::try_unfold(lines, move |lines| {
        let query = query.clone();
        async move { if lines.is_done() { Ok(None) } else { next_chunk(&query, lines).await.map(Some) } }
    });
    Ok(Body::from_stream(stream::iter([Ok(first)]).chain(rest)))
}

async fn next_chunk(query: &Query, mut lines: Lines) -> Result<(Bytes, Lines), Error> {
    let (chunk, lines) = query.compute(move || (lines.next_chunk(), lines)).await;
    Ok((query.count_response(chunk?)?, lines))
}
