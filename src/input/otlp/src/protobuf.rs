//! Finds the spans in a binary `ExportTraceServiceRequest`. Texts are borrowed from the body, and all other fields are skipped.
//!
//! The field numbers are those of `trace.proto`, `resource.proto` and `common.proto` in opentelemetry-proto 1.x. A field with an unexpected
//! wire type counts as unknown.

use crate::callee::{Callee, CalleeBuilder};
use crate::memo::Memo;
use crate::protocol::{Encoding, Malformed};
use crate::resource::{Resource, ResourceBuilder, SelectedLabels};
use crate::rules::Rules;
use crate::span::{Detail, INTERNAL, PRODUCER, Span, Visitor, link_of, whole};
use crate::wire::{BYTES, FIXED_32, FIXED_64, Fields, VARINT, Value, tag};
use hourmark_readers::LabelField;
use hourmark_readers::spans::{AttributeSink, Attributes, Exception, Key, Kind, is_operation, is_parent_remote};
use std::borrow::Cow;
use std::rc::Rc;
use xxhash_rust::xxh3::xxh3_64;

const REQUEST_RESOURCE_SPANS: u64 = 1;
const RESOURCE_SPANS_RESOURCE: u64 = 1;
const RESOURCE_SPANS_SCOPE_SPANS: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
const SCOPE_SPANS_SCOPE: u64 = 1;
const SCOPE_SPANS_SPANS: u64 = 2;

const SPAN_TRACE_ID: u64 = 1;
const SPAN_ID: u64 = 2;
const SPAN_TRACE_STATE: u64 = 3;
const SPAN_PARENT_ID: u64 = 4;
const SPAN_NAME: u64 = 5;
const SPAN_KIND: u64 = 6;
const SPAN_START: u64 = 7;
const SPAN_END: u64 = 8;
const SPAN_ATTRIBUTES: u64 = 9;
const SPAN_EVENTS: u64 = 11;
const SPAN_LINKS: u64 = 13;
const SPAN_STATUS: u64 = 15;
const SPAN_FLAGS: u64 = 16;
const LINK_TRACE_ID: u64 = 1;
const LINK_SPAN_ID: u64 = 2;
const EVENT_NAME: u64 = 2;
const EVENT_ATTRIBUTES: u64 = 3;
const STATUS_MESSAGE: u64 = 2;
const STATUS_CODE: u64 = 3;
const STATUS_CODE_ERROR: u64 = 2;

const ATTRIBUTE_KEY: u64 = 1;
const ATTRIBUTE_VALUE: u64 = 2;
const VALUE_STRING: u64 = 1;
const VALUE_BOOLEAN: u64 = 2;
const VALUE_INTEGER: u64 = 3;
const VALUE_DOUBLE: u64 = 4;

/// Decodes the spans of one pass.
struct Decoder<'r, 'a> {
    rules: &'r Rules,
    detail: Detail,
    requests: Memo<'a, Attributes<'a>>,
    callees: Memo<'a, Rc<Callee>>,
}

/// Where the fields of a span are. Most are decoded only if it is a request or a call.
#[derive(Default)]
struct Undecoded<'a> {
    trace_id: &'a [u8],
    span_id: &'a [u8],
    parent_id: &'a [u8],
    start_ns: u64,
    end_ns: u64,
    kind: u64,
    name: &'a [u8],
    trace_state: &'a [u8],
    /// The fields from the first attribute to the last one.
    attributes: &'a [u8],
    status: &'a [u8],
    flags: u32,
    has_events: bool,
    has_links: bool,
}

/// Calls `visit` for each span. Whether it fails does not depend on `detail`.
pub fn for_each_span(body: &[u8], rules: &Rules, detail: Detail, visit: &mut Visitor<'_>) -> Result<(), Malformed> {
    let mut decoder = Decoder { rules, detail, requests: Memo::default(), callees: Memo::default() };
    let mut request = Fields(body);
    while let Some(resource_spans) = request.find(REQUEST_RESOURCE_SPANS)? {
        // The spans of an unreadable resource are rejected for their empty app.
        let resource = read_resource(resource_spans, rules, detail).unwrap_or_default();
        let mut scopes = Fields(resource_spans);
        while let Some(scope_spans) = scopes.find(RESOURCE_SPANS_SCOPE_SPANS)? {
            // A malformed field is reported below, with every detail.
            let scope = (detail == Detail::Calls).then(|| Fields(scope_spans).find(SCOPE_SPANS_SCOPE).ok()?);
            let scope = scope.flatten().map_or(0, xxh3_64);
            let mut spans = Fields(scope_spans);
            while let Some(message) = spans.find(SCOPE_SPANS_SPANS)? {
                let mut found = Undecoded::default();
                let is_readable = found.read(message).is_ok();
                if detail == Detail::Outline && Kind::from_number(found.kind) == Kind::Other && !found.may_have_failed()
                {
                    continue;
                }
                // A span is large, so it is filled in place.
                let mut span = Span::empty();
                span.scope = scope;
                let is_valid = is_readable && decoder.read(message, &found, &mut span).is_ok();
                visit(&resource, is_valid.then_some(&span));
            }
        }
    }
    Ok(())
}

