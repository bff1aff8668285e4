//! Tells the requests of ordinary clients from those of operators.

use super::EVENTS_PATH;
use axum::http::Method;
use axum::http::request::Parts;

/// Whether a request queries data or sends events, as opposed to changing the cluster or erasing data.
pub fn is_query_or_write(head: &Parts) -> bool {
    let path = head.uri.path();
    // The Prometheus API accepts long queries as posted forms.
    head.method.is_safe() || (head.method == Method::POST && (path == EVENTS_PATH || path.starts_with("/api/v1/")))
}
