//! An HTTP client inside the simulated world: one connection per request, a deadline on each.

use crate::answer::{Hour, Summary, Top, hour_text};
use crate::counts::Series;
use crate::kernel::time;
use crate::node_start::HTTP_PORT;
use crate::oracle::SHARED_PREFIX;
use crate::trace;
use bytes::Bytes;
use cluster::Secret;
use http_body_util::{BodyExt, Full};
use hyper::Request;
use hyper_util::rt::TokioIo;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use turmoil::net::TcpStream;

/// How long a client waits for an answer.
const TIMEOUT: Duration = Duration::from_secs(12);

/// How long [`Client::settled`] repeats a question once all faults are over.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);

/// The range that questions for hours ask for: the month of all events and some days around it.
const FROM_TO: &str = "from=2026-10-01&to=2026-12-31";

/// The month in which all events lie.
const MONTH: &str = "from=2026-11-01&to=2026-12-01";

/// So many random events have far more than the eight different response times that make a plain request safe to retry.
const DISTINCTIVE_EVENTS_MIN: usize = 16;

/// For each node whose disk has failed, until when it may respond that it cannot read the disk.
pub type FaultyDisks = Rc<RefCell<BTreeMap<String, Duration>>>;

/// A client.
#[derive(Clone)]
pub struct Client {
    name: String,
    key: Option<Secret>,
    deduplicates: bool,
    connect_timeout: Option<Duration>,
    faulty_disks: FaultyDisks,
}

/// An answer.
#[derive(Debug, Clone)]
pub struct Answer {
    /// HTTP status.
    pub status: u16,
    /// Body, as JSON where it is JSON.
    pub body: Value,
    /// Body, as it was received.
    pub bytes: Bytes,
    /// Its headers.
    pub headers: hyper::HeaderMap,
}

/// Why a question got no numbers.
#[derive(Debug)]
pub enum NoAnswer {
    /// No answer came, or an error that allows another try.
    Unanswered,
    /// The node says that it cannot answer now.
    Unavailable,
    /// An answer that no node should give; says what is wrong with it.
    Wrong(String),
}

impl Client {
    /// Creates a client.
    pub fn new(name: &str, faulty_disks: &FaultyDisks) -> Client {
        Client {
            name: name.to_owned(),
            key: None,
            deduplicates: false,
            connect_timeout: None,
            faulty_disks: Rc::clone(faulty_disks),
        }
    }

    /// The same client, which gives up sooner on a node that accepts no connection.
    pub fn with_connect_timeout(self, connect_timeout: Option<Duration>) -> Client {
        Client { connect_timeout, ..self }
    }

    /// The same client with a key.
    pub fn with_key(&self, key: &Secret) -> Client {
        Client { key: Some(key.clone()), ..self.clone() }
    }

    /// The same client, but it posts events like a log shipper: its retries are recognized by their body, and never by a sequence number.
    pub fn with_deduplication(&self) -> Client {
        Client { deduplicates: true, ..self.clone() }
    }

    /// Whether nodes recognize its retries by their body.
    pub fn deduplicates(&self) -> bool {
        self.deduplicates
    }

