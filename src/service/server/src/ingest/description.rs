//! Types that only describe bodies in `/openapi.json`: the node reads and writes these bodies by other means.

#![allow(dead_code, reason = "only their schemas are used")]

use super::response::LineError;
use crate::http::Problem;
use std::collections::BTreeMap;
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, OneOfBuilder, Schema, SchemaFormat, Type};

/// An outgoing call. Unknown fields are ignored.
#[derive(ToSchema)]
pub struct Call {
    /// The calling app.
    #[schema(min_length = 1, max_length = 256, example = "payments")]
    app_id: String,
    /// What it has called: the name of an app, any other name, or a URL, of which only the host and the port are kept.
    #[schema(min_length = 1, example = "postgresql")]
    target: String,
    /// What it has asked for, such as `GET` or `Cart/Add`. Of an SQL statement, only the verb and the first table are kept.
    #[schema(nullable = false, example = "SELECT orders")]
    operation: Option<String>,
    /// The route of the request that has made the call. It is named like the `route` of an event.
    #[schema(nullable = false, example = "/orders")]
    route: Option<String>,
    /// The method of that request.
    #[schema(nullable = false, example = "GET")]
    method: Option<String>,
    #[schema(schema_with = timestamp)]
    timestamp: String,
    /// How long the caller has waited, in milliseconds.
    #[schema(minimum = 0, maximum = 100_000_000_000_u64, example = 12.75)]
    response_time_ms: f64,
    /// The status of the response. Without `error`, a status of 500 or more is a failure.
    #[schema(nullable = false, example = 200)]
    status: Option<u16>,
    /// Whether the call has failed.
    #[schema(nullable = false)]
    error: Option<bool>,
}

/// An event: the response time of one request. Unknown fields are ignored.
#[derive(ToSchema)]
pub struct Event {
    /// The app that the event belongs to: 1 to 256 bytes of UTF-8, without control characters.
    #[schema(min_length = 1, max_length = 256, example = "checkout")]
    app_id: String,
    #[schema(schema_with = timestamp)]
    timestamp: String,
    /// The response time in milliseconds. It is rounded to whole nanoseconds. For a failure without a duration, omit it or send null.
    #[schema(minimum = 0, maximum = 100_000_000_000_u64, example = 12.75)]
    response_time_ms: Option<f64>,
    /// The route template, path or URL of the request. IDs in a path become `{id}`.
    #[schema(nullable = false, example = "/cart/{id}")]
    route: Option<String>,
    /// The method of the request. It becomes part of the route's name.
    #[schema(nullable = false, example = "GET")]
    method: Option<String>,
    /// The status of the response. Without `error`, a status of 500 or more is a failure.
    #[schema(nullable = false, example = 200)]
    status: Option<u16>,
    #[schema(schema_with = error)]
    error: Option<bool>,
    /// Labels such as `version`, `instance`, `region` and `environment`. Numbers and booleans are read as text, and
    /// malformed labels are ignored.
    #[schema(nullable = false, example = json!({"version": "1.5.0", "instance": "pod-3"}))]
    labels: Option<BTreeMap<String, String>>,
    /// The request's trace, or a `traceparent` header. An invalid ID is ignored.
    #[schema(nullable = false, example = "4bf92f3577b34da6a3ce929d0e0e4736")]
    trace_id: Option<String>,
    /// Why the request failed. It does not make the request a failure.
    #[schema(nullable = false)]
    error_message: Option<String>,
}

fn error() -> RefOr<Schema> {
    let either = OneOfBuilder::new()
        .item(ObjectBuilder::new().schema_type(Type::Boolean))
        .item(ObjectBuilder::new().schema_type(Type::String))
        .description(Some("Whether the request failed, or an error message. An empty message is not a failure."));
    RefOr::T(either.into())
}

fn timestamp() -> RefOr<Schema> {
    let of = |kind, format| ObjectBuilder::new().schema_type(kind).format(Some(SchemaFormat::KnownFormat(format)));
    let either = OneOfBuilder::new()
        .item(of(Type::String, KnownFormat::DateTime))
        .item(of(Type::Number, KnownFormat::Double).minimum(Some(0)))
        .description(Some(
            "The time of the event: RFC 3339 with an offset, or a number of s, ms, us or ns since the Unix epoch. \
             The unit is detected from the magnitude.",
        ))
        .examples(["2026-11-22T20:15:03.123Z"]);
    RefOr::T(either.into())
}

/// An ingest error. With the codes `all_lines_rejected` and `lines_rejected`, it also has the fields of a successful
/// response.
#[derive(ToSchema)]
pub struct BadRequest {
    #[serde(flatten)]
    problem: Problem,
    /// Always 0.
    #[schema(nullable = false)]
    accepted: Option<u64>,
    /// Always 0.
    #[schema(nullable = false)]
    duplicate: Option<u64>,
    /// The number of rejected lines.
    #[schema(nullable = false)]
    rejected: Option<u64>,
    /// The first rejected lines.
    #[schema(nullable = false)]
    errors: Option<Vec<LineError>>,
    /// The same as in a successful response.
    #[schema(nullable = false)]
    token: Option<String>,
    /// The same as in a successful response.
    #[schema(nullable = false)]
    read_as: Option<String>,
    /// The same as in a successful response.
    #[schema(nullable = false)]
    warnings: Option<Vec<String>>,
    /// The same as in a successful response.
    #[schema(nullable = false)]
    losses: Option<Vec<hourmark_admin_api::AppRange>>,
}
