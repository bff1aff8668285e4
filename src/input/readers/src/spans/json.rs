//! Walks OTLP's JSON, for both trace files and export requests. Values of any depth are skipped without recursion.
//!
//! Callers decide which spans are requests and how numbers are read, because files and requests have different rules for both.

use super::{Exception, Kind, is_error_status, is_operation, is_parent_remote};
use crate::json::{self, scalar};
use crate::json_members::{members, read_elements};
use std::borrow::Cow;
use xxhash_rust::xxh3::xxh3_64;

const SPAN_FIELDS: [&str; 13] = [
    "name",
    "kind",
    "traceState",
    "traceId",
    "spanId",
    "parentSpanId",
    "startTimeUnixNano",
    "endTimeUnixNano",
    "attributes",
    "status",
    "events",
    "links",
    "flags",
];

/// The fields of a span. Absent ones are empty.
#[derive(Debug, Default)]
pub struct OtlpSpan<'a> {
    /// The name of the operation.
    pub name: Cow<'a, str>,
    /// A name or a number.
    pub kind: Cow<'a, str>,
    /// The IDs of the trace, the span and its parent.
    pub ids: [Cow<'a, str>; 3],
    /// The W3C `tracestate`.
    pub trace_state: Cow<'a, str>,
    /// The JSON of the start and the end, in nanoseconds since 1970.
    pub times: [&'a str; 2],
    /// The list for [`for_each_attribute`].
    pub attributes: &'a str,
    /// The list of its links to other spans.
    pub links: &'a str,
    /// The hash of the instrumentation scope, which names the library that has made the span.
    pub scope: u64,
    flags: &'a str,
    status: &'a str,
    events: &'a str,
}

impl<'a> OtlpSpan<'a> {
    /// Returns the span's ID as a number, or 0 if the ID is invalid.
    pub fn number(&self) -> u64 {
        u64::from_str_radix(&self.ids[1], 16).unwrap_or(0)
    }

    /// Returns whether the span's own status is Error.
    pub fn has_error_status(&self) -> bool {
        is_error_status(&scalar(fields(self.status, ["code"])[0]))
    }

    /// See [`is_parent_remote`].
    pub fn is_parent_remote(&self) -> Option<bool> {
        is_parent_remote(scalar(self.flags).parse().ok()?)
    }

    /// Returns whether it is a failed operation that its service runs. `failure` is its [message](Self::failure).
    pub fn is_failed_operation(&self, failure: &str) -> bool {
        if (failure.is_empty() && !self.has_error_status()) || !Kind::is_own_work(self.kind_number()) {
            return false;
        }
        let mut is_found = is_operation(self.name.as_bytes());
        for_each_attribute(self.attributes, |key, _| is_found |= is_operation(key.as_bytes()));
        is_found
    }

    /// Returns the number of its kind in OTLP.
    pub fn kind_number(&self) -> u64 {
        Kind::number_of(&self.kind).unwrap_or_default()
    }

    /// Returns [`OtlpSpan::ids`] as bytes.
    pub fn id_bytes(&self) -> [&[u8]; 3] {
        self.ids.each_ref().map(|id| id.as_bytes())
    }

    /// Returns what its status and its first exception say; empty if they say nothing.
    pub fn failure(&self) -> String {
        let mut exception = None;
        for_each_object(self.events, ["name", "attributes"], |[name, attributes]| {
            exception = exception.or((name == "\"exception\"").then_some(attributes));
        });
        let [mut kind, mut message, mut stack_trace] = [""; 3];
        for_each_attribute(exception.unwrap_or_default(), |key, [text, ..]| match &*key {
            "exception.type" => kind = text,
            "exception.message" => message = text,
            "exception.stacktrace" => stack_trace = text,
            _ => {}
        });
        let [status, kind, message, stack_trace] =
            [fields(self.status, ["message"])[0], kind, message, stack_trace].map(scalar);
        Exception { kind: &kind, message: &message, stack_trace: &stack_trace }.describe(&status)
    }

    fn of_fields(fields: [&'a str; SPAN_FIELDS.len()], scope: u64) -> OtlpSpan<'a> {
        let [texts @ .., start, end, attributes, status, events, links, flags] = fields;
        let [name, kind, trace_state, ids @ ..] = texts.map(scalar);
        OtlpSpan { name, kind, ids, trace_state, times: [start, end], attributes, links, scope, flags, status, events }
    }
}

/// Calls `each` for every span in a list of scopes, with `None` for a span that is not an object.
pub fn for_each_span<'a>(scopes: &'a str, mut each: impl FnMut(Option<OtlpSpan<'a>>)) {
    for_each_object(scopes, ["scope", "spans"], |[scope, spans]| {
        let scope = xxh3_64(scope.as_bytes());
        for_each_element(spans, SPAN_FIELDS, |span| each(span.map(|fields| OtlpSpan::of_fields(fields, scope))));
    });
}

/// Calls `each` with the key of every attribute, and the JSON of its string, integer, boolean and double. Absent values are empty.
pub fn for_each_attribute<'a>(list: &'a str, mut each: impl FnMut(Cow<'a, str>, [&'a str; 4])) {
    for_each_object(list, ["key", "value"], |[key, value]| {
        each(scalar(key), fields(value, ["stringValue", "intValue", "boolValue", "doubleValue"]));
    });
}

/// Calls `each` with the [`fields`] of every element of an array, in one scan of its text.
pub fn for_each_object<'a, const N: usize>(array: &'a str, names: [&str; N], mut each: impl FnMut([&'a str; N])) {
    for_each_element(array, names, |found| each(found.unwrap_or([""; N])));
}

/// Like [`checked_fields`], but all fields are empty if the text is not a valid object.
pub fn fields<'a, const N: usize>(object: &'a str, names: [&str; N]) -> [&'a str; N] {
    checked_fields(object, names).unwrap_or([""; N])
}

/// Returns the JSON of each named field, which is empty if the field is absent, or `None` if the text is not a valid object. Names match
/// in any case and also in snake_case, as in the collector.
pub fn checked_fields<'a, const N: usize>(object: &'a str, names: [&str; N]) -> Option<[&'a str; N]> {
    leading_fields(object, &names).filter(|(_, end)| *end == object.len()).map(|(found, _)| found)
}

