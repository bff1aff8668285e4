//! What the handlers of this module share.

use crate::admin::source::Source;
use axum::http::StatusCode;
use hourmark_metrics::Metrics;
use hourmark_server::http::Problem;
use std::num::ParseIntError;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// How soon to ask again whether a node is ready.
pub const RETRY_AFTER: Duration = Duration::from_secs(1);

/// The state of all handlers.
#[derive(Clone)]
pub struct Admin {
    /// Knows the answers.
    pub source: Arc<dyn Source>,
    /// Counts and shows what happens on this node.
    pub metrics: Metrics,
}

/// Reads a number in a path; `None` if it is so large that nothing has it.
pub fn number<T: FromStr<Err = ParseIntError>>(name: &str, text: &str) -> Result<Option<T>, Problem> {
    match text.parse() {
        Ok(number) => Ok(Some(number)),
        Err(_) if text.bytes().all(|byte| byte.is_ascii_digit()) => Ok(None),
        Err(_) => Err(Problem::bad_parameter(name, format!("{text:?} is not a non-negative integer"))),
    }
}

/// Logs why a replica cannot be read, and returns the error response.
pub fn unreadable(reason: String) -> Problem {
    tracing::error!(%reason, "cannot read a replica");
    Problem::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "internal",
        "cannot read a replica: see the node's log for the cause",
    )
}
