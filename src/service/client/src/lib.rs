//! An HTTP client for one cluster, with failover between its nodes and safe retries.
//!
//! A request goes to one server. If that server does not respond, or returns a status that allows a retry (408, 429, 5xx), the client
//! tries the next one. A failed server is skipped for a time that grows with each failure and is at least its `Retry-After`.
//!
//! Every request is safe to repeat: queries change nothing, erasures carry an idempotency key, and events carry a producer and a
//! sequence number. So the client reports a failure only when the time for retries is over. It reports permanent failures immediately:
//! a redirect, a rejected certificate, or a proxy's error page in response to a query.

mod attempt;
mod download;
mod error;
mod page;
mod servers;
mod tls;

pub use download::Download;
pub use error::{Error, ErrorResponse, RejectedParameter};
pub use hourmark_admin_api::{AppRange, ErrorCause};
pub use servers::without_secret;
pub use tls::{Credentials, Encrypter};

use attempt::{Cause, Reply, attempt, attempt_download};
use bytes::Bytes;
use error::in_seconds;
use hourmark_admin_api::{LACKS_QUARANTINED, SecurityResponse};
use hourmark_model::domain::Event;
use hourmark_model::format::{Batch, BatchBuilder, Token};
use reqwest::{RequestBuilder, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use servers::Servers;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Limit for connecting to a server.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Time that is kept for one last attempt, even if all servers are still to be skipped.
const LAST_ATTEMPT: Duration = Duration::from_millis(500);

/// Limit for one attempt: half as long again as a node lets a request wait by default.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);

/// The slowest upload to wait for, in bytes a second. After an attempt that timed out, the next ones get the time that the
/// body takes at this rate on top.
const UPLOAD_BYTES_PER_SECOND_MIN: u64 = 16 * 1024;

/// How much longer than the timeout an attempt may take. A node with the same timeout explains at its end why it has no
/// answer, which is worth waiting for.
const GRACE: Duration = Duration::from_secs(1);

/// After how long without an answer to call the function of [`Client::notifying`].
const NOTIFY_AFTER: Duration = Duration::from_secs(1);

/// A client of one cluster.
#[derive(Debug)]
pub struct Client {
    http: reqwest::Client,
    servers: Servers,
    credentials: Credentials,
    /// [`ATTEMPT_TIMEOUT`]; less in tests.
    attempt_timeout: Duration,
    /// Called with a message when `is_retrying` or `lacks_quarantined` becomes true.
    notify: Option<fn(&str)>,
    /// Whether requests have been failing for [`NOTIFY_AFTER`]. The next response resets it.
    is_retrying: watch::Sender<bool>,
    /// Set by [`Client::failing_fast`], and reset by the first connection.
    fails_fast: AtomicBool,
    /// The server to ask for the next page: the one after the last that has failed.
    page_server: AtomicUsize,
    lacks_quarantined: AtomicBool,
}

/// Methods that change something.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Method {
    /// `PUT`: sets the state that the path names.
    Put,
    /// `DELETE`: removes what the path names.
    Delete,
    /// `POST`: does what the body says.
    Post,
}

impl From<Method> for reqwest::Method {
    fn from(method: Method) -> reqwest::Method {
        match method {
            Method::Put => reqwest::Method::PUT,
            Method::Delete => reqwest::Method::DELETE,
            Method::Post => reqwest::Method::POST,
        }
    }
}

/// Events to send, as one request.
#[derive(Debug, Clone)]
pub struct Events<'a> {
    /// The events, written as `media_type` says, compressed if `encoding` says so.
    pub body: Bytes,
    /// `application/x-ndjson` or another type that nodes accept.
    pub media_type: &'static str,
    /// `gzip` or `zstd`.
    pub encoding: Option<&'static str>,
    /// The name of the sender. With `sequence` it makes retries safe.
    pub producer: &'a str,
    /// The number of the request. It must never be used with another body.
    pub sequence: u64,
    /// How many rejected lines the answer may list.
    pub errors_max: usize,
}

