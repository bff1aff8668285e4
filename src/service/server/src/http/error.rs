//! The body of every refusal: RFC 9457 `application/problem+json`.
//!
//! All refusals are a [`Problem`], so that clients parse one format: `code` is a stable word for programs, `detail` a sentence for
//! people. `type` is always `about:blank`. For that type, the RFC asks that `title` is the status's own phrase.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use hourmark_admin_api::{CommandError, ErrorCause};
use hourmark_model::InvalidParameter;
use hourmark_model::format::RESTORING_MESSAGE;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::time::Duration;

/// The media type of a refusal's body.
pub const PROBLEM_MEDIA_TYPE: &str = "application/problem+json";

/// The causes that are recognized by their wording. The messages between nodes carry the reason for a failure only as text.
const REPORTED_CAUSES: [(&str, ErrorCause); 3] = [
    ("the node is starting", ErrorCause::Starting),
    (RESTORING_MESSAGE, ErrorCause::Restoring),
    ("disk is full", ErrorCause::DiskFull),
];

/// An error response (RFC 9457).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct Problem {
    /// Always `about:blank`. Use `code` to distinguish errors.
    #[serde(rename = "type")]
    #[schema(value_type = String, example = "about:blank")]
    pub kind: Cow<'static, str>,
    /// The reason phrase of the HTTP status.
    #[schema(value_type = String, example = "Bad Request")]
    pub title: Cow<'static, str>,
    /// The HTTP status code.
    #[schema(minimum = 400, maximum = 599, example = 400)]
    pub status: u16,
    /// A message for people that says what went wrong and what to do.
    #[schema(value_type = String, example = "parameter q: \"1.5\" is not a number from 0 to 1")]
    pub detail: Box<str>,
    /// The stable error code for programs, in snake_case.
    #[schema(value_type = String, example = "bad_parameter")]
    pub code: Cow<'static, str>,
    /// The name of the invalid parameter, if the error concerns a parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    pub parameter: Option<Box<str>>,
    /// Tells apart some cases of one code: `starting`, `restoring`, `disk_full` and `other_cluster` for `unavailable`, and
    /// `unknown_parameter` for `bad_parameter`. Later versions may add values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, nullable = false)]
    pub cause: Option<ErrorCause>,
    /// Sent as `Retry-After`, in seconds.
    #[serde(skip)]
    pub retry_after: Option<u32>,
}

impl Problem {
    /// A refusal with `status` (4xx or 5xx), the stable word `code` and a sentence for people.
    pub fn new(status: StatusCode, code: &'static str, detail: impl Into<String>) -> Problem {
        let detail: String = detail.into();
        Problem {
            kind: Cow::Borrowed("about:blank"),
            title: Cow::Borrowed(status.canonical_reason().unwrap_or("Error")),
            status: status.as_u16(),
            detail: detail.into(),
            code: Cow::Borrowed(code),
            parameter: None,
            cause: None,
            retry_after: None,
        }
    }

    /// `400` `bad_parameter`: the parameter `name` (of path, query or header) is at fault.
    pub fn bad_parameter(name: &str, why: impl std::fmt::Display) -> Problem {
        let mut problem = Problem::new(StatusCode::BAD_REQUEST, "bad_parameter", format!("parameter {name}: {why}"));
        problem.parameter = Some(name.into());
        problem
    }

    /// `400` `bad_parameter`: the parameter `name` in the path cannot be decoded.
    pub fn unreadable_path(name: &str) -> Problem {
        Problem::bad_parameter(name, "the path is not percent-encoded UTF-8")
    }

    /// `503` `unavailable`: no leader, no majority or no answer in time. Always safe to ask again after `retry_after`.
    pub fn unavailable(detail: impl Into<String>, retry_after: Duration) -> Problem {
        let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", detail).retry_after(retry_after);
        let cause =
            REPORTED_CAUSES.into_iter().find(|(text, _)| problem.detail.contains(*text)).map(|(_, cause)| cause);
        Problem { cause, ..problem }
    }

    /// The same refusal with a `cause`.
    pub fn caused_by(self, cause: ErrorCause) -> Problem {
        Problem { cause: Some(cause), ..self }
    }

    /// The response for a refusal whose body has more fields than those of a problem.
    pub fn with_more(status: StatusCode, body: &impl Serialize) -> Response {
        let headers = [(header::CONTENT_TYPE, PROBLEM_MEDIA_TYPE), (header::CACHE_CONTROL, "no-store")];
        (status, headers, serde_json::to_vec(body).expect("strings and numbers always serialize")).into_response()
    }

    /// The same refusal with a `Retry-After` header, rounded up to whole seconds.
    pub fn retry_after(mut self, after: Duration) -> Problem {
        let seconds = after.as_secs() + u64::from(after.subsec_nanos() > 0);
        self.retry_after = Some(u32::try_from(seconds).unwrap_or(u32::MAX));
        self
    }
}

impl From<InvalidParameter> for Problem {
    fn from(invalid: InvalidParameter) -> Problem {
        Problem::bad_parameter(invalid.name, invalid.reason)
    }
}

impl From<CommandError> for Problem {
    fn from(error: CommandError) -> Problem {
        let conflict = |code| Problem::new(StatusCode::CONFLICT, code, error.to_string());
        match error {
            CommandError::OldNodes(_) => conflict("feature_level"),
            CommandError::Conflict => conflict("settings_changed"),
            CommandError::CannotCount => conflict("cannot_count"),
            CommandError::TooLarge => Problem::bad_parameter("body", error),
            CommandError::Unavailable(_) => Problem::unavailable(error.to_string(), Duration::from_secs(1)),
        }
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let status = StatusCode::from_u16(self.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let mut response = Problem::with_more(status, &self);
        if let Some(seconds) = self.retry_after {
            response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from(seconds));
        }
        // For protocols that report errors in a format of their own.
        response.extensions_mut().insert(self);
        response
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_carries_the_five_members_and_no_more() {
        let json = serde_json::to_value(Problem::new(StatusCode::NOT_FOUND, "no_events", "none")).unwrap();
        assert_eq!(
            json,
            serde_json::json!({"type": "about:blank", "title": "Not Found", "status": 404, "detail": "none", "code": "no_events"})
        );
    }

    #[test]
    fn a_bad_parameter_is_named() {
        let problem = Problem::bad_parameter("q", "1.5 is not between 0 and 1");
        assert_eq!((problem.status, problem.parameter.as_deref()), (400, Some("q")));
        assert!(problem.detail.starts_with("parameter q:"));
    }

    #[test]
    fn a_reason_from_another_node_has_its_cause() {
        let cause = |reason: &str| {
            let problem = Problem::unavailable(format!("partition 3: {reason}"), Duration::ZERO);
            serde_json::to_value(problem).unwrap().get("cause").cloned()
        };
        assert_eq!(cause(RESTORING_MESSAGE), Some("restoring".into()));
        assert_eq!(cause(&cluster::AppendError::DiskFull.to_string()), Some("disk_full".into()));
        assert_eq!(cause("no leader"), None);
    }

    #[test]
    fn retry_after_is_rounded_up_to_seconds() {
        let response = Problem::unavailable("no leader", Duration::from_millis(1200)).into_response();
        assert_eq!(response.status(), StatusCode::SERVICE_UNAVAILABLE);
        assert_eq!(response.headers()[header::RETRY_AFTER], "2");
        assert_eq!(response.headers()[header::CONTENT_TYPE], PROBLEM_MEDIA_TYPE);
    }
}
