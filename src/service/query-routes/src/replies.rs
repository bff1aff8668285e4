//! The responses that several queries describe alike.

use hourmark_server::api::{Reply, ReplyHeader};
use utoipa::ToSchema;
use utoipa::openapi::schema::Type;

const CACHE_HEADERS: &[ReplyHeader] = &[
    ReplyHeader {
        name: "ETag",
        kind: Type::String,
        description: "Changes when the result changes. The tag is weak if the response has `as_of`",
    },
    ReplyHeader {
        name: "Cache-Control",
        kind: Type::String,
        description: "`no-cache`: clients can cache the response, but must revalidate it with `If-None-Match`",
    },
];

/// CSV is no media type of the description, because generated clients would then return `Response | str`.
const CSV_NOTE: &str = "With `Accept: text/csv` or `format=csv`, the response is CSV, and `next`, `as_of` and \
                        `overflowed` are in the headers `Hourmark-Next`, `Hourmark-As-Of` and `Hourmark-Overflowed`. \
                        The headers `Hourmark-Coverage`, `Hourmark-Compared-Coverage` and `Hourmark-From-Buckets` stand \
                        for the fields of these names";

/// The response to a client that has the result already.
pub const NOT_MODIFIED: Reply =
    Reply::new(304, "The result has not changed since the `ETag` in `If-None-Match`", &[]).with_headers(CACHE_HEADERS);

/// The usual `503` of a query.
pub const TIMED_OUT: Reply = Reply::problem(503, "`unavailable`: there is no majority, or the query timed out");

/// A result that has an `ETag`, and can be CSV.
pub const fn cacheable<T: ToSchema>(description: &'static str) -> Reply {
    with_quarantine(Reply::json::<T>(200, description).noting(CSV_NOTE).with_headers(CACHE_HEADERS))
}

/// Adds the field `lacks_quarantined` to a result.
pub const fn with_quarantine(result: Reply) -> Reply {
    result.adding_flag(
        "lacks_quarantined",
        "Present and true if the result may lack quarantined events. The response then also has the header \
         `Hourmark-Lacks-Quarantined`.",
    )
}
