//! The rules that turn spans into requests, for every encoding of traces. The rules do not allocate.
//!
//! A reader skips the spans that are not requests, and gives the attributes of the others to [`Attributes`]. Both the current and
//! the older names of OpenTelemetry's semantic conventions are known, as are the tags of OpenTracing and Zipkin.

mod failure;
mod family;
pub mod json;
mod labels;
mod nesting;

pub use failure::{Exception, bounded_message};
pub use family::{Causes, Family, is_graphql};
pub use labels::{StandardLabels, bounded_label};
pub use nesting::{Marks, Nesting};

/// The JSON scanner of the trace file readers, for protocols that carry the same documents.
pub use crate::json::scalar;
pub use crate::json_members::{elements, entries};

use crate::options::{RoutePattern, after_wildcards, matches_route};
use crate::outcome::{Status, Statuses, grpc_has_failed, grpc_number_has_failed, span_has_failed};
use failure::is_generic;
use hourmark_model::domain::{OtlpSettings, RouteKind, RouteTemplates, UNMATCHED};
use std::borrow::Cow;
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
    pub fn from_name(name: &str) -> Kind {
        Kind::parse(name).unwrap_or(Kind::Other)
    }

    /// Like [`Kind::from_name`], but `None` for a text that is no kind.
    pub(crate) fn parse(text: &str) -> Option<Kind> {
        Kind::number_of(text).map(Kind::from_number)
    }

    /// Returns the number in OTLP of the kind with this name or number. Not part of the stable interface.
    #[doc(hidden)]
    pub fn number_of(text: &str) -> Option<u64> {
        let name = text.trim_start_matches("SPAN_KIND_").trim_start_matches("SpanKind.");
        let number = name.parse().ok().filter(|number| *number < KIND_NAMES.len());
        let number = number.or_else(|| KIND_NAMES.iter().position(|known| name.eq_ignore_ascii_case(known)))?;
        Some(number as u64)
    }

    /// Returns whether the kind with this number in OTLP is unspecified, internal or server. Not part of the stable interface.
    #[doc(hidden)]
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
/// one counts. Keys must not be stored, because they may differ between builds.
pub fn server_key(service: &str, trace_id: &[u8], span_id: &[u8]) -> u64 {
    [service.as_bytes(), trace_id, span_id].into_iter().fold(0, |hash, part| xxh3_64_with_seed(part, hash))
}

/// Returns whether a span only waits for messages or acknowledges them.
///
/// Some libraries, such as pika, run the handler of a message within its `receive` span. Such a span has the message's ID, or its producer
/// as the parent. The instrumentation of confluent-kafka gives a poll nothing but a name.
pub fn is_queue_poll(kind: Kind, name: &str, attributes: &Attributes<'_>) -> bool {
    // Older SDKs do not say where a parent is. RabbitMQ pushes its messages, so few of its consumers poll.
    let has_producer = attributes.has_parent && attributes.is_parent_remote.unwrap_or(attributes.is_rabbitmq);
    let has_message = attributes.has_message_id || (has_producer && !attributes.is_empty_batch);
    match attributes.operation {
        "" => kind == Kind::Consumer && name == "recv" && attributes.destination.is_empty(),
        "receive" => kind != Kind::Consumer || !has_message,
        operation => operation == "settle",
    }
}

/// Returns whether the flags of an OTLP span say that its parent is in another process; `None` if they do not say.
pub fn is_parent_remote(flags: u32) -> Option<bool> {
    const IS_KNOWN: u32 = 0x100;
    const IS_REMOTE: u32 = 0x200;
    (flags & IS_KNOWN != 0).then_some(flags & IS_REMOTE != 0)
}