/// Returns the app of the first resource.
pub fn first_app(body: &[u8], rules: &Rules) -> Option<String> {
    Some(read_resource(Fields(body).find(REQUEST_RESOURCE_SPANS).ok()??, rules, Detail::Ids).ok()?.app)
}

/// Reads the resource of a `ResourceSpans`, or of a `ResourceMetrics`, which has it in the same field.
pub fn read_resource<'a>(resource_spans: &'a [u8], rules: &Rules, detail: Detail) -> Result<Resource<'a>, Malformed> {
    let mut builder = ResourceBuilder::new(rules);
    let mut resources = Fields(resource_spans);
    while let Some(resource) = resources.find(RESOURCE_SPANS_RESOURCE)? {
        let mut attributes = Fields(resource);
        while let Some(attribute) = attributes.find(RESOURCE_ATTRIBUTES)? {
            let (key, value) = key_and_value(attribute)?;
            let found = if builder.names_app(key) {
                text_of(value)?
            } else if detail >= Detail::Requests && builder.is_label(key) {
                // A malformed label rejects no span.
                text_of(value).unwrap_or_default()
            } else {
                None
            };
            if let Some(text) = found {
                builder.set(key, text);
            }
        }
    }
    Ok(builder.finish())
}

impl<'a> Decoder<'_, 'a> {
    #[inline(always)]
    fn read(&mut self, message: &'a [u8], rest: &Undecoded<'a>, span: &mut Span<'a>) -> Result<(), Malformed> {
        [span.trace_id, span.span_id, span.parent_id] = [rest.trace_id, rest.span_id, rest.parent_id];
        [span.start_ns, span.end_ns] = [rest.start_ns, rest.end_ns];
        span.kind = Kind::from_number(rest.kind);
        span.is_producer = rest.kind == PRODUCER;
        span.is_internal = rest.kind == INTERNAL;
        span.is_own_work = Kind::is_own_work(rest.kind);
        if !rest.trace_state.is_empty() {
            span.trace_state = str::from_utf8(rest.trace_state).unwrap_or_default();
        }
        if rest.may_have_failed() {
            // A malformed event rejects no span.
            span.failure = read_failure(message).unwrap_or_default();
            span.is_failed_operation = span.is_own_work && is_failed_operation(message, &span.failure) == Ok(true);
        }
        if self.detail >= Detail::Requests && span.may_be_request() {
            span.attributes =
                self.requests.get((&[], rest.attributes, 0), || read_attributes(rest.attributes))?.clone();
            span.name = rest.name();
            rest.decode(message, span)?;
            if !self.rules.labels.is_empty() {
                span.labels = read_labels(rest.attributes, &self.rules.labels)?;
            }
        } else if self.detail.has_callee(rest.kind, rest.attributes) && rest.decode(message, span).is_ok() {
            let read = || {
                let builder: CalleeBuilder<'_> = read_attributes(rest.attributes)?;
                Ok::<_, Malformed>(Rc::new(builder.finish(rest.name(), span.is_producer, self.rules)))
            };
            // Only requests are reported as rejected.
            span.callee = self.callees.get((rest.name, rest.attributes, rest.kind), read).ok().cloned();
        }
        Ok(())
    }
}

