//! Makes a line of each span in OTLP JSON that stands for a request: those of servers and consumers, and those without a parent.
//!
//! The other spans are parts of these, and would count a request several times.

use super::objects::{elements, entries, scalar};
use crate::stages::{HELD_BYTES_MAX, Stage, invalid, put_json_string};
use hourmark_model::domain::APP_ID_BYTES_MAX;
use std::io;

/// Whether a text begins like a document of traces.
pub fn is_traces(text: &[u8]) -> bool {
    let name = text.strip_prefix(b"{").unwrap_or_default().trim_ascii_start();
    name.starts_with(b"\"resourceSpans\"") || name.starts_with(b"\"resource_spans\"")
}

/// The stage. Its input has one document a line.
#[derive(Debug, Default)]
pub struct Spans {
    /// Bytes at the start of the input that are known to have no line end.
    searched: usize,
}

impl Stage for Spans {
    fn step(&mut self, input: &[u8], _: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let mut used = 0;
        for end in memchr::memchr_iter(b'\n', &input[self.searched..]).map(|end| self.searched + end + 1) {
            let (line, before) = (&input[used..end], out.len());
            if !std::str::from_utf8(line).is_ok_and(|line| document(line, out)) {
                // It is refused as the line that it is.
                out.truncate(before);
                out.extend_from_slice(line);
            }
            if out.len() > HELD_BYTES_MAX {
                return Err(invalid("an OTLP document has more than 64 MiB of spans; export smaller documents"));
            }
            used = end;
        }
        self.searched = input.len() - used;
        Ok(used)
    }
}

/// The JSON of the fields with these names, which may also be written with underscores.
fn fields<'a, const N: usize>(object: &'a str, names: [&str; N]) -> [&'a str; N] {
    let mut found = [""; N];
    entries(object, &mut |name, value| {
        let letters = || name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase());
        if let Some(place) = names.iter().position(|wanted| letters().eq(wanted.bytes())) {
            found[place] = value;
        }
    });
    found
}

fn document(line: &str, out: &mut Vec<u8>) -> bool {
    let [resources] = fields(line, ["resourcespans"]);
    elements(resources, &mut |resource| {
        let [resource, scopes] = fields(resource, ["resource", "scopespans"]);
        let mut service = "\"unknown_service\"";
        attributes(fields(resource, ["attributes"])[0], &mut |name, value| {
            if name == "service.name" {
                service = value;
            }
        });
        // It is written for each span. One more letter than an app may have is enough to have it refused.
        let service: String = scalar(service).chars().take(APP_ID_BYTES_MAX + 1).collect();
        elements(scopes, &mut |scope| elements(fields(scope, ["spans"])[0], &mut |span| put_span(span, &service, out)));
    });
    !resources.is_empty()
}

fn attributes<'a>(list: &'a str, each: &mut dyn FnMut(&str, &'a str)) {
    elements(list, &mut |attribute| {
        let [key, value] = fields(attribute, ["key", "value"]);
        if let Some(value) = fields(value, ["stringvalue", "intvalue"]).into_iter().find(|value| !value.is_empty()) {
            each(&scalar(key), value);
        }
    });
}

fn put_span(span: &str, service: &str, out: &mut Vec<u8>) {
    let [name, kind, parent, start, end, own] =
        fields(span, ["name", "kind", "parentspanid", "starttimeunixnano", "endtimeunixnano", "attributes"]);
    let is_served = matches!(&*scalar(kind), "2" | "5" | "SPAN_KIND_SERVER" | "SPAN_KIND_CONSUMER");
    if (!is_served && !scalar(parent).is_empty()) || out.len() > HELD_BYTES_MAX {
        return;
    }
    let nanoseconds = |time: &str| scalar(time).parse::<u64>().ok().filter(|time| *time > 0).map(i128::from);
    let (start, end) = (nanoseconds(start), nanoseconds(end));
    let number = |number: Option<i128>| number.map_or("null".to_owned(), |number| number.to_string());
    let duration = start.zip(end).map(|(start, end)| end - start);
    out.extend_from_slice(b"{\"service.name\":");
    put_json_string(out, service);
    out.extend_from_slice(b",\"name\":");
    put_json_string(out, &scalar(name));
    out.extend(format!(",\"startTimeUnixNano\":{},\"duration_ns\":{}", number(start), number(duration)).bytes());
    attributes(own, &mut |name, value| {
        if !["service.name", "name", "startTimeUnixNano", "duration_ns"].contains(&name) {
            out.push(b',');
            put_json_string(out, name);
            out.push(b':');
            put_json_string(out, &scalar(value));
        }
    });
    out.extend_from_slice(b"}\n");
}
