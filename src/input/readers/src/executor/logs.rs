//! Finds the fields in the lines of a text log, with the splitter that detection has chosen.

use super::plan::{Cell, Ids, Plan, SLOTS, Split};
use super::words;
use crate::cells::record::{CLOCK, TIME, VALUE};
use crate::formats::logs::{Fields, Log, Part, Request};
use crate::formats::target::Target;
use crate::mapped::trimmed;
use crate::optional::OptionalField;
use crate::rules::Detail;
use crate::vector::line_end;
use fearless_simd::Simd;
use std::borrow::Cow;

/// The splitter.
pub struct Logs {
    log: Log,
    /// The part of the line for each slot.
    parts: Vec<Part>,
    spans: [[u32; 2]; SLOTS],
    value_slot: usize,
    /// The response time, if it is the sum of several.
    sum: Option<Vec<u8>>,
    /// What the fields of a proxy say: whether the response was cut off, and whether the line is no request.
    remarks: u64,
}

impl Logs {
    pub fn compile(log: &Log) -> Option<(Plan, Logs)> {
        let (of_path, targets): (Vec<_>, Vec<_>) =
            log.targets().into_iter().partition(|(part, _)| matches!(part, Part::Path | Part::Section));
        let (mut plan, parts) = Plan::compile(&targets)?;
        let is_route = |(_, target): &&(Part, Target)| {
            matches!(target, Target::Optional(OptionalField::Route | OptionalField::Request))
        };
        // The key contains the whole request. That also covers the path and the section, as long as their IDs are not masked.
        for (part, target) in &of_path {
            plan.ids = match (part, target) {
                (_, Target::Label(_) | Target::Cell(TIME | CLOCK | VALUE)) => return None,
                (_, Target::Optional(field)) if field.contribution().is_some() => return None,
                (Part::Section, _)
                    if plan.ids != Ids::None && targets.iter().chain(&of_path).filter(is_route).count() == 1 =>
                {
                    Ids::AfterSection
                }
                _ => Ids::None,
            };
        }
        // The slot of the response time is rewritten, so it can have no other use.
        (targets.iter().filter(|(part, _)| *part == parts[plan.value]).count() == 1).then_some(())?;
        let logs =
            Logs { log: log.clone(), parts, spans: [[0; 2]; SLOTS], value_slot: plan.value, sum: None, remarks: 0 };
        Some((plan, logs))
    }

    /// `line` is within `text`.
    #[inline(always)]
    fn split_line<S: Simd>(&mut self, simd: S, text: &[u8], line: &[u8]) -> Option<()> {
        let span_of = |cell: &[u8]| {
            let start = if cell.is_empty() { 0 } else { cell.as_ptr().addr() - text.as_ptr().addr() };
            [start as u32, (start + cell.len()) as u32]
        };
        let mut fields = Fields::new(line);
        if self.log.is_of_other_program(line) {
            return None;
        }
        let padded = &text[span_of(line)[0] as usize..];
        let is_split = match self.log.words() {
            Some(words) => words::split(simd, words, padded, &mut fields).is_some(),
            None => false,
        };
        if !is_split {
            fields = Fields::new(line);
            self.log.split(&mut fields).then_some(())?;
        }
        for (span, part) in self.spans.iter_mut().zip(&self.parts) {
            *span = span_of(fields.part(part, Request::default()));
        }
        let span = &mut self.spans[self.value_slot];
        let mut value = Cow::Borrowed(&text[span[0] as usize..span[1] as usize]);
        self.log.finish_value(&fields, &mut value, Detail::ReasonOnly).ok()?;
        self.sum = None;
        match value {
            Cow::Borrowed(value) => *span = span_of(value),
            Cow::Owned(sum) => self.sum = Some(sum),
        }
        self.remarks = self
            .log
            .proxy_flags(&fields)
            .map_or(0, |flags| u64::from(flags.was_cut_off) | u64::from(flags.is_other) << 1);
        Some(())
    }
}

impl Split for Logs {
    #[inline(always)]
    fn split<S: Simd>(&mut self, simd: S, text: &[u8]) -> Option<usize> {
        let end = line_end(simd, text, 0)?;
        self.split_line(simd, text, trimmed(&text[..end])?)?;
        Some(end + 1)
    }

    #[inline(always)]
    fn cell<'a>(&'a self, text: &'a [u8], slot: usize) -> Cell<'a> {
        let [start, end] = self.spans[slot % SLOTS];
        match &self.sum {
            Some(sum) if slot == self.value_slot => Cell::new(sum, 0, sum.len()),
            _ => Cell::new(text, start as usize, end as usize),
        }
    }

    #[inline(always)]
    fn content(cell: Cell<'_>) -> Cell<'_> {
        cell
    }

    #[inline(always)]
    fn remarks(&self) -> u64 {
        self.remarks
    }
}
