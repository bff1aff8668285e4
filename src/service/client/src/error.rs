//! Why a request has no answer.

use hourmark_admin_api::ErrorCause;
use std::time::Duration;

/// Why a request has no answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The address of a server is invalid.
    #[error("invalid server address {address:?}: {why}")]
    Address {
        /// What was given.
        address: String,
        /// What is wrong.
        why: String,
    },
    /// A server refused the request for good; a retry would get the same answer.
    #[error(transparent)]
    Refused(Box<ErrorResponse>),
    /// No server gave an answer in time. It is unknown whether the request had an effect.
    #[error("no response from {servers} within {}; last error: {last}", in_seconds(*waited))]
    Unavailable {
        /// The servers that were asked.
        servers: String,
        /// How long the client tried.
        waited: Duration,
        /// The reason why the last attempt failed.
        last: String,
        /// The response to that attempt, if a node gave one.
        response: Option<Box<ErrorResponse>>,
        /// Whether any server received the request.
        was_reached: bool,
    },
    /// No node can be reached by way of these servers, and waiting would not help.
    #[error("{server}: {why}")]
    Unreachable {
        /// The server that was tried last.
        server: String,
        /// What stands in the way.
        why: String,
    },
    /// A download has begun, but its end did not come.
    #[error("the response from {server} is incomplete: {why}")]
    BrokenOff {
        /// The server that answered.
        server: String,
        /// How.
        why: String,
    },
    /// The answer is not one of Hourmark.
    #[error("unexpected response from {server}: {why}")]
    Foreign {
        /// The server that answered.
        server: String,
        /// What is wrong with the answer.
        why: String,
    },
}

impl Error {
    /// Returns the response that refused the request or ended its retries, if there was one.
    pub fn response(&self) -> Option<&ErrorResponse> {
        match self {
            Error::Refused(response) => Some(response),
            Error::Unavailable { response, .. } => response.as_deref(),
            _ => None,
        }
    }
}

/// A refusal, from an RFC 9457 `application/problem+json` document.
#[derive(Debug, thiserror::Error)]
#[error("{server} returned {status} {code}: {detail}")]
pub struct ErrorResponse {
    /// The server that refused.
    pub server: String,
    /// The HTTP status.
    pub status: u16,
    /// A stable word for the reason, such as `unknown_app`; `http_<status>` if the answer was no problem document.
    pub code: String,
    /// A sentence for people.
    pub detail: String,
    /// Which case of the code this is, if the node says so. Nodes of 0.7.0 never do.
    pub cause: Option<ErrorCause>,
    /// The parameter that is at fault, if the node names one.
    pub parameter: Option<String>,
    /// The apps that the API key can write to, as names and prefixes that end with `*`, if the response lists them.
    pub scope: Option<Vec<String>>,
}

impl ErrorResponse {
    /// Returns the parameter that a node has rejected, if the response names one.
    pub fn rejected_parameter(&self) -> Option<RejectedParameter<'_>> {
        let name = self.parameter.as_deref().filter(|_| self.code == "bad_parameter")?;
        // The message repeats the name, which the caller shows in its own way. A message with other wording is kept whole.
        let why = self.detail.strip_prefix(&format!("parameter {name}: ")).unwrap_or(&self.detail);
        Some(RejectedParameter { name, why })
    }
}

/// A node's rejection of one parameter of a request.
#[derive(Debug, PartialEq, Eq)]
pub struct RejectedParameter<'a> {
    /// The name of the parameter, or the path of a field in the body, such as `receivers.0.prefix`.
    pub name: &'a str,
    /// What is wrong with it, for people.
    pub why: &'a str,
}

/// Formats a duration for people: in seconds, with one decimal if needed.
pub fn in_seconds(time: Duration) -> String {
    let tenths = (time.as_millis() + 50) / 100;
    if tenths.is_multiple_of(10) { format!("{} s", tenths / 10) } else { format!("{}.{} s", tenths / 10, tenths % 10) }
}
