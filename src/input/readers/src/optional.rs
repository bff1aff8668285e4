//! The rules for the optional fields of an event, which all formats share. An invalid optional value never causes an event to be rejected.
//!
//! A reader gives each value that it finds to [`Optional`], which turns them into [`Details`].

use crate::annotation::{Contribution, MESSAGE_FIELD, RawAnnotation, TRACE_ID_FIELD};
use crate::charset::text;
use crate::json::has_escapes;
use crate::labels::{LABELS_FIELD, RawLabels};
use crate::left_out::LeftOut;
use crate::outcome::{self, Evidence, Protocol, Status, Statuses, has_error};
use hourmark_model::domain::{Details, EventTime, Outcome, ResponseTime, RouteKind, Weight};
use std::borrow::Cow;

/// An optional field. Those that are not [native](OptionalField::native) are tool-specific ways to say the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OptionalField {
    Route,
    Method,
    Status,
    Error,
    Weight,
    /// A JSON object of labels.
    Labels,
    TraceId,
    /// An error message, which by itself does not make the request a failure.
    ErrorMessage,
    /// A request line such as `GET /cart HTTP/1.1`, a URL or a path. Other text, such as `-`, is ignored.
    Request,
    /// The opposite of an error, such as `true` or `KO`. It takes precedence over an error and the status.
    Success,
    /// The text of an exception. If it is empty, the request has succeeded, whatever its status is.
    Exception,
    /// The number of requests whose response times are summed in the record.
    Samples,
    /// How many of those requests have failed.
    Failures,
    /// JMeter's response message, which marks transactions.
    Message,
    /// Istio's upstream cluster, which starts with the direction of the request.
    Cluster,
    /// The app of a record that has none in the usual field.
    OtherApp,
    /// Marks a span whose `tracestate` has a sampling threshold.
    Sampled,
    /// Marks a span whose route is a template.
    Template,
    /// A further field for errors, which can only make a request a failure.
    OtherError,
    /// A gRPC code, as a name or a number.
    GrpcStatus,
    /// The status of a span, as a name or a number.
    SpanStatus,
    /// The ID of a span's parent.
    Parent,
    /// Envoy's response flags.
    ResponseFlags,
    /// The request's `Upgrade` header.
    Upgrade,
    /// JMeter's thread name.
    Thread,
    /// The `Content-Type` header of the response.
    ContentType,
    /// Caddy's message, which is `NOP` if no handler has matched.
    Handler,
    /// Marks a record that repeats the duration of a request.
    OtherTimer,
    /// The messaging operation of a span.
    Operation,
}

impl OptionalField {
    /// Returns the fields of the native format with their names. `weight_field` is the name that the user has chosen for weights.
    #[inline]
    pub fn native(weight_field: Option<&str>) -> impl Iterator<Item = (&str, OptionalField)> {
        let fixed =
            [("route", Self::Route), ("method", Self::Method), ("status", Self::Status), ("error", Self::Error)];
        let rarer = [
            (TRACE_ID_FIELD, Self::TraceId),
            (MESSAGE_FIELD, Self::ErrorMessage),
            ("success", Self::Success),
            ("err", Self::OtherError),
            ("exception", Self::OtherError),
            ("grpc_status", Self::GrpcStatus),
        ];
        let others = fixed
            .into_iter()
            .chain(weight_field.map(|name| (name, Self::Weight)))
            .chain([(LABELS_FIELD, Self::Labels)]);
        others.chain(rarer.into_iter().filter(move |(name, _)| Some(*name) != weight_field))
    }

    /// Returns what it contributes to the annotation of an event.
    #[inline]
    pub fn contribution(self) -> Option<Contribution> {
        match self {
            Self::TraceId => Some(Contribution::TraceId),
            Self::ErrorMessage => Some(Contribution::Message),
            Self::Error | Self::Exception | Self::OtherError => Some(Contribution::Error),
            Self::Message => Some(Contribution::Reason),
            _ => None,
        }
    }

    /// Returns whether the field is used only for the annotation of an event.
    pub fn only_annotates(self) -> bool {
        matches!(self, Self::TraceId | Self::ErrorMessage)
    }
}

