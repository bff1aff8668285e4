//! Accepts connections and serves each of them, within limits.
//!
//! hyper is driven directly, because `axum::serve` installs no timer and its header timeout would never fire. The limits protect clients
//! from each other: from one that sends its header byte by byte, one that never reads its answer, one that opens more connections than a
//! node can hold.

use super::answer::{answer, busy};
use super::context::Context;
use super::date::Dates;
use super::drain::linger;
use super::http2;
use super::limits::Limits;
use super::origins::Origins;
use super::routes::Routes;
use super::stream::ClientStream;
use axum::http::{HeaderValue, Request, header};
use cluster::environment::{Environment, Listener, Stream, write_lock};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, RwLock};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// A server that listens, but does not accept connections yet.
pub struct BoundServer {
    environment: Environment,
    listener: Box<dyn Listener>,
    address: String,
}

impl BoundServer {
    /// Listens on `address` (`host:port`; port 0 takes a free one).
    pub async fn listen(environment: &Environment, address: &str) -> io::Result<BoundServer> {
        let listener = environment.network.listen(address).await?;
        let address = listener.local_address()?;
        Ok(BoundServer { environment: environment.clone(), listener, address })
    }

    /// The address that is being listened on, with the real port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Serves `routes` until [`Server::shutdown`].
    pub fn serve(self, routes: impl Into<Routes>, limits: Limits, origins: Origins) -> Server {
        let (stop, stopped) = watch::channel(false);
        let connections = Arc::new(Semaphore::new(limits.connections_max));
        let routes: Arc<RwLock<Routes>> = Arc::new(RwLock::new(routes.into()));
        let server = Server {
            address: self.address,
            stop,
            connections: connections.clone(),
            limits: limits.clone(),
            routes: routes.clone(),
        };
        let context = Arc::new(Context {
            routes,
            environment: self.environment.clone(),
            limits,
            origins,
            connections,
            stopped,
            dates: Dates::default(),
        });
        self.environment.tasks.spawn("http accept", accept(context, self.listener));
        server
    }
}

/// A running server.
pub struct Server {
    address: String,
    stop: watch::Sender<bool>,
    connections: Arc<Semaphore>,
    limits: Limits,
    routes: Arc<RwLock<Routes>>,
}

impl Server {
    /// The address that is being listened on, with the real port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Serves `routes` from the next request on, also on open connections.
    pub fn switch(&self, routes: Routes) {
        *write_lock(&self.routes) = routes;
    }

    /// Stops accepting connections, waits at most `grace` for requests in progress, and returns whether all have finished.
    pub async fn shutdown(&self, grace: Duration) -> bool {
        self.stop.send_replace(true);
        let all = u32::try_from(self.limits.connections_max).unwrap_or(u32::MAX);
        tokio::time::timeout(grace, self.connections.acquire_many(all)).await.is_ok()
    }
}

/// How long to wait after a failed accept: the reason (no file descriptors left) passes only with time.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

async fn accept(context: Arc<Context>, listener: Box<dyn Listener>) {
    let refusals = Arc::new(Semaphore::new(context.limits.refusals_max));
    let mut stopped = context.stopped.clone();
    loop {
        let accepted = tokio::select! {
            accepted = listener.accept() => accepted,
            _ = stopped.wait_for(|stopped| *stopped) => return,
        };
        let stream = match accepted {
            Ok((stream, _)) => stream,
            Err(error) => {
                tracing::warn!(%error, "http: accepting a connection failed");
                tokio::time::sleep(ACCEPT_RETRY).await;
                continue;
            }
        };
        if let Ok(permit) = context.connections.clone().try_acquire_owned() {
            context.environment.tasks.spawn("http connection", serve(context.clone(), stream, permit));
        } else if let Ok(permit) = refusals.clone().try_acquire_owned() {
            context.environment.tasks.spawn("http refusal", refuse(context.clone(), stream, permit));
        }
    }
}

/// Serves one connection until it closes, fails, idles too long or the server stops.
async fn serve(context: Arc<Context>, stream: Box<dyn Stream>, permit: OwnedSemaphorePermit) {
    let mut stream = ClientStream::new(stream, context.limits.write_stall_timeout);
    let ended = serve_requests(&context, &mut stream).await;
    if let Err(error) = &ended {
        tracing::debug!(%error, "http: connection ended");
    }
    if !ended.is_err_and(|error| error.is_timeout()) {
        let mut stopped = context.stopped.clone();
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stopped| *stopped) => {}
            _ = tokio::time::timeout(context.limits.request_timeout, linger(stream)) => {}
        }
    }
    drop(permit);
}

async fn serve_requests(context: &Arc<Context>, stream: &mut ClientStream<Box<dyn Stream>>) -> hyper::Result<()> {
    let service = service_fn(|request| answer(context, request));
    let mut connection = builder(&context.limits).serve_connection(TokioIo::new(stream), service);
    let mut stopped = context.stopped.clone();
    let ended = tokio::select! {
        // Polled in this order: a request that has been read is answered, also if the server stops now.
        biased;
        ended = &mut connection => Some(ended),
        _ = stopped.wait_for(|stopped| *stopped) => None,
    };
    match ended {
        // Found out in this way, HTTP/2 costs the other clients nothing.
        Some(Err(error)) if error.is_parse_version_h2() => {
            let parts = connection.into_parts();
            Box::pin(http2::serve(context, parts.read_buf, parts.io.into_inner())).await
        }
        Some(ended) => ended,
        None => {
            Pin::new(&mut connection).graceful_shutdown();
            connection.await
        }
    }
}

/// How long a client over the limit may take to send the request that is refused.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Answers the first request of a connection over the limit with `503`.
async fn refuse(context: Arc<Context>, stream: Box<dyn Stream>, permit: OwnedSemaphorePermit) {
    let shared = context.clone();
    let service = service_fn(move |_: Request<Incoming>| {
        let mut response = busy(&shared);
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        async move { Ok::<_, Infallible>(response) }
    });
    let connection = builder(&context.limits).serve_connection(TokioIo::new(stream), service);
    // It does not matter whether the client has received the refusal.
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, connection).await;
    drop(permit);
}

fn builder(limits: &Limits) -> http1::Builder {
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(limits.header_timeout)
        .max_header_size(limits.header_bytes_max)
        .auto_date_header(false)
        .half_close(true);
    builder
}

#[cfg(test)]
mod tests;
