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
use crate::api::{Access, Binary, Content, Endpoint, Endpoints, Payload, Reply, Row, Tag, Verb, boxed};
use crate::http::pacing::Paced;
use crate::http::{EVENTS_PATH, Problem, Shortcut};
use axum::Extension;
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use description::{BadRequest, Event};
use futures::FutureExt;
use futures::future::BoxFuture;
use headers::Headers;
use hourmark_auth::{Account, Permission, RequestQuota};
use hourmark_ingest::intake::{Intake, Receipt, Sent, Translation};
use parameters::Parameters;
use response::{Forbidden, ReceiptResponse};
use serde_json::json;
use std::sync::Arc;

const ROUTES: &[Endpoint<Intake>] = &[Endpoint {
    verb: Verb::Post,
    path: EVENTS_PATH,
    access: Access::its_apps(Permission::Write),
    tag: Tag::Ingest,
    id: "post_events",
    summary: "Ingests events.",
    description: "The node responds once all accepted events are durable. A request with an `Idempotency-Key`, \
                  or with\n\
                  `Hourmark-Producer` and `Hourmark-Sequence`, is safe to retry on any node and is counted once. \
                  So is a request without\n\
                  them if its body could hardly occur twice by chance, as with eight different response times or \
                  an\n\
                  `event_id` in each event. Any other request is safe to retry at the node that has rejected \
                  it.\n\n\
                  CSV, load test results, logs, traces and JSON with other field names are detected from the \
                  content.",
    parameters: parameters::EVENTS,
    payload: Some(Payload {
        description: "The events: a JSON array, a single JSON event, one event per line, a binary batch or a \
                      table. Send other formats as `text/plain` or `application/octet-stream`",
        contents: &[
            Content::list::<Event>().example(
                || json!([{"app_id": "checkout", "timestamp": "2026-11-22T20:15:03.123Z", "response_time_ms": 12.75}]),
            ),
            Content::text("application/x-ndjson").example(|| {
                json!(
                    "{\"app_id\":\"checkout\",\"timestamp\":\"2026-11-22T20:15:03.123Z\",\"response_time_ms\":12.75}\n"
                )
            }),
            Content::of::<Binary>("application/vnd.hourmark.batch"),
            Content::text("text/csv")
                .example(|| json!("app,time,latency_ms\ncheckout,2026-11-22T20:15:03.123Z,12.75\n")),
        ],
    }),
    replies: &[
        Reply::json::<ReceiptResponse>(
            200,
            "All valid lines are stored durably. For a generic content type, such as `application/octet-stream`, \
             the header `Hourmark-Event-Times` has the times of the first and the last event, as `FIRST/LAST`",
        ),
        Reply::problem_as::<BadRequest>(
            400,
            "All lines are invalid, a strict request has an invalid line, a parameter or header is invalid, or \
             the body is corrupt or has an unknown format",
        ),
        Reply::problem_as::<Forbidden>(403, "`app_not_allowed`, `not_allowed` or `foreign_origin`"),
        Reply::problem(
            409,
            "`sequence_reused` or `sequence_expired`: this attempt counted nothing; `partly_refused`: some \
             events may have been counted",
        ),
        Reply::problem(413, "`too_large`: split the body into several requests"),
        Reply::problem(415, "`unsupported_media_type` or `unsupported_encoding`"),
        Reply::problem(429, "`overloaded`, `over_quota`, `too_many_apps`, `too_many_producers`: retry later"),
        Reply::problem(
            503,
            "`unavailable`, `disk_full`, `clock_skew`: the events may or may not be stored, so retry the same \
             request",
        ),
    ],
    handler: |intake, request| boxed(post_events(intake, request)),
}];

/// The routes of this module.
pub fn endpoints(intake: Intake) -> Endpoints {
    Endpoints::new(&[ROUTES, calls::ROUTES], intake.clone()).with_shortcut(Arc::new(EventsShortcut(intake)))
}

/// Returns the rows of these routes.
pub(crate) fn rows() -> Vec<&'static Row> {
    [crate::api::rows(&[ROUTES, calls::ROUTES]), crate::api::rows(&[otlp::ROUTES])].concat()
}

/// Answers `POST` requests to [`EVENTS_PATH`] without parameters.
struct EventsShortcut(Intake);

impl Shortcut for EventsShortcut {
    fn answer(&self, request: &mut Request) -> Option<BoxFuture<'static, Response>> {
        let uri = request.uri();
        let is_usual = request.method() == Method::POST && uri.path() == EVENTS_PATH && uri.query().is_none();
        is_usual.then(|| post_events(self.0.clone(), std::mem::take(request)).boxed())
    }
}

fn post_events(intake: Intake, request: Request) -> impl Future<Output = Response> + Send + use<> {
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