/// The optional fields of one record. A value of the wrong type is ignored.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Optional<'a> {
    route: Cow<'a, str>,
    method: Cow<'a, str>,
    pub labels: RawLabels<'a>,
    pub annotation: RawAnnotation<'a>,
    /// What the record says about its outcome.
    pub evidence: Evidence,
    weight: Option<f64>,
    is_sampled: bool,
    /// Whether a line of the native format has another field that may be its route or status.
    pub(crate) has_lookalike: bool,
    /// What the route is.
    pub route_kind: RouteKind,
    /// See [`OptionalField::Samples`] and [`OptionalField::Failures`]; 0 if they are missing.
    pub samples: u32,
    pub failures: u32,
    /// See [`OptionalField::OtherApp`].
    pub other_app: Option<&'a str>,
    /// Whether the sidecar of the receiving service has written the record.
    pub is_inbound: bool,
    /// Whether it is a span with a parent.
    pub has_parent: bool,
    /// Whether the client has asked for another protocol, such as WebSocket.
    pub is_upgrade: bool,
    /// Whether the response is a stream of server-sent events.
    pub is_event_stream: bool,
    /// Set only by Caddy.
    is_unhandled: Option<bool>,
    /// See [`OptionalField::Thread`]; `None` also if it has escapes.
    pub thread: Option<&'a [u8]>,
    /// Set for a record that is not a request.
    pub left_out: Option<LeftOut>,
}

