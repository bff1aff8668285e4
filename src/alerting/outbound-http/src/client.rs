//! An HTTP/1.1 client on the network of an [`Environment`], with one connection per request.
//!
//! It follows no redirects and reads only the body of a GET or of an error. Errors contain nothing of the URL but its host.

use crate::address;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster_base::Secret;
use cluster_base::environment::{Environment, Stream};
use cluster_base::tls_client::TlsClient;
use futures::future::BoxFuture;
use http_body_util::{BodyExt as _, LengthLimitError, Limited};
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::{Method, Response, header};
use hyper_util::rt::TokioIo;
use percent_encoding::percent_decode_str;
use serde_json::Value;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use url::{Position, Url};

/// For each address of a host, so that an unreachable one leaves time for the next. Allows two lost SYN packets.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(4);

/// A POST if it has `json`, and otherwise a GET.
#[derive(Default)]
pub struct Request {
    /// Further headers.
    pub headers: Vec<(&'static str, String)>,
    /// The body.
    pub json: Option<String>,
}

/// The extension of a response whose body is returned as empty.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unread {
    /// It exceeds the client's limit.
    TooLarge,
    /// It has ended early, or has not arrived in time.
    Interrupted,
}

/// The client. Cheap to clone.
#[derive(Clone)]
pub struct Client {
    environment: Environment,
    /// Loaded on first use, because most nodes never need it.
    tls: Arc<OnceCell<TlsClient>>,
    /// The trusted certificates in PEM; `None` for those of the system.
    ca: Option<String>,
    /// A certificate chain and its key, in PEM.
    certificate: Option<(String, Secret)>,
    /// The headers of all its requests.
    headers: Vec<(String, Secret)>,
    body_limits: (usize, Duration),
}

impl Request {
    /// Returns a POST with this body.
    pub fn post(json: Value) -> Request {
        Request { headers: Vec::new(), json: Some(json.to_string()) }
    }

    fn build(self, url: &Url, shared: &[(String, Secret)]) -> hyper::http::Result<hyper::Request<String>> {
        let mut builder = hyper::Request::builder()
            .uri(&url[Position::BeforePath..Position::AfterQuery])
            .header(header::HOST, &url[Position::BeforeHost..Position::AfterPort])
            .header(header::USER_AGENT, "hourmark")
            .header(header::CONNECTION, "close");
        if !url.username().is_empty() || url.password().is_some() {
            let encoded = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let credentials: Vec<u8> = percent_decode_str(&encoded).collect();
            builder = builder.header(header::AUTHORIZATION, format!("Basic {}", STANDARD.encode(credentials)));
        }
        if self.json.is_some() {
            builder = builder.method(Method::POST).header(header::CONTENT_TYPE, "application/json");
        }
        for (name, value) in self.headers {
            builder = builder.header(name, value);
        }
        for (name, value) in shared {
            builder = builder.header(name, value.reveal());
        }
        builder.body(self.json.unwrap_or_default())
    }
}

impl Client {
    /// Creates a client that trusts `ca`, or else the system's CAs. A body that exceeds either limit is [`Unread`].
    pub fn new(environment: &Environment, ca: Option<String>, body_bytes_max: usize, body_timeout: Duration) -> Client {
        Client {
            environment: environment.clone(),
            tls: Arc::default(),
            ca,
            certificate: None,
            headers: Vec::new(),
            body_limits: (body_bytes_max, body_timeout),
        }
    }

    /// Returns a client that sends these headers, and shows this certificate chain with its key to a server that asks for one.
    #[must_use]
    pub fn with_credentials(self, headers: Vec<(String, Secret)>, certificate: Option<(String, Secret)>) -> Client {
        Client { headers, certificate, tls: Arc::default(), ..self }
    }

    /// Returns a client with another limit for the size of a body.
    #[must_use]
    pub fn with_body_bytes_max(self, bytes: usize) -> Client {
        Client { body_limits: (bytes, self.body_limits.1), ..self }
    }

    /// `url` must come from [`address::parse`]. `limit` is the time from the DNS lookup to the response.
    pub fn send<'a>(
        &'a self,
        url: &'a Url,
        request: Request,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Response<Bytes>, String>> {
        Box::pin(async move {
            let response = timeout(limit, self.connect_and_send(url, request)).await;
            response.unwrap_or_else(|_| Err(format!("no response within {} seconds", limit.as_secs())))
        })
    }

