//! Decodes the spans that [`hourmark_readers::spans::json`] finds in an `ExportTraceServiceRequest`.

use crate::callee::CalleeBuilder;
use crate::protocol::{Encoding, Malformed};
use crate::resource::{Resource, ResourceBuilder, SelectedLabels};
use crate::rules::Rules;
use crate::span::{Detail, INTERNAL, PRODUCER, Span, Visitor, link_of, whole};
use hourmark_readers::spans::json::{self, OtlpSpan, checked_fields, fields, for_each_object};
use hourmark_readers::spans::{AttributeSink, Key, Kind, scalar};
use std::borrow::Cow;
use std::rc::Rc;

/// Calls `visit` for each span. Whether it fails does not depend on `detail`.
pub fn for_each_span(body: &[u8], rules: &Rules, detail: Detail, visit: &mut Visitor<'_>) -> Result<(), Malformed> {
    let text = str::from_utf8(body).map_err(|_| Malformed::Json)?;
    let [all] = checked_fields(text, ["resourceSpans"]).ok_or(Malformed::Json)?;
    for_each_object(all, ["resource", "scopeSpans"], |[resource, scopes]| {
        let resource = read_resource(resource, rules);
        json::for_each_span(scopes, |span| match span {
            Some(span) => visit_span(&span, detail, rules, &resource, visit),
            None => visit(&resource, None),
        });
    });
    Ok(())
}

/// Returns the app of the first resource in the field `list`.
pub fn first_app(body: &[u8], list: &str, rules: &Rules) -> Option<String> {
    let mut app = None;
    for_each_object(fields(str::from_utf8(body).ok()?, [list])[0], ["resource"], |[resource]| {
        app.get_or_insert_with(|| read_resource(resource, rules).app);
    });
    app
}

pub fn read_resource<'a>(object: &'a str, rules: &Rules) -> Resource<'a> {
    let mut builder = ResourceBuilder::new(rules);
    for_each_attribute(fields(object, ["attributes"])[0], &mut |key, value| builder.set(key.as_bytes(), value.text()));
    builder.finish()
}

fn visit_span(found: &OtlpSpan<'_>, detail: Detail, rules: &Rules, resource: &Resource<'_>, visit: &mut Visitor<'_>) {
    let [trace_id, span_id, parent_id] = found.id_bytes();
    let [start_ns, end_ns] = found.times.map(|time| scalar(time).parse::<u64>().unwrap_or(0));
    // The span borrows the texts that had escapes.
    let mut pairs = Vec::new();
    let kind = found.kind_number();
    let failure = found.failure();
    let mut span = Span {
        kind: Kind::from_number(kind),
        trace_id,
        span_id,
        parent_id,
        span_number: found.number(),
        start_ns,
        end_ns,
        name: &found.name,
        trace_state: &found.trace_state,
        is_failed_operation: found.is_failed_operation(&failure),
        failure,
        is_producer: kind == PRODUCER,
        is_internal: kind == INTERNAL,
        is_own_work: Kind::is_own_work(kind),
        scope: found.scope,
        ..Span::empty()
    };
    let has_callee = !span.may_be_request() && detail.has_callee(kind, found.attributes.as_bytes());
    if (detail >= Detail::Requests && span.may_be_request()) || has_callee {
        for_each_attribute(found.attributes, &mut |key, value| {
            if SelectedLabels::needs(&rules.labels, key.as_bytes()) {
                span.labels.set(&rules.labels, key.as_bytes(), value.text());
            }
            pairs.extend(Key::of(key.as_bytes()).map(|key| (key, value)));
        });
        if has_callee {
            let builder: CalleeBuilder<'_> = read_attributes(&pairs);
            span.callee = Some(Rc::new(builder.finish(span.name, span.is_producer, rules)));
        } else {
            span.attributes = read_attributes(&pairs);
        }
        if found.has_error_status() {
            span.attributes.set_failed();
        }
        span.finish(found.is_parent_remote());
        for_each_object(found.links, ["traceId", "spanId"], |ids| {
            let [trace_id, span_id] = ids.map(scalar);
            span.add_link(link_of(trace_id.as_bytes(), span_id.as_bytes(), Encoding::Json));
        });
    }
    visit(resource, Some(&span));
}

fn read_attributes<'a, S: AttributeSink<'a> + Default>(pairs: &'a [(Key, Scalar<'_>)]) -> S {
    let mut sink = S::default();
    for (key, value) in pairs {
        match value {
            Scalar::Text(text) => sink.text(*key, text),
            Scalar::Integer(number @ 0..) => sink.number(*key, number.cast_unsigned()),
            Scalar::Integer(_) => {}
        }
    }
    sink
}

pub enum Scalar<'a> {
    Text(Cow<'a, str>),
    Integer(i64),
}

impl<'a> Scalar<'a> {
    pub fn text(&self) -> Cow<'a, str> {
        match self {
            Scalar::Text(text) => text.clone(),
            Scalar::Integer(number) => Cow::Owned(number.to_string()),
        }
    }
}

/// Calls `each` for the attributes that are strings, booleans or integers.
pub fn for_each_attribute<'a>(list: &'a str, each: &mut dyn FnMut(Cow<'a, str>, Scalar<'a>)) {
    json::for_each_attribute(list, |key, values| match values {
        [text, ..] if text.starts_with('"') => each(key, Scalar::Text(scalar(text))),
        [_, _, boolean @ ("true" | "false"), _] => each(key, Scalar::Text(Cow::Borrowed(boolean))),
        [_, integer, _, double] => {
            if let Some(number) = scalar(integer).parse::<i64>().ok().or_else(|| whole(scalar(double).parse().ok()?)) {
                each(key, Scalar::Integer(number));
            }
        }
    });
}
