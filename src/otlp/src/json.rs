//! Finds the spans in an `ExportTraceServiceRequest` in JSON, with the scanner of the trace file readers. That scanner skips values of
//! any depth without recursion.

use crate::protocol::Malformed;
use crate::resource::{Resource, ResourceBuilder, SelectedLabels};
use crate::rules::Rules;
use crate::span::{Detail, Span, Visitor, whole};
use hourmark_readers::LabelField;
use hourmark_readers::spans::{Attributes, Kind, elements, entries, is_error_status, scalar};
use std::borrow::Cow;

/// Calls `visit` for each span. Whether it fails does not depend on `detail`.
pub fn for_each_span(body: &[u8], rules: &Rules, detail: Detail, visit: &mut Visitor<'_>) -> Result<(), Malformed> {
    let text = str::from_utf8(body).map_err(|_| Malformed::Json)?;
    let [all] = fields(text, ["resourceSpans"]).ok_or(Malformed::Json)?;
    elements(all, &mut |resource_spans| {
        let [resource, scopes] = fields(resource_spans, ["resource", "scopeSpans"]).unwrap_or_default();
        let resource = read_resource(resource, rules);
        elements(scopes, &mut |scope_spans| {
            elements(field(scope_spans, "spans"), &mut |span| {
                visit_span(span, detail, &rules.labels, &resource, visit)
            });
        });
    });
    Ok(())
}

fn read_resource<'a>(object: &'a str, rules: &Rules) -> Resource<'a> {
    let mut builder = ResourceBuilder::new(rules);
    for_each_attribute(field(object, "attributes"), &mut |key, value| builder.set(key.as_bytes(), value.text()));
    builder.finish()
}

fn visit_span(object: &str, detail: Detail, labels: &[LabelField], resource: &Resource<'_>, visit: &mut Visitor<'_>) {
    let names = [
        "kind",
        "traceId",
        "spanId",
        "parentSpanId",
        "startTimeUnixNano",
        "endTimeUnixNano",
        "name",
        "traceState",
        "status",
        "attributes",
    ];
    let Some([texts @ .., status, attributes]) = fields(object, names) else { return visit(resource, None) };
    let [kind, trace_id, span_id, parent_id, start, end, name, trace_state] = texts.map(scalar);
    // The span borrows the texts that had escapes.
    let mut pairs = Vec::new();
    let mut span = Span {
        kind: Kind::from_name(&kind),
        trace_id: trace_id.as_bytes(),
        span_id: span_id.as_bytes(),
        parent_id: parent_id.as_bytes(),
        span_number: u64::from_str_radix(&span_id, 16).unwrap_or(0),
        start_ns: start.parse().unwrap_or(0),
        end_ns: end.parse().unwrap_or(0),
        name: &name,
        trace_state: &trace_state,
        attributes: Attributes::default(),
        labels: SelectedLabels::default(),
    };
    if detail == Detail::Requests && span.is_request() {
        for_each_attribute(attributes, &mut |key, value| {
            if SelectedLabels::needs(labels, key.as_bytes()) {
                span.labels.set(labels, key.as_bytes(), value.text());
            }
            if Attributes::may_read(key.as_bytes()) {
                pairs.push((key, value));
            }
        });
        if is_error_status(&scalar(field(status, "code"))) {
            span.attributes.set_failed();
        }
    }
    for (key, value) in &pairs {
        match value {
            Scalar::Text(text) => span.attributes.set_text(key, text),
            Scalar::Integer(number @ 0..) => span.attributes.set_number(key, number.cast_unsigned()),
            Scalar::Integer(_) => {}
        }
    }
    visit(resource, Some(&span));
}

enum Scalar<'a> {
    Text(Cow<'a, str>),
    Integer(i64),
}

impl<'a> Scalar<'a> {
    fn text(&self) -> Cow<'a, str> {
        match self {
            Scalar::Text(text) => text.clone(),
            Scalar::Integer(number) => Cow::Owned(number.to_string()),
        }
    }
}

/// Calls `each` for the attributes that are strings, booleans or integers.
fn for_each_attribute<'a>(list: &'a str, each: &mut dyn FnMut(Cow<'a, str>, Scalar<'a>)) {
    elements(list, &mut |attribute| {
        let [key, value] = fields(attribute, ["key", "value"]).unwrap_or_default();
        let value = match fields(value, ["stringValue", "boolValue", "intValue", "doubleValue"]).unwrap_or_default() {
            [text, ..] if text.starts_with('"') => Some(Scalar::Text(scalar(text))),
            [_, boolean @ ("true" | "false"), ..] => Some(Scalar::Text(Cow::Borrowed(boolean))),
            [_, _, integer, double] => {
                let integer = scalar(integer).parse::<i64>().ok();
                integer.or_else(|| whole(scalar(double).parse().ok()?)).map(Scalar::Integer)
            }
        };
        if let Some(value) = value {
            each(scalar(key), value);
        }
    });
}

fn field<'a>(object: &'a str, name: &str) -> &'a str {
    fields(object, [name]).map_or("", |[value]| value)
}

/// Returns the JSON of each named field, which is empty if the field is absent, or `None` if the text is not a valid object. Names in
/// snake_case match too, as in the collector.
fn fields<'a, const N: usize>(object: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    let mut found = [""; N];
    let is_object = entries(object, &mut |name, value| {
        let name = if name.contains('_') { Cow::Owned(name.replace('_', "")) } else { Cow::Borrowed(name) };
        if let Some(index) = names.iter().position(|wanted| wanted.eq_ignore_ascii_case(&name)) {
            found[index] = value;
        }
    });
    is_object.then_some(found)
}