/// Calls `each` with the [`checked_fields`] of every element of an array.
fn for_each_element<'a, const N: usize>(array: &'a str, names: [&str; N], mut each: impl FnMut(Option<[&'a str; N]>)) {
    read_elements(array, |rest| {
        let (found, end) = leading_fields(rest, &names).unzip();
        let end = end.or_else(|| json::value(rest.as_bytes(), 0))?;
        each(found);
        Some(end)
    });
}

/// Returns the named fields of the object at the start of a text, and the position after it.
fn leading_fields<'a, const N: usize>(text: &'a str, names: &[&str; N]) -> Option<([&'a str; N], usize)> {
    let mut found = [""; N];
    let position = |name: &str| names.iter().position(|wanted| wanted.eq_ignore_ascii_case(name));
    let end = members(text, |name, value| {
        // No wanted name has an underscore, so the usual spelling needs no search for one.
        if let Some(index) = position(name).or_else(|| position(&name.contains('_').then(|| name.replace('_', ""))?)) {
            found[index] = value;
        }
    })?;
    Some((found, end))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json_members::elements;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn one_scan_finds_what_a_scan_of_each_element_finds(tokens in prop::collection::vec(prop::sample::select(vec![
            r#"{"key":1} ,"#, r#"{"K_ey":[{}], "x":"ä", "key":"]"},"#, r#" {},"#, r#"[{"key":2}],"#, "null,", "ä", "{", r#"{"key":3,"#, "]", " ",
        ]), 0..6)) {
            let array = format!("[{}{{}}]", tokens.concat());
            let (mut found, mut expected) = (Vec::new(), Vec::new());
            for_each_element(&array, ["key"], |fields| found.push(fields));
            elements(&array, &mut |element| expected.push(checked_fields(element, ["key"])));
            prop_assert_eq!(found, expected);
        }
    }
}
