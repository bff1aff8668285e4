//! The rules that turn spans into requests, for every encoding of traces. The rules do not allocate.
//!
//! **One unit of work is one request.** A span that waits, or that stays open around many units, is not a request: see [`not_work`]. If
//! several spans describe the same unit, one of them counts: see `nesting`.
//!
//! A reader skips the spans that are not requests, and gives the attributes of the others to [`Attributes`]. The table in `keys` has
//! their names.

mod attributes;
mod failure;
mod family;
pub mod json;
mod keys;
mod labels;
mod nesting;
mod request;
mod series;
mod work;

pub use attributes::Attributes;
pub use failure::{Exception, bounded_message};
pub use family::{Causes, Family, is_operation, may_have_operations};
pub use keys::{AttributeSink, Key, may_have_active_jobs, may_have_pages, may_name_database};
pub use labels::{StandardLabels, bounded_label};
pub use nesting::{MarkId, Marks, Nesting};
pub use request::Request;
pub use series::Series;
pub use work::{is_job, not_work};
pub(crate) use work::{is_queue_poll, is_setup};

/// The JSON scanner of the trace file readers, for protocols that carry the same documents.
pub use crate::json::scalar;
pub use crate::json_members::{elements, entries};

use crate::options::{RoutePattern, after_wildcards, matches_route};
use crate::outcome::span_has_failed;
use hourmark_model::domain::{OtlpSettings, RouteKind, RouteTemplates};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The app of spans whose service has no name, as in OpenTelemetry's SDKs.
pub const UNKNOWN_SERVICE: &str = "unknown_service";

/// With this status, a request lasts as long as its WebSocket connection.
pub const SWITCHING_PROTOCOLS: u64 = 101;

/// The names of the kinds of spans, in the order of their numbers in OTLP.
const KIND_NAMES: [&str; 6] = ["unspecified", "internal", "server", "client", "producer", "consumer"];

/// The kind of a span, as far as it matters.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Handles a request.
    Server,
    /// Handles a message.
    Consumer,
    /// A client, producer or internal span, or one of unknown kind.
    Other,
}

impl Kind {
    /// Returns the kind with this number in OTLP.
    pub fn from_number(number: u64) -> Kind {
        match number {
            2 => Kind::Server,
            5 => Kind::Consumer,
            _ => Kind::Other,
        }
    }

    /// Returns the kind with this name in any format, or with this text of a number.
    pub(crate) fn from_name(name: &str) -> Kind {
        Kind::parse(name).unwrap_or(Kind::Other)
    }

    /// Like [`Kind::from_name`], but `None` for a text that is no kind.
    pub(crate) fn parse(text: &str) -> Option<Kind> {
        Kind::number_of(text).map(Kind::from_number)
    }

    /// Returns the number in OTLP of the kind with this name or number.
    pub fn number_of(text: &str) -> Option<u64> {
        let name = text.trim_start_matches("SPAN_KIND_").trim_start_matches("SpanKind.");
        let number = name.parse().ok().filter(|number| *number < KIND_NAMES.len());
        let number = number.or_else(|| KIND_NAMES.iter().position(|known| name.eq_ignore_ascii_case(known)))?;
        Some(number as u64)
    }

    /// Returns whether the kind with this number in OTLP is unspecified, internal or server.
    pub fn is_own_work(number: u64) -> bool {
        number <= 2
    }

    /// Returns whether such a span in a file is a request. All other spans are parts of requests, and would count them several times.
    ///
    /// The exception is a nested span: see [`server_key`].
    pub fn is_request(self, has_parent: bool) -> bool {
        self != Kind::Other || !has_parent
    }
}

/// Returns a hash that identifies a server span within its service.
///
/// A server span is nested if the key of its parent is the key of another server span. Both are then the same request, and only the outer
/// span counts. Keys must not be stored, because they may differ between builds.
pub fn server_key(service: &str, trace_id: &[u8], span_id: &[u8]) -> u64 {
    keys_in_trace(service, trace_id)(span_id)
}

/// Returns a function from the IDs of spans to their [keys](server_key), which hashes the service and the trace only once.
fn keys_in_trace(service: &str, trace_id: &[u8]) -> impl Fn(&[u8]) -> u64 + use<> {
    let seed = xxh3_64_with_seed(trace_id, xxh3_64_with_seed(service.as_bytes(), 0));
    move |span_id| xxh3_64_with_seed(span_id, seed)
}

/// Returns a hash that is equal only for two copies of one span; `None` if the span or its trace has no valid ID.
///
/// `content` stands for the rest of the span. The IDs alone prove nothing, because some load generators give all their spans the same IDs.
pub fn copy_key(service: &str, [trace_id, span_id, _]: [&[u8]; 3], content: &[u8]) -> Option<u64> {
    let is_valid = [trace_id, span_id].iter().all(|id| id.iter().any(|byte| !matches!(byte, 0 | b'0')));
    is_valid.then(|| xxh3_64_with_seed(content, server_key(service, trace_id, span_id)))
}

/// Returns whether the flags of an OTLP span say that its parent is in another process; `None` if they do not say.
pub fn is_parent_remote(flags: u32) -> Option<bool> {
    const IS_KNOWN: u32 = 0x100;
    const IS_REMOTE: u32 = 0x200;
    (flags & IS_KNOWN != 0).then_some(flags & IS_REMOTE != 0)
}

/// Records that a span has an exception among its events.
pub fn set_exception(attributes: &mut Attributes<'_>) {
    attributes.has_exception = true;
}

/// Returns whether the status code of a span, as a name or a number, means an error.
fn is_error_status(code: &str) -> bool {
    span_has_failed(code.as_bytes()) == Some(true)
}

/// Returns whether one of the patterns matches a request. `name` is a buffer for the name of its route.
pub fn is_excluded(patterns: &[RoutePattern], method: &str, route: &str, name: &mut String) -> bool {
    is_excluded_as(RouteKind::Raw, patterns, method, route, name)
}

/// Like [`is_excluded`] for any kind of route. Users' templates play no part, because a retry must have the same events.
pub fn is_excluded_as(
    kind: RouteKind,
    patterns: &[RoutePattern],
    method: &str,
    route: &str,
    name: &mut String,
) -> bool {
    if patterns.is_empty() {
        return false;
    }
    RouteTemplates::default().write_name(kind, method, route, name);
    patterns.iter().any(|pattern| pattern.matches_name(name))
}

/// Returns whether a cluster's settings exclude a request. `name` returns the name of its route, and is called only if that is needed.
pub fn is_excluded_by<'n>(
    settings: &OtlpSettings,
    attributes: &Attributes<'_>,
    name: impl FnOnce() -> &'n str,
) -> bool {
    let has_route = |name: &str| settings.excluded_routes.iter().any(|pattern| matches_route(pattern, name));
    settings.excluded_user_agents.iter().any(|pattern| after_wildcards(pattern, attributes.user_agent).is_some())
        || (!settings.excluded_routes.is_empty() && has_route(name()))
}
