//! Reads a line into an event.
//!
//! Three parsers, the fastest first. Each leaves the lines that it does not handle to the next:
//!
//! 1. `template`: lines that differ from the line before them only in the values of known fields.
//! 2. `fast`: the fields in any order, with plain strings and numbers in the required ones.
//! 3. `exact`: all of JSON, with `serde_json`. Only this parser rejects lines.
//!
//! Whatever a fast parser reads, the exact one reads alike (tested on mutated lines).

mod decimal;
mod event;
mod exact;
mod fast;
mod template;
#[cfg(test)]
mod tests;
mod timestamp;

pub use decimal::AMBIGUOUS_MIN;
pub(crate) use decimal::{POWERS, digits, nanoseconds};
pub use event::{Event, Record, check_time};
pub(crate) use exact::{app_and_time, explain_app};
pub(crate) use timestamp::epoch_ms;

use super::syntax::BYTE_ORDER_MARK;
use crate::Reason;
use crate::optional::Optional;
use hourmark_model::domain::{EventTime, ResponseTime, TimeLimits};
use std::borrow::Cow;
use std::io::BufRead;
use template::{DetailedTemplate, Template, UncheckedFields};

/// The longest line in bytes, without its line end. Most lines have about 90; the rest is for fields that are ignored.
pub const LINE_BYTES_MAX: usize = 1 << 20;

/// Reads lines under one set of limits. Cheap to make: one per request.
#[derive(Debug)]
pub struct Parser {
    limits: TimeLimits,
    minute: timestamp::Minute,
    day: timestamp::Day,
    weight_field: Option<Box<str>>,
    /// At most one of the two templates is set.
    template: Option<Template>,
    detailed: Option<DetailedTemplate>,
    /// Lines in a row that the template did not fit.
    misses: u32,
}

/// An event that the template has read. The time limits are not checked, and `app_id` may be invalid, or not even UTF-8.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncheckedEvent<'a> {
    pub(crate) app_id: &'a [u8],
    pub(crate) time: EventTime,
    pub(crate) response_time: ResponseTime,
}

impl<'a> From<UncheckedFields<'a>> for UncheckedEvent<'a> {
    #[inline]
    fn from(UncheckedFields { app_id, time_ms, nanoseconds }: UncheckedFields<'a>) -> UncheckedEvent<'a> {
        UncheckedEvent { app_id, time: EventTime(time_ms), response_time: ResponseTime(nanoseconds) }
    }
}

/// The event of a line, `None` for a blank line, or why the line is rejected.
pub(crate) type Parsed<'a> = Result<Option<Record<'a>>, Reason>;

impl Parser {
    /// A parser that takes event times within `limits`.
    pub fn new(limits: TimeLimits) -> Parser {
        Parser::with_weights(limits, None)
    }

    /// Like [`Parser::new`], for lines that have their weight in `weight_field`.
    pub(crate) fn with_weights(limits: TimeLimits, weight_field: Option<&str>) -> Parser {
        let (minute, day) = Default::default();
        let weight_field = weight_field.map(Box::from);
        Parser { limits, minute, day, weight_field, template: None, detailed: None, misses: 0 }
    }

