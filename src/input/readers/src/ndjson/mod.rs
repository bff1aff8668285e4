//! The rules of the native format: reads a line into an event, or says why it is rejected.

mod exact;
mod line;
mod lookalikes;
mod neighbors;
mod rejected;
#[cfg(test)]
mod tests;
mod untimed;

pub use crate::cells::decimal::AMBIGUOUS_MIN;
pub(crate) use exact::{response_time, time_ms};
pub use line::Line;
pub(crate) use line::check_time;
pub(crate) use lookalikes::{Meanings, warn_of_lookalikes};
pub(crate) use neighbors::Neighbors;
pub(crate) use untimed::{accept_untimed_failure, is_untimed_failure};

use super::syntax::BYTE_ORDER_MARK;
use crate::Reason;
use hourmark_model::domain::TimeLimits;

/// The longest line in bytes, without its line end. Most lines have about 90; the rest is for fields that are ignored.
pub const LINE_BYTES_MAX: usize = 1 << 20;

/// Reads one line without its LF. `None` for a blank line.
///
/// It rejects a failure without a duration, because the outcome of a line may depend on other lines.
pub fn exact_line<'a>(
    line: &'a [u8],
    limits: &TimeLimits,
    weight_field: Option<&str>,
) -> Result<Option<Line<'a>>, Reason> {
    // A byte-order mark can precede any line, because files get concatenated.
    let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    if line.len() > LINE_BYTES_MAX {
        return Err(Reason::LineTooLong);
    }
    if line.iter().all(|byte| matches!(byte, b' ' | b'\t' | b'\r')) {
        return Ok(None);
    }
    exact::line(line, limits, weight_field).map(Some)
}
