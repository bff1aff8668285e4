//! Serves each connection of the HTTP port, within limits.
//!
//! hyper is driven directly, because `axum::serve` installs no timer and its header timeout would never fire. The limits protect clients
//! from each other: from one that sends its header byte by byte, one that never reads its answer, one that opens more connections than a
//! node can hold.

use super::context::Context;
use super::date::Dates;
use super::dispatch::{answer, busy};
use super::drain::linger;
use super::gate::{Gate, Peer};
use super::http2;
use super::limits::Limits;
use super::origins::Origins;
use super::routes::Routes;
use axum::http::{HeaderValue, Request, header};
use cluster::environment::{Environment, Listener, Stream, write_lock};
use cluster::listener::{Connection, Dropped, Encryption, Port, Protocol, WatchedStream};
use cluster::tls::Tls;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, RwLock};
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Who may use a server.
pub struct Guard {
    /// The port's certificate, if it speaks TLS.
    pub tls: Option<Tls>,
    /// Pages that a browser may let ask and send.
    pub origins: Origins,
    /// Decides on each request.
    pub gate: Arc<dyn Gate>,
}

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
    pub fn serve(self, routes: impl Into<Routes>, limits: Limits, guard: Guard) -> Server {
        let Guard { tls, origins, gate } = guard;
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
        let port = Port {
            listener: self.listener.into(),
            tls,
            places: connections.clone(),
            refusals_max: limits.refusals_max,
            handshake_timeout: limits.handshake_timeout,
            write_stall_timeout: limits.write_stall_timeout,
            stopped: stopped.clone(),
        };
        let context = Arc::new(Context {
            routes,
            environment: self.environment.clone(),
            limits,
            origins,
            gate,
            connections,
            stopped,
            dates: Dates::default(),
        });
        let tasks = &self.environment.tasks;
        tasks.spawn("http accept", port.run(tasks.clone(), "http connection", context));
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

impl Protocol for Context {
    async fn serve(self: Arc<Self>, connection: Connection) {
        let Connection { stream, address, encryption, is_over_limit, place } = connection;
        if is_over_limit {
            Box::pin(refuse(self, stream)).await;
        } else {
            serve(self, Arc::new(Peer { address, is_encrypted: encryption != Encryption::Plain }), stream).await;
        }
        drop(place);
    }

    fn dropped(&self, address: &str, why: &Dropped) {
        match why {
            Dropped::Accept(error) => tracing::warn!(%error, "cannot accept an HTTP connection"),
            _ => tracing::debug!(address, %why, "HTTP connection dropped"),
        }
    }
}

type ClientStream = WatchedStream<Box<dyn Stream>>;

/// Serves one connection until it closes, fails, idles too long or the server stops.
async fn serve(context: Arc<Context>, peer: Arc<Peer>, mut stream: ClientStream) {
    let ended = serve_requests(&context, &peer, &mut stream).await;
    if let Err(error) = &ended {
        tracing::debug!(%error, "HTTP connection closed with an error");
    }
    if !ended.is_err_and(|error| error.is_timeout()) {
        let mut stopped = context.stopped.clone();
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stopped| *stopped) => {}
            _ = tokio::time::timeout(context.limits.request_timeout, linger(stream)) => {}
        }
    }
}

async fn serve_requests(context: &Arc<Context>, peer: &Arc<Peer>, stream: &mut ClientStream) -> hyper::Result<()> {
    let service = service_fn(|request| answer(context, peer, request));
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
            Box::pin(http2::serve(context, peer, parts.read_buf, parts.io.into_inner())).await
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
async fn refuse(context: Arc<Context>, stream: ClientStream) {
    let shared = context.clone();
    let service = service_fn(move |_: Request<Incoming>| {
        let mut response = busy(&shared);
        response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        async move { Ok::<_, Infallible>(response) }
    });
    let connection = builder(&context.limits).serve_connection(TokioIo::new(stream), service);
    // It does not matter whether the client has received the refusal.
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, connection).await;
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
