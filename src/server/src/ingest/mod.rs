//! `POST /v1/events`.

mod description;
mod errors;
mod headers;
mod parameters;
mod receive;
#[cfg(test)]
mod tests;

use crate::access::Caller;
use crate::http::description::Binary;
use crate::http::{EVENTS_PATH, Endpoints, Problem, Shortcut};
use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Json, Router};
use description::{BadRequest, Event};
use futures::FutureExt;
use futures::future::BoxFuture;
use headers::Headers;
use hourmark_auth::RequestQuota;
use hourmark_ingest::intake::{Intake, Receipt, Sent, Translation};
use hourmark_model::domain::format_duration;
use hourmark_model::format::Token;
use hourmark_readers::Reason;
use parameters::Parameters;
use serde::{Serialize, Serializer};
use std::sync::Arc;
use utoipa::OpenApi;

/// The routes of this module.
pub fn endpoints(intake: Intake) -> Endpoints {
    let routes = Router::new().route(EVENTS_PATH, post(post_events)).with_state(intake.clone());
    Endpoints { routes, openapi: Api::openapi(), shortcut: Some(Arc::new(EventsShortcut(intake))) }
}

/// Answers `POST` requests to [`EVENTS_PATH`] without parameters.
struct EventsShortcut(Intake);

impl Shortcut for EventsShortcut {
    fn answer(&self, request: &mut Request) -> Option<BoxFuture<'static, Response>> {
        let uri = request.uri();
        let is_usual = request.method() == Method::POST && uri.path() == EVENTS_PATH && uri.query().is_none();
        is_usual.then(|| post_events(State(self.0.clone()), std::mem::take(request)).boxed())
    }
}

#[derive(OpenApi)]
#[openapi(
    paths(post_events),
    components(schemas(ReceiptResponse, LineError, Event)),
    tags((name = "ingest", description = "Taking events in"))
)]
struct Api;

/// What became of a request, as its client reads it.
#[derive(Debug, Serialize, utoipa::ToSchema)]
#[schema(as = ReceiptAnswer)]
struct ReceiptResponse {
    /// Events that count from now on: fsynced on a majority.
    #[schema(example = 998)]
    accepted: u64,
    /// Events of a request that was counted before.
    #[schema(example = 0)]
    duplicate: u64,
    /// Lines that were refused.
    #[schema(example = 2)]
    rejected: u64,
    /// The first of those, 100 unless `errors_max` says otherwise.
    errors: Vec<LineError>,
    /// Show it as `after` to a question whose answer must include these events.
    #[schema(value_type = String, example = "0.123-3.456")]
    #[serde(serialize_with = "as_text")]
    token: Token,
    /// What the body was taken for, unless it has the usual events.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(
        nullable = false,
        example = "JMeter: app from label, time from timeStamp, response time from elapsed in ms"
    )]
    read_as: Option<String>,
    /// What may be wrong with accepted events, such as a response time of days.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

fn as_text<S: Serializer>(token: &Token, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(token)
}

/// A refused line.
#[derive(Debug, Serialize, utoipa::ToSchema)]
struct LineError {
    /// Its number from 1, blank lines counted; in a JSON array, the element's number.
    #[schema(minimum = 1, example = 17)]
    line: u64,
    /// The rule that it breaks.
    #[schema(example = "bad_timestamp")]
    code: &'static str,
    /// The field that the rule is about, where it is about one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "timestamp")]
    field: Option<&'static str>,
    /// The rule in words.
    message: String,
}

/// The refusal of a request without a single good line: a problem and a receipt in one.
#[derive(Debug, Serialize)]
struct AllRejected {
    #[serde(flatten)]
    problem: Problem,
    #[serde(flatten)]
    receipt: ReceiptResponse,
}

/// The code of a request without a single good line.
const ALL_REJECTED: &str = "all_lines_rejected";