impl<'a> Events<'a> {
    /// Encodes events with their routes, outcomes and weights as a binary batch. The app of each event must be valid.
    pub fn batch<'e>(producer: &'a str, sequence: u64, events: impl IntoIterator<Item = Event<'e>>) -> Events<'a> {
        let mut builder = BatchBuilder::default();
        events.into_iter().for_each(|event| builder.add_event(&event));
        let body = builder.finish();
        Events { media_type: batch_media_type(&body), body, encoding: None, producer, sequence, errors_max: 100 }
    }
}

/// Returns the media type of an encoded batch.
///
/// A batch with details or labels has a type of its own. A node that is too old for it returns `unsupported_media_type`, and the sequence number
/// stays unused. Under the other type, that node would use the number up for an invalid batch.
pub fn batch_media_type(batch: &[u8]) -> &'static str {
    if Batch::has_annotations(batch) {
        "application/vnd.hourmark.batch.v3"
    } else if Batch::has_labels(batch) {
        "application/vnd.hourmark.batch.v2.labels"
    } else if Batch::has_details(batch) {
        "application/vnd.hourmark.batch.v2"
    } else {
        "application/vnd.hourmark.batch"
    }
}

/// The answer to events, which are then on disk on a majority of the replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
pub struct Receipt {
    /// Events that were counted by this request.
    pub accepted: u64,
    /// Events that had been counted before.
    pub duplicate: u64,
    /// Lines that were refused.
    pub rejected: u64,
    /// Reasons, line by line; can be fewer than `rejected`.
    #[serde(default)]
    pub errors: Vec<LineError>,
    /// Named in a read, it makes the answer include these events.
    #[serde(default)]
    pub token: Option<String>,
    /// What may be wrong with accepted events.
    #[serde(default)]
    pub warnings: Vec<String>,
    /// The hours in which this request has stored lost requests, one range for each.
    #[serde(default)]
    pub losses: Vec<AppRange>,
}

/// Why a line was refused.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize, serde::Serialize)]
pub struct LineError {
    /// Number of the line in the body, from 1.
    pub line: u64,
    /// A stable word for the reason.
    pub code: String,
    /// A sentence for people.
    pub message: String,
}

/// What a request does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// Somebody waits for its answer, and loses nothing if it fails.
    Question,
    /// It may have been carried out although a proxy says that it failed, so it is worth more attempts.
    Change,
    /// A question whose answer may be of any size, and is read by the caller.
    Download,
    /// A download that begins soon, so that a silent server need not be waited for.
    Page,
}

impl Client {
    /// A client of the cluster whose nodes serve at `addresses`: URLs or `host:port`, at least one.
    pub fn new(addresses: &[String], credentials: &Credentials) -> Result<Client, Error> {
        let servers = Servers::new(addresses)?;
        let http = reqwest::Client::builder()
            .no_proxy()
            // Following one would turn a POST into a GET, or take events elsewhere.
            .redirect(reqwest::redirect::Policy::none())
            .tls_backend_preconfigured(credentials.config(servers.has_tls()))
            .default_headers(
                credentials.authorization().map(|value| (header::AUTHORIZATION, value)).into_iter().collect(),
            )
            .connect_timeout(CONNECT_TIMEOUT)
            .timeout(ATTEMPT_TIMEOUT)
            .build()
            .expect("a client with settings of TLS and without proxies needs nothing that could be missing");
        Ok(Client {
            http,
            servers,
            credentials: credentials.clone(),
            attempt_timeout: ATTEMPT_TIMEOUT,
            notify: None,
            is_retrying: watch::Sender::new(false),
            fails_fast: AtomicBool::new(false),
            page_server: AtomicUsize::new(0),
            lacks_quarantined: AtomicBool::new(false),
        })
    }

