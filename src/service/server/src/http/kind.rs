//! Tells the requests of ordinary clients from those of operators.

use super::EVENTS_PATH;
use axum::http::Method;
use axum::http::request::Parts;
use hourmark_otlp::Signal;

/// The endpoint of the Model Context Protocol, whose queries are posted.
pub const MCP_PATH: &str = "/mcp";

/// Whether a `POST` to this path sends events or other telemetry.
pub fn is_ingest(path: &str) -> bool {
    path == EVENTS_PATH || path == "/v1/calls" || Signal::of_path(path).is_some()
}

/// Whether a request sends events or calls in Hourmark's own way, as opposed to OTLP.
pub fn is_native_write(head: &Parts) -> bool {
    head.method == Method::POST && matches!(head.uri.path(), EVENTS_PATH | "/v1/calls")
}

/// Whether a request queries data or sends events, as opposed to changing the cluster or erasing data.
pub fn is_query_or_write(head: &Parts) -> bool {
    let path = head.uri.path();
    // The Prometheus API accepts long queries as posted forms.
    head.method.is_safe()
        || (head.method == Method::POST && (is_ingest(path) || path == MCP_PATH || path.starts_with("/api/v1/")))
}
