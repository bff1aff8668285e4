//! The result of detection: the steps that turn an input into lines, and the layout of those lines.

use super::archive::Archive;
use crate::formats::documents::Document;
use crate::formats::{gatling, jmeter_xml};
use crate::joins::Joining;
use crate::layout::Layout;
use crate::option_values::NeededOption;
use crate::stages::encoding::{CarriageReturns, Utf16};
use crate::stages::indented::IndentedObjects;
use crate::stages::json_values::JsonValues;
use crate::stages::{Stage, Staged};
use std::io::Read;

/// How an input is read. The default plan reads native lines.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    pub(super) steps: Vec<Step>,
    /// The fields of labels that the first requests lack.
    pub(crate) later_fields: Vec<String>,
    /// Set only in the plan of an error.
    pub(super) failed_trial: Option<Box<FailedTrial>>,
    /// The form of the lines that [`Plan::lines`] gives.
    pub layout: Layout,
    /// The name of the format for users. It is empty for native lines.
    pub name: String,
    /// Whether the head has an event. If not, more of a live input may lead to another plan.
    pub has_event: bool,
    /// The JSON field that was chosen as the response time by only a part of its name. Later lines may have a better field.
    pub vague: Option<String>,
    /// How much the input resembles an archive.
    pub archive: Archive,
}

/// Why a plan has found no event in the head.
#[derive(Debug, Clone)]
pub(super) struct FailedTrial {
    /// The end of the message for the user, with the first rejection.
    pub why: String,
    /// The option that this rejection asks for.
    pub needs: Option<NeededOption>,
}

/// The whole records at the start of some lines.
#[derive(Debug, Default)]
pub struct Records {
    /// The records, one per line.
    pub lines: Vec<u8>,
    /// How many bytes of the input the records take.
    pub used: usize,
    /// Whether a header with other columns follows them.
    pub is_before_header: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    Utf16(&'static encoding_rs::Encoding),
    CarriageReturns,
    IndentedObjects,
    JsonValues { opens_envelopes: bool },
    Document(Document),
    Samples,
    GatlingRecords,
}

impl Step {
    pub(super) fn stage(self) -> Box<dyn Stage> {
        match self {
            Step::Utf16(encoding) => Box::new(Utf16::new(encoding)),
            Step::CarriageReturns => Box::new(CarriageReturns::default()),
            Step::IndentedObjects => Box::new(IndentedObjects),
            Step::JsonValues { opens_envelopes } => Box::new(JsonValues::new(opens_envelopes)),
            Step::Document(document) => document.stage(),
            Step::Samples => Box::new(jmeter_xml::Samples::default()),
            Step::GatlingRecords => Box::new(gatling::Records::default()),
        }
    }
}

impl Plan {
    /// Converts the input, from its first byte, to one record per line.
    pub fn lines<'a>(&self, input: impl Read + Send + 'a) -> Box<dyn Read + Send + 'a> {
        let lines = self.unjoined_lines(input);
        if self.layout.has_joins() {
            Box::new(Staged::new(lines, Box::new(Joining::new(self.layout.joins()))))
        } else {
            lines
        }
    }

    /// Like [`Plan::lines`], for a caller that applies [`Layout::join`] itself.
    pub fn unjoined_lines<'a>(&self, input: impl Read + Send + 'a) -> Box<dyn Read + Send + 'a> {
        let rows = self.layout.rows().map(|stage| Box::new(stage) as Box<dyn Stage>);
        let request_rows = self.layout.request_rows().map(|stage| Box::new(stage) as Box<dyn Stage>);
        let stages = self.steps.iter().map(|step| step.stage()).chain(rows).chain(request_rows);
        stages.fold(Box::new(input), |input, stage| Box::new(Staged::new(input, stage)))
    }

    /// Returns whether the input already has one record per line, so that reading can begin at any record.
    pub fn is_by_lines(&self) -> bool {
        self.steps.is_empty()
    }

    /// Returns the whole records at the start of `input`, which must be [by lines](Plan::is_by_lines). `is_end` says that no more input
    /// follows that could close an open quote.
    pub fn records(&self, input: &[u8], is_end: bool) -> Records {
        let mut records = self.rows(input, is_end);
        if let Some(mut stage) = self.layout.request_rows() {
            let rows = std::mem::take(&mut records.lines);
            stage.step(&rows, true, &mut records.lines).expect("this stage accepts any input");
        }
        records
    }

    fn rows(&self, input: &[u8], is_end: bool) -> Records {
        let mut lines = Vec::new();
        match self.layout.rows().map(|mut stage| stage.step(input, is_end, &mut lines)) {
            Some(Ok(used)) => Records { lines, used, is_before_header: false },
            Some(Err(_)) => {
                let ends = memchr::memchr_iter(b'\n', input).take(memchr::memchr_iter(b'\n', &lines).count());
                Records { used: ends.last().map_or(0, |end| end + 1), lines, is_before_header: true }
            }
            None => Records { lines: input.to_vec(), used: input.len(), is_before_header: false },
        }
    }

    /// Describes the detected format in words. Returns `None` for native lines.
    pub fn describe(&self) -> Option<String> {
        let title = self.title(&self.name);
        match self.layout.describe() {
            Some(fields) => Some(format!("{title} ({fields})")),
            None => {
                (!self.steps.is_empty() || (self.archive == Archive::Yes && !self.name.is_empty())).then_some(title)
            }
        }
    }

    /// The `name` of the format, followed by the encoding unless that is UTF-8.
    pub(super) fn title(&self, name: &str) -> String {
        let name = if name.is_empty() { "NDJSON" } else { name };
        let in_utf16 = if matches!(self.steps.first(), Some(Step::Utf16(_))) { " in UTF-16" } else { "" };
        format!("{name}{in_utf16}")
    }
}
