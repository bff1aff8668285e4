//! The responses of OTLP: an `Export…ServiceResponse` for a success, and a `google.rpc.Status` for an error.

use crate::protocol::Encoding;
use crate::wire::{bytes_field, varint_field};
use hourmark_ingest::intake::{CALLS_DROPPED, TOO_MANY_CALLERS};
use hourmark_readers::{Field, Reason, Rejections};
use serde_json::json;

const RETRY_INFO_TYPE: &str = "type.googleapis.com/google.rpc.RetryInfo";

/// The content of a successful response. The default is a full success, which is the same for all signals.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartialSuccess {
    rejected: u64,
    /// Whether `rejected` counts data points instead of spans.
    is_of_points: bool,
    message: String,
}

impl PartialSuccess {
    /// SDKs log the message, so it explains only the first rejection, or that calls were lost.
    pub(crate) fn of(rejections: &Rejections) -> PartialSuccess {
        let message = match rejections.listed.first() {
            Some((span, reason)) => format!("span {span} of the request was rejected: {}", explain(*reason)),
            None => dropped_calls(rejections).cloned().unwrap_or_default(),
        };
        PartialSuccess { rejected: rejections.count, is_of_points: false, message }
    }

    /// Returns the response to an export of metrics. `message` explains the first rejection.
    pub(crate) fn of_points(rejected: u64, message: String) -> PartialSuccess {
        PartialSuccess { rejected, is_of_points: true, message }
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    /// Adds a warning, unless it has a message about a loss.
    pub(crate) fn warn(&mut self, warning: String) {
        if self.message.is_empty() {
            self.message = warning;
        }
    }

    /// Encodes the response.
    pub fn encode(&self, encoding: Encoding) -> Vec<u8> {
        let PartialSuccess { rejected, is_of_points, message } = self;
        match encoding {
            Encoding::Protobuf if message.is_empty() => Vec::new(),
            Encoding::Json if message.is_empty() => b"{}".to_vec(),
            Encoding::Protobuf => {
                bytes_field(1, &[varint_field(1, *rejected), bytes_field(2, message.as_bytes())].concat())
            }
            Encoding::Json => {
                let field = if *is_of_points { "rejectedDataPoints" } else { "rejectedSpans" };
                let partial = json!({field: rejected.to_string(), "errorMessage": message});
                json!({"partialSuccess": partial}).to_string().into_bytes()
            }
        }
    }
}

/// Returns the warning that calls were not stored, if there is one.
pub(crate) fn dropped_calls(rejections: &Rejections) -> Option<&String> {
    rejections.warnings.iter().find(|warning| [TOO_MANY_CALLERS, CALLS_DROPPED].contains(&warning.as_str()))
}

/// Says in the terms of spans what [`Reason`] says in those of the native format.
pub(crate) fn explain(reason: Reason) -> &'static str {
    match reason {
        Reason::BadAppId => "its resource must give an app name of 1 to 256 bytes without control characters",
        Reason::MissingField(Field::Timestamp) => "it has no valid start time",
        Reason::MissingField(Field::ResponseTime) => "it has no valid end time",
        Reason::Negative => "it ends before it starts",
        Reason::ResponseTimeOutOfRange => "it lasts longer than three years",
        Reason::TimestampInFuture => "it starts too far ahead of the node's clock; synchronize the clocks",
        Reason::TimestampOutOfRange => "it starts after 2261, or earlier than the event_age_max setting allows",
        Reason::Expired => "it is older than the retention period of its app; see `hourmark settings`",
        _ => "it cannot be decoded",
    }
}

/// The gRPC status codes of errors. SDKs retry only `ResourceExhausted` and `Unavailable`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Code {
    /// The request can never succeed.
    InvalidArgument = 3,
    /// The API key lacks a permission.
    PermissionDenied = 7,
    /// The node or the API key is over a limit for now.
    ResourceExhausted = 8,
    /// The request conflicts with an earlier one.
    FailedPrecondition = 9,
    /// The method, the media type or the compression is not supported.
    Unimplemented = 12,
    /// The outcome is unknown, or the cluster cannot accept the request yet.
    Unavailable = 14,
    /// The API key is missing or invalid.
    Unauthenticated = 16,
}

/// An error.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    /// Its kind.
    pub code: Code,
    /// What happened, and what to do.
    pub message: String,
    /// When to retry; `None` if a retry cannot succeed.
    pub retry_after_seconds: Option<u32>,
}

impl Status {
    /// Encodes it as a `google.rpc.Status`.
    pub fn encode(&self, encoding: Encoding) -> Vec<u8> {
        match encoding {
            Encoding::Protobuf => {
                let mut status = [varint_field(1, self.code as u64), bytes_field(2, self.message.as_bytes())].concat();
                if let Some(retry_info) = self.retry_info() {
                    let any = [bytes_field(1, RETRY_INFO_TYPE.as_bytes()), bytes_field(2, &retry_info)].concat();
                    status.extend(bytes_field(3, &any));
                }
                status
            }
            Encoding::Json => json!({"code": self.code as u8, "message": self.message}).to_string().into_bytes(),
        }
    }

    /// Encodes the delay as a binary `google.rpc.RetryInfo`.
    pub fn retry_info(&self) -> Option<Vec<u8>> {
        self.retry_after_seconds.map(|seconds| bytes_field(1, &varint_field(1, seconds.into())))
    }
}
