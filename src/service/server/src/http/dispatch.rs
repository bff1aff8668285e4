//! Gives every request an answer, also when its handler panics or takes too long, and abandons requests whose client is gone.

use super::compression::{self, Encoding};
use super::connections::{Link, hold_until_sent};
use super::context::Context;
use super::drain::SharedBody;
use super::error::Problem;
use super::kind::{is_ingest, is_native_write, is_query_or_write};
use super::otlp::{Transport, is_export, report_error, translate_error};
use super::pacing::{Paced, Periodic};
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Request, Response, StatusCode, Version, header};
use axum::response::IntoResponse;
use cluster::environment::read_lock;
use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use hyper::body::{Body as _, Incoming};
use std::convert::Infallible;
use std::future::ready;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// A request that runs for longer is abandoned when its client has closed the connection. Before that, a client may just have closed
/// its sending side, as `nc` does, and still be waiting for the response. The two cannot be told apart.
const HANG_UP_GRACE: Duration = Duration::from_secs(2);

/// A response of up to this size is written in one step, so its connection counts as idle from then on.
const SMALL_BYTES_MAX: u64 = 64 << 10;

/// Answers one request, then reads and discards the rest of its body.
pub fn answer(
    context: &Arc<Context>,
    link: &Arc<Link>,
    request: Request<Incoming>,
) -> impl Future<Output = Result<Response<Body>, Infallible>> + Send + use<> {
    let (mut head, body) = request.into_parts();
    let body = (!body.is_end_stream()).then(|| SharedBody::new(body, &head.headers));
    let (origin, encoding) = (context.origins.allowed(&head), Encoding::wanted(&head.headers));
    // HTTP/2 cannot linger, and some of its clients drop an answer that cuts their request off.
    let drain_bytes_max = if head.version == Version::HTTP_2 { u64::MAX } else { context.limits.drain_bytes_max };
    // An operator's request runs to its end, so that the audit log gets its outcome. With HTTP/2, hyper drops a request that is reset.
    let ends_with_client = head.version != Version::HTTP_2 && is_query_or_write(&head);
    let otlp = Transport::of(&head.uri, &head.headers);
    let is_export = is_export(&head.method, &head.uri, &head.headers);
    let is_write = is_export || is_native_write(&head);
    let version = head.version;
    let in_progress = link.begin_request();
    if link.take_pause() && otlp.is_some() {
        head.extensions.insert(Periodic);
    }
    // Begun here, and boxed: every open connection has room for the future below, which therefore holds no request.
    let begun = match context.origins.intercept(&head).or_else(|| without_length(&head)) {
        Some(response) => Ok(ready(response).boxed()),
        None => {
            let request = Request::from_parts(head, body.clone().map_or_else(Body::empty, Body::new));
            catch_unwind(AssertUnwindSafe(|| context.gate.pass(request, &link.peer, &read_lock(&context.routes))))
        }
    };
    let context = context.clone();
    async move {
        let mut response = handle(&context, begun, ends_with_client.then_some(&*in_progress.0)).await;
        if let Some(encoding) = encoding.filter(|_| compression::is_worthwhile(&response)) {
            response = Box::pin(compression::compress(response, encoding, &context.compressors)).await;
        }
        // A client that is slow to send the rest of its body, which needs no API key, must not keep other clients out.
        let link = in_progress.0.clone();
        drop(in_progress);
        // After a timeout, the client gets no more time to send the rest of the body.
        if let Some(body) = body
            && response.status() != StatusCode::REQUEST_TIMEOUT
        {
            body.drain(drain_bytes_max, context.limits.drain_timeout).await;
        }
        if is_export {
            report_error(&context.rejected_exports, &response, &link.peer.address);
        }
        if is_write && response.status().is_client_error() {
            report_rejection(&context, &response, &link.peer.address);
        }
        // gRPC has no status 503, and OTLP uses it for further errors, so the status is taken before the translation.
        let status = response.status();
        response = translate_error(otlp, response);
        retire_if_due(&link, version, status, &mut response);
        context.origins.mark(response.headers_mut(), origin);
        if response.body().size_hint().exact().is_none_or(|bytes| bytes > SMALL_BYTES_MAX) {
            response = Box::pin(hold_until_sent(response, link.begin_request())).await;
        }
        if response.extensions().get::<Paced>().is_some() {
            link.mark_paced();
        }
        Ok(with_date(response, &context))
    }
}

