//! Reads JSON documents that have many requests: traces of OpenTelemetry, Zipkin and Jaeger, and browsers' HAR files.
//!
//! `JsonValues` cuts a document into records: resources, traces, spans or entries. The stage of this module makes one flat JSON line of
//! each request in a record, so memory depends on the largest record and not on the file.

mod har;
mod queue;
mod span;
mod traces;

use super::objects::{self, Objects};
use crate::columns::{Choice, Column, choose};
use crate::named_field::NamedField;
use crate::option_values::Unit;
use crate::optional::OptionalField;
use crate::options::{FieldFilter, Options};
use crate::outcome::Statuses;
use crate::stages::{HELD_BYTES_MAX, Stage, invalid};
use crate::{LeftOut, json};
use queue::{LEFT_OUT_FIELDS, Line, Queue};
use span::Names;
use std::io;

/// The bytes at the start of an input in which the fields of its format are looked for.
const START_BYTES: usize = 64 << 10;

/// A format of documents.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Document {
    /// Also within the responses of Tempo and of Jaeger's API v3.
    Otlp,
    Zipkin,
    /// A response of Jaeger's query API, with the traces under `data`.
    Jaeger,
    /// Jaeger's traces without a response around them.
    JaegerTraces,
    Har,
}

/// Returns the format of the document that begins with `start`, or `None` if it has none of these formats.
pub fn recognise(start: &[u8]) -> Option<Document> {
    if !matches!(start.first(), Some(b'{' | b'[')) {
        return None;
    }
    let paths = first_paths(&start[..start.len().min(START_BYTES)]);
    let has = |wanted: &str| paths.iter().any(|path| path == wanted);
    let has_any = |wanted: &[&str]| wanted.iter().any(|path| has(path));
    let is_otlp = |path: &String| {
        let path = path.strip_prefix("result.").or(path.strip_prefix("trace.")).unwrap_or(path);
        matches!(
            path,
            "resourceSpans" | "resource_spans" | "batches.scopeSpans" | "batches.instrumentationLibrarySpans"
        )
    };
    // A collector may write all its signals to one file.
    let is_mixed = has_any(&["resourceMetrics", "resourceLogs"]) || start.starts_with(b"{}");
    if paths.iter().any(is_otlp) || (is_mixed && memchr::memmem::find(start, b"{\"resourceSpans\"").is_some()) {
        Some(Document::Otlp)
    } else if has("data.spans.operationName") {
        Some(Document::Jaeger)
    } else if has("spans.operationName") && has("spans.spanID") {
        Some(Document::JaegerTraces)
    } else if has("traceId") && has("id") && has_any(&["localEndpoint", "remoteEndpoint"]) {
        Some(Document::Zipkin)
    } else if has("log.entries") || (has("log.version") && has("log.creator")) {
        Some(Document::Har)
    } else {
        None
    }
}

/// The paths of the fields in the first value of a text, which may be cut short. Arrays add nothing to a path.
fn first_paths(text: &[u8]) -> Vec<String> {
    const DEPTH_MAX: usize = 3;
    const NAME_BYTES_MAX: usize = 32;
    // The current name in each open object.
    let mut names: Vec<&[u8]> = Vec::new();
    let (mut paths, mut at) = (Vec::new(), 0);
    while let Some(byte) = text.get(at) {
        let mut end = at + 1;
        match byte {
            b'{' => names.push(b""),
            b'}' if names.len() <= 1 => break,
            b'}' => names.truncate(names.len() - 1),
            b'"' => {
                let Some(string_end) = json::value(text, at) else { break };
                end = string_end;
                let is_name = text[end..].trim_ascii_start().starts_with(b":");
                if is_name && let Some(name) = names.last_mut() {
                    *name = &text[at + 1..(end - 1).min(at + 1 + NAME_BYTES_MAX)];
                    if names.len() <= DEPTH_MAX {
                        paths.push(String::from_utf8_lossy(&names.join(&b'.')).into_owned());
                    }
                }
            }
            _ => {}
        }
        at = end;
    }
    paths
}