impl<'a> Optional<'a> {
    /// Returns the details of the event with this time and response time. `record` is its number within the request.
    #[inline]
    pub fn details(&self, record: u64, time: EventTime, response_time: ResponseTime) -> Details<'_> {
        self.details_with(self.outcome(Statuses::Native), record, time, response_time)
    }

    /// Returns the outcome in a format with such statuses.
    #[inline(always)]
    pub fn outcome(&self, statuses: Statuses) -> Outcome {
        let is_zero = statuses == Statuses::Native && self.status() == Some(outcome::NO_RESPONSE);
        self.evidence.outcome(match is_zero.then(|| self.protocol()) {
            Some(Some(Protocol::Http)) => Statuses::Http,
            Some(None) => Statuses::Unknown,
            Some(Some(Protocol::Grpc)) | None => statuses,
        })
    }

    /// Returns the protocol that the method and the route show.
    pub fn protocol(&self) -> Option<Protocol> {
        Protocol::of(&self.method, &self.route)
    }

    /// Like [`Optional::details`] for a format that reads statuses in another way.
    #[inline]
    pub fn details_with(
        &self,
        outcome: Outcome,
        record: u64,
        time: EventTime,
        response_time: ResponseTime,
    ) -> Details<'_> {
        Details {
            method: &self.method,
            route: &self.route,
            outcome,
            weight: self
                .weight
                .map_or(Weight::ONE, |weight| Weight::rounded(requests(weight), record, time, response_time)),
        }
    }

    /// Returns whether the record is a sampled span whose weight is not read.
    #[inline]
    pub fn lacks_weight(&self) -> bool {
        self.is_sampled && self.weight.is_none()
    }

    /// Returns whether the weight is a whole number. A fraction is rounded differently for each event, so its result cannot be cached.
    pub fn has_whole_weight(&self) -> bool {
        self.weight.is_none_or(|weight| requests(weight).fract() == 0.0)
    }

    /// Returns the route as it is written; empty if the record has none.
    #[inline]
    pub fn route(&self) -> &str {
        &self.route
    }

    /// Returns the method; empty if the record has none.
    pub fn method(&self) -> &str {
        &self.method
    }

    /// Returns the status, if the record has one.
    #[inline]
    pub fn status(&self) -> Option<u64> {
        self.evidence.status.number()
    }

    /// Returns whether the record has a route or a status.
    pub fn has_request(&self) -> bool {
        !self.route.is_empty() || self.status().is_some()
    }

    /// Gives status 200 to a request that no handler of Caddy has matched. Caddy then immediately sends an empty response, and logs no
    /// status. Older versions do not mark such a request with `NOP`, so it is recognized by a response time below 1 ms.
    ///
    /// `response_time` is in seconds. Returns whether the status depends on the response time.
    #[inline]
    pub fn correct_unhandled(&mut self, response_time: &[u8]) -> bool {
        let Some(is_marked) = self.is_unhandled.filter(|_| self.status() == Some(outcome::NO_RESPONSE)) else {
            return false;
        };
        if is_marked || float(response_time).is_some_and(|seconds| seconds < 0.001) {
            self.evidence.status = Status::Number(200);
        }
        !is_marked
    }

    /// Sets a field to a string.
    #[inline(always)]
    pub fn set_text(&mut self, field: OptionalField, value: Cow<'a, str>) {
        match field {
            OptionalField::Route => self.route = value,
            OptionalField::Method => self.method = value,
            OptionalField::Status => self.set_status(digits(value.as_bytes()), value.as_bytes()),
            OptionalField::Error if value.is_empty() => self.evidence.is_error_empty = true,
            OptionalField::Error => self.evidence.has_error = has_error(value.as_bytes()),
            OptionalField::Weight => self.weight = float(value.as_bytes()),
            OptionalField::Request => self.set_request(value),
            // A request without a host still counts. It gets the app `-`, as in text logs.
            OptionalField::OtherApp if value.is_empty() => self.other_app = Some("-"),
            OptionalField::OtherApp => {
                self.other_app = if let Cow::Borrowed(app) = value { Some(resource_name(app)) } else { None }
            }
            OptionalField::Thread => {
                self.thread = if let Cow::Borrowed(name) = value { Some(name.as_bytes()) } else { None }
            }
            _ => self.set_bytes(field, value.as_bytes()),
        }
    }

    #[inline(always)]
    fn set_status(&mut self, number: Option<u64>, text: &[u8]) {
        self.evidence.status = number.map_or_else(|| Status::of_word(text), Status::Number);
    }

    #[inline]
    fn set_request(&mut self, request: Cow<'a, str>) {
        fn parts(request: &str) -> Option<(&str, &str)> {
            request_parts(request).or_else(|| Some(("", path_after_host(request)?)))
        }
        let (method, route) = match request {
            Cow::Borrowed(request) => {
                let Some((method, route)) = parts(request) else { return };
                (Cow::Borrowed(method), Cow::Borrowed(route))
            }
            Cow::Owned(request) => {
                let Some((method, route)) = parts(&request) else { return };
                (Cow::Owned(method.to_owned()), Cow::Owned(route.to_owned()))
            }
        };
        self.route = route;
        if !method.is_empty() {
            self.method = method;
        }
    }

    /// Sets a field whose text is not kept.
    #[inline]
    fn set_bytes(&mut self, field: OptionalField, value: &[u8]) {
        let count = || digits(value).map_or(0, |count| u32::try_from(count).unwrap_or(u32::MAX));
        match field {
            OptionalField::Success => self.evidence.has_succeeded = outcome::has_succeeded(value),
            OptionalField::Exception => self.evidence.has_error = Some(has_error(value) == Some(true)),
            OptionalField::OtherError if has_error(value) == Some(true) => self.evidence.add_fault(Some(true)),
            OptionalField::ResponseFlags if outcome::envoy_was_cut_off(value) => self.evidence.add_fault(Some(true)),
            OptionalField::GrpcStatus => self.evidence.add_fault(outcome::grpc_has_failed(value)),
            OptionalField::SpanStatus => self.evidence.add_fault(outcome::span_has_failed(value)),
            OptionalField::Parent => {
                self.has_parent = !outcome::is_missing(value) && value.iter().any(|digit| *digit != b'0')
            }
            OptionalField::Upgrade => self.is_upgrade = !outcome::is_missing(value),
            OptionalField::Sampled => self.is_sampled = true,
            OptionalField::ContentType => self.is_event_stream = value.starts_with(b"text/event-stream"),
            OptionalField::Handler => self.is_unhandled = Some(value == b"NOP"),
            OptionalField::OtherTimer => self.left_out = Some(LeftOut::OtherTimer),
            OptionalField::Template => self.route_kind = RouteKind::Template,
            OptionalField::Samples => self.samples = count(),
            OptionalField::Failures => self.failures = count(),
            OptionalField::Message if value.starts_with(b"Number of samples in transaction") => {
                self.left_out = Some(LeftOut::Transaction);
            }
            OptionalField::Operation if value == b"receive" => self.left_out = Some(LeftOut::QueuePoll),
            OptionalField::Cluster if value.starts_with(b"outbound|") => self.left_out = Some(LeftOut::OutboundSidecar),
            OptionalField::Cluster => self.is_inbound = value.starts_with(b"inbound|"),
            _ => {}
        }
    }

    /// Sets a field to a number, given as its text.
    #[inline(always)]
    pub fn set_number(&mut self, field: OptionalField, value: &[u8]) {
        let is_whole = |number: &f64| *number >= 0.0 && number.fract() == 0.0;
        match field {
            OptionalField::Status => {
                self.set_status(
                    digits(value).or_else(|| float(value).filter(is_whole).map(|number| number as u64)),
                    value,
                );
            }
            OptionalField::Weight => self.weight = float(value),
            OptionalField::Error => self.evidence.has_error = has_error(value),
            _ => self.set_bytes(field, value),
        }
    }

    /// Sets a field to a boolean.
    #[inline]
    pub fn set_boolean(&mut self, field: OptionalField, value: bool) {
        match field {
            OptionalField::Error | OptionalField::Exception => self.evidence.has_error = Some(value),
            OptionalField::Success => self.evidence.has_succeeded = Some(value),
            OptionalField::OtherError if value => self.evidence.add_fault(Some(true)),
            OptionalField::Upgrade => self.is_upgrade = value,
            _ => {}
        }
    }

    /// Replaces a field by a valid JSON value of any type.
    #[inline]
    pub fn set_json(&mut self, field: OptionalField, json: &'a str) {
        self.clear(field);
        if let Some(kind) = field.contribution() {
            self.annotation.add_json(kind, json);
        }
        match json.as_bytes() {
            any if field == OptionalField::Labels => self.labels.json = any.into(),
            [b'"', ..] if has_escapes(json.as_bytes()) => match serde_json::from_str::<String>(json) {
                Ok(value) => self.set_text(field, Cow::Owned(value)),
                // A lone surrogate, as in an error message that was truncated.
                Err(_) => self.set_boolean(field, true),
            },
            [b'"', .., b'"'] => self.set_text(field, Cow::Borrowed(&json[1..json.len() - 1])),
            number @ [b'-' | b'0'..=b'9', ..] => self.set_number(field, number),
            // Caddy writes each header as an array.
            [b'[', ..] if field == OptionalField::ContentType => {
                self.set_bytes(field, json.trim_start_matches(['[', ' ', '"']).as_bytes())
            }
            b"true" => self.set_boolean(field, true),
            b"false" => self.set_boolean(field, false),
            [b'{' | b'[', ..] if field != OptionalField::Success && outcome::has_content(json) => {
                self.set_boolean(field, true)
            }
            _ => {}
        }
    }

    /// Replaces a field by the cell of a table, which has no type. An empty cell is absent.
    #[inline]
    pub fn set_cell(&mut self, field: OptionalField, cell: Cow<'a, [u8]>) {
        self.clear(field);
        if let Some(kind) = field.contribution() {
            self.annotation.add(kind, cell.clone());
        }
        match field {
            _ if cell.is_empty() && field != OptionalField::Exception => {}
            OptionalField::Status | OptionalField::Weight => self.set_number(field, &cell),
            OptionalField::Error => self.evidence.has_error = has_error(&cell),
            OptionalField::Thread => self.thread = if let Cow::Borrowed(name) = cell { Some(name) } else { None },
            OptionalField::Route | OptionalField::Method | OptionalField::Request | OptionalField::OtherApp => {
                match cell {
                    Cow::Borrowed(bytes) => self.set_text(field, text(bytes)),
                    Cow::Owned(bytes) => self.set_text(field, Cow::Owned(text(&bytes).into_owned())),
                }
            }
            _ => self.set_bytes(field, &cell),
        }
    }

    #[inline]
    fn clear(&mut self, field: OptionalField) {
        match field {
            OptionalField::Route => self.route = Cow::Borrowed(""),
            OptionalField::Method => self.method = Cow::Borrowed(""),
            OptionalField::Status => self.evidence.status = Status::Missing,
            OptionalField::Error => (self.evidence.has_error, self.evidence.is_error_empty) = (None, false),
            OptionalField::Success => self.evidence.has_succeeded = None,
            OptionalField::Weight => self.weight = None,
            _ => {}
        }
    }
}

