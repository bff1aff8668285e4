//! The rules that turn spans into requests, for every encoding of traces. The rules do not allocate.
//!
//! A reader skips the spans that are not requests, and gives the attributes of the others to [`Attributes`]. Both the current and
//! the older names of OpenTelemetry's semantic conventions are known, as are the tags of OpenTracing and Zipkin.

/// The JSON scanner of the trace file readers, for protocols that carry the same documents.
pub use crate::formats::objects::{elements, entries, scalar};

use crate::options::RoutePattern;
use hourmark_model::domain::{RouteKind, RouteTemplates, UNMATCHED};
use std::hash::{DefaultHasher, Hash, Hasher};

/// The app of spans whose service has no name, as in OpenTelemetry's SDKs.
pub const UNKNOWN_SERVICE: &str = "unknown_service";

/// The gRPC codes that are a server's failure. The others blame the client, like HTTP's 4xx.
const GRPC_FAILURES: [[&str; 2]; 6] = [
    ["2", "UNKNOWN"],
    ["4", "DEADLINE_EXCEEDED"],
    ["12", "UNIMPLEMENTED"],
    ["13", "INTERNAL"],
    ["14", "UNAVAILABLE"],
    ["15", "DATA_LOSS"],
];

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

    /// Returns the kind with this name in OTLP, Zipkin or Jaeger.
    pub fn from_name(name: &str) -> Kind {
        match name {
            "SPAN_KIND_SERVER" | "SERVER" | "server" => Kind::Server,
            "SPAN_KIND_CONSUMER" | "CONSUMER" | "consumer" => Kind::Consumer,
            _ => Kind::Other,
        }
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
/// one counts. Keys must not be stored, because they may differ between builds.
pub fn server_key(service: &str, trace_id: &[u8], span_id: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    (service, trace_id, span_id).hash(&mut hasher);
    hasher.finish()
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

/// What the attributes of one span say about its request.
#[derive(Debug, Clone, Default)]
pub struct Attributes<'a> {
    method: &'a str,
    route: &'a str,
    path: &'a str,
    url: &'a str,
    rpc_service: &'a str,
    rpc_method: &'a str,
    destination_template: &'a str,
    destination: &'a str,
    status: Option<u64>,
    has_failed: bool,
}

/// The optional fields of a span's event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Request<'a> {
    /// The HTTP method; empty if there is none.
    pub method: &'a str,
    /// The route is these parts, joined without a separator. It may be a raw path or URL.
    pub route: [&'a str; 3],
    /// The HTTP status.
    pub status: Option<u64>,
    /// Whether the request failed.
    pub has_failed: bool,
}

impl<'a> Attributes<'a> {
    /// Returns false for a key that the setters ignore, so that a reader need not decode its value.
    #[inline]
    pub fn may_read(key: &[u8]) -> bool {
        matches!(key.first_chunk::<4>(), Some(b"http" | b"url." | b"rpc." | b"mess" | b"erro" | b"otel"))
    }

    /// Reads an attribute that is a string or a boolean, or the text of a number.
    pub fn set_text(&mut self, key: &str, value: &'a str) {
        match key {
            "http.request.method" | "http.method" => self.method = value,
            "http.route" => self.route = value,
            "url.path" | "http.target" | "http.path" => self.path = value,
            "url.full" | "http.url" => self.url = value,
            "rpc.service" => self.rpc_service = value,
            "rpc.method" => self.rpc_method = value,
            "messaging.destination.template" => self.destination_template = value,
            "messaging.destination.name" | "messaging.destination" => self.destination = value,
            "error.type" => self.has_failed |= !value.is_empty(),
            // Zipkin's tag has the message, which may be empty.
            "error" => self.has_failed |= value != "false",
            "otel.status_code" => self.has_failed |= value == "ERROR",
            "rpc.grpc.status_code" | "rpc.status_code" | "rpc.response.status_code" => {
                self.has_failed |= GRPC_FAILURES.as_flattened().contains(&value);
            }
            _ => {
                if let Ok(number) = value.parse() {
                    self.set_number(key, number);
                }
            }
        }
    }

    /// Reads an attribute that is an integer.
    pub fn set_number(&mut self, key: &str, value: u64) {
        match key {
            "http.response.status_code" | "http.status_code" => self.status = Some(value),
            "error.type" | "error" => self.has_failed = true,
            "rpc.grpc.status_code" | "rpc.status_code" | "rpc.response.status_code" => {
                self.has_failed |= GRPC_FAILURES.iter().any(|[number, _]| number.parse() == Ok(value));
            }
            _ => {}
        }
    }

    /// Records that the span's own status is Error.
    pub fn set_failed(&mut self) {
        self.has_failed = true;
    }

    /// Returns the request of the span with this name. The name is the last choice for the route, because it may contain IDs.
    pub fn request(&self, span_name: &'a str) -> Request<'a> {
        self.request_and_kind(span_name).0
    }

    /// Like [`Attributes::request`], and returns what the route is. Not part of the stable interface.
    #[doc(hidden)]
    pub fn request_and_kind(&self, span_name: &'a str) -> (Request<'a>, RouteKind) {
        let mut kind = RouteKind::Template;
        let first = |texts: &[&'a str]| texts.iter().copied().find(|text| !text.is_empty());
        let mut method = if self.method == "_OTHER" { "" } else { self.method };
        let route = if !self.route.is_empty() {
            [self.route, "", ""]
        } else if self.status == Some(404) {
            method = "";
            [UNMATCHED, "", ""]
        } else if let Some(path) = first(&[self.path, self.url]) {
            kind = RouteKind::Raw;
            [path, "", ""]
        } else if !self.rpc_service.is_empty() && !self.rpc_method.is_empty() && !self.rpc_method.contains('/') {
            [self.rpc_service, "/", self.rpc_method]
        } else {
            // The name of an HTTP span begins with the method.
            method = "";
            let template = first(&[self.rpc_method, self.destination_template]);
            kind = template.map_or(RouteKind::Raw, |_| RouteKind::Template);
            [template.or(first(&[self.destination])).unwrap_or(span_name), "", ""]
        };
        let has_failed = self.has_failed || self.status.is_some_and(|status| status >= 500);
        (Request { method, route, status: self.status, has_failed }, kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_generations_of_attributes_give_the_route_and_the_outcome() {
        for (given, expected) in [
            (
                "http.request.method=GET http.route=/a/:id url.path=/a/7 http.response.status_code=404",
                "GET|/a/:id|404|ok",
            ),
            ("http.method=PUT http.target=/a?b=1 http.status_code=503", "PUT|/a?b=1|503|error"),
            ("http.method=GET http.target=/nope http.status_code=404", "|(unmatched)|404|ok"),
            ("http.request.method=_OTHER url.full=http://a/b error.type=timeout", "|http://a/b|0|error"),
            ("rpc.service=shop.Cart rpc.method=Add rpc.grpc.status_code=5", "|shop.Cart/Add|0|ok"),
            ("rpc.method=shop.Cart/Add rpc.status_code=UNAVAILABLE", "|shop.Cart/Add|0|error"),
            ("messaging.destination.name=orders error=", "|orders|0|error"),
            ("http.method=GET error=false", "|name|0|ok"),
        ] {
            let mut attributes = Attributes::default();
            for (key, value) in given.split(' ').filter_map(|pair| pair.split_once('=')) {
                assert!(Attributes::may_read(key.as_bytes()), "{key}");
                attributes.set_text(key, value);
            }
            let Request { method, route, status, has_failed } = attributes.request("name");
            let outcome = if has_failed { "error" } else { "ok" };
            assert_eq!(format!("{method}|{}|{}|{outcome}", route.concat(), status.unwrap_or(0)), expected);
        }
    }
}