    /// A client of one node of the same cluster, which is protected as `security` says. It speaks TLS if this one and the cluster do.
    pub fn of_node(&self, address: &str, security: &SecurityResponse) -> Result<Client, Error> {
        let is_https = self.servers.has_tls() && security.https;
        let server = format!("{}://{address}", if is_https { "https" } else { "http" });
        if security.needs_key && self.servers.has_tls() && !is_https {
            let why = "the node does not use TLS, so the API key was not sent to it; pass the addresses of the nodes to --server";
            return Err(Error::Unreachable { server, why: why.to_owned() });
        }
        let mut credentials = self.credentials.clone();
        // An open cluster needs none, and a password may be that of a proxy.
        credentials.key = self.servers.password().or(credentials.key).filter(|_| security.needs_key);
        Client::new(&[server], &credentials)
    }

    /// Has `notify` called with a line for people when a request has had no answer for a second, at most once until there is
    /// an answer. It is also called for the first response that may lack quarantined events.
    pub fn notifying(self, notify: fn(&str)) -> Client {
        Client { notify: Some(notify), ..self }
    }

    /// Makes requests fail without a retry if they cannot connect, until a server has been reached once.
    pub fn failing_fast(self) -> Client {
        Client { fails_fast: AtomicBool::new(true), ..self }
    }

    /// Returns whether any response so far has said that it may lack quarantined events.
    pub fn lacks_quarantined(&self) -> bool {
        self.lacks_quarantined.load(Ordering::Relaxed)
    }

    /// Waits until a request has been failing for a second, and is being retried.
    pub async fn retrying(&self) {
        let mut is_retrying = self.is_retrying.subscribe();
        is_retrying.wait_for(|is_retrying| *is_retrying).await.expect("the client owns the sender");
    }

    /// Sends a GET request to any server and parses the JSON answer. `path` includes the query.
    ///
    /// `timeout`: how long to try; an attempt is cut off then.
    pub async fn ask<T: DeserializeOwned>(&self, path: &str, timeout: Duration) -> Result<T, Error> {
        self.exchange(Kind::Question, |http, base| http.get(format!("{base}{path}")), timeout).await
    }

    /// Like [`Client::ask`], for an answer of any size and type. Only its beginning is tried again.
    ///
    /// `timeout`: how long to try, and how long the answer may pause.
    pub async fn download(&self, path: &str, timeout: Duration) -> Result<Download, Error> {
        let build = |http: &reqwest::Client, base: &str| http.get(format!("{base}{path}"));
        self.try_servers(Kind::Download, 0, 0, &build, after(timeout)).await?.download(timeout)
    }

    /// Like [`Client::download`], for one of many responses that any node begins within seconds. The client stays with one server until
    /// that fails or is silent.
    pub async fn download_page(&self, path: &str, timeout: Duration) -> Result<Download, Error> {
        let build = |http: &reqwest::Client, base: &str| http.get(format!("{base}{path}"));
        let first = self.page_server.load(Ordering::Relaxed);
        self.try_servers(Kind::Page, first, 0, &build, after(timeout))
            .await?
            .download(timeout.min(self.attempt_timeout))
    }

    /// Sends a request that changes something to any server, and parses the JSON answer. It may be carried out more than
    /// once.
    pub async fn change<T: DeserializeOwned>(&self, method: Method, path: &str, timeout: Duration) -> Result<T, Error> {
        self.exchange(Kind::Change, |http, base| http.request(method.into(), format!("{base}{path}")), timeout).await
    }

