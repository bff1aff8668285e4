//! Serves each connection of the HTTP port, within limits.
//!
//! hyper is driven directly, because `axum::serve` installs no timer and its header timeout would never fire. The limits protect clients
//! from each other: from one that sends its header byte by byte, one that never reads its answer, one that opens more connections than a
//! node can hold.

use super::connections::{Connections, Link, LinkStream};
use super::context::Context;
use super::date::Dates;
use super::dispatch::{answer, busy};
use super::drain::linger;
use super::gate::{Gate, Peer};
use super::http2;
use super::limits::Limits;
use super::origins::Origins;
use super::otlp::OtlpOnly;
use super::pacing::serve_paced;
use super::routes::Routes;
use axum::http::{HeaderValue, Request, header};
use cluster::environment::{Environment, Listener, write_lock};
use cluster::listener::{Connection, Dropped, Encryption, Port, Protocol};
use cluster::tls::Tls;
use hourmark_auth::Workers;
use hourmark_metrics::{HttpMetrics, RejectedExports, RejectedWrites, Resource};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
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
    otlp_listeners: Vec<Box<dyn Listener>>,
    address: String,
    metrics: HttpMetrics,
    rejected_exports: RejectedExports,
    rejected_writes: RejectedWrites,
}

impl BoundServer {
    /// Listens on `address` (`host:port`; port 0 takes a free one).
    pub async fn listen(environment: &Environment, address: &str) -> io::Result<BoundServer> {
        let listener = environment.network.listen(address).await?;
        let address = listener.local_address()?;
        Ok(BoundServer {
            environment: environment.clone(),
            listener,
            otlp_listeners: Vec::new(),
            address,
            metrics: HttpMetrics::default(),
            rejected_exports: RejectedExports::default(),
            rejected_writes: RejectedWrites::default(),
        })
    }

    /// Also listens on `address`, for OTLP and health checks only. All ports share the routes, the guard and the connection limit.
    pub async fn listen_for_otlp(&mut self, address: &str) -> io::Result<()> {
        self.otlp_listeners.push(self.environment.network.listen(address).await?);
        Ok(())
    }

    /// Makes the server report its connections in `metrics`.
    pub fn reporting_to(self, metrics: HttpMetrics) -> BoundServer {
        BoundServer { metrics, ..self }
    }

    /// Makes the server report the exports of spans and the writes that it rejects.
    pub fn reporting_rejections_to(
        self,
        rejected_exports: RejectedExports,
        rejected_writes: RejectedWrites,
    ) -> BoundServer {
        BoundServer { rejected_exports, rejected_writes, ..self }
    }