/// Returns the last part of the ID of an Azure resource, and any other text unchanged.
fn resource_name(text: &str) -> &str {
    text.strip_prefix("/subscriptions/").and_then(|id| id.rsplit('/').next()).unwrap_or(text)
}

/// Returns how many requests a weight stands for. A weight below 1 is read as the probability of sampling, so 0.1 means 10 requests.
#[inline]
fn requests(weight: f64) -> f64 {
    if weight > 0.0 && weight < 1.0 { weight.recip() } else { weight }
}

/// The method and the target of a request line, or an empty method and a URL or a path. `None` for any other text.
#[inline]
pub fn request_parts(request: &str) -> Option<(&str, &str)> {
    let is_target = |text: &str| text.starts_with('/') || text.starts_with("https://") || text.starts_with("http://");
    if is_target(request) {
        return Some(("", request));
    }
    let (method, rest) = request.split_at(request.bytes().take_while(u8::is_ascii_uppercase).count());
    let rest = rest.strip_prefix(' ').filter(|rest| is_target(rest))?;
    let end = memchr::memrchr2(b' ', b'?', rest.as_bytes()).filter(|space| rest[*space..].starts_with(" HTTP/"));
    Some((method, &rest[..end.unwrap_or(rest.len())]))
}

/// Returns the path of a URL without a scheme, such as `shop.example/cart`.
pub fn path_after_host(url: &str) -> Option<&str> {
    let (host, path) = url.split_at(url.find('/')?);
    let (name, domain) = host.rsplit_once('.')?;
    let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-".contains(&byte));
    (is_name && domain.len() > 1 && domain.bytes().all(|byte| byte.is_ascii_lowercase())).then_some(path)
}

/// The value of one or more digits. It saturates.
#[inline]
fn digits(text: &[u8]) -> Option<u64> {
    let append = |number: u64, digit: &u8| number.saturating_mul(10).saturating_add(u64::from(digit - b'0'));
    (!text.is_empty() && text.iter().all(u8::is_ascii_digit)).then(|| text.iter().fold(0, append))
}

fn float(text: &[u8]) -> Option<f64> {
    // The parser would also accept `inf` and `NaN`.
    std::str::from_utf8(text).ok().filter(|text| text.ends_with(|last: char| last.is_ascii_digit()))?.parse().ok()
}
