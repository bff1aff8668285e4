//! Reads a line into an event.
//!
//! Three parsers, the fastest first. Each leaves the lines that it does not handle to the next:
//!
//! 1. `template`: lines that differ from the line before them only in the three values.
//! 2. `fast`: the three fields in any order, with plain strings and numbers. It allocates nothing.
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
pub(crate) use decimal::nanoseconds;
pub use event::Event;
pub use event::check_time;
pub(crate) use exact::{app_and_time, explain_app};
pub(crate) use timestamp::epoch_ms;

use super::syntax::BYTE_ORDER_MARK;
use crate::Reason;
use hourmark_model::domain::{EventTime, ResponseTime, TimeLimits};
use std::borrow::Cow;
use std::io::BufRead;
use template::Template;

/// The longest line in bytes, without its line end. Most lines have about 90; the rest is for fields that are ignored.
pub const LINE_BYTES_MAX: usize = 1 << 20;

/// Reads lines under one set of limits. Cheap to make: one per request.
#[derive(Debug)]
pub struct Parser {
    limits: TimeLimits,
    minute: timestamp::Minute,
    day: timestamp::Day,
    template: Option<Template>,
    /// Lines in a row that the template did not fit.
    misses: u32,
}

/// An event that the template has read. `app_id` is not checked: it may be invalid, or not even UTF-8.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UncheckedEvent<'a> {
    pub(crate) app_id: &'a [u8],
    pub(crate) time: EventTime,
    pub(crate) response_time: ResponseTime,
}

impl Parser {
    /// A parser that takes event times within `limits`.
    pub fn new(limits: TimeLimits) -> Parser {
        let (minute, day) = Default::default();
        Parser { limits, minute, day, template: None, misses: 0 }
    }

    /// Reads the first line of a body, if it has the same form as the line before it. Returns the event and the following lines.
    ///
    /// The event is valid if an earlier one has the same app id. Otherwise the line has to be read with [`Parser::first_line`].
    #[inline]
    pub(crate) fn like_previous<'a>(&mut self, body: &'a [u8]) -> Option<(UncheckedEvent<'a>, &'a [u8])> {
        let template = self.template.as_ref()?;
        let Some((fields, next)) = template.read(body, &mut self.day) else {
            self.misses = self.misses.saturating_add(1);
            return None;
        };
        self.misses = 0;
        let time = check_time(&self.limits, fields.time_ms).ok()?;
        Some((UncheckedEvent { app_id: fields.app_id, time, response_time: ResponseTime(fields.nanoseconds) }, next))
    }

    /// Reads one line without its LF. `None` for a blank line.
    pub fn line<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, Reason> {
        match self.fast(line) {
            Some((event, _, [])) => Ok(Some(event)),
            _ => self.exact(line),
        }
    }

    /// Reads the first line of a body that is not empty. Returns its event or refusal, and the following lines.
    pub fn first_line<'a>(&mut self, body: &'a [u8]) -> (Result<Option<Event<'a>>, Reason>, &'a [u8]) {
        match self.fast(body) {
            Some((event, _, [])) => return (Ok(Some(event)), &[]),
            Some((event, fields, [b'\n', next @ ..])) => {
                // Learns a new form after 1, 2, 4, 8 ... misses in a row: if lines of several forms alternate, learning each of them
                // would cost more than it saves.
                if self.template.is_none() || self.misses.is_power_of_two() {
                    self.template = Template::learn(body, &fields, next);
                }
                return (Ok(Some(event)), next);
            }
            _ => {}
        }
        let mut next = body;
        let length = next.skip_until(b'\n').expect("reading from memory does not fail");
        let line = &body[..length];
        (self.exact(line.strip_suffix(b"\n").unwrap_or(line)), next)
    }

    /// Reads the event at the start of `text` with the fast parser. Returns it with its fields, and the text after it and its spaces.
    fn fast<'a>(&mut self, text: &'a [u8]) -> Option<(Event<'a>, fast::Fields<'a>, &'a [u8])> {
        let (fields, rest) = fast::event(text, &mut self.minute)?;
        let time = check_time(&self.limits, fields.time_ms).ok()?;
        let is_short = text.len() - rest.len() <= LINE_BYTES_MAX;
        let event =
            Event { app_id: Cow::Borrowed(fields.app_id), time, response_time: ResponseTime(fields.nanoseconds) };
        is_short.then_some((event, fields, rest))
    }

    fn exact<'a>(&self, line: &'a [u8]) -> Result<Option<Event<'a>>, Reason> {
        exact_line(line, &self.limits)
    }
}

/// Reads one line without its LF with the exact parser alone: slow, but it defines what the others must return. `None` for a blank
/// line.
pub fn exact_line<'a>(line: &'a [u8], limits: &TimeLimits) -> Result<Option<Event<'a>>, Reason> {
    // Before any line, because files are joined.
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.len() > LINE_BYTES_MAX {
        return Err(Reason::LineTooLong);
    }
    if line.iter().all(|byte| matches!(byte, b' ' | b'\t' | b'\r')) {
        return Ok(None);
    }
    exact::event(line, limits).map(Some)
}
