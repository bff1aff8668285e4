//! A span of any format, and the line that is written for it.

use super::queue::{ERROR_FIELD, LEFT_OUT_FIELDS, Line, OWN_WEIGHT_FIELD, Queue, field_of};
use crate::json::scalar;
use crate::left_out::LeftOut;
use crate::optional::OptionalField;
use crate::sampling::Sampled;
use crate::spans::{
    Attributes, Key, Kind, Nesting, StandardLabels, UNKNOWN_SERVICE, bounded_message, copy_key, is_queue_poll,
    is_setup, not_work, set_exception,
};
use crate::stages::{HELD_BYTES_MAX, put_json_string};
use hourmark_model::domain::{APP_ID_BYTES_MAX, RouteKind};
use std::borrow::Cow;

/// The names of the optional fields in a line. The prefix distinguishes them from attributes.
pub const OPTIONAL_FIELDS: [(OptionalField, &str); 7] = [
    (OptionalField::Route, "span.route"),
    (OptionalField::Method, "span.method"),
    (OptionalField::Status, "span.status"),
    (OptionalField::Error, ERROR_FIELD),
    (OptionalField::Labels, "span.labels"),
    (OptionalField::TraceId, "span.trace_id"),
    (OptionalField::ErrorMessage, "span.error_message"),
];

/// Longer than any trace ID, and too short to make a line too long.
const TRACE_ID_BYTES_MAX: usize = 256;

/// The field with the weight of a sampled span. Users pass it as `--weight-field`.
pub const WEIGHT_FIELD: &str = "tracestate";

/// The field that marks the line of a span whose route is a template.
pub const TEMPLATE_FIELD: &str = "span.is_template";

/// The names of the main fields in the lines of a format. They are the format's own names, because users can pass them as options.
#[derive(Debug, Clone, Copy)]
pub struct Names {
    pub app: &'static str,
    pub name: &'static str,
    pub time: &'static str,
    pub value: &'static str,
}

/// The keys and values of attributes or tags.
pub type Pairs<'a> = Vec<(Cow<'a, str>, Cow<'a, str>)>;

/// What the spans of one process share.
#[derive(Clone)]
pub struct Service {
    name: String,
    /// A JSON object; empty if there are no labels.
    labels: Vec<u8>,
}

impl Service {
    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn new(name: Option<&str>, attributes: &[(Cow<'_, str>, Cow<'_, str>)]) -> Service {
        let mut standard = StandardLabels::default();
        for (key, value) in attributes {
            standard.set(key.as_bytes(), Cow::Borrowed(&**value));
        }
        let mut labels = Vec::new();
        if standard.pairs().next().is_some() {
            put_object(&mut labels, standard.pairs());
        }
        // The name is written for each span, so it is truncated. It keeps one character more than an app may have, so that it is still
        // rejected.
        Service { name: name.unwrap_or(UNKNOWN_SERVICE).chars().take(APP_ID_BYTES_MAX + 1).collect(), labels }
    }
}

/// A span that is a request.
pub struct Span<'a> {
    pub service: &'a Service,
    pub name: Cow<'a, str>,
    pub kind: Kind,
    /// The IDs of the trace, the span and its parent; empty if unknown.
    pub ids: [&'a str; 3],
    /// See [`crate::spans::is_parent_remote`].
    pub is_parent_remote: Option<bool>,
    /// In the unit of the format, like `duration`.
    pub start: Option<i128>,
    pub duration: Option<i128>,
    pub has_error_status: bool,
    pub has_exception: bool,
    /// What the span's status or its events say about a failure.
    pub failure: String,
    /// The `failure` of the span's nearest descendant, if that is known.
    pub failure_of_descendant: &'a str,
    /// What its `tracestate` implies, if it is sampled.
    pub sampled: Option<Sampled>,
    pub attributes: Pairs<'a>,
}

