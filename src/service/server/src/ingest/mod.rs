//! `POST /v1/events`, and the routes of [`calls`] and [`otlp`].

mod calls;
mod description;
mod errors;
mod file;
mod headers;
pub mod otlp;
mod parameters;
mod receive;
mod response;
#[cfg(test)]
mod tests;

use crate::access::Caller;
use crate::http::description::Binary;
use crate::http::pacing::Paced;
use crate::http::{EVENTS_PATH, Endpoints, Problem, Shortcut};
use axum::extract::{Request, State};
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use axum::{Extension, Router};
use description::{BadRequest, Event, OptionParameters};
use futures::FutureExt;
use futures::future::BoxFuture;
use headers::Headers;
use hourmark_auth::{Account, RequestQuota};
use hourmark_ingest::intake::{Intake, Receipt, Sent, Translation};
use parameters::Parameters;
use response::{Forbidden, LineError, ReceiptResponse};
use std::sync::Arc;
use utoipa::OpenApi;

/// The routes of this module.
pub fn endpoints(intake: Intake) -> Endpoints {
    let routes = Router::new()
        .route(EVENTS_PATH, post(post_events))
        .route("/v1/calls", post(calls::post_calls))
        .with_state(intake.clone());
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
    paths(post_events, calls::post_calls),
    components(schemas(ReceiptResponse, LineError, Event)),
    tags((name = "ingest", description = "Sending events"))
)]
struct Api;

/// Ingests events.
///
/// The node responds once all accepted events are durable. A request with an `Idempotency-Key`, or with
/// `Hourmark-Producer` and `Hourmark-Sequence`, is safe to retry on any node and is counted once. So is a request without
/// them if its body could hardly occur twice by chance, as with eight different response times or an
/// `event_id` in each event. Any other request is safe to retry at the node that has rejected it.
///
/// CSV, load test results, logs, traces and JSON with other field names are detected from the content.
#[utoipa::path(
    post,
    path = "/v1/events",
    tag = "ingest",
    params(
        ("errors_max" = Option<usize>, Query, maximum = 16384, description = "The maximum number of rejected lines to list. By default, up to 100 lines that fit into a response of 4 KB"),
        ("deduplicate" = Option<bool>, Query, description = "By default, a repeated body counts once only if it could hardly occur twice by chance. With `true`, every repeated body counts once. With `false`, each one counts. A body is remembered with its URL and content type for two hours, unless its partition has received 630,000 such requests since"),
        ("file" = Option<bool>, Query, description = "The body is a whole file, which is recognized as `hourmark send` does it. The same file counts once, and one that has since grown or been corrected gets `sequence_reused`. The format is detected from the content, and the headers for retries are ignored"),
        ("strict" = Option<bool>, Query, description = "Reject the whole request with status 400 if any line is invalid"),
        OptionParameters,
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, description = "Any text that is new for each request, such as a UUID. Identical requests with the same key count once"),
        ("Hourmark-Producer" = Option<String>, Header, min_length = 1, max_length = 256, example = "web-1", description = "An ID for the sender, 1 to 256 bytes"),
        ("Hourmark-Sequence" = Option<u64>, Header, format = "uint64", example = 1, description = "The request's sequence number. Never reuse a number for a different body, even after a restart"),
        ("Hourmark-Periodic" = Option<bool>, Header, description = "With `true`, a small request may wait for about a second, so that it shares a round of replication with those of other senders. Set it if a timer sends the request, and nothing waits for the response"),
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
        (status = 200, description = "All valid lines are stored durably. For a generic content type, such as `application/octet-stream`, the header `Hourmark-Event-Times` has the times of the first and the last event, as `FIRST/LAST`", body = ReceiptResponse),
        (status = 400, description = "All lines are invalid, a strict request has an invalid line, a parameter or header is invalid, or the body is corrupt or has an unknown format", body = BadRequest, content_type = "application/problem+json"),
        (status = 403, description = "`app_not_allowed`, `not_allowed` or `foreign_origin`", body = Forbidden, content_type = "application/problem+json"),
        (status = 409, description = "`sequence_reused` or `sequence_expired`: this attempt counted nothing; `partly_refused`: some events may have been counted", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "`too_large`: split the body into several requests", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "`unsupported_media_type` or `unsupported_encoding`", body = Problem, content_type = "application/problem+json"),
        (status = 429, description = "`overloaded`, `over_quota`, `too_many_apps`, `too_many_producers`: retry later", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`, `disk_full`, `clock_skew`: the events may or may not be stored, so retry the same request", body = Problem, content_type = "application/problem+json")
    )
)]
fn post_events(State(intake): State<Intake>, request: Request) -> impl Future<Output = Response> + Send + use<> {
    // Read here, so that the future holds no headers until the events are durable.
    let options =
        Parameters::of(request.uri()).and_then(|parameters| Ok((parameters, Headers::of(request.headers())?)));
    let errors_max = options.as_ref().ok().and_then(|(parameters, _)| parameters.errors_max);
    let account = request.extensions().get::<Arc<Account>>().cloned();
    let Caller(key) = Caller::of(request.extensions());
    let body = request.into_body();
    async move {
        let outcome = match options {
            Ok((parameters, headers)) => accept(&intake, account, parameters, headers, body).await,
            Err(problem) => Err(problem),
        };
        errors::count_request(&intake, &key, outcome.as_ref().err());
        match outcome {
            Ok((receipt, translation)) => {
                let paced = translation.is_paced.then_some(Extension(Paced));
                (paced, response::of_receipt(&intake, receipt, translation, errors_max)).into_response()
            }
            Err(problem) => response::of_problem(problem, &key, errors_max),
        }
    }
}

async fn accept(
    intake: &Intake,
    account: Option<Arc<Account>>,
    Parameters { is_strict, deduplicate, is_file, query, options, weight_field, .. }: Parameters,
    mut headers: Headers,
    body: axum::body::Body,
) -> Result<(Receipt, Translation), Problem> {
    let deduplication = headers.deduplication(deduplicate, query);
    let Headers { declared, route_kind, encoding, length, is_periodic, .. } = headers;
    let mut permit = intake.admit().map_err(errors::overloaded)?.within(RequestQuota::of(account.clone()));
    let bytes = receive::body(intake, length, body, &mut permit).await?;
    if is_file {
        return Box::pin(file::import(
            intake,
            account,
            file::Upload { encoding, bytes, options, weight_field },
            permit,
        ))
        .await;
    }
    let sent = Sent { declared, encoding, bytes, is_strict, is_periodic };
    intake
        .detect_and_submit(route_kind, sent, options, weight_field, deduplication, permit)
        .await
        .map_err(errors::rejection)
}
