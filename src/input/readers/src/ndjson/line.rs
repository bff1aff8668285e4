//! A valid line of the native format.

use crate::Reason;
use crate::optional::Optional;
use hourmark_model::domain::{Event, EventTime, ResponseTime, TimeLimits};
use std::borrow::Cow;

/// The fields of a valid line. It owns the texts that had escapes, which an [`Event`] can only borrow.
#[derive(Debug, Clone, PartialEq)]
pub struct Line<'a> {
    /// 1 to 256 bytes without control characters.
    pub app_id: Cow<'a, str>,
    /// When the request happened.
    pub time: EventTime,
    /// How long it took, or 0 for a failure without a duration.
    pub response_time: ResponseTime,
    pub(crate) is_untimed: bool,
    pub(crate) optional: Optional<'a>,
}

impl Line<'_> {
    /// Returns its event, without labels and annotation. `number` is that of the record within its request.
    #[inline]
    pub fn event(&self, number: u64) -> Event<'_> {
        let details = self.optional.details(number, self.time, self.response_time);
        Event { is_untimed: self.is_untimed, ..Event::new(&self.app_id, self.time, self.response_time, details) }
    }
}

/// The event time, if it is within the limits.
#[inline]
pub fn check_time(limits: &TimeLimits, time_ms: u64) -> Result<EventTime, Reason> {
    if time_ms < limits.earliest.0 {
        Err(Reason::TimestampOutOfRange)
    } else if time_ms > limits.latest.0 {
        Err(Reason::TimestampInFuture)
    } else {
        Ok(EventTime(time_ms))
    }
}