    /// Reads the first line of a body, if it has the same form as the line before it, and no optional fields. Returns the event and the
    /// following lines.
    ///
    /// If the event's app or time is invalid, the line has to be read with [`Parser::first_record`].
    #[inline]
    pub(crate) fn like_previous<'a>(&mut self, body: &'a [u8]) -> Option<(UncheckedEvent<'a>, &'a [u8])> {
        let read = self.template.as_ref()?.read(body, &mut self.day);
        self.counted(read)
    }

    /// Like [`Parser::like_previous`] for a line with optional fields. Sets them in `optional`, which must be empty.
    #[inline]
    pub(crate) fn like_previous_with<'a>(
        &mut self,
        body: &'a [u8],
        optional: &mut Optional<'a>,
    ) -> Option<(UncheckedEvent<'a>, &'a [u8])> {
        let read = self.detailed.as_ref()?.read(body, &mut self.day, optional);
        self.counted(read)
    }

    #[inline(always)]
    fn counted<'a>(&mut self, read: Option<(UncheckedFields<'a>, &'a [u8])>) -> Option<(UncheckedEvent<'a>, &'a [u8])> {
        let Some((fields, next)) = read else {
            self.misses = self.misses.saturating_add(1);
            return None;
        };
        self.misses = 0;
        Some((fields.into(), next))
    }

    /// Reads the required fields of one line without its LF. `None` for a blank line.
    pub fn line<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, Reason> {
        required(self.record(line))
    }

    /// Reads the required fields of the first line of a body that is not empty. Returns its event or why it is rejected, and the
    /// following lines.
    pub fn first_line<'a>(&mut self, body: &'a [u8]) -> (Result<Option<Event<'a>>, Reason>, &'a [u8]) {
        let (parsed, next) = self.first_record(body);
        (required(parsed), next)
    }

    /// Like [`Parser::line`], with the optional fields.
    pub(crate) fn record<'a>(&mut self, line: &'a [u8]) -> Parsed<'a> {
        match self.fast(line) {
            Some((record, _, [])) => Ok(Some(record)),
            _ => self.exact(line),
        }
    }

    /// Like [`Parser::first_line`], with the optional fields.
    pub(crate) fn first_record<'a>(&mut self, body: &'a [u8]) -> (Parsed<'a>, &'a [u8]) {
        match self.fast(body) {
            Some((record, _, [])) => return (Ok(Some(record)), &[]),
            Some((record, spans, [b'\n', next @ ..])) => {
                // Learns a new form after 1, 2, 4, 8 ... misses in a row: if lines of several forms alternate, learning each of them
                // would cost more than it saves.
                if (self.template.is_none() && self.detailed.is_none()) || self.misses.is_power_of_two() {
                    self.template = Template::learn(body, &spans, next);
                    self.detailed = DetailedTemplate::learn(body, &spans, next);
                }
                return (Ok(Some(record)), next);
            }
            _ => {}
        }
        let mut next = body;
        let length = next.skip_until(b'\n').expect("reading from memory does not fail");
        let line = &body[..length];
        (self.exact(line.strip_suffix(b"\n").unwrap_or(line)), next)
    }

    /// Reads the event at the start of `text` with the fast parser. Returns it with the positions of its values, and the text after it
    /// and its spaces.
    #[inline]
    fn fast<'a>(&mut self, text: &'a [u8]) -> Option<(Record<'a>, fast::Spans, &'a [u8])> {
        let (fields, rest) = fast::event(text, &mut self.minute, self.weight_field.as_deref())?;
        let time = check_time(&self.limits, fields.time_ms).ok()?;
        if text.len() - rest.len() > LINE_BYTES_MAX {
            return None;
        }
        let required =
            Event { app_id: Cow::Borrowed(fields.app_id), time, response_time: ResponseTime(fields.nanoseconds) };
        Some((Record { required, optional: fields.optional }, fields.spans, rest))
    }

    fn exact<'a>(&self, line: &'a [u8]) -> Parsed<'a> {
        exact_record(line, &self.limits, self.weight_field.as_deref())
    }
}

fn required(parsed: Parsed<'_>) -> Result<Option<Event<'_>>, Reason> {
    Ok(parsed?.map(|record| record.required))
}

/// Like [`exact_record`], without the optional fields.
pub fn exact_line<'a>(line: &'a [u8], limits: &TimeLimits) -> Result<Option<Event<'a>>, Reason> {
    required(exact_record(line, limits, None))
}

/// Reads one line without its LF with the exact parser alone: slow, but it defines what the others must return. `None` for a blank
/// line.
pub fn exact_record<'a>(
    line: &'a [u8],
    limits: &TimeLimits,
    weight_field: Option<&str>,
) -> Result<Option<Record<'a>>, Reason> {
    // Before any line, because files are joined.
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.len() > LINE_BYTES_MAX {
        return Err(Reason::LineTooLong);
    }
    if line.iter().all(|byte| matches!(byte, b' ' | b'\t' | b'\r')) {
        return Ok(None);
    }
    exact::record(line, limits, weight_field).map(Some)
}