impl<'a> Undecoded<'a> {
    /// Finds the fields of a span. Inlined into the loop over the spans, it would run out of registers.
    #[inline(never)]
    fn read(&mut self, message: &'a [u8]) -> Result<(), Malformed> {
        // Matching whole tags takes one jump for each field, instead of one for its type and one for its number.
        const ATTRIBUTE: u64 = tag(SPAN_ATTRIBUTES, BYTES);
        const TRACE_ID: u64 = tag(SPAN_TRACE_ID, BYTES);
        const ID: u64 = tag(SPAN_ID, BYTES);
        const PARENT_ID: u64 = tag(SPAN_PARENT_ID, BYTES);
        const START: u64 = tag(SPAN_START, FIXED_64);
        const END: u64 = tag(SPAN_END, FIXED_64);
        const KIND: u64 = tag(SPAN_KIND, VARINT);
        const NAME: u64 = tag(SPAN_NAME, BYTES);
        const TRACE_STATE: u64 = tag(SPAN_TRACE_STATE, BYTES);
        const STATUS: u64 = tag(SPAN_STATUS, BYTES);
        const FLAGS: u64 = tag(SPAN_FLAGS, FIXED_32);
        const EVENT: u64 = tag(SPAN_EVENTS, BYTES);
        const LINK: u64 = tag(SPAN_LINKS, BYTES);

        // How many bytes of the message are left at the first attribute, and after the last one.
        let [mut left_before, mut left_after] = [0, 0];
        let mut fields = Fields(message);
        // Encoders write the fields in the order of their numbers, and expecting the next one is faster than the loop.
        self.trace_id = fields.next_if::<16>(TRACE_ID);
        self.span_id = fields.next_if::<8>(ID);
        self.parent_id = fields.next_if::<8>(PARENT_ID);
        while let left @ 1.. = fields.0.len() {
            match fields.varint()? {
                ATTRIBUTE => {
                    fields.bytes()?;
                    while let Some(rest) = fields.0.strip_prefix(&[ATTRIBUTE as u8]) {
                        fields.0 = rest;
                        fields.bytes()?;
                    }
                    [left_before, left_after] = [left_before.max(left), fields.0.len()];
                }
                TRACE_ID => self.trace_id = fields.bytes()?,
                ID => self.span_id = fields.bytes()?,
                PARENT_ID => self.parent_id = fields.bytes()?,
                START => self.start_ns = u64::from_le_bytes(fields.fixed()?),
                END => self.end_ns = u64::from_le_bytes(fields.fixed()?),
                KIND => self.kind = fields.varint()?,
                NAME => self.name = fields.bytes()?,
                TRACE_STATE => self.trace_state = fields.bytes()?,
                STATUS if self.status.is_empty() => self.status = fields.bytes()?,
                STATUS => self.status = worse_status(self.status, fields.bytes()?),
                FLAGS => self.flags = u32::from_le_bytes(fields.fixed()?),
                EVENT => self.has_events |= !fields.bytes()?.is_empty(),
                LINK => self.has_links |= !fields.bytes()?.is_empty(),
                other => _ = fields.value(other)?,
            }
        }
        self.attributes = &message[message.len() - left_before..message.len() - left_after];
        Ok(())
    }

    fn may_have_failed(&self) -> bool {
        // A status that has only its code takes two bytes.
        self.has_events
            || self.status.len() > 2
            || self.status.get(1).is_some_and(|code| u64::from(*code) == STATUS_CODE_ERROR)
    }

    /// A text that is not UTF-8 is left out, because the request has happened all the same.
    fn name(&self) -> &'a str {
        str::from_utf8(self.name).unwrap_or_default()
    }

    /// Sets what both requests and calls need.
    #[inline(always)]
    fn decode(&self, message: &[u8], span: &mut Span<'a>) -> Result<(), Malformed> {
        span.span_number = <[u8; 8]>::try_from(span.span_id).map_or(0, u64::from_be_bytes);
        if !self.status.is_empty() && is_error(self.status)? {
            span.attributes.set_failed();
        }
        let mut links = Fields(if self.has_links { message } else { &[] });
        while let Some(link) = links.find(SPAN_LINKS)? {
            // A malformed link rejects no span.
            span.add_link(read_link(link));
        }
        span.finish(is_parent_remote(self.flags));
        Ok(())
    }
}

fn read_link(link: &[u8]) -> Option<u64> {
    link_of(Fields(link).find(LINK_TRACE_ID).ok()??, Fields(link).find(LINK_SPAN_ID).ok()??, Encoding::Protobuf)
}

/// A separate pass, so that spans cost no more unless labels are selected. It fails only where [`read_attributes`] does.
fn read_labels<'a>(message: &'a [u8], labels: &[LabelField]) -> Result<SelectedLabels<'a>, Malformed> {
    let mut selected = SelectedLabels::default();
    let mut fields = Fields(message);
    while let Some(attribute) = fields.find(SPAN_ATTRIBUTES)? {
        let (key, value) = key_and_value(attribute)?;
        if SelectedLabels::needs(labels, key)
            && let Ok(Some(text)) = text_of(value)
        {
            selected.set(labels, key, text);
        }
    }
    Ok(selected)
}

