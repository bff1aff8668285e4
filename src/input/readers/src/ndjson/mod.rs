//! The rules of the native format: reads a line into an event, or says why it is rejected.

mod event;
mod exact;
mod lookalikes;
mod rejected;
#[cfg(test)]
mod tests;

pub use crate::cells::decimal::AMBIGUOUS_MIN;
pub use event::{Event, Record, check_time};
pub(crate) use exact::{response_time, time_ms};
pub(crate) use lookalikes::{Meanings, warn_of_lookalikes};

use super::syntax::BYTE_ORDER_MARK;
use crate::Reason;
use hourmark_model::domain::TimeLimits;

/// The longest line in bytes, without its line end. Most lines have about 90; the rest is for fields that are ignored.
pub const LINE_BYTES_MAX: usize = 1 << 20;

/// Reads lines under one set of limits. Cheap to make: one per request.
#[derive(Debug)]
pub struct Parser {
    limits: TimeLimits,
}

impl Parser {
    /// A parser that takes event times within `limits`.
    pub fn new(limits: TimeLimits) -> Parser {
        Parser { limits }
    }

    /// Reads the required fields of one line without its LF. `None` for a blank line.
    pub fn line<'a>(&mut self, line: &'a [u8]) -> Result<Option<Event<'a>>, Reason> {
        exact_line(line, &self.limits)
    }

    /// Reads the required fields of the first line of a body that is not empty. Returns its event or why it is rejected, and the
    /// following lines.
    pub fn first_line<'a>(&mut self, body: &'a [u8]) -> (Result<Option<Event<'a>>, Reason>, &'a [u8]) {
        let end = memchr::memchr(b'\n', body).unwrap_or(body.len());
        (self.line(&body[..end]), body.get(end + 1..).unwrap_or_default())
    }
}

/// Like [`exact_record`], without the optional fields.
pub fn exact_line<'a>(line: &'a [u8], limits: &TimeLimits) -> Result<Option<Event<'a>>, Reason> {
    Ok(exact_record(line, limits, None)?.map(|record| record.required))
}

/// Reads one line without its LF. `None` for a blank line.
pub fn exact_record<'a>(
    line: &'a [u8],
    limits: &TimeLimits,
    weight_field: Option<&str>,
) -> Result<Option<Record<'a>>, Reason> {
    // A byte-order mark can precede any line, because files get concatenated.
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