    /// The address that is being listened on, with the real port.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Serves `routes` until [`Server::shutdown`].
    pub fn serve(self, routes: Routes, limits: Limits, guard: Guard) -> Server {
        let Guard { tls, origins, gate } = guard;
        let (stop, stopped) = watch::channel(false);
        let connections = Arc::new(Semaphore::new(limits.connections_max));
        let routes: Arc<RwLock<Routes>> = Arc::new(RwLock::new(routes));
        let server = Server {
            address: self.address,
            stop,
            connections: connections.clone(),
            limits: limits.clone(),
            routes: routes.clone(),
        };
        let tasks = &self.environment.tasks;
        let open_connections = Arc::new(Connections::new(connections.clone(), self.metrics.clone()));
        let start = |listener: Box<dyn Listener>, gate: Arc<dyn Gate>| {
            let address = listener.local_address().ok().and_then(|address| address.parse::<SocketAddr>().ok());
            let port = Port {
                listener: listener.into(),
                tls: tls.clone(),
                places: connections.clone(),
                refusals_max: limits.refusals_max,
                handshake_timeout: limits.handshake_timeout,
                write_stall_timeout: limits.write_stall_timeout,
                stopped: stopped.clone(),
            };
            let context = Arc::new(Context {
                port: address.map_or(0, |address| address.port()),
                routes: routes.clone(),
                environment: self.environment.clone(),
                limits: limits.clone(),
                origins: origins.clone(),
                gate,
                compressors: Workers::new(tasks, Resource::QueryCpu, &self.metrics.overload),
                connections: open_connections.clone(),
                stopped: stopped.clone(),
                dates: Dates::default(),
                rejected_exports: self.rejected_exports.clone(),
                rejected_writes: self.rejected_writes.clone(),
            });
            tasks.spawn("http accept", port.run(tasks.clone(), "http connection", context));
        };
        start(self.listener, gate.clone());
        for listener in self.otlp_listeners {
            start(listener, Arc::new(OtlpOnly(gate.clone())));
        }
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
        let mut current = write_lock(&self.routes);
        debug_assert_eq!(current.rules().count(), routes.rules().count(), "a function `rows` lacks a table of routes");
        *current = routes;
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
        let Connection { stream, address, is_local, encryption, is_over_limit, mut place } = connection;
        let is_encrypted = encryption != Encryption::Plain;
        let link = Link::new(Peer { address, is_local, port: self.port, is_encrypted }, stream);
        if is_over_limit {
            match Box::pin(self.connections.acquire_place()).await {
                Some(freed) => place = freed,
                None => return Box::pin(refuse(&self, link)).await,
            }
        }
        let registration = self.connections.register(&link);
        {
            let served = pin!(serve(&self, &link));
            tokio::select! {
                biased;
                () = serve_paced(&link, &self.environment.clock, served) => {}
                () = link.evicted() => {}
            }
        }
        drop((registration, link, place));
    }

    fn dropped(&self, address: &str, why: &Dropped) {
        if matches!(why, Dropped::TooMany) {
            self.connections.report_full();
        }
        match why {
            Dropped::Accept(error) => tracing::warn!(%error, "cannot accept an HTTP connection"),
            _ => tracing::debug!(address, %why, "HTTP connection dropped"),
        }
    }
}

/// Serves one connection until it closes, fails, idles too long or the server stops.
async fn serve(context: &Arc<Context>, link: &Arc<Link>) {
    let ended = serve_requests(context, link).await;
    if let Err(error) = &ended {
        tracing::debug!(%error, "HTTP connection closed with an error");
    }
    if !ended.is_err_and(|error| error.is_timeout()) {
        let mut stopped = context.stopped.clone();
        tokio::select! {
            biased;
            _ = stopped.wait_for(|stopped| *stopped) => {}
            _ = tokio::time::timeout(context.limits.request_timeout, linger(LinkStream(link.clone()))) => {}
        }
    }
}

async fn serve_requests(context: &Arc<Context>, link: &Arc<Link>) -> hyper::Result<()> {
    let service = service_fn(|request| answer(context, link, request));
    let mut connection = builder(&context.limits).serve_connection(TokioIo::new(LinkStream(link.clone())), service);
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
            Box::pin(http2::serve(context, link, parts.read_buf, parts.io.into_inner())).await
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

/// Served over the limit too: a liveness probe must not get a busy node killed, and the metrics must show why it is busy.
const MONITORING_PATHS: [&str; 2] = ["/healthz", "/metrics"];

/// Answers the first request of a connection over the limit with `503`, unless it is for monitoring.
async fn refuse(context: &Arc<Context>, link: Arc<Link>) {
    let service = service_fn(|request: Request<Incoming>| {
        let served = match MONITORING_PATHS.contains(&request.uri().path()) {
            true => Ok(answer(context, &link, request)),
            false => Err(busy(context, &request)),
        };
        async move {
            let mut response = match served {
                Ok(served) => served.await?,
                Err(busy) => busy,
            };
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
            Ok::<_, Infallible>(response)
        }
    });
    let connection = builder(&context.limits).serve_connection(TokioIo::new(LinkStream(link.clone())), service);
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
