//! Accepts a line without a response time if its request has failed. Such a line is read a second time, so other lines pay nothing.

use super::exact::untimed_failure;
use super::line::Line;
use super::neighbors::Neighbors;
use crate::reason::{Field, Reason};
use crate::sink::Sink;
use hourmark_model::domain::TimeLimits;

/// Corrects what [`exact_line`](super::exact_line) has `read` of a `line`, if that is a failure without a duration.
#[inline]
pub fn accept_untimed_failure<'a>(
    read: &mut Result<Option<Line<'a>>, Reason>,
    line: &'a [u8],
    weight_field: Option<&str>,
    neighbors: &Neighbors<'_>,
    sink: &mut Sink<'_>,
) {
    if matches!(read, Err(Reason::MissingField(Field::ResponseTime) | Reason::BadResponseTime)) && !sink.is_legacy {
        std::hint::cold_path();
        let failure = untimed_failure(line, &sink.limits(), weight_field, |optional| {
            neighbors.complete(optional, line, &mut sink.rejections);
        });
        if let Some(failure) = failure {
            *read = failure.map(Some);
        }
    }
}

/// Returns whether a line is a valid failure without a duration, whatever its neighbors are.
pub fn is_untimed_failure(line: &[u8]) -> bool {
    untimed_failure(line, &TimeLimits::NONE, None, |_| {}).is_some_and(|failure| failure.is_ok())
}
