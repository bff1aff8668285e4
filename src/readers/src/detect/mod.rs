//! Finds out from the head of an input what it is, and whether it can be read.

pub mod columns;
mod plan;
pub mod tools;
pub mod unsupported;

pub use plan::{Plan, Records};

use super::layout::{Encoded, Layout};
use super::left_out::LeftOut;
use super::mapped::{Shape, lines};
use super::mapping::Mapping;
use super::options::Options;
use crate::Reason;
use crate::cells::record::{VALUE, shown};
use crate::formats::documents::{self, Document};
use crate::formats::objects::Objects;
use crate::formats::table::{CSV_NAME, HEADER_LINES_MAX};
use crate::formats::wrappers::Wrapper;
use crate::formats::{gatling, jmeter_xml, logs, objects, table};
use crate::json_members::entries;
use crate::ndjson::{LINE_BYTES_MAX, exact_line};
use crate::outcome::Statuses;
use crate::stages::encoding::{CarriageReturns, Utf16, text};
use crate::stages::{HELD_BYTES_MAX, output_start};
use crate::syntax::BYTE_ORDER_MARK;
use columns::{AmbiguousColumns, Choice, choose, tool_of};
use hourmark_model::domain::TimeLimits;
use plan::Step;
use serde::de::IgnoredAny;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read};

/// Bytes at the start of an input that decide what it is.
pub const HEAD_BYTES: usize = 1 << 20;

/// The most that a step may make of the head. Text formats grow by less, and more lines would only cost time and memory.
const STAGED_HEAD_BYTES_MAX: usize = 4 * HEAD_BYTES;

/// Lines that are looked at for their form, and at most, if those do not have all fields.
const SAMPLED: usize = 100;
const SAMPLED_MAX: usize = 5000;

/// So many usual lines are refused one by one even if none is an event: that is no flood, and says more than one message.
const FEW: usize = 20;

const PARQUET_NAME: &str = "Parquet";

/// Why an input is not read: what it seems to be, and what to do.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct DetectError {
    /// Begins with "the input", in lower case.
    pub message: String,
    /// How it would be read if its later lines were worth trying; `None` if nothing of it is known.
    pub plan: Option<Box<Plan>>,
}

impl DetectError {
    fn new(what: &str) -> DetectError {
        DetectError { message: format!("the input looks like {what}"), plan: None }
    }

    fn unclear((name, why): AmbiguousColumns) -> DetectError {
        DetectError::new(&format!("{name}, but {why}"))
    }
}

/// The head of an input, after some steps.
#[derive(Clone)]
struct Head<'a> {
    bytes: Cow<'a, [u8]>,
    /// Whether the input ends with it.
    is_whole: bool,
    steps: Vec<Step>,
    /// All bytes that the caller has passed, before the steps. They may go on after the head.
    input: &'a [u8],
    /// Lines of the input before `bytes`; see [`Head::at_named_fields`].
    lines_skipped: u64,
    options: &'a Options,
    origin: Origin,
}

/// Where the bytes of a [`Head`] come from.
#[derive(Clone, Copy)]
enum Origin {
    /// They are the user's input.
    Input,
    /// They are the rows of a Parquet file, printed as CSV.
    ParquetRows,
    /// They are the lines within a [`Wrapper`].
    Unwrapped,
}

impl Origin {
    /// The name that error messages use for a detected format.
    fn name_in_errors(self, format: &str) -> &str {
        match (self, format) {
            (Origin::ParquetRows, CSV_NAME) => PARQUET_NAME,
            _ => format,
        }
    }
}

/// Recognises an input by its first [`HEAD_BYTES`], after decompression. `is_whole`: it has no more.
///
/// Further bytes of `head` are searched only for JSON fields that the mapping names and the first lines do not have.
pub fn recognise(head: &[u8], is_whole: bool, mapping: &Mapping) -> Result<Plan, DetectError> {
    Options::from(mapping.clone()).recognise(head, is_whole)
}

