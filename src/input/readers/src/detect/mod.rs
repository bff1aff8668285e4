//! Detects the format of an input from its first bytes, the *head*, and checks that the input can be read.

mod advice;
pub mod archive;
mod json;
mod nested;
mod plain_text;
mod plan;
mod search;
mod trial;
pub mod unsupported;
mod wrapped;

pub use plan::{Plan, Records};

use super::mapped::{Shape, lines};
use super::options::Options;
use crate::Reason;
use crate::columns::{AmbiguousColumns, tool_of};
use crate::formats::documents::{self, Document};
use crate::formats::table::CSV_NAME;
use crate::formats::wrappers::Wrapper;
use crate::formats::{gatling, jmeter_xml, objects};
use crate::ndjson::exact_line;
use crate::stages::encoding::{CarriageReturns, Utf16};
use crate::stages::indented::IndentedObjects;
use crate::stages::output_start;
use crate::syntax::BYTE_ORDER_MARK;
use archive::Archive;
use hourmark_model::domain::TimeLimits;
use plan::Step;
use std::borrow::Cow;

/// Bytes at the start of an input that decide what it is.
pub const HEAD_BYTES: usize = 1 << 20;

/// The maximum size of the head after a step. Text formats expand by less than this, and more lines would only cost time and memory.
const STAGED_HEAD_BYTES_MAX: usize = 4 * HEAD_BYTES;

/// How many lines are sampled to detect the format. If these lack some fields, up to [`SAMPLED_MAX`] lines are sampled.
const SAMPLED: usize = 100;
const SAMPLED_MAX: usize = 5000;

const PARQUET_NAME: &str = "Parquet";

/// Why an input is not read: what it seems to be, and what to do.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{message}")]
pub struct DetectError {
    /// Begins with "the input", in lower case.
    pub message: String,
    /// The plan, in case the caller wants to try the input's later lines. `None` if the format is unknown.
    pub plan: Option<Box<Plan>>,
}

impl DetectError {
    fn new(what: &str) -> DetectError {
        DetectError { message: format!("the input looks like {what}"), plan: None }
    }

    /// Returns whether the format is known, and only an option is missing.
    fn asks_for_option(&self) -> bool {
        self.plan.as_ref().and_then(|plan| plan.failed_trial.as_ref()).is_some_and(|trial| trial.needs.is_some())
    }

    fn unclear((name, why): AmbiguousColumns) -> DetectError {
        DetectError::new(&format!("{name}, but {why}"))
    }
}

/// The head of an input, after some steps.
#[derive(Clone)]
struct Head<'a> {
    bytes: Cow<'a, [u8]>,
    /// Whether `bytes` reaches the end of the input.
    is_whole: bool,
    steps: Vec<Step>,
    /// All bytes that the caller has passed, before the steps. They may go on after the head.
    input: &'a [u8],
    /// Lines of the input before `bytes`; see [`Head::at_named_fields`].
    lines_skipped: u64,
    options: &'a Options,
    provenance: Provenance,
    /// If `bytes` was filtered to one kind of line, the lines before that filtering.
    all_kinds: Option<&'a [u8]>,
    /// The wrapper that was removed, and the lines that had it.
    wrapped: Option<(&'a Wrapper, &'a [u8])>,
}

/// Where the bytes of a [`Head`] come from.
#[derive(Clone, Copy)]
enum Provenance {
    /// They are the user's input.
    Input,
    /// They are the rows of a Parquet file, printed as CSV.
    ParquetRows,
}

impl Provenance {
    /// The name that error messages use for a detected format.
    fn name_in_errors(self, format: &str) -> &str {
        match (self, format) {
            (Provenance::ParquetRows, CSV_NAME) => PARQUET_NAME,
            _ => format,
        }
    }
}

impl Options {
    /// Recognises an input by its first [`HEAD_BYTES`], after decompression. `is_whole` says that `head` is the whole input.
    ///
    /// Further bytes of `head` are searched only if the first lines have no request, or lack the JSON fields that the options name.
    pub fn recognise(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        let first = Head::new(head, is_whole, self);
        let archive = Archive::of(first.whole_lines());
        let plan = first.search().map_err(|error| advice::with_all_needed_options(error, head, is_whole, self))?;
        Ok(Plan { archive, ..plan })
    }

    /// Like [`Options::recognise`] for the rows of a Parquet file, printed as CSV. The plan and the messages name Parquet.
    pub fn recognise_parquet_rows(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        let head = Head { provenance: Provenance::ParquetRows, ..Head::new(head, is_whole, self) };
        let mut plan = head.recognise()?;
        plan.name = match plan.name.as_str() {
            CSV_NAME => PARQUET_NAME.to_owned(),
            tool => format!("{tool} in {PARQUET_NAME}"),
        };
        Ok(plan)
    }