    async fn connect_and_send(&self, url: &Url, request: Request) -> Result<Response<Bytes>, String> {
        let request = request.build(url, &self.headers).map_err(|error| format!("the URL is invalid: {error}"))?;
        let host = url.host_str().expect("an HTTP URL has a host");
        let name = format!("{host}:{}", url.port_or_known_default().expect("HTTP has a default port"));
        let mut stream = self.connect(&name).await.map_err(|error| format!("cannot connect: {error}"))?;
        if url.scheme() == "https" {
            let tls = self.tls.get_or_try_init(|| self.load_tls()).await?;
            stream = tls.connect(host, stream).await.map_err(|error| explain_tls(&error.to_string()))?;
        }
        exchange(stream, request, self.body_limits).await.map_err(|error| {
            // In TLS 1.3, a server rejects a client's certificate only after the handshake.
            let cause = std::error::Error::source(&error).map(|cause| format!(": {cause}")).unwrap_or_default();
            format!("the request failed: {error}{cause}")
        })
    }

    /// Connects to a checked address instead of the name, because a second lookup could return another address.
    async fn connect(&self, name: &str) -> io::Result<Box<dyn Stream>> {
        let network = &self.environment.network;
        let Some(addresses) = network.resolve(name).await? else { return network.connect(name).await };
        let mut failure = io::Error::other("the host has no address");
        for resolved in addresses {
            if let Err(reason) = address::check(resolved.ip()) {
                failure = io::Error::other(reason);
                continue;
            }
            failure = match timeout(CONNECT_TIMEOUT, network.connect(&resolved.to_string())).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => error,
                Err(elapsed) => elapsed.into(),
            };
        }
        Err(failure)
    }

    async fn load_tls(&self) -> Result<TlsClient, String> {
        let ca = self.ca.clone();
        let loaded = self.environment.tasks.blocking(move || TlsClient::load(ca.as_deref())).await;
        let tls = loaded.ok_or("the node has no CA certificates; install ca-certificates or set SSL_CERT_FILE")?;
        let Some((chain, key)) = &self.certificate else { return Ok(tls) };
        Ok(tls.with_certificate(chain, key.reveal())?)
    }
}

/// Adds advice to the errors of rustls that a private CA causes.
pub fn explain_tls(error: &str) -> String {
    let advice = if error.contains("UnknownIssuer") {
        "; the node does not trust the receiver's CA. SSL_CERT_FILE replaces the system's CAs, so that file needs both the public \
         CAs and your own"
    } else if error.contains("CaUsedAsEndEntity") {
        "; the receiver presents a CA's certificate as its own. Give it a certificate with CA:FALSE"
    } else {
        ""
    };
    format!("TLS failed: {error}{advice}")
}

/// Drives the connection in the same future as the request, so that dropping the future closes the connection.
async fn exchange(
    stream: Box<dyn Stream>,
    request: hyper::Request<String>,
    (bytes_max, time_max): (usize, Duration),
) -> hyper::Result<Response<Bytes>> {
    let (mut sender, connection) = http1::handshake::<_, String>(TokioIo::new(stream)).await?;
    let mut pending = std::pin::pin!(async {
        let is_get = request.method() == Method::GET;
        let (mut head, body) = sender.send_request(request).await?.into_parts();
        let mut bytes = Bytes::new();
        if is_get || !head.status.is_success() {
            match timeout(time_max, Limited::new(body, bytes_max).collect()).await {
                Ok(Ok(body)) => bytes = body.to_bytes(),
                Ok(Err(error)) if error.is::<LengthLimitError>() => _ = head.extensions.insert(Unread::TooLarge),
                _ => _ = head.extensions.insert(Unread::Interrupted),
            }
        }
        Ok(Response::from_parts(head, bytes))
    });
    tokio::select! {
        biased;
        response = &mut pending => response,
        // A connection that ends passes its response or its error to the request.
        _ = connection => pending.await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_a_private_ca_say_what_to_do() {
        assert!(explain_tls("invalid peer certificate: UnknownIssuer").contains("replaces the system's CAs"));
        assert!(explain_tls("invalid peer certificate: Other(OtherError(CaUsedAsEndEntity))").contains("CA:FALSE"));
    }
}