/// Like [`recognise`] for the rows of a Parquet file that the caller has printed as CSV. The plan and the messages name Parquet.
pub fn recognise_parquet_rows(head: &[u8], is_whole: bool, mapping: &Mapping) -> Result<Plan, DetectError> {
    Options::from(mapping.clone()).recognise_parquet_rows(head, is_whole)
}

/// Like [`recognise`] for an input that is declared to be NDJSON: each line is judged alone, and has the usual names unless the mapping
/// gives others or a known program has written it.
pub fn recognise_lines(head: &[u8], is_whole: bool, mapping: &Mapping) -> Result<Plan, DetectError> {
    Options::from(mapping.clone()).recognise_lines(head, is_whole)
}

impl Options {
    /// Like [`recognise`], with all options.
    pub fn recognise(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        Head::new(head, is_whole, self).recognise()
    }

    /// Like [`recognise_parquet_rows`], with all options.
    pub fn recognise_parquet_rows(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        let head = Head { origin: Origin::ParquetRows, ..Head::new(head, is_whole, self) };
        let mut plan = head.recognise()?;
        plan.name = match plan.name.as_str() {
            CSV_NAME => PARQUET_NAME.to_owned(),
            tool => format!("{tool} in {PARQUET_NAME}"),
        };
        Ok(plan)
    }

    /// Like [`recognise_lines`], with all options.
    pub fn recognise_lines(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        if self.log_format.is_some() {
            return self.recognise(head, is_whole);
        }
        let head = Head::new(head, is_whole, self).decoded()?;
        if let Some(document) = documents::recognise(head.start()) {
            return head.document(document);
        }
        if let Some(Ok(plan)) = head.wrapped()
            && plan.has_event
        {
            return Ok(plan);
        }
        let is_of_tool =
            || objects::columns(head.lines().take(SAMPLED)).is_some_and(|columns| tool_of(&columns).is_some());
        if self.is_empty() && (head.lines().any(has_own_names) || !is_of_tool()) {
            Ok(head.usual(""))
        } else {
            head.objects("")
        }
    }
}

/// Whether a line is an object with the three fields of the usual lines, whatever their values are.
pub fn has_own_names(line: &[u8]) -> bool {
    match exact_line(line, &TimeLimits::NONE) {
        Ok(event) => event.is_some(),
        Err(Reason::MissingField(_)) => false,
        Err(reason) => reason.field().is_some(),
    }
}