    /// Like [`Options::recognise`] for an input that is declared to be NDJSON. Each line is judged alone, and has the native names unless
    /// the options give others or a known program has written it.
    pub fn recognise_lines(&self, head: &[u8], is_whole: bool) -> Result<Plan, DetectError> {
        if self.log_format.is_some() {
            return self.recognise(head, is_whole);
        }
        let head = Head::new(head, is_whole, self).decoded()?;
        if let Some(document) = documents::recognise(head.start()) {
            return head.document(document);
        }
        if let Some(Ok(plan)) = head.container().map(|wrapper| head.joined(&wrapper).within(&wrapper))
            && plan.has_event
        {
            return Ok(plan);
        }
        let mut strict = self.clone();
        strict.context.is_strict = true;
        let head = Head { options: &strict, ..head };
        let is_of_tool =
            || objects::columns(head.lines().take(SAMPLED)).is_some_and(|columns| tool_of(&columns).is_some());
        if self.is_empty() && (head.lines().any(has_own_names) || !is_of_tool()) {
            Ok(head.native_plan(""))
        } else {
            head.objects("")
        }
    }
}

/// Whether a line is an object with the three fields of the usual lines, whatever their values are.
pub fn has_own_names(line: &[u8]) -> bool {
    match exact_line(line, &TimeLimits::NONE, None) {
        Ok(event) => event.is_some(),
        Err(Reason::MissingField(_)) => false,
        Err(reason) => reason.field().is_some(),
    }
}

impl<'a> Head<'a> {
    fn new(input: &'a [u8], is_whole: bool, options: &'a Options) -> Head<'a> {
        let is_whole = is_whole && input.len() <= HEAD_BYTES;
        let bytes = Cow::Borrowed(&input[..input.len().min(HEAD_BYTES)]);
        Head {
            bytes,
            is_whole,
            steps: Vec::new(),
            input,
            lines_skipped: 0,
            options,
            provenance: Provenance::Input,
            all_kinds: None,
            wrapped: None,
        }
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
        let mut recognised = head.with_any_wrapper(Head::among_other_lines);
        // JSON documents have their own step, which also reads arrays.
        let is_text = !matches!(head.start(), [b'{', ..] | [b'[', b'{' | b'\r' | b'\n', ..]);
        if !recognised.as_ref().is_ok_and(|plan| plan.has_event) && is_text && IndentedObjects::are_in(&head.bytes) {
            match head.after(Step::IndentedObjects)?.with_any_wrapper(Head::among_other_lines) {
                Ok(plan) if !plan.has_event => {}
                Err(_) if recognised.as_ref().is_err_and(|error| error.plan.is_some()) => {}
                joined => recognised = joined,
            }
        }
        recognised.map_err(|error| match unsupported::by_words(&head.bytes) {
            Some(what) if error.plan.is_none() => DetectError::new(what),
            _ => error,
        })
    }

    fn after(&self, step: Step) -> Result<Head<'a>, DetectError> {
        let bytes = output_start(step.stage(), &self.bytes, self.is_whole, STAGED_HEAD_BYTES_MAX)
            .map_err(|error| DetectError { message: format!("the input cannot be parsed: {error}"), plan: None })?;
        let is_whole = self.is_whole && bytes.len() < STAGED_HEAD_BYTES_MAX;
        Ok(Head { bytes: Cow::Owned(bytes), is_whole, steps: [&self.steps[..], &[step]].concat(), ..*self })
    }

    fn decoded(self) -> Result<Head<'a>, DetectError> {
        Utf16::encoding_of(&self.bytes).map_or_else(|| Ok(self.clone()), |encoding| self.after(Step::Utf16(encoding)))
    }

    fn start(&self) -> &[u8] {
        self.bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&self.bytes).trim_ascii_start()
    }

    /// Returns the bytes of the head, without a truncated last line.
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
                self.after(Step::JsonValues { opens_envelopes: false })?.records("a JSON array")
            }
            _ if sample.is_empty() && unsupported::by_words(&self.bytes).is_none() => Ok(self.native_plan("")),
            _ => self.words(&sample),
        }
    }

    fn document(&self, document: Document) -> Result<Plan, DetectError> {
        let records = self.after(Step::JsonValues { opens_envelopes: document.opens_envelopes() })?;
        // The head is treated as the whole input, because the stage would otherwise hold spans back to wait for their parents.
        let head = Head { is_whole: true, ..records }.after(Step::Document(document))?;
        let (objects, choice) =
            document.fields(head.lines(), self.options).map_err(|why| DetectError::unclear((document.name(), why)))?;
        head.mapped(Shape::Objects(objects), &choice, document.name())
    }
}