/// The code of a strict request with a refused line.
const SOME_REJECTED: &str = "lines_rejected";

/// Takes events in.
///
/// Answers once all accepted events are durable. With `Hourmark-Producer` and `Hourmark-Sequence` the same request may be
/// sent again, to any node, and counts once; without them a request whose outcome is unknown may count twice if it is sent
/// again.
///
/// CSV, results of load testers, access logs, OTLP traces and JSON with other names are recognised by their content.
#[utoipa::path(
    post,
    path = "/v1/events",
    tag = "ingest",
    params(
        ("errors_max" = Option<usize>, Query, maximum = 16384, description = "How many refused lines are listed at most: 100 if not given"),
        ("strict" = Option<bool>, Query, description = "Count nothing, and answer 400, if any line is refused"),
        ("app" = Option<String>, Query, max_length = 256, description = "The field that has the app; a.b is b within a"),
        ("fixed_app" = Option<String>, Query, max_length = 256, description = "The app of all events, instead of `app`"),
        ("time" = Option<String>, Query, max_length = 256, description = "The field that has the time"),
        ("value" = Option<String>, Query, max_length = 256, description = "The field that has the response time"),
        ("unit" = Option<String>, Query, pattern = "^(s|ms|us|ns)$", description = "The unit of response times: s, ms, us or ns"),
        ("timezone" = Option<String>, Query, description = "The zone of times that name none: UTC, +01:00 or Europe/Berlin"),
        ("date_order" = Option<String>, Query, pattern = "^(dmy|mdy)$", description = "How to read 01/02/2026: dmy or mdy"),
        ("decimal" = Option<String>, Query, pattern = "^(point|comma)$", description = "The decimal mark in 1,234 and 1.234: point or comma"),
        ("Hourmark-Producer" = Option<String>, Header, min_length = 1, max_length = 256, example = "web-1", description = "The sender's name for itself, 1 to 256 bytes"),
        ("Hourmark-Sequence" = Option<u64>, Header, format = "uint64", example = 1, description = "The request's number, used for no other body, not even after a restart"),
        ("Content-Encoding" = Option<String>, Header, description = "gzip or zstd")
    ),
    request_body(
        description = "Events: an array of them or one alone, one a line, a columnar batch, or a table. Other files go as `text/plain` or `application/octet-stream`",
        content(
            (Vec<Event> = "application/json", example = json!([{"app_id": "checkout", "timestamp": "2026-11-22T20:15:03.123Z", "response_time_ms": 12.75}])),
            (String = "application/x-ndjson", example = "{\"app_id\":\"checkout\",\"timestamp\":\"2026-11-22T20:15:03.123Z\",\"response_time_ms\":12.75}\n"),
            (Binary = "application/vnd.hourmark.batch"),
            (String = "text/csv", example = "app,time,latency_ms\ncheckout,2026-11-22T20:15:03.123Z,12.75\n")
        )
    ),
    responses(
        (status = 200, description = "All good lines are durable", body = ReceiptResponse),
        (status = 400, description = "No good line at all, a refused line of a strict request, a bad header, or a body that is damaged or not recognised", body = BadRequest, content_type = "application/problem+json"),
        (status = 409, description = "`sequence_reused` or `sequence_expired`: this attempt did not count; `partly_refused`: some of it may", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "Too large: send it in parts", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "Another media type or encoding", body = Problem, content_type = "application/problem+json"),
        (status = 429, description = "`overloaded`, `over_quota`, `too_many_apps`, `too_many_producers`: send it again later", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "Not known to be durable: send it again", body = Problem, content_type = "application/problem+json")
    )
)]
fn post_events(State(intake): State<Intake>, request: Request) -> impl Future<Output = Response> + Send + use<> {
    // Read here, so that the future holds no headers until the events are durable.
    let headers =
        Parameters::of(request.uri()).and_then(|parameters| Ok((parameters, Headers::of(request.headers())?)));
    let (Caller(allowance), body) = (Caller::of(request.extensions()), request.into_body());
    async move {
        let receipt = match headers {
            Ok((parameters, headers)) => accept(&intake, allowance, parameters, headers, body).await,
            Err(problem) => Err(problem),
        };
        let response = receipt
            .map_or_else(Problem::into_response, |(receipt, translation)| response(&intake, receipt, translation));
        intake.metrics().requests.inc();
        if matches!(response.status(), StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE) {
            intake.metrics().refused.inc();
        }
        response
    }
}

