//! One attempt at one server, and what its answer means.

use super::download::Download;
use super::error::{Error, ErrorResponse};
use super::servers::without_secret;
use super::{page, tls};
use bytes::{Bytes, BytesMut};
use hourmark_admin_api::{ErrorCause, LACKS_QUARANTINED_HEADER};
use reqwest::{RequestBuilder, Response, StatusCode, header};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// Limit for an answer, in bytes: ten times a page of a thousand hours with a hundred quantiles each.
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// Stands for no limit on the time of a whole request, which reqwest cannot be told.
const ENDLESS: Duration = Duration::from_hours(24 * 365);

/// An answer that ends the retries.
pub struct Reply {
    server: String,
    pub status: StatusCode,
    pub lacks_quarantined: bool,
    body: Bytes,
    /// A download that has begun; `body` is empty then.
    unread: Option<Box<Response>>,
}

/// An attempt that has failed.
pub struct Failed {
    pub why: String,
    /// The pause that `Retry-After` asked for.
    pub pause: Duration,
    pub cause: Cause,
    /// What a node has responded, if one has.
    pub response: Option<Box<ErrorResponse>>,
}

/// The kinds of failures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cause {
    /// Nothing took the connection.
    Unconnected,
    /// The attempt took too long.
    Timeout { was_connected: bool },
    /// The connection broke, or a node says to come back later.
    Passing,
    /// Something in front of the nodes says that it has no answer, and not when it will have one.
    Proxy,
    /// This server will never answer otherwise.
    Lasting,
}

impl Cause {
    /// Whether a node may have received the request.
    pub fn was_reached(self) -> bool {
        matches!(self, Cause::Timeout { was_connected: true } | Cause::Passing | Cause::Proxy)
    }
}

/// The body of a refusal.
#[derive(Deserialize)]
struct Problem {
    code: String,
    #[serde(default)]
    detail: String,
    cause: Option<ErrorCause>,
    parameter: Option<String>,
}

/// The field that a 403 response to events adds to [`Problem`].
#[derive(Deserialize)]
struct Forbidden {
    scope: Vec<String>,
}

/// Makes one attempt at the server that messages call `base`.
pub async fn attempt(base: &str, request: RequestBuilder) -> Result<Reply, Failed> {
    read(base, request.send().await.map_err(|error| broken(&error))?).await
}

/// Like [`attempt`], but leaves the body of a success unread. `limit` is for all but that.
pub async fn attempt_download(base: &str, request: RequestBuilder, limit: Duration) -> Result<Reply, Failed> {
    let begin = async {
        let response = request.timeout(ENDLESS).send().await.map_err(|error| broken(&error))?;
        match response.status() {
            status @ StatusCode::OK => {
                let lacks_quarantined = response.headers().contains_key(LACKS_QUARANTINED_HEADER);
                Ok(Reply {
                    server: base.to_owned(),
                    status,
                    lacks_quarantined,
                    body: Bytes::new(),
                    unread: Some(Box::new(response)),
                })
            }
            _ => read(base, response).await,
        }
    };
    let cause = Cause::Timeout { was_connected: true };
    let late = |_| Failed { why: "the request timed out".into(), pause: Duration::ZERO, cause, response: None };
    tokio::time::timeout(limit, begin).await.map_err(late)?
}

async fn read(base: &str, mut response: Response) -> Result<Reply, Failed> {
    let (status, pause) = (response.status(), retry_after(&response));
    if let Some(target) = response.headers().get(header::LOCATION).filter(|_| status.is_redirection()) {
        let target = String::from_utf8_lossy(target.as_bytes());
        let target = without_secret(target.split('?').next().unwrap_or_default());
        let why =
            format!("the server redirects ({status}) to {target:?}; use the address that serves Hourmark directly");
        return Err(Failed { why, pause, cause: Cause::Lasting, response: None });
    }
    let mut body = BytesMut::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| broken(&error))? {
        if body.len() + chunk.len() > ANSWER_BYTES_MAX {
            let why = format!("the response is larger than {ANSWER_BYTES_MAX} bytes");
            return Err(Failed { why, pause, cause: Cause::Passing, response: None });
        }
        body.extend_from_slice(&chunk);
    }
    let lacks_quarantined = response.headers().contains_key(LACKS_QUARANTINED_HEADER);
    let reply = Reply { server: base.to_owned(), status, lacks_quarantined, body: body.freeze(), unread: None };
    if !status.is_server_error() && !matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS) {
        return Ok(reply);
    }
    Err(match reply.problem() {
        // Only an operator can make room for more apps, so a retry would just delay the message that says so.
        Some(problem) if problem.code == "too_many_apps" => return Ok(reply),
        // The caller shows the progress, and repeats the request.
        Some(problem) if problem.code == "removal_pending" => return Ok(reply),
        Some(problem) => {
            let why = format!("{} {}: {}", problem.status, problem.code, problem.detail);
            Failed { why, pause, cause: Cause::Passing, response: Some(Box::new(problem)) }
        }
        None => {
            let cause = if pause.is_zero() { Cause::Proxy } else { Cause::Passing };
            Failed { why: reply.foreign(), pause, cause, response: None }
        }
    })
}