/// Notes a write with a status from 400 to 499, unless its cause is only a busy node or a bad connection.
fn report_rejection(context: &Context, response: &Response<Body>, address: &str) {
    if let Some(problem) = response.extensions().get::<Problem>()
        && !matches!(&*problem.code, "overloaded" | "request_timeout" | "incomplete_body")
    {
        context.rejected_writes.report(&problem.code, &problem.detail, address);
    }
}

/// Ends a connection after this response if the node cannot serve it, or if it is old. HTTP/2 has its own timer for the age.
fn retire_if_due(link: &Link, version: Version, status: StatusCode, response: &mut Response<Body>) {
    let is_unavailable = status == StatusCode::SERVICE_UNAVAILABLE;
    if version == Version::HTTP_2 {
        if is_unavailable {
            link.retire();
        }
    } else if link.finish_exchange() || is_unavailable {
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
}

/// Refuses events that are meant to end with their connection. HTTP takes such a body for empty, so they would be lost without a word.
///
/// On a connection that is kept, a request without a length is what some libraries make of an empty body.
fn without_length(head: &Parts) -> Option<Response<Body>> {
    let has = |name| head.headers.contains_key(name);
    let is_unknown = head.method == Method::POST && !has(header::CONTENT_LENGTH) && !has(header::TRANSFER_ENCODING);
    let closes =
        || head.headers.get(header::CONNECTION).is_some_and(|how| how.as_bytes().eq_ignore_ascii_case(b"close"));
    (is_unknown && (head.version == Version::HTTP_10 || closes()) && is_ingest(head.uri.path())).then(|| {
        let detail = "the length of the body is unknown, so nothing was read: send Content-Length or \
                      Transfer-Encoding: chunked";
        let problem = Problem::new(StatusCode::LENGTH_REQUIRED, "length_required", detail);
        ([(header::CONNECTION, "close")], problem).into_response()
    })
}

/// Answers `500` if the handler panics, and `408` if it takes too long or the client of `watched` is gone.
///
/// Every request passes through here, whether a shortcut or the router answers it.
async fn handle(
    context: &Context,
    begun: std::thread::Result<BoxFuture<'static, Response<Body>>>,
    watched: Option<&Link>,
) -> Response<Body> {
    let Ok(handler) = begun else { return panicked() };
    let mut handler = AssertUnwindSafe(handler).catch_unwind().map(|outcome| outcome.unwrap_or_else(|_| panicked()));
    match timeout(HANG_UP_GRACE, &mut handler).await {
        Ok(response) => response,
        Err(_) => Box::pin(finish_slow(context.limits.request_timeout, handler, watched)).await,
    }
}

/// Waits for a request that has run for [`HANG_UP_GRACE`].
async fn finish_slow(
    request_timeout: Duration,
    handler: impl Future<Output = Response<Body>>,
    watched: Option<&Link>,
) -> Response<Body> {
    let detail = tokio::select! {
        biased;
        response = handler => return response,
        Some(()) = OptionFuture::from(watched.map(Link::closed)) => {
            "the request was abandoned, because the client closed its side of the connection: keep the connection \
             open until the response arrives".to_owned()
        }
        () = sleep(request_timeout.saturating_sub(HANG_UP_GRACE)) => {
            let seconds = request_timeout.as_secs();
            format!("the request timed out after {seconds} s: on a slow connection, send smaller requests")
        }
    };
    Problem::new(StatusCode::REQUEST_TIMEOUT, "request_timeout", detail).into_response()
}

fn panicked() -> Response<Body> {
    tracing::error!("an HTTP request handler panicked");
    let detail = "the request failed with an internal error: see the node's log for the cause";
    Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", detail).into_response()
}

/// The answer of a server that has as many connections as it may.
pub fn busy(context: &Context, request: &Request<Incoming>) -> Response<Body> {
    let problem = Problem::unavailable("this node has reached its connection limit", Duration::from_secs(1));
    let otlp = Transport::of(request.uri(), request.headers());
    let response = problem.into_response();
    if is_export(request.method(), request.uri(), request.headers()) {
        report_error(&context.rejected_exports, &response, "");
    }
    with_date(translate_error(otlp, response), context)
}

/// Sets `Date` from the node's own clock; hyper would read the operating system's.
fn with_date(mut response: Response<Body>, context: &Context) -> Response<Body> {
    response.headers_mut().insert(header::DATE, context.date());
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_open_connection_holds_fits_the_allocators_cache() {
        fn bytes<F>(_: impl FnOnce(&Arc<Context>, &Arc<Link>, Request<Incoming>) -> F) -> usize {
            size_of::<F>()
        }
        // The per-thread cache of glibc's malloc.
        assert!(bytes(answer) <= 1032, "{} bytes", bytes(answer));
    }
}