async fn accept(
    intake: &Intake,
    allowance: RequestQuota,
    Parameters { errors_max, is_strict, mapping }: Parameters,
    headers: Headers,
    body: axum::body::Body,
) -> Result<(Receipt, Translation), Problem> {
    let Headers { declared, encoding, producer, length } = headers;
    let mut permit = intake.admit().map_err(errors::overloaded)?.within(allowance);
    let bytes = receive::body(intake, length, body, &mut permit).await?;
    let sent = Sent { declared, encoding, bytes, mapping, is_strict };
    let (body, permit, mut translation) = intake.translate(sent, permit).await.map_err(errors::rejection)?;
    let mut receipt = match body {
        Some(body) => intake.accept(body, producer, permit).await.map_err(errors::rejection)?,
        None => Receipt::default(),
    };
    intake.translate_back(&mut translation, &mut receipt).await;
    receipt.rejections.listed.truncate(errors_max);
    Ok((receipt, translation))
}

fn response(intake: &Intake, receipt: Receipt, translation: Translation) -> Response {
    let Translation { read_as, hint, is_strict, .. } = translation;
    let Receipt { accepted, duplicate, rejections, token } = receipt;
    let error = |&(line, reason): &(u64, Reason)| {
        let message = rejections.message(line, reason) + &by_the_clock(intake, reason).unwrap_or_default();
        LineError { line, code: reason.code(), field: reason.field().map(|field| field.name()), message }
    };
    let errors = rejections.listed.iter().map(error).collect();
    let (rejected, warnings) = (rejections.count, rejections.warnings);
    let receipt = ReceiptResponse { accepted, duplicate, rejected, errors, token, read_as, warnings };
    if receipt.rejected == 0 || accepted + duplicate > 0 {
        return Json(receipt).into_response();
    }
    let detail = match (receipt.rejected, receipt.errors.first()) {
        _ if let Some(hint) = hint => format!("no event was taken: {hint}"),
        (lines, Some(first)) if is_strict => {
            format!(
                "no event was taken, as the request is strict; refused lines: {lines}; line {}: {}",
                first.line, first.message
            )
        }
        (1, Some(only)) => format!("no event was taken: {}", only.message),
        (lines, Some(first)) => format!("all {lines} lines were refused; line {}: {}", first.line, first.message),
        (_, None) => "no event was taken; send it without errors_max=0 to see why".to_owned(),
    };
    let problem = Problem::new(StatusCode::BAD_REQUEST, if is_strict { SOME_REJECTED } else { ALL_REJECTED }, detail);
    Problem::with_more(StatusCode::BAD_REQUEST, &AllRejected { problem, receipt })
}

/// What the message of a rule that goes by this node's clock adds: its time, because it may be the clock that is wrong.
fn by_the_clock(intake: &Intake, reason: Reason) -> Option<String> {
    let (setting, limit) = match reason {
        Reason::TimestampInFuture => intake.settings().future_max.map(|limit| ("max_future", limit)),
        Reason::TimestampOutOfRange => intake.settings().age_max.map(|limit| ("event_age_max", limit)),
        _ => None,
    }?;
    let now = jiff::Timestamp::UNIX_EPOCH.checked_add(intake.now()).unwrap_or(jiff::Timestamp::MAX);
    Some(format!(": the node's time is {now:.0}, and {setting} is {}", format_duration(limit)))
}