    /// Its name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Sends a request to `host` and waits for the answer; an error says why there is none.
    pub async fn send(
        &self,
        host: &str,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Answer, String> {
        self.send_bytes(host, method, path, headers, Bytes::from(body)).await
    }

    /// Like [`Client::send`], for a body that need not be text.
    pub async fn send_bytes(
        &self,
        host: &str,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Answer, String> {
        let exchange = self.exchange(host, method, path, headers, body);
        let answer = match tokio::time::timeout(TIMEOUT, exchange).await {
            Ok(answer) => answer,
            Err(_) => Err("timed out".to_owned()),
        };
        let name = &self.name;
        match &answer {
            Ok(answer) => {
                trace::line(format_args!(
                    "{name}: {method} {host}{path} {} {}",
                    answer.status,
                    shortened(&answer.body)
                ));
            }
            Err(error) => trace::line(format_args!("{name}: {method} {host}{path} failed: {error}")),
        }
        answer
    }

    /// Sends a GET request.
    pub async fn get(&self, host: &str, path: &str) -> Result<Answer, String> {
        self.send(host, "GET", path, &[], String::new()).await
    }

    /// Posts events, with the producer's name and sequence or without.
    pub async fn post(&self, host: &str, identity: Option<(&str, u64)>, body: String) -> Result<Answer, String> {
        let mut headers = vec![("content-type", "application/x-ndjson")];
        let number = identity.map(|(_, sequence)| sequence.to_string());
        if self.deduplicates {
            // All attempts of a request take the same one of the three ways.
            let path = match number.as_deref().filter(|_| body.len().is_multiple_of(2)) {
                _ if body.lines().count() >= DISTINCTIVE_EVENTS_MIN => "/v1/events",
                Some(key) => {
                    headers.push(("idempotency-key", key));
                    "/v1/events"
                }
                None => "/v1/events?deduplicate=true",
            };
            return self.send(host, "POST", path, &headers, body).await;
        }
        if let (Some((producer, _)), Some(sequence)) = (identity, &number) {
            headers.extend([("hourmark-producer", producer), ("hourmark-sequence", sequence.as_str())]);
        }
        self.send(host, "POST", "/v1/events", &headers, body).await
    }

    /// Writes bytes to `host` and closes the connection.
    pub async fn hang_up_after(&self, host: &str, bytes: &[u8]) {
        let connected = tokio::time::timeout(TIMEOUT, TcpStream::connect((host, HTTP_PORT)));
        if let Ok(Ok(mut stream)) = connected.await {
            // The network may lose the bytes: either way nothing of them may count.
            let _ = stream.write_all(bytes).await;
        }
        trace::line(format_args!("{}: closed the connection to {host}", self.name));
    }

    /// Asks for one hour of an app; `Ok(None)` if it has no events.
    pub async fn hour(&self, host: &str, app: &str, hour: u64, more: &str) -> Result<Option<Hour>, NoAnswer> {
        let path = format!("/v1/apps/{app}/hours/{}?q=0.5,0.9,0.99{more}", hour_text(hour));
        self.numbers(host, &path, Hour::read).await
    }

    /// Asks for all events of an app together; `Ok(None)` if there are none.
    pub async fn summary(&self, host: &str, app: &str) -> Result<Option<Hour>, NoAnswer> {
        let path = format!("/v1/apps/{app}/summary?{MONTH}&q=0.5,0.9,0.99");
        self.numbers(host, &path, Hour::read_summary).await
    }

    /// Asks for all apps that producers share.
    pub async fn top(&self, host: &str) -> Result<Option<Top>, NoAnswer> {
        self.numbers(host, &top_path(), Top::read).await
    }

    /// The same, again until there is an answer.
    pub async fn settled_top(&self, host: &str) -> Result<Top, String> {
        Top::read(&self.settled(host, &top_path()).await?)
    }

    /// Queries `/v1/top` for all hours of one app, with further parameters. Returns `null` if the app is unknown.
    pub async fn ranking(&self, host: &str, app: &str, more: &str) -> Result<Value, NoAnswer> {
        let path = format!("/v1/top?app_id={app}&{MONTH}&by=count&q=0.5&{more}");
        Ok(self.numbers(host, &path, |body| Ok(body.clone())).await?.unwrap_or_default())
    }

    /// Queries the series of an app in some hours, with further parameters. A response covers only the hours after the last one that
    /// lacks the step, and none if the node rejects the step.
    pub async fn series(&self, host: &str, app: &str, hours: &Range<u64>, more: &str) -> Result<Series, NoAnswer> {
        let range = format!("from={}&to={}", hour_text(hours.start), hour_text(hours.end));
        let path = format!("/v1/series?app_id={app}&{range}&q=0.5&{more}");
        let answer = self.get(host, &path).await.map_err(|_| NoAnswer::Unanswered)?;
        if answer.status == 400 && answer.body.to_string().contains("has no minutes") {
            return Ok(Series::empty(hours.end));
        }
        Ok(self.parse(host, &answer, Series::read)?.unwrap_or_else(|| Series::empty(hours.start)))
    }

    async fn numbers<T>(
        &self,
        host: &str,
        path: &str,
        read: fn(&Value) -> Result<T, String>,
    ) -> Result<Option<T>, NoAnswer> {
        let answer = self.get(host, path).await.map_err(|_| NoAnswer::Unanswered)?;
        self.parse(host, &answer, read)
    }

    fn parse<T>(
        &self,
        host: &str,
        answer: &Answer,
        read: fn(&Value) -> Result<T, String>,
    ) -> Result<Option<T>, NoAnswer> {
        match answer.status {
            200 => read(&answer.body).map(Some).map_err(NoAnswer::Wrong),
            404 => Ok(None),
            503 => Err(NoAnswer::Unavailable),
            400 if answer.body.to_string().contains("once all nodes are upgraded") => Err(NoAnswer::Unavailable),
            500 if self.is_about_disk(host, answer) => Err(NoAnswer::Unanswered),
            status => Err(NoAnswer::Wrong(format!("{status} {}", answer.body))),
        }
    }

    /// Asks for all hours of an app, again until there is an answer. For use when all faults are over.
    pub async fn settled_hours(&self, host: &str, app: &str) -> Result<Vec<Hour>, String> {
        let path = format!("/v1/apps/{app}/hours?{FROM_TO}&q=0,0.5,0.9,0.99,1&limit=1000");
        let answer = self.settled(host, &path).await?;
        answer["hours"].as_array().map(Vec::as_slice).unwrap_or_default().iter().map(Hour::read).collect()
    }

    /// Asks for all events of an app together, again until there is an answer.
    pub async fn settled_summary(&self, host: &str, app: &str) -> Result<Summary, String> {
        let path = format!("/v1/apps/{app}/summary?{MONTH}&q=0,0.5,0.9,0.99,1");
        Summary::read(&self.settled(host, &path).await?)
    }

    /// Asks a question again until there is an answer.
    pub async fn settled(&self, host: &str, path: &str) -> Result<Value, String> {
        let deadline = tokio::time::Instant::now() + SETTLED_WITHIN;
        loop {
            let last = match self.get(host, path).await {
                Ok(answer) if answer.status == 200 => return Ok(answer.body),
                Ok(answer) if answer.status == 500 && !self.is_about_disk(host, &answer) => {
                    return Err(format!("GET {host}{path} returned 500 {}", answer.body));
                }
                Ok(answer) => answer.body.to_string(),
                Err(error) => error,
            };
            if tokio::time::Instant::now() > deadline {
                return Err(format!("GET {host}{path} keeps failing: {last}"));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Whether the answer blames the node's disk, and that disk has failed recently.
    pub fn is_about_disk(&self, host: &str, answer: &Answer) -> bool {
        let is_excused = answer.body["code"] == "internal"
            && self.faulty_disks.borrow().get(host).is_some_and(|until| time::now() <= *until);
        if is_excused {
            crate::exceptions::applied("error_after_disk_fault");
        }
        is_excused
    }

    async fn exchange(
        &self,
        host: &str,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> Result<Answer, String> {
        let connect = TcpStream::connect((host, HTTP_PORT));
        let connected = match self.connect_timeout {
            Some(timeout) => tokio::time::timeout(timeout, connect).await.map_err(|_| "no connection")?,
            None => connect.await,
        };
        let stream = connected.map_err(|error| error.kind().to_string())?;
        let (mut sender, connection) =
            hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(|error| error.to_string())?;
        let mut request = Request::builder().method(method).uri(path).header("host", host);
        if let Some(key) = &self.key {
            request = request.header("authorization", format!("Bearer {}", key.reveal()));
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Full::new(body)).map_err(|error| error.to_string())?;
        // Drives the connection in the same future as the request, so that dropping the future ends both.
        let answered = async {
            let answer = sender.send_request(request).await.map_err(|error| error.to_string())?;
            let status = answer.status().as_u16();
            let headers = answer.headers().clone();
            let bytes = answer.into_body().collect().await.map_err(|error| error.to_string())?.to_bytes();
            let body = serde_json::from_slice(&bytes)
                .unwrap_or_else(|_| Value::String(String::from_utf8_lossy(&bytes).into_owned()));
            Ok(Answer { status, body, bytes, headers })
        };
        tokio::pin!(answered, connection);
        tokio::select! {
            biased;
            answer = &mut answered => answer,
            ended = &mut connection => match ended {
                Ok(()) => answered.await,
                Err(error) => Err(error.to_string()),
            },
        }
    }
}

fn shortened(body: &Value) -> String {
    let text = body.to_string();
    match text.char_indices().nth(160) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn top_path() -> String {
    format!("/v1/top?{MONTH}&prefix={SHARED_PREFIX}&by=count&limit=1000&q=0,0.5,0.99,1")
}
