//! Finds the spans in a binary `ExportTraceServiceRequest`. Texts are borrowed from the body, and all other fields are skipped.
//!
//! The field numbers are those of `trace.proto`, `resource.proto` and `common.proto` in opentelemetry-proto 1.x. A field with an unexpected
//! wire type counts as unknown.

use crate::protocol::{Encoding, Malformed};
use crate::resource::{Resource, ResourceBuilder, SelectedLabels};
use crate::rules::Rules;
use crate::span::{Detail, PRODUCER, Span, Visitor, link_of, whole};
use crate::wire::{Fields, Value};
use hourmark_readers::LabelField;
use hourmark_readers::spans::{Attributes, Exception, Kind, is_graphql, is_parent_remote};
use std::borrow::Cow;

const REQUEST_RESOURCE_SPANS: u64 = 1;
const RESOURCE_SPANS_RESOURCE: u64 = 1;
const RESOURCE_SPANS_SCOPE_SPANS: u64 = 2;
const RESOURCE_ATTRIBUTES: u64 = 1;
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

/// Calls `visit` for each span. Whether it fails does not depend on `detail`.
pub fn for_each_span(body: &[u8], rules: &Rules, detail: Detail, visit: &mut Visitor<'_>) -> Result<(), Malformed> {
    let mut request = Fields(body);
    while let Some(resource_spans) = request.find(REQUEST_RESOURCE_SPANS)? {
        // The spans of an unreadable resource are rejected for their empty app.
        let resource = read_resource(resource_spans, rules, detail).unwrap_or_default();
        let mut scopes = Fields(resource_spans);
        while let Some(scope_spans) = scopes.find(RESOURCE_SPANS_SCOPE_SPANS)? {
            let mut spans = Fields(scope_spans);
            while let Some(message) = spans.find(SCOPE_SPANS_SPANS)? {
                visit(&resource, span(message, detail, &rules.labels).as_ref().ok());
            }
        }
    }
    Ok(())
}

/// Returns the app of the first resource.
pub fn first_app(body: &[u8], rules: &Rules) -> Option<String> {
    Some(read_resource(Fields(body).find(REQUEST_RESOURCE_SPANS).ok()??, rules, Detail::Ids).ok()?.app)
}

/// Calls `visit` for each readable resource of an `ExportMetricsServiceRequest`, which has the same outer fields.
pub fn for_each_metrics_resource(body: &[u8], rules: &Rules, visit: &mut dyn FnMut(&Resource<'_>)) {
    let mut request = Fields(body);
    while let Ok(Some(resource_metrics)) = request.find(REQUEST_RESOURCE_SPANS) {
        read_resource(resource_metrics, rules, Detail::Requests).iter().for_each(&mut *visit);
    }
}

fn read_resource<'a>(resource_spans: &'a [u8], rules: &Rules, detail: Detail) -> Result<Resource<'a>, Malformed> {
    let mut builder = ResourceBuilder::new(rules);
    let mut resources = Fields(resource_spans);
    while let Some(resource) = resources.find(RESOURCE_SPANS_RESOURCE)? {
        let mut attributes = Fields(resource);
        while let Some(attribute) = attributes.find(RESOURCE_ATTRIBUTES)? {
            let (key, value) = key_and_value(attribute)?;
            let found = if builder.names_app(key) {
                text_of(value)?
            } else if detail != Detail::Ids && builder.is_label(key) {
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

fn span<'a>(message: &'a [u8], detail: Detail, labels: &[LabelField]) -> Result<Span<'a>, Malformed> {
    let mut span = Span {
        kind: Kind::Other,
        trace_id: &[],
        span_id: &[],
        parent_id: &[],
        span_number: 0,
        start_ns: 0,
        end_ns: 0,
        name: "",
        trace_state: "",
        attributes: Attributes::default(),
        labels: SelectedLabels::default(),
        failure: String::new(),
        is_failed_operation: false,
        is_producer: false,
        is_parent_remote: None,
        lowest_link: None,
        peer: None,
    };
    let mut may_explain = false;
    let mut kind = 0;
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        match field {
            (SPAN_TRACE_ID, Value::Bytes(id)) => span.trace_id = id,
            (SPAN_ID, Value::Bytes(id)) => span.span_id = id,
            (SPAN_PARENT_ID, Value::Bytes(id)) => span.parent_id = id,
            (SPAN_KIND, Value::Varint(number)) => kind = number,
            // A status that has only its code takes two bytes.
            (SPAN_STATUS, Value::Bytes([_, code])) => may_explain |= u64::from(*code) == STATUS_CODE_ERROR,
            (SPAN_EVENTS | SPAN_STATUS, Value::Bytes([_, _, _, ..])) => may_explain = true,
            _ => {}
        }
    }
    span.kind = Kind::from_number(kind);
    if may_explain {
        // A malformed event rejects no span.
        span.failure = read_failure(message).unwrap_or_default();
        span.is_failed_operation = Kind::is_own_work(kind) && is_failed_operation(message, &span.failure) == Ok(true);
    }
    span.is_producer = kind == PRODUCER;
    if detail != Detail::Ids && span.is_request() {
        read_request(message, &mut span)?;
        if !labels.is_empty() {
            span.labels = read_labels(message, labels)?;
        }
    } else if detail.has_peer(kind) {
        span.peer = Some(Box::default());
        // Only requests are reported as rejected.
        if read_request(message, &mut span).is_err() {
            span.peer = None;
        }
    }
    Ok(span)
}