/// Returns whether an attribute names the task that a worker runs, as `celery.task_name` and `messaging.sidekiq.job_class` do.
#[inline]
pub fn names_task(key: &[u8]) -> bool {
    const ENDINGS: [&[u8]; 6] =
        [b".task_name", b".task.name", b".job_name", b".job.name", b".job_class", b".job.class"];
    // Zipkin's tags include those of the resource, and the name of a Kubernetes job differs for each run.
    ENDINGS.iter().any(|ending| key.ends_with(ending)) && !key.starts_with(b"k8s.")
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
    operation: &'a str,
    task: &'a str,
    error_type: &'a str,
    exception: Exception<'a>,
    user_agent: &'a str,
    status: Option<u64>,
    has_failed: bool,
    has_message_id: bool,
    is_empty_batch: bool,
    is_rabbitmq: bool,
    has_parent: bool,
    is_parent_remote: Option<bool>,
    is_invocation: bool,
    is_inbound_sidecar: bool,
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
        matches!(
            key.first_chunk::<4>(),
            Some(b"http" | b"url." | b"rpc." | b"mess" | b"erro" | b"otel" | b"user" | b"faas" | b"upst" | b"exce")
        ) || names_task(key)
    }

    /// Reads an attribute that is a string or a boolean, or the text of a number.
    pub fn set_text(&mut self, key: &str, value: &'a str) {
        match key {
            "http.request.method" | "http.method" => self.method = value,
            "http.route" => self.route = value,
            "url.path" | "http.target" | "http.path" => self.path = value,
            "url.full" | "http.url" => self.url = value,
            // Envoy uses the last name.
            "user_agent.original" | "http.user_agent" | "user_agent" => self.user_agent = value,
            "rpc.service" => self.rpc_service = value,
            "rpc.method" => self.rpc_method = value,
            "messaging.destination.template" => self.destination_template = value,
            "messaging.destination.name" | "messaging.destination" => self.destination = value,
            "messaging.operation.type" | "messaging.operation" => self.operation = value,
            "messaging.message.id" | "messaging.message_id" => self.has_message_id = !value.is_empty(),
            "messaging.system" => self.is_rabbitmq = value == "rabbitmq",
            "faas.invocation_id" | "faas.execution" | "faas.trigger" => self.is_invocation = true,
            "upstream_cluster" | "upstream_cluster.name" => self.is_inbound_sidecar = value.starts_with("inbound|"),
            "exception.type" => self.exception.kind = value,
            "exception.message" => self.exception.message = value,
            "exception.stacktrace" => self.exception.stack_trace = value,
            "error.type" => {
                self.error_type = value;
                self.has_failed |= !value.is_empty();
            }
            // Zipkin's tag has the message, which may be empty.
            "error" => self.has_failed |= value != "false",
            "otel.status_code" => self.has_failed |= is_error_status(value),
            "rpc.grpc.status_code" | "rpc.status_code" | "rpc.response.status_code" => {
                self.has_failed |= grpc_has_failed(value.as_bytes()) == Some(true);
            }
            _ if names_task(key.as_bytes()) => self.task = value,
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
            "messaging.message.id" | "messaging.message_id" => self.has_message_id = true,
            "messaging.batch.message_count" => self.is_empty_batch = value == 0,
            "rpc.grpc.status_code" | "rpc.status_code" | "rpc.response.status_code" => {
                self.has_failed |= grpc_number_has_failed(value) == Some(true);
            }
            _ => {}
        }
    }

    /// Records that the span's own status is Error.
    pub fn set_failed(&mut self) {
        self.has_failed = true;
    }

    /// Returns whether its own status or an attribute other than the HTTP status reports a failure. Not part of the stable interface.
    #[doc(hidden)]
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Records that the span has a parent, and what [`is_parent_remote`] says about it. Not part of the stable interface.
    #[doc(hidden)]
    pub fn set_parent(&mut self, is_remote: Option<bool>) {
        self.has_parent = true;
        self.is_parent_remote = is_remote;
    }

    /// Returns whether a mesh's sidecar has passed this request on to its app. Not part of the stable interface.
    #[doc(hidden)]
    pub fn is_inbound_sidecar(&self) -> bool {
        self.is_inbound_sidecar
    }

    /// Returns the error message of a failed span. `failure` is what its status and its events say. Not part of the stable interface.
    #[doc(hidden)]
    pub fn error_message<'m>(&self, failure: &'m str, of_descendant: impl FnOnce() -> &'m str) -> Cow<'m, str> {
        if !self.exception.kind.is_empty() || !self.exception.message.is_empty() {
            return self.exception.describe(failure).into();
        }
        if !is_generic(failure) {
            return failure.into();
        }
        match of_descendant() {
            inner if !is_generic(inner) => inner.into(),
            // For an HTTP status, the type only repeats the number.
            _ if self.error_type.contains(char::is_alphabetic) && self.error_type != "_OTHER" => {
                Exception { kind: self.error_type, ..Exception::default() }.describe(failure).into()
            }
            "" => failure.into(),
            inner => inner.into(),
        }
    }

    /// Returns whether its route may differ from the one that release 0.3.0 gave it.
    pub(crate) fn has_new_route(&self) -> bool {
        !self.task.is_empty() || (self.is_message() && [self.path, self.url, self.rpc_method] != [""; 3])
    }

    /// The span of a message can also have the URL and the method of the poll that has fetched it.
    fn is_message(&self) -> bool {
        self.operation == "process" && !self.destination.is_empty()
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
        } else if self.is_message() && self.task.is_empty() && self.destination_template.is_empty() {
            method = "";
            kind = RouteKind::Raw;
            [self.destination, "", ""]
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
            let template = first(&[self.rpc_method, self.task, self.destination_template]);
            kind = template.map_or(RouteKind::Raw, |_| RouteKind::Template);
            [template.or(first(&[self.destination])).unwrap_or(span_name), "", ""]
        };
        let has_failed = self.has_failed
            || self.status.is_some_and(|status| Status::Number(status).has_failed(Statuses::Http) == Some(true));
        (Request { method, route, status: self.status, has_failed }, kind)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_telling_text_is_the_message() {
        let trace = "A: b\n\tat c\nCaused by: Inner: refused\n\tat d";
        for (status, [kind, message, stack_trace], of_descendant, expected) in [
            ("Internal Server Error", ["A", "b", ""], "c", "A: b"),
            ("A: b", ["x.A", "b", ""], "", "x.A: b"),
            ("cannot pay: b", ["", "b", ""], "", "cannot pay: b"),
            ("cannot pay", ["A", "b", ""], "", "cannot pay\nCaused by: A: b"),
            ("", ["A", "b", trace], "", "A: b\nCaused by: Inner: refused"),
            ("", ["A", "b: refused", trace], "", "A: b: refused"),
            ("cannot pay", ["", "", ""], "c", "cannot pay"),
            ("HTTP 500", ["", "", ""], "c", "c"),
            ("HTTP 500", ["", "", ""], "", "Timeout: HTTP 500"),
            ("", ["", "", ""], "", "Timeout"),
        ] {
            let mut attributes = Attributes::default();
            attributes.set_text("error.type", "Timeout");
            let failure = Exception { kind, message, stack_trace }.describe(status);
            assert_eq!(attributes.error_message(&failure, || of_descendant), expected);
        }
    }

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
            ("messaging.destination=celery celery.task_name=mail.send", "|mail.send|0|ok"),
            ("messaging.destination=default messaging.sidekiq.job_class=MailJob", "|MailJob|0|ok"),
            (
                "messaging.operation=process messaging.destination=jobs url.full=http://sqs/ http.method=POST",
                "|jobs|0|ok",
            ),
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