impl Document {
    /// Returns the name of the format for users.
    pub fn name(self) -> &'static str {
        match self {
            Document::Otlp => "OTLP spans",
            Document::Zipkin => "Zipkin spans",
            Document::Jaeger | Document::JaegerTraces => "Jaeger spans",
            Document::Har => "HAR",
        }
    }

    /// Returns whether the format's records are in arrays within top-level objects.
    pub fn opens_envelopes(self) -> bool {
        !matches!(self, Document::Zipkin | Document::JaegerTraces)
    }

    /// Returns the stage that writes one line for each request. The stage's input has one record per line.
    pub fn stage(self) -> Box<dyn Stage> {
        Box::new(Requests { document: self, searched: 0, queue: Queue::default() })
    }

    /// Chooses the fields of the stage's lines. `lines` are its first lines, and may be empty.
    pub fn fields<'a>(
        self,
        lines: impl Iterator<Item = &'a [u8]>,
        options: &Options,
    ) -> Result<(Objects, Choice), String> {
        let (Names { app, name, time, value }, unit) = self.names();
        let (optional, left_out) = match self {
            Document::Har => (&har::OPTIONAL_FIELDS[..], &[(har::WEBSOCKET_FIELD, LeftOut::WebSocket)][..]),
            _ => (&span::OPTIONAL_FIELDS[..], &LEFT_OUT_FIELDS[..]),
        };
        let mut options = options.clone();
        if options.fixed_app.is_none() {
            options.app.get_or_insert_with(|| app.to_owned());
        }
        options.time.get_or_insert_with(|| time.to_owned());
        if options.value.get_or_insert_with(|| value.to_owned()).eq_ignore_ascii_case(value) {
            options.unit.get_or_insert(unit);
        }
        let mut columns = objects::columns(lines).unwrap_or_default();
        // Without a request in the first lines, any name may be that of an attribute.
        let is_open = !columns.iter().any(|column| column.name == value);
        let given = [&options.app, &options.time, &options.value]
            .into_iter()
            .filter_map(Option::as_deref)
            .chain(options.named_fields().map(|(_, name)| name.as_str()))
            .chain(options.filter.as_ref().map(FieldFilter::field))
            .chain(options.labels.iter().map(|label| label.field.as_str()))
            .filter(|_| is_open);
        let mut column_of = |name: &str| {
            columns.iter().position(|column| column.name.eq_ignore_ascii_case(name)).unwrap_or_else(|| {
                columns.push(Column::new(name.to_owned(), String::new()));
                columns.len() - 1
            })
        };
        let defaults: Vec<_> = optional.iter().map(|(field, name)| (*field, column_of(name))).collect();
        for name in [app, name, time, value].into_iter().chain(given) {
            column_of(name);
        }
        let mut choice = choose(&columns, None, &options)?.defined_as(Statuses::Http);
        let is_given = |field: OptionalField| match field {
            OptionalField::Request => options[NamedField::Route].is_some(),
            OptionalField::GrpcStatus => options[NamedField::Status].is_some(),
            field => options.named_fields().any(|(named, _)| named.optional() == field),
        };
        choice.optional.retain(|(field, _)| is_given(*field));
        choice.optional.extend(defaults.into_iter().filter(|(field, _)| !is_given(*field)));
        choice.unseen.clear();
        choice.unseen.push((OptionalField::Sampled, span::WEIGHT_FIELD.to_owned()));
        choice.unseen.push((OptionalField::Weight, queue::OWN_WEIGHT_FIELD.to_owned()));
        if options[NamedField::Route].is_none() {
            choice.unseen.push((OptionalField::Template, span::TEMPLATE_FIELD.to_owned()));
        }
        let mut objects = Objects::new(&columns, &choice);
        objects.are_spans = !matches!(self, Document::Har);
        left_out.iter().for_each(|(field, kind)| objects.leave_out(field, *kind));
        Ok((objects, choice))
    }

    fn names(self) -> (Names, Unit) {
        match self {
            Document::Otlp => (traces::OTLP, Unit::Nanoseconds),
            Document::Zipkin => (traces::ZIPKIN, Unit::Microseconds),
            Document::Jaeger | Document::JaegerTraces => (traces::JAEGER, Unit::Microseconds),
            Document::Har => (har::NAMES, Unit::Milliseconds),
        }
    }
}

struct Requests {
    document: Document,
    /// Bytes at the start of the input that are known not to end a record.
    searched: usize,
    queue: Queue,
}

impl Requests {
    fn read(&mut self, record: &[u8], out: &mut Vec<u8>) {
        let queue = &mut self.queue;
        let is_read = std::str::from_utf8(record).is_ok_and(|record| match self.document {
            Document::Otlp => traces::otlp(record, queue, out),
            Document::Zipkin => traces::zipkin(record, queue, out),
            Document::Jaeger | Document::JaegerTraces => traces::jaeger(record, queue, out),
            Document::Har => har::entry(record, out),
        });
        if !is_read {
            // The record is passed on unchanged, so that it is rejected like any other invalid line.
            queue.push(Line { text: record.to_vec(), nesting: None, sampled: None }, out);
        }
    }
}

impl Stage for Requests {
    fn step(&mut self, input: &[u8], is_end: bool, out: &mut Vec<u8>) -> io::Result<usize> {
        let searched = self.searched;
        let mut used = usize::from(input.starts_with(b"\n"));
        for end in memchr::memchr_iter(b'\n', &input[searched..]).map(|end| searched + end) {
            if end > used {
                self.read(&input[used..end], out);
            }
            if out.len() > HELD_BYTES_MAX {
                return Err(invalid("a resource or trace has more than 64 MiB of spans; export smaller documents"));
            }
            used = end + 1;
        }
        if is_end {
            self.queue.flush(out);
        }
        if !self.queue.is_empty() {
            // The last line end stays unused, because a stage is told to give up only while it has left a whole line unused.
            used = used.saturating_sub(1);
        }
        self.searched = input.len() - used;
        Ok(used)
    }

    fn give_up(&mut self, lines: &[u8], out: &mut Vec<u8>) -> io::Result<usize> {
        self.queue.flush(out);
        self.searched = 0;
        Ok(lines.len())
    }
}