#[cold]
fn read_failure(span: &[u8]) -> Result<String, Malformed> {
    let status = Fields(Fields(span).find(SPAN_STATUS)?.unwrap_or_default()).find(STATUS_MESSAGE)?.unwrap_or_default();
    let mut events = Fields(span);
    let mut exception = Fields(&[]);
    while exception.0.is_empty()
        && let Some(event) = events.find(SPAN_EVENTS)?
    {
        if Fields(event).find(EVENT_NAME)? == Some(b"exception") {
            exception = Fields(event);
        }
    }
    let [mut kind, mut message, mut stack_trace] = [None, None, None];
    while let Some(attribute) = exception.find(EVENT_ATTRIBUTES)? {
        match key_and_value(attribute)? {
            (b"exception.type", value) => kind = text_of(value)?,
            (b"exception.message", value) => message = text_of(value)?,
            (b"exception.stacktrace", value) => stack_trace = text_of(value)?,
            _ => {}
        }
    }
    let [kind, message, stack_trace] = [kind, message, stack_trace].map(Option::unwrap_or_default);
    Ok(Exception { kind: &kind, message: &message, stack_trace: &stack_trace }
        .describe(&String::from_utf8_lossy(status)))
}

/// Returns whether an internal or server span is a failed operation. `failure` is its message.
#[cold]
fn is_failed_operation(span: &[u8], failure: &str) -> Result<bool, Malformed> {
    let mut has_failed = !failure.is_empty();
    let mut is_found = false;
    let mut fields = Fields(span);
    while let Some(field) = fields.read()? {
        match field {
            (SPAN_STATUS, Value::Bytes(status)) => has_failed |= is_error(status)?,
            (SPAN_NAME, Value::Bytes(name)) => is_found |= is_operation(name),
            (SPAN_ATTRIBUTES, Value::Bytes(attribute)) => is_found |= is_operation(key_and_value(attribute)?.0),
            _ => {}
        }
    }
    Ok(has_failed && is_found)
}

/// Protobuf allows a message to be split over several fields, so a later part must not hide the error of an earlier one.
#[cold]
fn worse_status<'a>(earlier: &'a [u8], later: &'a [u8]) -> &'a [u8] {
    if is_error(earlier) == Ok(false) { later } else { earlier }
}

fn is_error(status: &[u8]) -> Result<bool, Malformed> {
    let mut is_error = false;
    let mut fields = Fields(status);
    while let Some(field) = fields.read()? {
        is_error |= matches!(field, (STATUS_CODE, Value::Varint(STATUS_CODE_ERROR)));
    }
    Ok(is_error)
}

#[inline]
fn read_attributes<'a, S: AttributeSink<'a> + Default>(fields: &'a [u8]) -> Result<S, Malformed> {
    let mut sink = S::default();
    let mut fields = Fields(fields);
    while let Some(attribute) = fields.find(SPAN_ATTRIBUTES)? {
        let (key, value) = key_and_value(attribute)?;
        if let Some(key) = Key::of(key) {
            match scalar(value)? {
                Scalar::Text(text) => sink.text(key, str::from_utf8(text).unwrap_or_default()),
                Scalar::Integer(number @ 0..) => sink.number(key, number.cast_unsigned()),
                Scalar::Integer(_) | Scalar::Other => {}
            }
        }
    }
    Ok(sink)
}

#[inline(always)]
pub fn key_and_value(attribute: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
    let mut pair: (&[u8], &[u8]) = (&[], &[]);
    let mut fields = Fields(attribute);
    while let Some(field) = fields.read()? {
        match field {
            (ATTRIBUTE_KEY, Value::Bytes(key)) => pair.0 = key,
            (ATTRIBUTE_VALUE, Value::Bytes(value)) => pair.1 = value,
            _ => {}
        }
    }
    Ok(pair)
}

pub fn text_of(value: &[u8]) -> Result<Option<Cow<'_, str>>, Malformed> {
    Ok(match scalar(value)? {
        Scalar::Text(text) => Some(String::from_utf8_lossy(text)),
        Scalar::Integer(number) => Some(Cow::Owned(number.to_string())),
        Scalar::Other => None,
    })
}

/// An `AnyValue`. Arrays and maps are not entered, so their depth does not matter.
enum Scalar<'a> {
    Text(&'a [u8]),
    Integer(i64),
    Other,
}

#[inline(always)]
fn scalar(value: &[u8]) -> Result<Scalar<'_>, Malformed> {
    let mut scalar = Scalar::Other;
    let mut fields = Fields(value);
    while let Some(field) = fields.read()? {
        scalar = match field {
            (VALUE_STRING, Value::Bytes(text)) => Scalar::Text(text),
            (VALUE_BOOLEAN, Value::Varint(0)) => Scalar::Text(b"false"),
            (VALUE_BOOLEAN, Value::Varint(_)) => Scalar::Text(b"true"),
            (VALUE_INTEGER, Value::Varint(number)) => Scalar::Integer(number.cast_signed()),
            (VALUE_DOUBLE, Value::Fixed64(bits)) => whole(f64::from_bits(bits)).map_or(Scalar::Other, Scalar::Integer),
            _ => continue,
        };
    }
    Ok(scalar)
}
