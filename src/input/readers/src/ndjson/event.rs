//! One event of the native format.

use crate::Reason;
use crate::optional::Optional;
use hourmark_model::domain::{self, EventTime, ResponseTime, TimeLimits};
use std::borrow::Cow;

/// One event. It borrows from its line where it can.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event<'a> {
    /// 1 to 256 bytes without control characters.
    pub app_id: Cow<'a, str>,
    /// When it happened.
    pub time: EventTime,
    /// How long it took.
    pub response_time: ResponseTime,
}

/// An event with its optional fields.
#[derive(Debug, Clone, PartialEq)]
pub struct Record<'a> {
    pub(super) required: Event<'a>,
    pub(crate) optional: Optional<'a>,
}

impl Record<'_> {
    /// Returns the event as a [`Sink`](crate::Sink) accepts it. `number` is that of the record within its request.
    #[inline]
    pub fn event(&self, number: u64) -> domain::Event<'_> {
        let Event { time, response_time, .. } = self.required;
        let details = self.optional.details(number, time, response_time);
        domain::Event { app_id: &self.required.app_id, time, response_time, details }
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