/// A text that is not UTF-8 is left out: the request has happened all the same.
fn read_request<'a>(message: &'a [u8], span: &mut Span<'a>) -> Result<(), Malformed> {
    span.span_number = <[u8; 8]>::try_from(span.span_id).map_or(0, u64::from_be_bytes);
    let mut flags = 0;
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        match field {
            (SPAN_ATTRIBUTES, Value::Bytes(attribute)) => read_attribute(attribute, span)?,
            (SPAN_TRACE_STATE, Value::Bytes(text)) => span.trace_state = str::from_utf8(text).unwrap_or_default(),
            (SPAN_NAME, Value::Bytes(text)) => span.name = str::from_utf8(text).unwrap_or_default(),
            (SPAN_START, Value::Fixed64(time)) => span.start_ns = time,
            (SPAN_END, Value::Fixed64(time)) => span.end_ns = time,
            (SPAN_STATUS, Value::Bytes(status)) if is_error(status)? => span.attributes.set_failed(),
            // A malformed link rejects no span.
            (SPAN_LINKS, Value::Bytes(link)) => span.add_link(read_link(link)),
            (SPAN_FLAGS, Value::Fixed32(bits)) => flags = bits,
            _ => {}
        }
    }
    span.set_parent_remote(is_parent_remote(flags));
    Ok(())
}

fn read_link(link: &[u8]) -> Option<u64> {
    link_of(Fields(link).find(LINK_TRACE_ID).ok()??, Fields(link).find(LINK_SPAN_ID).ok()??, Encoding::Protobuf)
}

/// A separate pass, so that spans cost no more unless labels are selected. It fails only where [`read_request`] does.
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

/// Returns whether an internal or server span is a failed part of a GraphQL operation. `failure` is its message.
#[cold]
fn is_failed_operation(span: &[u8], failure: &str) -> Result<bool, Malformed> {
    let mut has_failed = !failure.is_empty();
    let mut is_operation = false;
    let mut fields = Fields(span);
    while let Some(field) = fields.read()? {
        match field {
            (SPAN_STATUS, Value::Bytes(status)) => has_failed |= is_error(status)?,
            (SPAN_NAME, Value::Bytes(name)) => is_operation |= is_graphql(name),
            (SPAN_ATTRIBUTES, Value::Bytes(attribute)) => is_operation |= is_graphql(key_and_value(attribute)?.0),
            _ => {}
        }
    }
    Ok(has_failed && is_operation)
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
fn read_attribute<'a>(attribute: &'a [u8], span: &mut Span<'a>) -> Result<(), Malformed> {
    let (key, value) = key_and_value(attribute)?;
    if !span.may_read(key) {
        return Ok(());
    }
    let key = str::from_utf8(key).unwrap_or_default();
    match scalar(value)? {
        Scalar::Text(text) => span.set_text(key, str::from_utf8(text).unwrap_or_default()),
        Scalar::Integer(number @ 0..) => span.set_number(key, number.cast_unsigned()),
        Scalar::Integer(_) | Scalar::Other => {}
    }
    Ok(())
}

#[inline]
fn key_and_value(attribute: &[u8]) -> Result<(&[u8], &[u8]), Malformed> {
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

fn text_of(value: &[u8]) -> Result<Option<Cow<'_, str>>, Malformed> {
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

#[inline]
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
