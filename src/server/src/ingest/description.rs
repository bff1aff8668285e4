//! Types that only describe bodies in `/openapi.json`: the node reads and writes these bodies by other means.

#![allow(dead_code, reason = "only their schemas are used")]

use super::LineError;
use crate::http::Problem;
use utoipa::ToSchema;
use utoipa::openapi::RefOr;
use utoipa::openapi::schema::{KnownFormat, ObjectBuilder, OneOfBuilder, Schema, SchemaFormat, Type};

/// One response time. Other fields are ignored.
#[derive(ToSchema)]
pub struct Event {
    /// Whose it is: 1 to 256 bytes of UTF-8 without control characters.
    #[schema(min_length = 1, max_length = 256, example = "checkout")]
    app_id: String,
    #[schema(schema_with = timestamp)]
    timestamp: String,
    /// How long it took; counted in whole nanoseconds.
    #[schema(minimum = 0, maximum = 100_000_000_000_u64, example = 12.75)]
    response_time_ms: f64,
}

fn timestamp() -> RefOr<Schema> {
    let of = |kind, format| ObjectBuilder::new().schema_type(kind).format(Some(SchemaFormat::KnownFormat(format)));
    let either = OneOfBuilder::new()
        .item(of(Type::String, KnownFormat::DateTime))
        .item(of(Type::Number, KnownFormat::Double).minimum(Some(0)))
        .description(Some(
            "When it happened: RFC 3339 with a zone, or a number of s, ms, us or ns since 1970 UTC, told by its size",
        ))
        .examples(["2026-11-22T20:15:03.123Z"]);
    RefOr::T(either.into())
}

/// A refusal of events. With the codes `all_lines_rejected` and `lines_rejected` it has the fields of a receipt, too.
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
    /// Lines that were refused.
    #[schema(nullable = false)]
    rejected: Option<u64>,
    /// The first of those.
    #[schema(nullable = false)]
    errors: Option<Vec<LineError>>,
    /// As in a receipt.
    #[schema(nullable = false)]
    token: Option<String>,
    /// As in a receipt.
    #[schema(nullable = false)]
    read_as: Option<String>,
    /// As in a receipt.
    #[schema(nullable = false)]
    warnings: Option<Vec<String>>,
}