    /// Like [`Client::change`], with a body of JSON. All attempts have this `Idempotency-Key`, so it is carried out once.
    pub async fn change_once<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        json: &str,
        key: &str,
        timeout: Duration,
    ) -> Result<T, Error> {
        let build = |http: &reqwest::Client, base: &str| {
            let request = http.request(method.into(), format!("{base}{path}")).header("Idempotency-Key", key);
            request.header(header::CONTENT_TYPE, "application/json").body(json.to_owned())
        };
        self.exchange(Kind::Change, build, timeout).await
    }

    /// Posts a binary body to any server, and returns the body of the response. The request may be carried out more than once.
    pub async fn post_bytes(
        &self,
        path: &str,
        media_type: &str,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let build = |http: &reqwest::Client, base: &str| {
            http.post(format!("{base}{path}")).header(header::CONTENT_TYPE, media_type).body(body.clone())
        };
        self.try_servers(Kind::Change, 0, body.len(), &build, after(timeout)).await?.bytes()
    }

    async fn exchange<T: DeserializeOwned>(
        &self,
        kind: Kind,
        build: impl Fn(&reqwest::Client, &str) -> RequestBuilder + Sync,
        timeout: Duration,
    ) -> Result<T, Error> {
        self.try_servers(kind, 0, 0, &build, after(timeout)).await?.success()
    }

    /// Sends events until a server acks or refuses them.
    ///
    /// `give_up`: called before and after each attempt, returns when to stop trying; this may change. The first server
    /// depends on the sequence, so that parallel requests are spread over all.
    pub async fn send(&self, events: &Events<'_>, give_up: impl Fn() -> Instant) -> Result<Receipt, Error> {
        self.offer(events, give_up).await?.map_err(Error::Refused)
    }

    /// Like [`Client::send`], for a sender that can leave out some apps and send the rest. Returns a rejection as the inner error.
    /// After one, this attempt has stored nothing, unless the code is `partly_refused`.
    pub async fn offer(
        &self,
        events: &Events<'_>,
        give_up: impl Fn() -> Instant,
    ) -> Result<Result<Receipt, Box<ErrorResponse>>, Error> {
        let build = |http: &reqwest::Client, base: &str| {
            let request = http
                .post(format!("{base}/v1/events?errors_max={}", events.errors_max))
                .header(header::CONTENT_TYPE, events.media_type)
                .header("Hourmark-Producer", events.producer)
                .header("Hourmark-Sequence", events.sequence)
                .body(events.body.clone());
            match events.encoding {
                Some(encoding) => request.header(header::CONTENT_ENCODING, encoding),
                None => request,
            }
        };
        let first = usize::try_from(events.sequence % self.servers.count() as u64).expect("below a usize");
        let reply = self.try_servers(Kind::Change, first, events.body.len(), &build, give_up).await?;
        match reply.status {
            // If no line of a body is an event, the status is 400, but the body is still a receipt.
            StatusCode::OK => reply.json().map(Ok),
            StatusCode::BAD_REQUEST => Ok(reply.json().map_err(|_: Error| reply.rejection())),
            _ => Ok(Err(reply.rejection())),
        }
    }

    /// Tries one server after the other until one gives a [`Reply`] or `give_up` has passed.
    async fn try_servers(
        &self,
        kind: Kind,
        first: usize,
        body_bytes: usize,
        build: &(dyn Fn(&reqwest::Client, &str) -> RequestBuilder + Sync),
        give_up: impl Fn() -> Instant,
    ) -> Result<Reply, Error> {
        let started = Instant::now();
        let mut last = String::new();
        let mut response = None;
        let mut was_reached = false;
        let mut attempt_max = self.attempt_timeout;
        let mut hopeless = BTreeSet::new();
        loop {
            // Wait until a server may be tried. A skipped server is used all the same when only the time for the last attempt is left.
            let (server, usable_at) = self.servers.choose(first);
            let gives_up = give_up();
            let is_last = usable_at + LAST_ATTEMPT >= gives_up;
            let starts_at = if is_last { gives_up.checked_sub(LAST_ATTEMPT).unwrap_or(gives_up) } else { usable_at };
            let notify_at = started + NOTIFY_AFTER;
            if !last.is_empty() && starts_at > notify_at {
                tokio::time::sleep_until(notify_at).await;
                self.notify(&last, gives_up);
            }
            tokio::time::sleep_until(starts_at).await;

            // Make one attempt.
            let base = self.servers.base(server);
            let time_left = give_up().saturating_duration_since(Instant::now());
            let request = build(&self.http, self.servers.url(server));
            let attempted = match kind {
                // A node may have to read all apps once before it begins, and a second attempt would begin anew.
                Kind::Download => attempt_download(base, request, time_left + GRACE).await,
                Kind::Page => attempt_download(base, request, (time_left + GRACE).min(attempt_max)).await,
                _ => attempt(base, request.timeout((time_left + GRACE).min(attempt_max))).await,
            };
            let failed = match attempted {
                Ok(reply) => {
                    self.is_retrying.send_replace(false);
                    self.fails_fast.store(false, Ordering::Relaxed);
                    self.servers.succeeded(server);
                    if reply.lacks_quarantined
                        && !self.lacks_quarantined.swap(true, Ordering::Relaxed)
                        && let Some(notify) = self.notify
                    {
                        notify(&format!("warning: {LACKS_QUARANTINED}"));
                    }
                    return Ok(reply);
                }
                Err(failed) => failed,
            };

            // Skip this server for a while.
            tracing::debug!(server = base, why = %failed.why, "attempt failed");
            self.servers.failed(server, failed.pause);
            self.page_server.store(server + 1, Ordering::Relaxed);

            // Give up early if waiting cannot help with any server.
            if failed.cause == Cause::Lasting || (failed.cause == Cause::Proxy && kind != Kind::Change) {
                hopeless.insert(server);
            }
            if hopeless.len() == self.servers.count() {
                return Err(Error::Unreachable { server: base.to_owned(), why: failed.why });
            }

            // Keep the reason for the error. If the attempt was cut short by the end of the retries, the reason before it says more.
            let is_timeout = matches!(failed.cause, Cause::Timeout { .. });
            if last.is_empty() || !(is_timeout && time_left < attempt_max) {
                last = format!("{base}: {}", failed.why);
                response = failed.response;
            }

            // A client fails fast only until it has reached a server.
            was_reached |= failed.cause.was_reached();
            if was_reached {
                self.fails_fast.store(false, Ordering::Relaxed);
            } else if self.fails_fast.load(Ordering::Relaxed) {
                break;
            }

            // Allow time for a slow upload, but only after a timeout: the first attempt must not wait long for a silent server.
            if is_timeout {
                let upload = Duration::from_secs(body_bytes as u64 / UPLOAD_BYTES_PER_SECOND_MIN);
                attempt_max = self.attempt_timeout + upload;
            }

            // The caller may have extended the time meanwhile, so `give_up` decides even after the last attempt.
            if is_last {
                tokio::time::sleep_until(gives_up).await;
            }
            if Instant::now() >= give_up() {
                break;
            }
        }
        Err(Error::Unavailable {
            servers: self.servers.to_string(),
            waited: started.elapsed(),
            last,
            response,
            was_reached,
        })
    }

    /// Reports why there is no answer yet, at most once until there is one.
    fn notify(&self, last: &str, gives_up: Instant) {
        let was_retrying = self.is_retrying.send_replace(true);
        if let Some(notify) = self.notify.filter(|_| !was_retrying) {
            let left = in_seconds(gives_up.saturating_duration_since(Instant::now()));
            notify(&format!("no response yet from {last}; retrying for another {left}"));
        }
    }
}

/// Percent-encodes a text for a segment of a path or a value in a query.
pub fn encode(text: &str) -> String {
    use std::fmt::Write as _;
    let mut encoded = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.' | b'~') {
            encoded.push(byte.into());
        } else {
            write!(encoded, "%{byte:02X}").expect("writing to a String cannot fail");
        }
    }
    encoded
}

/// Joins the tokens of several receipts into one that stands for all their events. Ignores texts that are no tokens.
pub fn join_tokens<'a>(tokens: impl Iterator<Item = &'a str>) -> String {
    let mut joined = Token::default();
    for token in tokens.filter_map(|token| token.parse::<Token>().ok()) {
        for (partition, offset) in token.offsets() {
            joined.add(partition, offset);
        }
    }
    joined.to_string()
}

#[cfg(test)]
mod tests;

/// Returns a deadline that never moves. All such closures have one type, so they share one copy of the loop of attempts.
fn after(timeout: Duration) -> impl Fn() -> Instant {
    let give_up = Instant::now() + timeout;
    move || give_up
}