/// An attempt that has no whole answer.
fn broken(error: &reqwest::Error) -> Failed {
    let (why, cause) = match tls::explain(error).filter(|_| error.is_connect() || tls::is_alert(error)) {
        Some(why) => (why, Cause::Lasting),
        None if error.is_timeout() => {
            ("the request timed out".into(), Cause::Timeout { was_connected: !error.is_connect() })
        }
        None => (innermost(error), if error.is_connect() { Cause::Unconnected } else { Cause::Passing }),
    };
    Failed { why, pause: Duration::ZERO, cause, response: None }
}

/// The last cause in the chain of errors, such as "connection refused".
fn innermost(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

/// Parses `Retry-After` in seconds. Nodes never send its other form, a date.
fn retry_after(response: &Response) -> Duration {
    let header = response.headers().get(header::RETRY_AFTER);
    let seconds = header.and_then(|value| value.to_str().ok()?.parse().ok()).unwrap_or(0);
    Duration::from_secs(seconds)
}

impl Reply {
    /// Its body, which must be JSON of this type.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, Error> {
        serde_json::from_slice(&self.body).map_err(|error| {
            let is_json = error.is_data() && self.body.trim_ascii_start().starts_with(b"{");
            let why = if is_json { error.to_string() } else { format!("the server sent {}", page::quote(&self.body)) };
            Error::Foreign { server: self.server.clone(), why }
        })
    }

    /// Like [`Reply::json`], but returns the error for a status that is no success.
    pub fn success<T: DeserializeOwned>(&self) -> Result<T, Error> {
        if self.status.is_success() { self.json() } else { Err(self.refusal()) }
    }

    /// Returns its body, or the error for a status that is no success.
    pub fn bytes(self) -> Result<Bytes, Error> {
        if self.status.is_success() { Ok(self.body) } else { Err(self.refusal()) }
    }

    /// The download that has begun, or the refusal. `pause_max`: how long its body may pause.
    pub fn download(self, pause_max: Duration) -> Result<Download, Error> {
        match self.unread {
            Some(response) => Ok(Download::new(self.server, *response, pause_max)),
            None => Err(self.refusal()),
        }
    }

    /// The error for a status that is no success.
    pub fn refusal(&self) -> Error {
        Error::Refused(self.rejection())
    }

    /// Describes a status that is no success.
    pub fn rejection(&self) -> Box<ErrorResponse> {
        Box::new(self.problem().unwrap_or_else(|| self.foreign_refusal()))
    }

    /// The refusal, if it is a node's.
    fn problem(&self) -> Option<ErrorResponse> {
        let Problem { code, detail, cause, parameter } = serde_json::from_slice(&self.body).ok()?;
        Some(ErrorResponse {
            server: self.server.clone(),
            status: self.status.as_u16(),
            code,
            detail,
            cause,
            parameter,
            scope: serde_json::from_slice::<Forbidden>(&self.body).ok().map(|forbidden| forbidden.scope),
        })
    }

    fn foreign_refusal(&self) -> ErrorResponse {
        let status = self.status.as_u16();
        ErrorResponse {
            server: self.server.clone(),
            status,
            code: format!("http_{status}"),
            detail: self.foreign(),
            cause: None,
            parameter: None,
            scope: None,
        }
    }

    /// Describes a refusal that is not a node's.
    fn foreign(&self) -> String {
        let advice = match self.status {
            StatusCode::UNAUTHORIZED => "; put the user name and password in the URL: https://USER:PASSWORD@HOST",
            StatusCode::NOT_FOUND => "; check whether the URL needs a path prefix",
            StatusCode::PAYLOAD_TOO_LARGE => {
                "; raise the proxy's body size limit (nginx: client_max_body_size), or send smaller requests"
            }
            StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => "; check that a node is running behind the proxy",
            _ => "",
        };
        format!("a proxy or another server returned {} with {}{advice}", self.status, page::quote(&self.body))
    }
}
