//! Serves a connection whose client has begun with the preface of HTTP/2.
//!
//! The server's limits count on one request a connection. So here each request counts as a connection of its own until its answer is sent.

use super::connections::{AGE_MAX, Link, hold_until_sent};
use super::context::Context;
use super::dispatch::{answer, busy};
use axum::body::Body;
use axum::http::{Request, Response};
use bytes::Bytes;
use cluster::environment::Tasks;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io::Cursor;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite};
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};

/// Requests of one connection at a time: the least that RFC 9113 recommends.
const STREAMS_MAX: u32 = 100;

/// How long a client may take to confirm the end of a connection that has no requests.
const CONFIRMATION_MAX: Duration = Duration::from_millis(500);

/// Runs each request in a task of the node.
#[derive(Clone)]
struct Executor(Tasks);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Executor {
    fn execute(&self, request: F) {
        self.0.spawn("http request", request);
    }
}

/// Serves `stream`, of which `read` was read already, until it closes, fails, is idle or retired, or the server stops.
pub async fn serve(
    context: &Arc<Context>,
    link: &Arc<Link>,
    read: Bytes,
    stream: impl AsyncRead + AsyncWrite + Unpin,
) -> hyper::Result<()> {
    let (reader, writer) = tokio::io::split(stream);
    let stream = tokio::io::join(Cursor::new(read).chain(reader), writer);
    let (limits, requested, open) = (&context.limits, Notify::new(), watch::Sender::new(()));
    let service = service_fn(|request| {
        requested.notify_one();
        counted(Arc::clone(context), Arc::clone(link), request, open.subscribe())
    });
    let connection = http2::Builder::new(Executor(context.environment.tasks.clone()))
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(u32::try_from(limits.header_bytes_max).unwrap_or(u32::MAX))
        .auto_date_header(false)
        .serve_connection(TokioIo::new(stream), service);
    let (mut connection, mut stopped) = (std::pin::pin!(connection), context.stopped.clone());
    let idle = async { while timeout(limits.header_timeout, requested.notified()).await.is_ok() {} };
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        // A client can leave a response unread without ever blocking the socket. The maximum age also ends that.
        _ = timeout(AGE_MAX, idle) => {}
        () = link.retired() => {}
        _ = stopped.wait_for(|stopped| *stopped) => {}
    }
    connection.as_mut().graceful_shutdown();
    let answered = async {
        // Requests may be on their way still.
        loop {
            open.closed().await;
            sleep(CONFIRMATION_MAX).await;
            if open.is_closed() {
                break;
            }
        }
    };
    tokio::select! {
        biased;
        ended = connection => ended,
        _ = timeout(limits.request_timeout, answered) => Ok(()),
    }
}

/// Answers a request if the server has room for it. `open` is dropped when the answer is sent.
async fn counted(
    context: Arc<Context>,
    link: Arc<Link>,
    request: Request<Incoming>,
    open: watch::Receiver<()>,
) -> Result<Response<Body>, Infallible> {
    let in_progress = link.begin_request();
    let Some(place) = context.connections.acquire_place().await else {
        link.retire();
        return Ok(busy(&context, &request));
    };
    let response = answer(&context, &link, request).await?;
    Ok(hold_until_sent(response, (in_progress, place, open)).await)
}
