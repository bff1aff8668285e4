//! Why a request has no answer.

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
}

/// A node's rejection of a whole request with events. This attempt stored nothing, unless the code is `partly_refused`.
#[derive(Debug)]
pub struct Rejection {
    /// The error.
    pub response: Box<ErrorResponse>,
    /// The apps that the API key can write to, as names and prefixes that end with `*`, if the response lists them.
    pub scope: Option<Vec<String>>,
}

/// A node's rejection of one parameter of a request.
#[derive(Debug, PartialEq, Eq)]
pub struct RejectedParameter {
    /// The name of the parameter, or the path of a field in the body, such as `receivers.0.prefix`.
    pub name: String,
    /// What is wrong with it, for people.
    pub why: String,
}

/// Formats a duration for people: in seconds, with one decimal if needed.
pub fn in_seconds(time: Duration) -> String {
    let tenths = (time.as_millis() + 50) / 100;
    if tenths.is_multiple_of(10) { format!("{} s", tenths / 10) } else { format!("{}.{} s", tenths / 10, tenths % 10) }
}
