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
    tags((name = "ingest", description = "Sending events"))
)]
struct Api;

/// The result of an ingest request.
#[derive(Debug, Serialize, utoipa::ToSchema)]
#[schema(as = ReceiptAnswer)]
struct ReceiptResponse {
    /// The number of events that this attempt counted. They are fsynced on a majority of replicas.
    #[schema(example = 998)]
    accepted: u64,
    /// The number of events that an earlier attempt already counted.
    #[schema(example = 0)]
    duplicate: u64,
    /// The number of rejected lines.
    #[schema(example = 2)]
    rejected: u64,
    /// The first rejected lines: up to `errors_max`, which is 100 by default.
    errors: Vec<LineError>,
    /// Identifies this write. Pass it as `after` to a query whose result must include these events.
    #[schema(value_type = String, example = "0.123-3.456")]
    #[serde(serialize_with = "as_text")]
    token: Token,
    /// How the body was parsed. Absent for the native format.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "JMeter (app: label; timestamp: timeStamp; response time: elapsed in ms)")]
    read_as: Option<String>,
    /// Warnings about accepted events that look wrong, such as a response time of several days.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

fn as_text<S: Serializer>(token: &Token, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(token)
}

/// A rejected line.
#[derive(Debug, Serialize, utoipa::ToSchema)]
struct LineError {
    /// The line number, starting at 1 and including blank lines. In a JSON array, the position of the element.
    #[schema(minimum = 1, example = 17)]
    line: u64,
    /// The stable error code.
    #[schema(example = "bad_timestamp")]
    code: &'static str,
    /// The invalid field, if the error concerns one field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "timestamp")]
    field: Option<&'static str>,
    /// A description of the error.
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

/// Ingests events.
///
/// The node responds once all accepted events are durable. With `Hourmark-Producer` and `Hourmark-Sequence`, a request
/// is safe to retry on any node and is counted once. Without these headers, a retry may count the events twice.
///
/// CSV, load test results, access logs, OTLP traces and JSON with other field names are detected from the content.
#[utoipa::path(
    post,
    path = "/v1/events",
    tag = "ingest",
    params(
        ("errors_max" = Option<usize>, Query, maximum = 16384, description = "The maximum number of rejected lines to list. Default: 100"),
        ("strict" = Option<bool>, Query, description = "Reject the whole request with status 400 if any line is invalid"),
        ("app" = Option<String>, Query, max_length = 256, description = "The field that contains the app name. Use a.b for a nested field"),
        ("fixed_app" = Option<String>, Query, max_length = 256, description = "The app name for all events. Use this instead of `app`"),
        ("time" = Option<String>, Query, max_length = 256, description = "The field that contains the timestamp"),
        ("value" = Option<String>, Query, max_length = 256, description = "The field that contains the response time"),
        ("unit" = Option<String>, Query, pattern = "^(s|ms|us|ns)$", description = "The unit of response times: s, ms, us or ns"),
        ("timezone" = Option<String>, Query, description = "The time zone of timestamps without an offset, such as UTC, +01:00 or Europe/Berlin"),
        ("date_order" = Option<String>, Query, pattern = "^(dmy|mdy)$", description = "The order of day and month in dates such as 01/02/2026: dmy or mdy"),
        ("decimal" = Option<String>, Query, pattern = "^(point|comma)$", description = "The decimal separator in numbers such as 1,234 and 1.234: point or comma"),
        ("Hourmark-Producer" = Option<String>, Header, min_length = 1, max_length = 256, example = "web-1", description = "An ID for the sender, 1 to 256 bytes"),
        ("Hourmark-Sequence" = Option<u64>, Header, format = "uint64", example = 1, description = "The request's sequence number. Never reuse a number for a different body, even after a restart"),
        ("Content-Encoding" = Option<String>, Header, description = "The compression of the body: gzip or zstd")
    ),
    request_body(
        description = "The events: a JSON array, a single JSON event, one event per line, a binary batch or a table. \
                       Send other formats as `text/plain` or `application/octet-stream`",
        content(
            (Vec<Event> = "application/json", example = json!([{"app_id": "checkout", "timestamp": "2026-11-22T20:15:03.123Z", "response_time_ms": 12.75}])),
            (String = "application/x-ndjson", example = "{\"app_id\":\"checkout\",\"timestamp\":\"2026-11-22T20:15:03.123Z\",\"response_time_ms\":12.75}\n"),
            (Binary = "application/vnd.hourmark.batch"),
            (String = "text/csv", example = "app,time,latency_ms\ncheckout,2026-11-22T20:15:03.123Z,12.75\n")
        )
    ),
    responses(
        (status = 200, description = "All valid lines are stored durably", body = ReceiptResponse),
        (status = 400, description = "All lines are invalid, a strict request has an invalid line, a parameter or header is invalid, or the body is corrupt or has an unknown format", body = BadRequest, content_type = "application/problem+json"),
        (status = 409, description = "`sequence_reused` or `sequence_expired`: this attempt counted nothing; `partly_refused`: some events may have been counted", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "`too_large`: split the body into several requests", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "`unsupported_media_type` or `unsupported_encoding`", body = Problem, content_type = "application/problem+json"),
        (status = 429, description = "`overloaded`, `over_quota`, `too_many_apps`, `too_many_producers`: retry later", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`, `disk_full`, `clock_skew`: the events may or may not be stored, so retry with the same sequence number", body = Problem, content_type = "application/problem+json")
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
        _ if let Some(hint) = hint => format!("no events were accepted: {hint}"),
        (lines, Some(first)) if is_strict => {
            format!(
                "no events were accepted, because the request is strict; rejected lines: {lines}; line {}: {}",
                first.line, first.message
            )
        }
        (1, Some(only)) => format!("no events were accepted: {}", only.message),
        (lines, Some(first)) => format!("all {lines} lines were rejected; line {}: {}", first.line, first.message),
        (_, None) => "no events were accepted: resend the request without errors_max=0 to see the errors".to_owned(),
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