impl<'a> Head<'a> {
    fn new(input: &'a [u8], is_whole: bool, options: &'a Options) -> Head<'a> {
        let is_whole = is_whole && input.len() <= HEAD_BYTES;
        let bytes = Cow::Borrowed(&input[..input.len().min(HEAD_BYTES)]);
        Head { bytes, is_whole, steps: Vec::new(), input, lines_skipped: 0, options, origin: Origin::Input }
    }

    fn recognise(self) -> Result<Plan, DetectError> {
        if gatling::is_binary(&self.bytes) {
            return self.after(Step::GatlingRecords)?.objects(gatling::NAME);
        }
        if let Some(what) = unsupported::by_magic(&self.bytes) {
            return Err(DetectError::new(what));
        }
        let mut head = self.decoded()?;
        if CarriageReturns::end_lines_of(&head.bytes) {
            head = head.after(Step::CarriageReturns)?;
        }
        // A line that starts like a wrapper may be a whole record, as that of a load balancer which starts with its time.
        let recognised = match head.wrapped() {
            Some(Ok(plan)) if plan.has_event => Ok(plan),
            Some(wrapped) => head.text().or(wrapped),
            None => head.text(),
        };
        recognised.map_err(|error| match unsupported::by_words(&head.bytes) {
            Some(what) if error.plan.is_none() => DetectError::new(what),
            _ => error,
        })
    }

    /// The plan for the lines within a container's log; `None` if the lines have no wrapper.
    fn wrapped(&self) -> Option<Result<Plan, DetectError>> {
        // The first word of a log's line is then the name of the container.
        if matches!(self.origin, Origin::ParquetRows) || self.options.mapping.app.as_deref() == Some("first") {
            return None;
        }
        let wrapper = Wrapper::detect(&self.lines().take(SAMPLED).collect::<Vec<_>>())?;
        let (mut bytes, mut scratch, mut written) = (Vec::new(), Vec::new(), 1);
        for (number, line) in lines(self.whole_lines()) {
            // Lines keep their numbers, for messages.
            bytes.extend((written..number).map(|_| b'\n'));
            bytes.extend_from_slice(wrapper.unwrap(line, &mut scratch).unwrap_or_default());
            written = number;
        }
        bytes.push(b'\n');
        let steps = self.steps.clone();
        let inner = Head { bytes: Cow::Owned(bytes), steps, input: &[], origin: Origin::Unwrapped, ..*self };
        let wrap = |mut plan: Plan| {
            let is_by_lines = plan.steps == self.steps && !plan.layout.is_usual();
            plan.name = format!("{} in {}", if plan.name.is_empty() { "NDJSON" } else { &plan.name }, wrapper.name());
            plan.layout.wrap(&wrapper);
            is_by_lines.then_some(plan)
        };
        let no_requests = || DetectError::new(&format!("{}, but its first lines are not requests", wrapper.name()));
        Some(match inner.text() {
            Ok(plan) => wrap(plan).ok_or_else(no_requests),
            Err(DetectError { message, plan }) => {
                Err(DetectError { message, plan: plan.and_then(|plan| wrap(*plan)).map(Box::new) })
            }
        })
    }

    /// Whether lines with the native names can be passed on as they are.
    fn may_be_native(&self) -> bool {
        self.options.is_empty() && !matches!(self.origin, Origin::Unwrapped)
    }

    fn after(&self, step: Step) -> Result<Head<'a>, DetectError> {
        let bytes = output_start(step.stage(), &self.bytes, self.is_whole, STAGED_HEAD_BYTES_MAX)
            .map_err(|error| DetectError { message: format!("the input cannot be parsed: {error}"), plan: None })?;
        let is_whole = self.is_whole && bytes.len() < STAGED_HEAD_BYTES_MAX;
        Ok(Head { bytes: Cow::Owned(bytes), is_whole, steps: [&self.steps[..], &[step]].concat(), ..*self })
    }

    fn decoded(self) -> Result<Head<'a>, DetectError> {
        Utf16::of(&self.bytes).map_or_else(|| Ok(self.clone()), |stage| self.after(Step::Utf16(stage)))
    }

    fn start(&self) -> &[u8] {
        self.bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.bytes).trim_ascii_start()
    }

    /// Without a last line that is cut short.
    fn whole_lines(&self) -> &[u8] {
        if self.is_whole {
            &self.bytes
        } else {
            &self.bytes[..memchr::memrchr(b'\n', &self.bytes).map_or(0, |end| end + 1)]
        }
    }

    fn lines(&self) -> impl Iterator<Item = &[u8]> + Clone {
        lines(self.whole_lines()).map(|(_, line)| line)
    }

    fn text(&self) -> Result<Plan, DetectError> {
        let sample: Vec<&[u8]> = self.lines().take(SAMPLED).collect();
        // A format string may describe lines of JSON or a table.
        if self.options.log_format.is_some()
            && !sample.is_empty()
            && let Some(plan) = self.log(&sample)
        {
            return plan;
        }
        let own = sample.iter().filter(|line| has_own_names(line)).count();
        if own > 0 && 2 * own >= sample.len() {
            return self.objects("");
        }
        if let Some(what) = unsupported::by_first_key(self.start()) {
            return Err(DetectError::new(what));
        }
        if let Some(document) = documents::recognise(self.start()) {
            return self.document(document);
        }
        match self.start() {
            [b'<', ..] if jmeter_xml::is_results(self.start()) => self.after(Step::Samples)?.objects("JMeter"),
            [b'{' | 0x1E, ..] => self.json(),
            [b'[', rest @ ..] if matches!(rest.trim_ascii_start(), [b'{' | b'[' | b']', ..] | []) => {
                self.after(Step::JsonValues { opens_envelopes: false })?.objects("a JSON array")
            }
            _ if sample.is_empty() && unsupported::by_words(&self.bytes).is_none() => Ok(self.usual("")),
            _ => self.words(&sample),
        }
    }

    fn document(&self, document: Document) -> Result<Plan, DetectError> {
        let records = self.after(Step::JsonValues { opens_envelopes: document.opens_envelopes() })?;
        // As if the input ended here: the stage holds spans back until their parents may have come.
        let head = Head { is_whole: true, ..records }.after(Step::Document(document))?;
        let (objects, choice) =
            document.fields(head.lines(), self.options).map_err(|why| DetectError::unclear((document.name(), why)))?;
        head.mapped(Shape::Objects(objects), &choice, document.name())
    }

    /// An input that begins with an object.
    fn json(&self) -> Result<Plan, DetectError> {
        let mut values = serde_json::Deserializer::from_slice(self.start()).into_iter::<IgnoredAny>();
        let is_by_lines = match values.next() {
            Some(Ok(_)) => {
                let (first, rest) = self.start().split_at(values.byte_offset());
                !first.contains(&b'\n')
                    && !matches!(rest.iter().find(|byte| !matches!(byte, b' ' | b'\t')), Some(b'{' | b','))
            }
            // A broken first line of NDJSON is more than a brace.
            _ => self.start()[0] == b'{' && self.lines().next().is_some_and(|line| line.trim_ascii().len() > 1),
        };
        let plain = match is_by_lines {
            true => self.objects(""),
            false => self.after(Step::JsonValues { opens_envelopes: false })?.objects("JSON objects"),
        };
        if plain.as_ref().is_ok_and(|plan| plan.has_event || !plan.layout.is_usual()) {
            return plain;
        }
        let opened = self.after(Step::JsonValues { opens_envelopes: true })?;
        let has_list = opened.bytes.len() > 1 && memchr::memmem::find(&self.bytes, b"[").is_some();
        match opened.objects("a nested JSON array") {
            Ok(plan) if has_list && plan.has_event => Ok(plan),
            // One object that has many is an envelope, and the message is about those.
            Err(unread) if has_list && self.after(Step::JsonValues { opens_envelopes: false })?.is_envelope() => {
                Err(unread)
            }
            _ => plain,
        }
    }

    /// Whether the first line goes on after the head, or has an array of objects and few other fields.
    fn is_envelope(&self) -> bool {
        let Some(first) = self.lines().next().map(text) else { return true };
        let (mut has_list, mut others) = (false, 0);
        entries(&first, &mut |_, value| match value.strip_prefix('[').map(str::trim_start) {
            Some(elements) if elements.starts_with('{') => has_list = true,
            _ => others += 1,
        });
        has_list && others < 3
    }

    fn usual(&self, name: &str) -> Plan {
        let has_event = self.lines().any(|line| matches!(exact_line(line, &TimeLimits::NONE), Ok(Some(_))));
        Plan { steps: self.steps.clone(), layout: Layout::default(), name: name.to_owned(), has_event, vague: None }
    }

    /// An input with a JSON object a line. `name`: what it was before the steps; empty for NDJSON.
    fn objects(&self, name: &'static str) -> Result<Plan, DetectError> {
        let recognised = self.sampled_objects(name);
        let plan = recognised.as_ref().map_or_else(|error| error.plan.as_deref(), Some);
        if plan.is_some_and(|plan| !plan.layout.is_usual()) {
            return recognised;
        }
        self.at_named_fields().map_or(recognised, |head| head.sampled_objects(name))
    }

    /// The head that starts at the first line with all fields that the user has named, anywhere in the input.
    ///
    /// A log shipper's request may have megabytes of other log lines before its first event.
    fn at_named_fields(&self) -> Option<Head<'a>> {
        let mapping = &self.options.mapping;
        let named = [&mapping.app, &mapping.time, &mapping.value].into_iter().flatten();
        // Of `DATE+TIME`, the date is enough.
        let fields: Vec<[&str; 2]> =
            named.map(|name| [name.trim(), name.split(['+', ' ']).next().unwrap_or_default()]).collect();
        if fields.is_empty() {
            return None;
        }
        let staged = Plan { steps: self.steps.clone(), ..Plan::default() }.lines(self.input);
        let mut reader = BufReader::new(staged.take(HELD_BYTES_MAX as u64));
        let (mut bytes, mut lines_skipped) = (Vec::new(), 0);
        while !lines(&bytes).any(|(_, line)| objects::has_fields(line, &fields)) {
            lines_skipped += u64::from(bytes.ends_with(b"\n"));
            bytes.clear();
            reader.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut bytes).ok().filter(|read| *read > 0)?;
        }
        // The caller gets the same error when it reads the input, and a last line that is cut short is only a bad sample.
        let _ = reader.take(HEAD_BYTES as u64).read_to_end(&mut bytes);
        Some(Head { bytes: Cow::Owned(bytes), is_whole: true, steps: self.steps.clone(), lines_skipped, ..*self })
    }

    /// Like [`Head::objects`], by the fields of the first lines alone.
    fn sampled_objects(&self, name: &'static str) -> Result<Plan, DetectError> {
        let is_few = self.lines().nth(FEW).is_none();
        if self.lines().next().is_none() || (self.may_be_native() && self.lines().any(has_own_names)) {
            let plan = self.usual(name);
            return if plan.has_event || is_few { Ok(plan) } else { self.tried(plan) };
        }
        let shown_name = if name.is_empty() { "NDJSON" } else { name };
        let mut why = None;
        for count in [SAMPLED, SAMPLED_MAX] {
            let Some((columns, tool)) = objects::sample(self.lines().take(count), self.options) else { continue };
            let are_own = columns
                .iter()
                .all(|column| ["app_id", "timestamp", "response_time_ms"].contains(&column.name.as_str()));
            match choose(&columns, tool, self.options) {
                Ok(mut choice) => {
                    // An option such as `exclude` must not change what native lines mean.
                    if tool.is_none() && self.options.status.is_none() && self.lines().next().is_some_and(has_own_names)
                    {
                        choice = choice.defined_as(Statuses::Native);
                    }
                    return self.mapped(Shape::Objects(Objects::new(&columns, &choice)), &choice, shown_name);
                }
                Err(_) if is_few && self.may_be_native() && are_own => {
                    return Ok(self.usual(name));
                }
                Err(unclear) => why = Some(unclear),
            }
        }
        match why {
            Some(why) => Err(DetectError::unclear((shown_name, why))),
            None if is_few && self.may_be_native() => Ok(self.usual(name)),
            None => self.tried(self.usual(name)),
        }
    }

    /// The plan for a text log; `None` if the lines are not one.
    fn log(&self, sample: &[&[u8]]) -> Option<Result<Plan, DetectError>> {
        Some(match logs::recognise(sample, self.options)? {
            Ok(logs::Recognised { log, choice, name }) => {
                self.mapped(Shape::Log(log), &Choice { tool: None, ..choice }, &name)
            }
            Err(message) => Err(DetectError { message, plan: None }),
        })
    }

    /// An input that is not JSON from its first byte on.
    fn words(&self, sample: &[&[u8]]) -> Result<Plan, DetectError> {
        if let Some(columns) = gatling::columns(self.lines()) {
            let choice = choose(&columns, tool_of(&columns), self.options)
                .map_err(|why| DetectError::unclear((gatling::NAME, why)))?;
            return self.mapped(Shape::Gatling(gatling::Lines::new(&choice)), &choice, gatling::NAME);
        }
        // The rows of a table may contain log messages, so an error is reported only if no other format fits.
        let log = match self.log(sample) {
            Some(Ok(plan)) => return Ok(plan),
            log => log.and_then(Result::err),
        };
        let table = match table::recognise(&sample[..sample.len().min(HEADER_LINES_MAX + 10)], self.options) {
            Some(Ok((table, choice))) => {
                let name = table.name();
                return self.mapped(Shape::Table(table), &choice, name);
            }
            Some(Err((name, why))) => Some(DetectError::unclear((self.origin.name_in_errors(name), why))),
            None => None,
        };
        // Programs print a banner before their lines of JSON.
        if (!self.options.mapping.is_empty() || self.lines().any(|line| line.starts_with(b"{\"")))
            && let Ok(plan) = self.objects("")
            && plan.has_event
        {
            return Ok(plan);
        }
        Err(log.or(table).unwrap_or_else(|| {
            let first = shown(&text(sample.first().copied().unwrap_or(self.start())));
            let what = if self.start().starts_with(b"<") {
                "XML other than JMeter results"
            } else {
                "text in an unknown format"
            };
            let option = self.options.mapping.voice.option("log-format", "FORMAT");
            DetectError::new(&format!("{what}, starting with {first}; send JSON, CSV with a header, or an access log. For another log, pass {option}"))
        }))
    }

    fn mapped(&self, shape: Shape, choice: &Choice, name: &str) -> Result<Plan, DetectError> {
        let vague = (choice.is_vague && matches!(shape, Shape::Objects(_))).then(|| choice.names[VALUE].clone());
        let layout = Layout::new(shape, choice, self.options, self.whole_lines())
            .map_err(|why| DetectError::new(&format!("{}, but {why}", self.origin.name_in_errors(name))))?;
        self.tried(Plan {
            steps: self.steps.clone(),
            layout,
            name: choice.tool.unwrap_or(name).to_owned(),
            has_event: false,
            vague,
        })
    }

    /// The plan, unless it refuses lines of the head and finds no event in it.
    fn tried(&self, mut plan: Plan) -> Result<Plan, DetectError> {
        // As if it ended here: an open quote in the first row must not hide the events below it.
        let records = plan.records(self.whole_lines(), true).lines;
        // Most inputs show an event in their first lines.
        let start = memchr::memchr_iter(b'\n', &records).nth(SAMPLED).map(|end| &records[..end]);
        // A record that is left out shows the format as well as an event does, unless it is only a message.
        let has_event = |(encoded, left_out): &(Encoded, BTreeMap<LeftOut, u64>)| {
            encoded.events > 0 || left_out.keys().any(|kind| *kind != LeftOut::Message)
        };
        plan.has_event = start.is_some_and(|start| has_event(&plan.layout.encode_counting(start)));
        if plan.has_event {
            return Ok(plan);
        }
        let counted = plan.layout.encode_counting(&records);
        plan.has_event = has_event(&counted);
        let (encoded, _) = counted;
        let Some(&(line, reason)) = encoded.rejections.listed.first().filter(|_| !plan.has_event) else {
            return Ok(plan);
        };
        let title = plan.title(self.origin.name_in_errors(&plan.name));
        let what = match plan.layout.describe() {
            Some(fields) => format!("{title} ({fields})"),
            None => title,
        };
        let why = encoded.rejections.message(line, reason);
        let line = self.lines_skipped + line;
        let message =
            format!("the input looks like {what}, but its first lines contain no valid event. Line {line}: {why}");
        Err(DetectError { message, plan: Some(Box::new(plan)) })
    }
}
