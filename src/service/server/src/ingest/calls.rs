//! `POST /v1/calls`. Calls have their own route, because `/v1/events` ignores unknown fields, and a request may well have a `target`.

use super::description::{BadRequest, Call};
use super::headers::Headers;
use super::response::{self, Forbidden, ReceiptResponse};
use super::{errors, parameters, receive};
use crate::access::Caller;
use crate::api::{Access, Content, Endpoint, Payload, QueryString, Reply, Tag, Verb, boxed};
use crate::http::Problem;
use axum::extract::Request;
use axum::response::Response;
use hourmark_auth::Permission;
use hourmark_ingest::intake::{Intake, Receipt, Sent, Translation};

pub(super) const ROUTES: &[Endpoint<Intake>] = &[Endpoint {
    verb: Verb::Post,
    path: "/v1/calls",
    access: Access::its_apps(Permission::Write),
    tag: Tag::Ingest,
    id: "post_calls",
    summary: "Ingests outgoing calls.",
    description: "The node responds once all accepted calls are durable. Retries, quotas and errors are those of \
                  `/v1/events`.",
    parameters: parameters::CALLS,
    payload: Some(Payload {
        description: "The calls: a JSON array, or one call per line",
        contents: &[Content::list::<Call>()],
    }),
    replies: &[
        Reply::json::<ReceiptResponse>(200, "All valid calls are stored durably"),
        Reply::problem_as::<BadRequest>(
            400,
            "All calls are invalid, one has no target, or a parameter or header is invalid",
        ),
        Reply::problem_as::<Forbidden>(403, "`app_not_allowed`, `not_allowed` or `foreign_origin`"),
        Reply::problem(409, "`sequence_reused`, `sequence_expired` or `partly_refused`"),
        Reply::problem(413, "`too_large`: split the body into several requests"),
        Reply::problem(415, "`unsupported_encoding`, or `unsupported_media_type` if the cluster does not store calls"),
        Reply::problem(429, "`overloaded`, `over_quota`, `too_many_producers`: retry later"),
        Reply::problem(503, "`unavailable`, `disk_full`, `clock_skew`: retry the same request"),
    ],
    handler: |intake, request| boxed(post_calls(intake, request)),
}];

async fn post_calls(intake: Intake, request: Request) -> Response {
    let Caller(key) = Caller::of(request.extensions());
    match accept(&intake, request).await {
        Ok(receipt) => response::of_receipt(&intake, receipt, Translation::default(), None),
        Err(problem) => response::of_problem(problem, &key, None),
    }
}

async fn accept(intake: &Intake, request: Request) -> Result<Receipt, Problem> {
    let given = QueryString { declared: parameters::CALLS, uri: request.uri().clone() }.read()?;
    let wish = parameters::deduplicate(&given)?;
    let mut headers = Headers::of(request.headers())?;
    // As with the query string of `/v1/events`, the parameter is a part of the request's identity.
    let deduplication = headers.deduplication(wish, if wish.is_some() { "calls" } else { "plain calls" }.into());
    let Headers { declared, encoding, length, .. } = headers;
    let mut permit = intake.admit().map_err(errors::overloaded)?.within(Caller::of(request.extensions()).0);
    let bytes = receive::body(intake, length, request.into_body(), &mut permit).await?;
    let sent = Sent { declared, encoding, bytes, is_strict: false, is_periodic: false };
    intake.accept_calls(sent, deduplication, permit).await.map_err(errors::rejection)
}
