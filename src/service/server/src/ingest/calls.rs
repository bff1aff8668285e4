//! `POST /v1/calls`. Calls have their own route, because `/v1/events` ignores unknown fields, and a request may well have a `target`.

use super::description::{BadRequest, Call};
use super::headers::Headers;
use super::response::{self, Forbidden, ReceiptResponse};
use super::{errors, parameters, receive};
use crate::access::Caller;
use crate::http::{Problem, read_parameters};
use axum::extract::{Request, State};
use axum::response::Response;
use hourmark_ingest::intake::{Intake, Receipt, Sent, Translation};
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Parameters {
    deduplicate: Option<String>,
}

/// Ingests outgoing calls.
///
/// The node responds once all accepted calls are durable. Retries, quotas and errors are those of `/v1/events`.
#[utoipa::path(
    post,
    path = "/v1/calls",
    tag = "ingest",
    params(
        ("deduplicate" = Option<bool>, Query, description = "As for `/v1/events`"),
        ("Idempotency-Key" = Option<String>, Header, min_length = 1, description = "Any text that is new for each request, such as a UUID. Identical requests with the same key count once"),
        ("Hourmark-Producer" = Option<String>, Header, min_length = 1, max_length = 256, example = "web-1", description = "An ID for the sender, 1 to 256 bytes"),
        ("Hourmark-Sequence" = Option<u64>, Header, format = "uint64", example = 1, description = "The request's sequence number. Never reuse a number for a different body, even after a restart"),
        ("Content-Encoding" = Option<String>, Header, description = "The compression of the body: gzip or zstd")
    ),
    request_body(description = "The calls: a JSON array, or one call per line", content = Vec<Call>),
    responses(
        (status = 200, description = "All valid calls are stored durably", body = ReceiptResponse),
        (status = 400, description = "All calls are invalid, one has no target, or a parameter or header is invalid", body = BadRequest, content_type = "application/problem+json"),
        (status = 403, description = "`app_not_allowed`, `not_allowed` or `foreign_origin`", body = Forbidden, content_type = "application/problem+json"),
        (status = 409, description = "`sequence_reused`, `sequence_expired` or `partly_refused`", body = Problem, content_type = "application/problem+json"),
        (status = 413, description = "`too_large`: split the body into several requests", body = Problem, content_type = "application/problem+json"),
        (status = 415, description = "`unsupported_encoding`, or `unsupported_media_type` if the cluster does not store calls", body = Problem, content_type = "application/problem+json"),
        (status = 429, description = "`overloaded`, `over_quota`, `too_many_producers`: retry later", body = Problem, content_type = "application/problem+json"),
        (status = 503, description = "`unavailable`, `disk_full`, `clock_skew`: retry the same request", body = Problem, content_type = "application/problem+json")
    )
)]
pub(super) async fn post_calls(State(intake): State<Intake>, Caller(key): Caller, request: Request) -> Response {
    match accept(&intake, request).await {
        Ok(receipt) => response::of_receipt(&intake, receipt, Translation::default(), None),
        Err(problem) => response::of_problem(problem, &key, None),
    }
}

async fn accept(intake: &Intake, request: Request) -> Result<Receipt, Problem> {
    let wish = parameters::deduplicate(read_parameters::<Parameters>(request.uri())?.deduplicate.as_deref())?;
    let mut headers = Headers::of(request.headers())?;
    // As with the query string of `/v1/events`, the parameter is a part of the request's identity.
    let deduplication = headers.deduplication(wish, if wish.is_some() { "calls" } else { "plain calls" }.into());
    let Headers { declared, encoding, length, .. } = headers;
    let mut permit = intake.admit().map_err(errors::overloaded)?.within(Caller::of(request.extensions()).0);
    let bytes = receive::body(intake, length, request.into_body(), &mut permit).await?;
    let sent = Sent { declared, encoding, bytes, is_strict: false, is_periodic: false };
    intake.accept_calls(sent, deduplication, permit).await.map_err(errors::rejection)
}