impl Span<'_> {
    /// Returns the error message. Zipkin and Jaeger have the message in a tag.
    fn message(&self) -> &str {
        let tag = |name| self.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| &**value);
        if self.failure.is_empty() {
            ["otel.status_description", "error.message", "error"].into_iter().find_map(tag).unwrap_or_default()
        } else {
            &self.failure
        }
    }

    /// Returns why a span without a parent is not a request. Most such spans do count, because they are the requests of a load generator.
    fn left_out_as_root(&self, attributes: &Attributes<'_>) -> Option<LeftOut> {
        let names_system = |key: &str| matches!(Key::of(key.as_bytes()), Some(Key::Database | Key::Broker));
        match self.kind {
            Kind::Other if self.attributes.iter().any(|(key, _)| names_system(key)) => Some(LeftOut::BackgroundCall),
            Kind::Other if is_setup(&self.name, attributes) => Some(LeftOut::SetupSpan),
            _ => None,
        }
    }

    fn read_attributes(&self) -> Attributes<'_> {
        let mut attributes = Attributes::default();
        for (key, value) in &self.attributes {
            attributes.set_text(key, value);
        }
        if self.has_error_status {
            attributes.set_failed();
        }
        if self.has_exception {
            set_exception(&mut attributes);
        }
        if !self.ids[2].is_empty() {
            attributes.set_parent(self.is_parent_remote);
        }
        attributes
    }

    /// Adds its line to the queue.
    pub fn write(&self, names: Names, queue: &mut Queue, out: &mut Vec<u8>) {
        if out.len() > HELD_BYTES_MAX {
            return;
        }
        let attributes = self.read_attributes();
        let request = attributes.request(&self.name);
        let route_kind = request.route_kind;
        let number = |number: Option<i128>| number.map_or(String::new(), |number| number.to_string());
        let [route, method, status, error, labels, trace_id, message] = OPTIONAL_FIELDS.map(|(_, name)| name);
        let route_name = request.route.concat();
        let template = (route_kind == RouteKind::Template).then_some((TEMPLATE_FIELD, "true"));
        // An earlier release may have written a shorter route, and also a shorter method, status and error. Such fields go into the part of
        // the line that does not count towards its length.
        let is_new = attributes.has_new_request(&self.name);
        let is_route_counted = !is_new && !attributes.has_new_route();
        let routes = [(route, route_name.as_str())].into_iter().chain(template);
        let own: [(&str, &str); 7] = [
            (names.app, &self.service.name),
            (names.name, &self.name),
            (names.time, &number(self.start)),
            (names.value, &number(self.duration)),
            (method, request.method),
            (status, &number(request.status.map(i128::from))),
            (error, if request.has_failed { "true" } else { "false" }),
        ];
        let weight = self.sampled.map(|sampled| sampled.weight.get().to_string());
        let weight = weight.as_deref().map(|weight| (WEIGHT_FIELD, weight));
        let is_poll = is_queue_poll(self.kind, &self.name, &attributes);
        let poll = is_poll.then(|| (field_of(LeftOut::QueuePoll), "true"));
        let others = self.attributes.iter().map(|(key, value)| (&**key, &**value));
        let others = others.filter(|(key, _)| {
            ![route, TEMPLATE_FIELD, WEIGHT_FIELD, OWN_WEIGHT_FIELD, labels].contains(key)
                && own.iter().all(|(name, _)| name != key)
                && LEFT_OUT_FIELDS.iter().all(|(name, _)| name != key)
        });
        let mut line = Vec::with_capacity(512);
        let (counted, corrected) = own.split_at(if is_new { 4 } else { own.len() });
        let counted = counted.iter().copied().chain(routes.clone().filter(|_| is_route_counted));
        put_object(&mut line, counted.chain(weight).chain(poll).chain(others));
        if !self.service.labels.is_empty() {
            line.pop();
            line.push(b',');
            put_json_string(&mut line, labels);
            line.push(b':');
            line.extend_from_slice(&self.service.labels);
            line.push(b'}');
        }
        // The length of the line up to here decides where an import is cut into requests, so it must not grow in a later release.
        line.pop();
        let error_message = attributes.error_message(self.message(), || self.failure_of_descendant);
        let id = &self.ids[0][..self.ids[0].ceil_char_boundary(TRACE_ID_BYTES_MAX)];
        let error_message = bounded_message(&error_message);
        let start = self.start.unwrap_or_default();
        let times = [start, start.saturating_add(self.duration.unwrap_or_default())].map(|time| time as u64);
        let ids = self.ids.map(str::as_bytes);
        let is_repeated = copy_key(&self.service.name, ids, &line).is_some_and(|key| queue.is_repeated(key));
        let left_out = not_work(self.kind, &self.name, &attributes)
            .or_else(|| self.left_out_as_root(&attributes))
            .or(is_repeated.then_some(LeftOut::RepeatedSpan));
        let mark = left_out.filter(|_| !is_poll).map(|reason| (field_of(reason), "true"));
        let uncounted = [(trace_id, id), (message, &*error_message)].into_iter().chain(mark);
        for (name, value) in uncounted.chain(corrected.iter().copied()).chain(routes.filter(|_| !is_route_counted)) {
            line.extend_from_slice(b"\t,");
            put_json_string(&mut line, name);
            line.push(b':');
            put_json_string(&mut line, value);
        }
        line.extend_from_slice(b"\t}");
        let nesting = Nesting::new(self.kind, &self.service.name, ids, &self.name, &attributes, times);
        if let Some(root) = self.sampled.filter(|_| self.ids[2].is_empty()) {
            queue.note_root(root.limit);
        }
        queue.push(Line { text: line, nesting: nesting.filter(|_| !is_repeated), sampled: self.sampled }, out);
    }
}

/// Appends an object of strings.
pub fn put_object<'a>(out: &mut Vec<u8>, fields: impl IntoIterator<Item = (&'a str, &'a str)>) {
    out.push(b'{');
    for (number, (name, value)) in fields.into_iter().enumerate() {
        if number > 0 {
            out.push(b',');
        }
        put_json_string(out, name);
        out.push(b':');
        put_json_string(out, value);
    }
    out.push(b'}');
}

/// Returns the text of a value like [`scalar`], but also for a boolean.
pub fn text_of(value: &str) -> Cow<'_, str> {
    if matches!(value, "true" | "false") { Cow::Borrowed(value) } else { scalar(value) }
}
